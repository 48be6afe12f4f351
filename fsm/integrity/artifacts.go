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
		a, err := database.DecodeRow[model.Artifact](r, &key, &due)
		switch {
		case err != nil:
			return err
		case a.Key() != key, a.ExpiresAt != due, !api.IsDigest(a.Digest), a.Received > a.Size, a.Complete && a.Received != a.Size:
			return fmt.Errorf("artifact %.140q does not match its columns, or has an invalid digest or size", key)
		}
		u := usage[model.Key(a.Namespace)]
		usage[model.Key(a.Namespace)] = model.ArtifactUsage{Count: u.Count + 1, Bytes: u.Bytes + a.Size}
		chunks += a.ChunkCount()
		return c.checkArtifactContent(ctx, v, a)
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

func (c *checker) checkArtifactContent(ctx context.Context, v *dbView, a *model.Artifact) error {
	sum := sha256.New()
	size := int64(0)
	valid := true
	err := database.QueryRows(ctx, v, "SELECT seq, doc FROM artifact_chunks WHERE upload = ? ORDER BY seq", []any{a.Upload}, func(r database.RowScanner) (bool, error) {
		var seq int64
		chunk, err := database.DecodeRow[model.ArtifactChunk](r, &seq)
		if err != nil {
			return false, err
		}
		valid = seq*model.ArtifactChunkBytes == size && int64(len(chunk.Data)) == min(model.ArtifactChunkBytes, a.Size-size)
		size += int64(len(chunk.Data))
		sum.Write(chunk.Data)
		return valid, nil
	})
	if err != nil {
		return err
	}
	if !valid || size != a.Received {
		return fmt.Errorf("artifact %.140q has a missing or misplaced chunk", a.Key())
	}
	problem := problemIf(a.Complete && api.FormatDigest(sum.Sum(nil)) != a.Digest, "has content that does not match its digest")
	c.reportByKey("artifact", a.Key(), problem, "delete it with `orrery artifact rm` and upload it again")
	return nil
}
