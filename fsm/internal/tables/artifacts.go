package tables

import (
	"context"
	"database/sql/driver"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

const maxCachedArtifacts = 1024

func newArtifactTable(s *Set, spec *Spec, e *tableEnv) stateTable {
	s.Artifacts = rowcache.New(rowcache.Config[model.Key, model.Artifact]{
		Hash: e.hashKey, MaxRows: maxCachedArtifacts,
		RowBytes: func(a *model.Artifact) int { return 400 + len(a.Name) },
		Load: func(ctx context.Context, key model.Key) (*model.Artifact, error) {
			return loadDoc[model.Artifact](ctx, e.db, "artifact", sqlGetArtifact, string(key))
		},
	})
	return newCachedTable(spec, s.Artifacts, rowEncoder[model.Key, model.Artifact]{
		keyColumns: textKeyColumn,
		appendValueColumns: func(tx *database.Tx, columns []driver.Value, a *model.Artifact) ([]driver.Value, error) {
			doc, err := tx.EncodeWithChecksum(a)
			return append(columns, int64(a.ExpiresAt), doc), err
		},
	})
}

// newArtifactChunkTable creates the table of artifact content. Only unflushed chunks are in memory.
func newArtifactChunkTable(s *Set, spec *Spec, e *tableEnv) stateTable {
	chunks := rowcache.New(rowcache.Config[record.ChunkKey, model.ArtifactChunk]{
		Hash:     func(k record.ChunkKey) uint32 { return e.hashKey(model.Key(k.Upload)) + hashID(k.Seq) },
		RowBytes: func(c *model.ArtifactChunk) int { return 100 + len(c.Data) },
		IsCold:   func(*model.ArtifactChunk) bool { return true },
		MaxRows:  1,
	})
	s.ArtifactChunks = chunks
	s.ReadArtifactChunk = func(ctx context.Context, k record.ChunkKey) (*model.ArtifactChunk, error) {
		if c, ok := chunks.Peek(k); ok {
			return c, nil
		}
		return loadDoc[model.ArtifactChunk](ctx, e.db, "artifact chunk", sqlGetArtifactChunk, k.Upload, k.Seq)
	}
	return newCachedTable(spec, chunks, documentEncoder[record.ChunkKey, model.ArtifactChunk](func(k record.ChunkKey) []driver.Value {
		return []driver.Value{k.Upload, k.Seq, nil}[:2]
	}))
}

// ArtifactUsageOf returns the totals of a namespace. "" is the default namespace.
func (s *Set) ArtifactUsageOf(namespace string) model.ArtifactUsage {
	if u, _ := s.ArtifactUsage.Peek(model.Key(namespace)); u != nil {
		return *u
	}
	return model.ArtifactUsage{}
}

// artifactRowBytes is an allowance for the rows and index entries of one artifact.
const artifactRowBytes = 512

// ArtifactBytes estimates the space that the artifacts and uploads of all namespaces take.
func (s *Set) ArtifactBytes() (bytes int64) {
	s.ArtifactUsage.Each(func(_ model.Key, u *model.ArtifactUsage) { bytes += u.Bytes + u.Count*artifactRowBytes })
	return bytes
}
