package job

// Pause describes the pause of a job or limit, or the cordon of an agent.
type Pause struct {
	// At is when the pause started.
	At Time `json:"at" msg:"a"`
	// By is the identity that requested the pause. Omitted if no token was used.
	By string `json:"by,omitempty" msg:"b,omitempty"`
	// Reason is the reason given for the pause.
	Reason string `json:"reason,omitempty" msg:"r,omitempty"`
	// Until is when the pause expires. Omitted if it is indefinite.
	Until Time `json:"until,omitempty,omitzero" msg:"u,omitempty"`
}
