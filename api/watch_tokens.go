package api

import "github.com/orrery-io/orrery/api/job"

// WatchTokenRequest is the body of POST /v1/watch-tokens. Set either Job or Run.
type WatchTokenRequest struct {
	// Job is the job to watch, which may have finished.
	Job job.ID `json:"job,omitempty"`
	// Run is the workflow run to watch, which may have finished.
	Run job.ID `json:"run,omitempty"`
	// TTL is how long the token works. The default is one hour, and the maximum is 24 hours. The token
	// expires no later than the token or session that creates it.
	TTL job.Duration `json:"ttl,omitempty"`
	// Output reports whether the token also reveals a job's output, including what the job sent before the token
	// was created. A run has no streamed output.
	Output bool `json:"output,omitempty"`
	// Result reports whether the token also reveals the result.
	Result bool `json:"result,omitempty"`
}

// WatchToken lets its holder follow the state and progress of one job or run with GET /v1/watch.
type WatchToken struct {
	// ID is the ID with which you revoke the token. It is not secret.
	ID string `json:"id"`
	// Token is the token itself. The cluster stores only its hash, so you cannot read it again.
	Token string `json:"token"`
	// ExpiresAt is when the token stops working and its streams close.
	ExpiresAt job.Time `json:"expires_at"`
}
