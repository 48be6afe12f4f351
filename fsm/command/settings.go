package command

//msgp:limit arrays:100000 maps:100000 marshal:true

import "github.com/orrery-io/orrery/internal/model"

// SetSettings changes cluster settings. The proposer must validate the values.
type SetSettings struct {
	// If CheckRev is true, the command is rejected unless ExpectedRev is the current revision of
	// the settings.
	CheckRev    bool   `msg:"m,omitempty"`
	ExpectedRev uint64 `msg:"rv,omitempty"`
	// Set holds the new values. ResetNames lists the settings to reset to their defaults.
	Set        []model.SettingValue `msg:"s,omitempty"`
	ResetNames []string             `msg:"r,omitempty"`
}

// Kind implements Command.
func (*SetSettings) Kind() Kind { return KindSetSettings }

// ResumeCluster ends the pause that a restore began.
type ResumeCluster struct {
	// EndDelay also ends the wait for the leases from before the restore or recovery.
	EndDelay bool `msg:"h,omitempty"`
}

// Kind implements Command.
func (*ResumeCluster) Kind() Kind { return KindResumeCluster }

// ConfirmShorterLease records that every agent has switched to a shorter lease. The leader proposes it
// after the lease setting has been reduced, once no agent holds a longer lease than the new
// setting. The command is ignored if the settings have changed since revision SettingsRev.
type ConfirmShorterLease struct {
	SettingsRev uint64 `msg:"rv"`
}

// Kind implements Command.
func (*ConfirmShorterLease) Kind() Kind { return KindConfirmShorterLease }
