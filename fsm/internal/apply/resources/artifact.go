package resources

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// artifactApplier owns artifacts and their uploads.
type artifactApplier struct {
	*entry.Context
	rows          entry.Table[model.Artifact]
	chunks        *rowcache.Table[record.ChunkKey, model.ArtifactChunk]
	usage         entry.Table[model.ArtifactUsage]
	artifactBytes func() (bytes int64)
	usageOf       func(namespace string) model.ArtifactUsage
}

func (a *artifactApplier) commands() []entry.Handler {
	return []entry.Handler{
		entry.WithResult(a.startUpload),
		entry.NoResult(a.appendUpload),
		entry.NoResult(a.deleteArtifact),
		entry.NoResult(a.expireArtifact),
	}
}

// uploadIdleTimeout is how long after its latest chunk an upload expires. It applies when the
// receiving node could not delete a failed upload itself, for example because it crashed.
const uploadIdleTimeout = 3 * job.Minute

// findArtifact returns the row for a digest or an upload ID, or nil if there is none.
func (a *artifactApplier) findArtifact(name string) *model.Artifact {
	return entry.Load(a.rows.Get, a.NamespacedKey(name))
}

// maxArtifacts limits the number of a namespace's artifacts, because even an empty one needs a row. It allows one
// for each KiB of the quota, and at least 100.
func maxArtifacts(quotaBytes int64) int64 { return max(100, quotaBytes>>10) }

// startUpload reserves space for an artifact. The upload's row is keyed by its ID until it is complete, and then by
// its digest. If an artifact with that digest exists, it is renewed instead, and nothing needs to be uploaded.
func (a *artifactApplier) startUpload(c *command.StartUpload, r *command.Result) *job.Error {
	hasNames := c.Upload != "" && c.Digest != "" && c.Upload != c.Digest
	if !hasNames || c.Size < 0 {
		return fact.InvalidUpload.Reject()
	}
	if a.findArtifact(c.Upload) != nil {
		return nil // already started
	}

	existing := a.findArtifact(c.Digest)
	sizeLimit := a.Settings.RetentionBytes
	usage := a.usageOf(a.Namespace)
	switch {
	case existing != nil && existing.Size != c.Size:
		return fact.UploadSizeMismatch.Reject(c.Size, c.Digest, existing.Size)
	case existing != nil:
		a.renewArtifact(existing, a.Now.Add(c.Retention))
		r.Existing = true
		return nil
	case c.Size > c.QuotaBytes-usage.Bytes:
		return fact.ArtifactBytesExceeded.Reject(c.Size, usage.Bytes, c.QuotaBytes)
	case usage.Count >= maxArtifacts(c.QuotaBytes):
		return fact.TooManyArtifacts.Reject(maxArtifacts(c.QuotaBytes))
		// Artifacts may use at most half of the space that the cluster retains.
	case sizeLimit != model.SettingOff && c.Size > sizeLimit/2-a.artifactBytes():
		return fact.ClusterArtifactBytesExceeded.Reject(c.Size, sizeLimit/2)
	}

	row := &model.Artifact{
		Namespace: a.Namespace,
		Digest:    c.Digest,
		Name:      c.Name,
		Upload:    c.Upload,
		Size:      c.Size,
		Retention: c.Retention,
		CreatedAt: a.Now,
		CreatedBy: a.Actor,
		ExpiresAt: a.Now.Add(uploadIdleTimeout),
	}
	a.rows.Put(row.Key(), row)
	a.addArtifactUsage(1, c.Size)
	return nil
}

// appendUpload stores the next chunk of an upload, and ignores a repeated one. Every chunk but the last must be
// model.ArtifactChunkBytes long. The last chunk turns the upload into an artifact.
func (a *artifactApplier) appendUpload(c *command.AppendUpload) *job.Error {
	upload := a.findArtifact(c.Upload)
	existing := a.findArtifact(c.Digest)
	switch {
	case upload == nil && existing != nil && c.Offset+int64(len(c.Data)) == existing.Size:
		return nil // the last chunk was repeated
	case upload == nil || c.Offset > upload.Received:
		return fact.UploadInterrupted.Reject()
	case c.Offset < upload.Received:
		return nil // an earlier chunk was repeated
	}

	expectedBytes := min(model.ArtifactChunkBytes, upload.Size-c.Offset)
	if upload.Complete || c.Digest != upload.Digest || int64(len(c.Data)) != expectedBytes {
		return fact.InvalidUpload.Reject()
	}

	next := *upload
	next.Received += int64(len(c.Data))
	next.ExpiresAt = a.Now.Add(uploadIdleTimeout)
	if next.Received == next.Size {
		next.Complete = true
		next.CreatedAt = a.Now
		next.ExpiresAt = a.Now.Add(next.Retention)
		if existing != nil { // a concurrent upload finished first
			a.removeArtifact(upload)
			a.renewArtifact(existing, next.ExpiresAt)
			return nil
		}
		a.rows.Remove(upload.Key()) // the complete artifact is stored under its digest instead
	}

	if len(c.Data) > 0 {
		a.chunks.Put(record.ChunkKey{Upload: c.Upload, Seq: upload.ChunkCount()}, &model.ArtifactChunk{Data: c.Data})
	}
	a.rows.Put(next.Key(), &next)
	return nil
}

func (a *artifactApplier) deleteArtifact(c *command.DeleteArtifact) *job.Error {
	row := a.findArtifact(c.Name)
	if row == nil {
		return fact.ArtifactNotFound.Reject(c.Name)
	}
	a.removeArtifact(row)
	return nil
}

func (a *artifactApplier) expireArtifact(c *command.ExpireArtifact) *job.Error {
	row := a.findArtifact(c.Name)
	switch {
	case row == nil || row.ExpiresAt != c.ExpiresAt: // deleted or renewed after the leader read it
	case c.KeepUntil != 0:
		a.renewArtifact(row, c.KeepUntil)
	default:
		a.removeArtifact(row)
	}
	return nil
}

// renewArtifact postpones the expiry of an artifact. It never moves the expiry to an earlier time.
func (a *artifactApplier) renewArtifact(row *model.Artifact, until job.Time) {
	if until > row.ExpiresAt {
		next := *row
		next.ExpiresAt = until
		a.rows.Put(next.Key(), &next)
	}
}

// removeArtifact deletes an artifact or an upload with all of its chunks.
func (a *artifactApplier) removeArtifact(row *model.Artifact) {
	for seq := range row.ChunkCount() {
		a.chunks.Remove(record.ChunkKey{Upload: row.Upload, Seq: seq})
	}
	a.rows.Remove(row.Key())
	a.addArtifactUsage(-1, -row.Size)
}

func (a *artifactApplier) addArtifactUsage(count, bytes int64) {
	usage := a.usageOf(a.Namespace)
	usage.Count += count
	usage.Bytes += bytes
	if usage.Count == 0 {
		a.usage.Remove(model.Key(a.Namespace))
	} else {
		a.usage.Put(model.Key(a.Namespace), &usage)
	}
}
