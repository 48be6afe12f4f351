package query

import (
	"context"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	sqlListArtifacts = `SELECT doc FROM artifacts WHERE name > ? AND name < ? ORDER BY name LIMIT ?`
	sqlDueArtifacts  = `SELECT doc FROM artifacts INDEXED BY artifacts_due WHERE due <= ? ORDER BY due LIMIT ?`
)

// errNoArtifact returns the error for an artifact that does not exist.
func errNoArtifact(digest string) *job.Error {
	return job.Errorf(job.NotFound, "artifact_not_found", "artifact %s not found", digest).
		WithHint("it may belong to another namespace, or have expired after its job completed; upload it with %s",
			job.Mention("artifact upload"))
}

// Artifact returns the latest version of an artifact's row, or errNoArtifact.
func (rd *Reader) Artifact(ctx context.Context, namespace, digest string) (*model.Artifact, error) {
	rd.live.SwapMu.RLock()
	defer rd.live.SwapMu.RUnlock()

	a, err := rd.live.Tables.Artifacts.Get(ctx, model.KeyOf(namespace, digest))
	if err != nil {
		return nil, rd.live.HandleReadError(err)
	}
	if a == nil {
		return nil, errNoArtifact(digest)
	}
	return a, nil
}

// ArtifactChunk returns one chunk of an artifact's content, without caching it. The caller must not
// modify the result. If the artifact has been deleted, the error is errNoArtifact.
func (rd *Reader) ArtifactChunk(ctx context.Context, a *model.Artifact, seq int64) ([]byte, error) {
	rd.live.SwapMu.RLock()
	defer rd.live.SwapMu.RUnlock()

	c, err := rd.live.Tables.ArtifactChunks.Get(ctx, record.ChunkKey{Upload: a.Upload, Seq: seq})
	if err != nil {
		return nil, rd.live.HandleReadError(err)
	}
	if c == nil {
		return nil, errNoArtifact(a.Digest)
	}
	return c.Data, nil
}

// ArtifactUsage returns the totals of a namespace's artifacts and uploads.
func (rd *Reader) ArtifactUsage(namespace string) model.ArtifactUsage {
	rd.live.SwapMu.RLock()
	defer rd.live.SwapMu.RUnlock()
	return rd.live.Tables.ArtifactUsageOf(namespace)
}

// Artifacts returns up to limit artifacts of a namespace as of the last flush, ordered by digest.
// The list starts after the given digest, which may be "".
func (rd *Reader) Artifacts(ctx context.Context, namespace, after string, limit int) ([]*model.Artifact, error) {
	from := model.KeyOf(namespace, max(after, api.DigestPrefix))
	to := model.KeyOf(namespace, api.DigestPrefix+"g") // sorts after every hexadecimal digest
	return collect(ctx, rd, database.Document[model.Artifact], sqlListArtifacts, string(from), string(to), limit)
}

// DueArtifacts returns up to limit artifacts and uploads that expire at or before the given time,
// as of the last flush. The earliest comes first.
func (rd *Reader) DueArtifacts(ctx context.Context, until job.Time, limit int) ([]*model.Artifact, error) {
	return collect(ctx, rd, database.Document[model.Artifact], sqlDueArtifacts, until, limit)
}
