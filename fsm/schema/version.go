package schema

// Each constant is the schema version that introduced a feature. Schema versions also gate features
// that change no table. A node uses a feature only after the whole cluster has migrated to that
// feature's version.
const (
	VersionSchedules  = 2 // schedules and their tick history
	VersionSettings   = 3 // cluster settings
	VersionNamespaces = 4 // namespaces other than the default one
	VersionSegments   = 5 // completed jobs are packed into segments

	// VersionTypesBatchesLimits added job types, batches, bulk operations, limits, job pauses, deduplication,
	// dependencies, and the counters of types and dead-letter groups.
	VersionTypesBatchesLimits = 6

	VersionLegacyYoungTable = 7  // the "young" staging table, which is no longer written
	VersionTwins            = 8  // agent twins
	VersionDurableSteps     = 8  // durable steps and signals of jobs
	VersionRuns             = 9  // workflows and runs
	VersionSegmentIndex     = 10 // an index on the summary columns of segments
	VersionPlacement        = 11 // job placement, sticky keys and agent history
	VersionLocalSchedules   = 12 // schedules that an agent runs locally

	// VersionDigest added the digest, a running checksum of the results of applied commands. Nodes
	// can compare digests only if they all started computing them at the same log entry. The digest
	// therefore starts at the migration to this version, not when a node is upgraded.
	VersionDigest = 13

	VersionCustomEvents = 13 // custom events in the feed

	VersionArtifacts = 15 // artifacts and their uploads

	VersionAccess = 16 // identities, tokens, secrets and the audit log

	VersionStoredBytes = 17 // the stored_bytes quota, and revoked agent keys

	VersionMonitoring = 18 // schedule outcomes, job history, notification channels and alerts

	VersionCompactStorage = 19 // compact logs, keys and payloads, and retention by size

	VersionResourceOwners = 20 // the sets that manage declarative resources
)
