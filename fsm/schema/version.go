package schema

// Each constant is the first schema version that has a feature. The schema version is also the
// cluster version: a node uses the feature only after the cluster has migrated to it.
const (
	Schedules  = 2 // schedules and their tick history
	Settings   = 3 // cluster settings
	Namespaces = 4 // namespaces other than the default one
	Segments   = 5 // completed jobs are packed into segments

	// Policies added job types, batches, bulk operations, limits, job pauses, deduplication,
	// dependencies, and the counters of types and dead-letter groups.
	Policies = 6

	StagedJobs     = 7  // the table young, which is no longer written
	Twins          = 8  // agent twins
	Steps          = 8  // durable steps and signals of jobs
	Runs           = 9  // workflows and runs
	SegmentIndex   = 10 // an index on the summary columns of segments
	Placement      = 11 // job placement, sticky keys and agent history
	LocalSchedules = 12 // schedules that an agent runs by itself

	// Digest added the running checksum of results. Starting it at a migration gives every node
	// the same first entry, however far each had applied the log when it was upgraded.
	Digest = 13
)
