package tables

import (
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

func (s *Set) addArtifactTables() {
	s.Artifacts = uncached(s, storage[model.Key, model.Artifact]{
		Spec:  Spec{Name: "artifacts", KeyColumns: "name", indexColumns: "due"},
		key:   nameKey,
		index: func(a *model.Artifact) []any { return []any{int64(a.ExpiresAt)} },
	})
	s.ArtifactChunks = uncached(s, storage[record.ChunkKey, model.ArtifactChunk]{
		Spec: Spec{Name: "artifact_chunks", KeyColumns: "upload, seq"},
		key:  func(k record.ChunkKey) []any { return []any{k.Upload, k.Seq} },
	})
	s.ArtifactUsage = resident[model.ArtifactUsage](s, "artifact_usage")
}

// ArtifactUsageOf returns the totals of a namespace. "" is the default namespace.
func (s *Set) ArtifactUsageOf(namespace string) model.ArtifactUsage {
	if u := s.ArtifactUsage.Row(model.Key(namespace)); u != nil {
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
