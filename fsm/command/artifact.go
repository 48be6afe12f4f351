package command

import "github.com/orrery-io/orrery/api/job"

//go:generate go run ../../internal/cmd/msgpgen artifact.go

//msgp:replace job.Time with:int64
//msgp:replace job.Duration with:int64

// StartUpload starts the upload of an artifact and reserves its size in the namespace's quota. If
// the artifact already exists, the command only renews its retention and sets Result.Existing. It
// is safe to repeat.
type StartUpload struct {
	// Upload is a random ID that must not be a digest.
	Upload     string       `msg:"u"`
	Digest     string       `msg:"d"`
	Name       string       `msg:"n,omitempty"`
	Size       int64        `msg:"s"`
	Retention  job.Duration `msg:"r"`
	QuotaBytes int64        `msg:"q"`
}

// Kind implements Command.
func (*StartUpload) Kind() Kind { return KindStartUpload }

// AppendUpload stores the next chunk of an upload. It is safe to repeat.
//
// The last chunk publishes the artifact. The state machine does not hash the content, so the
// proposer must verify the digest before it proposes that chunk. An empty artifact is published by
// one command without data.
type AppendUpload struct {
	Upload string `msg:"u"`
	Digest string `msg:"d"`
	Offset int64  `msg:"o"`
	Data   []byte `msg:"b,omitempty"`
}

// Kind implements Command.
func (*AppendUpload) Kind() Kind { return KindAppendUpload }

// DeleteArtifact deletes an artifact or an unfinished upload.
type DeleteArtifact struct {
	// Name is a digest or an upload ID.
	Name string `msg:"n"`
}

// Kind implements Command.
func (*DeleteArtifact) Kind() Kind { return KindDeleteArtifact }

// ExpireArtifact deletes an expired artifact or upload, or postpones its expiry. It does nothing if
// the row no longer exists or has been renewed.
type ExpireArtifact struct {
	// Name is a digest or an upload ID.
	Name string `msg:"n"`
	// ExpiresAt is the expiry time that the leader read.
	ExpiresAt job.Time `msg:"e"`
	// KeepUntil is the new expiry time of an artifact that is still referenced, or zero.
	KeepUntil job.Time `msg:"k,omitempty"`
}

// Kind implements Command.
func (*ExpireArtifact) Kind() Kind { return KindExpireArtifact }
