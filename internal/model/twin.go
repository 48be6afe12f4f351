package model

import "github.com/orrery-io/orrery/api/job"

//go:generate go run ../cmd/msgpgen twin.go

//msgp:ignore TwinSide

// Twin holds an agent's desired state and the state that the agent reports. A twin can exist before
// its agent first connects, and persists while the agent is offline.
//
//apigen:public
type Twin struct {
	// Namespace is the agent's namespace. Omitted for the default namespace.
	Namespace string `json:"namespace,omitempty" msg:"ns,omitempty"`
	// Agent is the agent's ID.
	Agent string `json:"agent" msg:"a"`
	// Desired is the state that the agent should reach.
	Desired job.TwinState `json:"desired" msg:"d"`
	// Reported is the state that the agent last reported.
	Reported job.TwinState `json:"reported" msg:"r"`
	// ObservedVersion is the latest version of the desired state that the agent has applied or failed to apply
	// since it last connected.
	//
	// It is reset to zero when the agent connects, and by a restore or recovery.
	ObservedVersion uint64 `json:"observed_version,omitempty" msg:"s,omitempty"`
	// Error is why the agent could not apply its desired state (the version in the observed_version field).
	// Omitted if there was no error.
	Error string `json:"error,omitempty" msg:"e,omitempty"`
	// Unconfirmed is true after the agent connects, and after a restore or recovery, until the agent has
	// confirmed its reported state. Until then, the difference contains every desired field.
	Unconfirmed bool `json:"unconfirmed,omitempty" msg:"u,omitempty"`
}

// TwinSide selects the desired or the reported state of a twin.
type TwinSide uint8

// Twin sides. The zero value is TwinDesired.
const (
	TwinDesired  TwinSide = 0
	TwinReported TwinSide = 1
)

// String returns "desired" or "reported".
func (s TwinSide) String() string {
	if s == TwinReported {
		return "reported"
	}
	return "desired"
}

// Key returns the twin's storage key, which is the same as its agent's.
func (t *Twin) Key() Key { return KeyOf(t.Namespace, t.Agent) }

// Side returns a pointer to the desired or reported state.
func (t *Twin) Side(s TwinSide) *job.TwinState {
	if s == TwinReported {
		return &t.Reported
	}
	return &t.Desired
}

// RequireConfirmation records that the agent's state may have changed since its last report. It
// reports whether t changed.
func (t *Twin) RequireConfirmation() bool {
	unconfirmed := t.Reported.Version != 0
	changed := t.Unconfirmed != unconfirmed || t.ObservedVersion != 0
	t.Unconfirmed = unconfirmed
	t.ObservedVersion = 0
	t.Error = ""
	return changed
}

// Difference returns the desired fields that the agent is not known to have, as a JSON merge patch.
// It returns nil if and only if the twin has converged.
//
// The patch contains every desired field if the reported state is unconfirmed. The same is true if
// the documents match, but the agent has failed to apply the desired state or has only applied an
// earlier version.
//
//apigen:public
func (t *Twin) Difference() job.JSON {
	if t.Desired.Version == 0 {
		return nil
	}
	if t.Unconfirmed {
		return t.Desired.State
	}
	difference := t.Reported.State.Difference(t.Desired.State)
	isBehind := t.ObservedVersion != 0 && t.ObservedVersion != t.Desired.Version
	if difference == nil && (t.Error != "" || isBehind) {
		return t.Desired.State
	}
	return difference
}
