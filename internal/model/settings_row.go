package model

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

//go:generate go run ../cmd/msgpgen settings_row.go

//msgp:replace job.Time with:int64
//msgp:replace job.Duration with:int64

// SettingsRow stores the overrides of the cluster settings. Rows are immutable: the state machine
// creates a new version for each change.
type SettingsRow struct {
	// Rev is the log index of the latest change, or zero if the settings were never changed.
	Rev uint64 `msg:"rv"`
	// UpdatedAt is the time of the latest change, by the leader's clock.
	UpdatedAt job.Time `msg:"ua,omitempty"`
	// UpdatedBy is the name of the token that made the latest change, or "" if there was none.
	UpdatedBy string `msg:"ub,omitempty"`
	// LongestLease is the longest lease that an agent may still hold. It matters only after the
	// lease setting has been reduced, while agents still hold the older, longer leases.
	LongestLease job.Duration `msg:"ll,omitempty"`
	// RestoreIndex is the log index of the last restore or recovery, or zero if there was none. It
	// is higher than every log index and fencing token that the cluster issued before the restore
	// or recovery.
	RestoreIndex uint64 `msg:"b,omitempty"`
	// RestoredAt is the time of the last restore or recovery. RestoreDelayDuration is how long after
	// that time agents may still be executing earlier attempts. The cluster has no record of those
	// attempts, because the restore discarded it.
	RestoredAt           job.Time     `msg:"ra,omitempty"`
	RestoreDelayDuration job.Duration `msg:"sf,omitempty"`
	// Paused stops dispatch, schedules, workflow runs, expiry and retention. Only a restore or a rebuild
	// sets it, so it never becomes true while the leader's services are running.
	Paused bool `msg:"p,omitempty"`
	// FormerClusterIDs identifies the clusters whose data this cluster inherited through recoveries,
	// oldest first. Agents may keep the attempts that those clusters dispatched.
	FormerClusterIDs []string `msg:"fc,omitempty"`
	// ForeignRestoreIndex is the log index of the last restore of another cluster's backup, or
	// zero. Stored attempts with a lower fencing token were dispatched by another cluster.
	ForeignRestoreIndex uint64 `msg:"fr,omitempty"`
	// LastClockReset spans from the new time to the old time of the latest occasion on which the
	// cluster's clock was set back. RepeatedTime covers all such spans. Timestamps within it do not
	// follow the order of the log.
	LastClockReset TimeRange `msg:"cr"`
	RepeatedTime   TimeRange `msg:"rt"`
	// DefaultRetentionBytes is the default of retention_size, which was derived from the disk when the
	// cluster was created. It is zero if the disk's size was unknown.
	DefaultRetentionBytes int64 `msg:"dr,omitempty"`
	// IDBase is the number after which the cluster's IDs started.
	IDBase int64 `msg:"ib,omitempty"`
	// Overrides are the settings that do not use their default, sorted by name.
	Overrides []SettingValue `msg:"v,omitempty"`
}

// RestoreDelayRemaining returns how much of RestoreDelayDuration remains at the given time. The
// result is at most RestoreDelayDuration, even if the clock was set back.
func (r *SettingsRow) RestoreDelayRemaining(now job.Time) job.Duration {
	return max(0, min(r.RestoredAt.Add(r.RestoreDelayDuration).Sub(now), r.RestoreDelayDuration))
}

// RestoreDelayEnd returns the time at which the delay ends, or zero if none is in effect at the given time.
func (r *SettingsRow) RestoreDelayEnd(now job.Time) job.Time {
	if left := r.RestoreDelayRemaining(now); left > 0 {
		return now.Add(left)
	}
	return 0
}

// maxFormerClusterIDs limits the length of SettingsRow.FormerClusterIDs.
const maxFormerClusterIDs = 16

// AddFormerClusterID appends id to FormerClusterIDs and evicts the oldest ID if the list is full.
// It ignores an empty ID. It copies the list first, because other rows may share it.
func (r *SettingsRow) AddFormerClusterID(id string) {
	if id != "" {
		ids := slices.Concat(r.FormerClusterIDs, []string{id})
		r.FormerClusterIDs = ids[max(0, len(ids)-maxFormerClusterIDs):]
	}
}

// SettingValue is the override of one setting.
type SettingValue struct {
	Name string `msg:"n"`
	// Value is in the setting's unit.
	Value int64 `msg:"v"`
}

// TimeRange is a span of time that includes both ends. The zero value is empty.
type TimeRange struct {
	From    job.Time `msg:"f,omitempty"`
	Through job.Time `msg:"t,omitempty"`
}

// Contains reports whether t is within r.
func (r TimeRange) Contains(t job.Time) bool { return r.Through != 0 && r.From <= t && t <= r.Through }

// Union returns the smallest range that covers r and other, which must not be empty.
func (r TimeRange) Union(other TimeRange) TimeRange {
	if r.Through == 0 {
		return other
	}
	return TimeRange{From: min(r.From, other.From), Through: max(r.Through, other.Through)}
}
