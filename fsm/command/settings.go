package command

//msgp:limit arrays:100000 maps:100000 marshal:true

import "github.com/orrery-io/orrery/internal/model"

// SetSettings changes settings of the cluster. Whether the values may be is for
// whoever proposes it to check.
type SetSettings struct {
	// CheckRev rejects the command unless ExpectedRev is the current revision of the settings.
	CheckRev    bool   `msg:"m,omitempty"`
	ExpectedRev uint64 `msg:"rv,omitempty"`
	// Set holds the new values, and ResetNames the settings that return to their defaults.
	Set        []model.SettingValue `msg:"s,omitempty"`
	ResetNames []string             `msg:"r,omitempty"`
}

// Kind implements Command.
func (*SetSettings) Kind() Kind { return KindSetSettings }

// NarrowLease records that no agent holds a longer lease any more than the one in force.
// It is passed over when the settings have another revision than SettingsRev.
type NarrowLease struct {
	SettingsRev uint64 `msg:"rv"`
}

// Kind implements Command.
func (*NarrowLease) Kind() Kind { return KindNarrowLease }
