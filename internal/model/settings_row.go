package model

import "github.com/orrery-io/orrery/api/job"

//go:generate go run ../../internal/msgpgen settings_row.go

//msgp:replace job.Time with:int64
//msgp:replace job.Duration with:int64

// SettingsRow is what was set of the settings of the cluster. Rows are immutable; apply
// makes a new version.
type SettingsRow struct {
	// Rev is the log index of the newest change, zero when there never was one.
	Rev uint64 `msg:"rv"`
	// UpdatedAt is the leader's clock.
	UpdatedAt job.Time `msg:"ua,omitempty"`
	// UpdatedBy is the name of the token with which it was; "" for none.
	UpdatedBy string `msg:"ub,omitempty"`
	// LongestLease is the longest lease that an agent may still hold, when that is longer
	// than the one in force.
	LongestLease job.Duration `msg:"ll,omitempty"`
	// RestoreIndex is the log index of the last restore or recovery, or zero if there was none. Every
	// number that was issued before it is lower.
	RestoreIndex uint64 `msg:"b,omitempty"`
	// RestoredAt is the time of that restore or recovery. For RestoreHoldDuration after it, agents may still
	// run attempts from the discarded history.
	RestoredAt          job.Time     `msg:"ra,omitempty"`
	RestoreHoldDuration job.Duration `msg:"sf,omitempty"`
	// Overrides are the settings that do not use their default, sorted by name.
	Overrides []SettingValue `msg:"v,omitempty"`
}

// RestoreHoldRemaining returns how much of RestoreHoldDuration remains at now. It is at most RestoreHoldDuration, even if the
// clock was set back.
func (r *SettingsRow) RestoreHoldRemaining(now job.Time) job.Duration {
	return max(0, min(r.RestoredAt.Add(r.RestoreHoldDuration).Sub(now), r.RestoreHoldDuration))
}

// SettingValue is a setting that was set.
type SettingValue struct {
	Name string `msg:"n"`
	// Value is a number of the setting's unit.
	Value int64 `msg:"v"`
}
