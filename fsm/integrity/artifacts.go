package integrity

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/model"
)

// checkArtifacts checks that artifacts, their chunks and the totals of each namespace agree.
func (c *checker) checkArtifacts(ctx context.Context, v *dbView) error {
	var chunks, storedChunks int64
	usage, storedUsage := map[model.Key]model.ArtifactUsage{}, map[model.Key]model.ArtifactUsage{}
	err := v.forEachRow(ctx, "SELECT name, due, doc FROM artifacts", func(r database.RowScanner) error {
		var key model.Key
		var due job.Time
		artifact, err := database.DecodeRow[model.Artifact](r, &key, &due)
		switch {
		case err != nil:
			return err
		case artifact.Key() != key, artifact.ExpiresAt != due,
			!api.IsDigest(artifact.Digest),
			artifact.Received > artifact.Size, artifact.Complete && artifact.Received != artifact.Size:
			return fmt.Errorf("artifact %.140q does not match its columns, or has an invalid digest or size", key)
		}

		u := usage[model.Key(artifact.Namespace)]
		usage[model.Key(artifact.Namespace)] = model.ArtifactUsage{Count: u.Count + 1, Bytes: u.Bytes + artifact.Size}
		chunks += artifact.ChunkCount()
		return c.checkArtifactContent(ctx, v, artifact)
	})
	if err != nil {
		return err
	}

	if err := v.QueryRowContext(ctx, "SELECT count(*) FROM artifact_chunks").Scan(&storedChunks); err != nil {
		return err
	}
	err = database.EachNamedDoc(ctx, v, "artifact_usage", func(key model.Key, u *model.ArtifactUsage) error {
		storedUsage[key] = *u
		return nil
	})
	if err == nil && (chunks != storedChunks || !maps.Equal(usage, storedUsage)) {
		return errors.New("the stored artifact chunks or totals do not match the artifacts")
	}
	return err
}

func (c *checker) checkArtifactContent(ctx context.Context, v *dbView, artifact *model.Artifact) error {
	hash := sha256.New()
	size := int64(0)
	valid := true
	const query = "SELECT seq, doc FROM artifact_chunks WHERE upload = ? ORDER BY seq"
	err := database.QueryRows(ctx, v, query, []any{artifact.Upload}, func(r database.RowScanner) (bool, error) {
		var seq int64
		chunk, err := database.DecodeRow[model.ArtifactChunk](r, &seq)
		if err != nil {
			return false, err
		}

		wantBytes := min(model.ArtifactChunkBytes, artifact.Size-size)
		valid = seq*model.ArtifactChunkBytes == size && int64(len(chunk.Data)) == wantBytes
		size += int64(len(chunk.Data))
		hash.Write(chunk.Data)
		return valid, nil
	})
	if err != nil {
		return err
	}

	if !valid || size != artifact.Received {
		return fmt.Errorf("artifact %.140q has a missing or misplaced chunk", artifact.Key())
	}
	if artifact.Complete && api.FormatDigest(hash.Sum(nil)) != artifact.Digest {
		c.reportIfProblem("artifact", artifact.Key(), "has content that does not match its digest",
			"delete it with `orrery artifact rm` and upload it again")
	}
	return nil
}
