package entry

import "github.com/orrery-io/orrery/api/job"

// SchemaVersions holds the versions on which changes to apply are gated.
type SchemaVersions struct {
	SchemaVersion        int // the schema version in effect
	PendingSchemaVersion int // the version that the next flush migrates to, or 0
	MaxSchemaVersion     int // the highest version that this build supports
}

// Meta is the replicated state that belongs to no table.
type Meta struct {
	LastEntryTime    job.Time // timestamp of the last applied entry
	LastIssuedID     job.ID
	LastLogChunkID   int64
	ClusterID        string
	FeedTrimmedIndex uint64 // the events up to this log index have been trimmed
}
