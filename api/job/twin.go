package job

//go:generate go run ../../internal/msgpgen twin.go

//msgp:replace Time with:int64
//msgp:replace JSON with:[]byte
//msgp:ignore TwinSide

// Limits on twins.
const (
	// MaxTwinStateBytes bounds each of the two documents, in bytes.
	MaxTwinStateBytes = 32 << 10
	// MaxTwinErrorBytes is in bytes.
	MaxTwinErrorBytes = 1 << 10
)

// Twin is what an agent should be, and what it says it is. It is there before the agent comes
// for the first time, and while it is away.
type Twin struct {
	// Namespace is that of the agent; "" is the default one.
	Namespace string `json:"namespace,omitempty" msg:"ns,omitempty"`
	// Agent is the agent's id.
	Agent string `json:"agent" msg:"a"`
	// Desired is for the agent to be; Reported is what it says.
	Desired  TwinState `json:"desired" msg:"d"`
	Reported TwinState `json:"reported" msg:"r"`
	// SeenVersion is the version of Desired that the agent had when it reported last; zero is none.
	SeenVersion uint64 `json:"seen,omitempty" msg:"s,omitempty"`
	// Error says why the agent could not do what that version asks for; "" when it could.
	Error string `json:"error,omitempty" msg:"e,omitempty"`
}

// TwinState is one document of a twin.
type TwinState struct {
	// Version is the log index of the newest change, so it grows and is never used twice, also
	// when the twin was deleted meanwhile. Zero is a document that there is not.
	Version uint64 `json:"version,omitempty" msg:"v,omitempty"`
	// State is a JSON object without null in its fields.
	State JSON `json:"state,omitempty" msg:"s,omitempty"`
	// UpdatedAt is when it was changed last, UpdatedBy the name of the token with which that
	// was done.
	UpdatedAt Time   `json:"updated_at,omitempty,omitzero" msg:"u,omitempty"`
	UpdatedBy string `json:"updated_by,omitempty" msg:"b,omitempty"`
}

// TwinSide is one of the two documents.
type TwinSide uint8

// The sides. The zero value is the desired one.
const (
	TwinDesired TwinSide = iota
	TwinReported
)

var twinSideNames = [...]string{"desired", "reported"}

// String returns the word used in API, CLI and docs.
func (s TwinSide) String() string { return enumName(twinSideNames[:], s) }

// Key names the twin as it names the agent.
func (t *Twin) Key() Key { return KeyOf(t.Namespace, t.Agent) }

// Side returns one of the documents.
func (t *Twin) Side(s TwinSide) *TwinState {
	if s == TwinReported {
		return &t.Reported
	}
	return &t.Desired
}

// Difference is what the agent does not report as it is desired; nil for nothing.
func (t *Twin) Difference() JSON { return t.Reported.State.Difference(t.Desired.State) }
