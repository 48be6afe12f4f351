package model

import "github.com/orrery-io/orrery/api/job"

//go:generate go run ../cmd/msgpgen artifact.go

//msgp:replace job.Time with:int64
//msgp:replace job.Duration with:int64

// ArtifactChunkBytes is the size of every chunk of an artifact except the last. It is part of the
// storage format.
const ArtifactChunkBytes = 256 << 10

// Artifact is a stored file, or an upload that has not finished. The row of an upload is stored
// under its upload ID. The last chunk moves the row to the key of its digest.
type Artifact struct {
	Namespace string `msg:"ns,omitempty"`
	Digest    string `msg:"d"`
	Name      string `msg:"n,omitempty"`
	// Upload is the random ID of the upload. The chunks are stored under this ID, so concurrent
	// uploads of one digest cannot overwrite each other's data.
	Upload string `msg:"u"`
	// Size is the full size in bytes, and Received is the number of bytes stored so far.
	Size     int64 `msg:"s"`
	Received int64 `msg:"r"`
	Complete bool  `msg:"c,omitempty"`
	// Retention is how long the artifact is kept after the upload finishes.
	Retention job.Duration `msg:"re"`
	CreatedAt job.Time     `msg:"ca"`
	CreatedBy string       `msg:"cb,omitempty"`
	// ExpiresAt is when the leader deletes an unreferenced artifact or an abandoned upload.
	ExpiresAt job.Time `msg:"e"`
}

// KeyName returns the digest of a complete artifact, or the ID of an unfinished upload.
func (a *Artifact) KeyName() string {
	if a.Complete {
		return a.Digest
	}
	return a.Upload
}

// Key returns the row's storage key.
func (a *Artifact) Key() Key { return KeyOf(a.Namespace, a.KeyName()) }

// ChunkCount returns the number of stored chunks.
func (a *Artifact) ChunkCount() int64 {
	return (a.Received + ArtifactChunkBytes - 1) / ArtifactChunkBytes
}

// ArtifactChunk is a part of an artifact's content.
type ArtifactChunk struct {
	Data []byte `msg:"d"`
}

// ArtifactUsage holds the totals of a namespace's artifacts and uploads. An upload counts with its
// full size from the start.
type ArtifactUsage struct {
	Count int64 `msg:"c"`
	Bytes int64 `msg:"b"`
}
