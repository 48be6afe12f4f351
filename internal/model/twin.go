package model

import "github.com/orrery-io/orrery/api/job"

//go:generate go run ../../internal/msgpgen twin.go

//msgp:ignore TwinSide

// Twin holds an agent's desired state and the state that the agent reports. A twin can exist before
// its agent first connects, and persists while the agent is offline.
//
//apigen:public
type Twin struct {
	// Namespace is the agent's namespace. It is "" for the default namespace.
	Namespace string `json:"namespace,omitempty" msg:"ns,omitempty"`
	// Agent is the agent's ID.
	Agent string `json:"agent" msg:"a"`
	// Desired is the state that the agent should have. Reported is the state that the agent last
	// reported.
	Desired  job.TwinState `json:"desired" msg:"d"`
	Reported job.TwinState `json:"reported" msg:"r"`
	// ObservedVersion is the latest version of Desired that the agent had received when it last
	// reported. It is zero if the agent had received none.
	ObservedVersion uint64 `json:"observed_version,omitempty" msg:"s,omitempty"`
	// Error describes why the agent could not apply the version in ObservedVersion. It is "" if the
	// agent reported no error.
	Error string `json:"error,omitempty" msg:"e,omitempty"`
	// Unconfirmed is true after a restore or recovery, until the agent has confirmed its reported
	// state. The agent may have changed its state in the part of the history that was lost.
	Unconfirmed bool `json:"unconfirmed,omitempty" msg:"u,omitempty"`
}

// TwinSide selects the desired or the reported state of a twin.
type TwinSide uint8

// Twin sides. The zero value is TwinDesired.
const (
	TwinDesired TwinSide = iota
	TwinReported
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

// Difference returns the changes that would make the reported state match the desired state, as a
// JSON merge patch. It returns nil if no changes are needed. While the reported state is
// unconfirmed, the patch contains every desired field.
//
//apigen:public
func (t *Twin) Difference() job.JSON {
	if t.Unconfirmed && len(t.Reported.State) > 0 {
		return job.JSON("{}").Difference(t.Desired.State)
	}
	return t.Reported.State.Difference(t.Desired.State)
}
