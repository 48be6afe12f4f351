package job

// Limits on twins.
const (
	// MaxTwinStateBytes is the maximum size of the desired state, and also of the reported state.
	MaxTwinStateBytes = 32 << 10
	// MaxTwinErrorBytes is the maximum length of the error that an agent reports in its twin.
	MaxTwinErrorBytes = 1 << 10
)

// TwinState is the desired or reported state of a twin.
type TwinState struct {
	// Version increases with every change and is never reused. Send it in If-Match to make an update
	// conditional. Omitted if the state has not been set.
	//
	// It always increases and is never reused, even if the twin is deleted and recreated.
	Version uint64 `json:"version,omitempty" msg:"v,omitempty"`
	// State is the state, as a JSON object.
	State JSON `json:"state,omitempty" msg:"s,omitempty"`
	// UpdatedAt is the time of the last change.
	UpdatedAt Time `json:"updated_at,omitempty,omitzero" msg:"u,omitempty"`
	// UpdatedBy is the identity that made the last change. Omitted if the agent made the change itself.
	UpdatedBy string `json:"updated_by,omitempty" msg:"b,omitempty"`
}
