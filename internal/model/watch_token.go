package model

import "github.com/orrery-io/orrery/api/job"

//go:generate go run ../cmd/msgpgen watch_token.go

//msgp:replace job.Time with:int64
//msgp:replace job.ID with:int64

// WatchToken describes a token that reveals the progress of one job or run. Its key is tokenid.Of(Hash).
type WatchToken struct {
	// Hash is the SHA-256 hash of the token.
	Hash      []byte `msg:"h,omitempty"`
	Namespace string `msg:"ns,omitempty"`
	// Either Job or Run is set.
	Job job.ID `msg:"j,omitempty"`
	Run job.ID `msg:"r,omitempty"`
	// Output and Result report whether the token also reveals the job's output and the result.
	Output    bool     `msg:"o,omitempty"`
	Result    bool     `msg:"re,omitempty"`
	CreatedBy string   `msg:"cb,omitempty"`
	ExpiresAt job.Time `msg:"ex"`
	// Parent is the ID of the API token, session or agent key that created this token, if any.
	Parent string `msg:"pa,omitempty"`
	// FileProof ties this token to the token from a token file that created it or its Parent. See
	// tokenset.Grant.Proof.
	FileProof []byte `msg:"fp,omitempty"`
	// RestoreIndex is the cluster's RestoreIndex when the token was created. A restore invalidates the
	// token, because it could otherwise undo a revocation.
	RestoreIndex uint64 `msg:"ri,omitempty"`
}
