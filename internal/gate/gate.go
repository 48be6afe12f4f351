package gate

// Cluster version 2, released in 0.2.0.
const (
	// AncestorJob stores, in a nested run, the job that waits for one of the run's ancestors.
	AncestorJob = 2
	// ChildRetries lets a failed child be retried while its parent still waits for it.
	ChildRetries = 2
	// CommandLease gives a scheduled command a lease that suits its schedule.
	CommandLease = 2
	// DeletedDependencies rejects an indirect retry of a job that needs a deleted dependency.
	DeletedDependencies = 2
	// DisposableQueues adds DeleteQueue.IfDisposable.
	DisposableQueues = 2
	// EarlyTimeouts lets timers win their races when an operator ends a job's waits early.
	EarlyTimeouts = 2
	// FailedRuns adds StartRun.Failure, with which an event that cannot start its run leaves a failed one.
	FailedRuns = 2
	// HandBack stores which options a job may still take from its task.
	HandBack = 2
	// IDBase adds InitCluster.IDBase.
	IDBase = 2
	// Locks stores the locks of a job that has a concurrency limit.
	Locks = 2
	// LongestPause keeps the expiry of a pause or cordon from lifting a longer one.
	LongestPause = 2
	// OrderingKeys adds ordering keys to jobs, templates and filters.
	OrderingKeys = 2
	// PayloadVersions counts the edits that have changed a job's payload.
	PayloadVersions = 2
	// RetryAfter adds job.RunError.RetryAfter.
	RetryAfter = 2
	// RetryCancelsChildren cancels the failed children that a retry from a step replaces.
	RetryCancelsChildren = 2
	// RetryRemovesPin removes the pin of a job whose retry discards all its progress.
	RetryRemovesPin = 2
	// RetryRewindsWaits decides whether a retried job must return to its waits before it starts a new step.
	RetryRewindsWaits = 2
	// RowTerms adds the table row_terms, which holds the search filters of jobs that are not in a segment.
	RowTerms = 2
	// StaleSignals rejects a signal for a wait of a run that has already ended.
	StaleSignals = 2
	// SuspendedAfter stores how many steps had finished when a job suspended for signals and timers.
	SuspendedAfter = 2
)

// Cluster version 3, released in 0.3.0.
const (
	// KeptKeys lets a finished job keep its locks and its ordering key until its descendants have finished.
	KeptKeys = 3
	// Declarations adds the table declarations, and the options that jobs and templates take from it.
	Declarations = 3
	// EnrollmentKeys adds KeyID to the commands that approve, revoke and delete an enrollment.
	EnrollmentKeys = 3
	// ErrorFilter adds the term error to the filter of a bulk operation.
	ErrorFilter = 3
	// PaidRates lets a job continue after a sleep, a signal or its children without paying its rate limits again.
	PaidRates = 3
	// Resources adds named resources to jobs, templates, job types and agents.
	Resources = 3
	// Sagas adds saga blocks and their rollbacks.
	Sagas = 3
	// StepBuilds stores the build of the handler that last recorded a step of a job.
	StepBuilds = 3
	// StoredOutput stores the JSON output of jobs. It also lets a checkpoint keep output, and a retry from a step
	// replace it.
	StoredOutput = 3
)

// Cluster version 4, released in 0.4.0.
const (
	// HandBackDelay lets a job that precedes its task's declaration take the task's delay.
	HandBackDelay = 4
	// LateCancellation rolls back a reversible saga block that ends after its job was cancelled.
	LateCancellation = 4
	// OrderedChildren keeps a retried child in the list of its ordering key.
	OrderedChildren = 4
	// SagaOutcomes makes the outcome of a saga's step unknown unless all its errors were conclusive, and stores which
	// steps a block leaves behind.
	SagaOutcomes = 4
)
