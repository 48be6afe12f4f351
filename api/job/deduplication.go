package job

// Unique, Debounce and Collect are three ways to deduplicate submissions, and a submission can use
// at most one of them. Each option assigns the submission a key. If an existing job has the same
// key, the submission is deduplicated against that job instead of creating a new one. Keys are
// compared only among jobs with the same type and namespace.

// OnConflict selects how a submission is handled when it duplicates an existing unique job.
type OnConflict uint8

// Conflict policies. The numeric values are stored and must not change.
const (
	// ConflictReturn returns the existing job.
	ConflictReturn OnConflict = 0
	// ConflictReject rejects the submission with an error that contains the existing job's ID.
	ConflictReject OnConflict = 1
	// ConflictReplace updates the existing job with the submission's values, provided that the job
	// is still waiting. If the job has already been dispatched, or has saved durable steps or a
	// checkpoint, a new job is created instead. The new job waits for the existing job to finish.
	ConflictReplace OnConflict = 2
)

// Debounce delays a job until the Wait period passes without another submission for the same key.
// Each new submission updates the waiting job, so only the last submission is executed.
type Debounce struct {
	Key string `json:"key,omitempty" msg:"k,omitempty"`
	// Wait is how long the job waits after the latest submission.
	Wait Duration `json:"wait" msg:"w"`
	// MaxWait is the longest delay, counted from the first submission. Zero means no limit.
	MaxWait Duration `json:"max_wait,omitempty" msg:"m,omitempty"`
}

// Collect merges submissions with the same key and queue into one job. The job's payload is the
// list of the submissions' payloads. The job's other fields come from the first submission.
type Collect struct {
	Key string `json:"key,omitempty" msg:"k,omitempty"`
	// Max is the maximum number of submissions to merge. When it is reached, the job becomes ready
	// immediately.
	Max int `json:"max" msg:"m"`
	// Wait is how long the job waits for more submissions after the first.
	Wait Duration `json:"wait" msg:"w"`
}

// DedupOutcome describes how a submission was merged into an existing job. It is zero if the
// submission created a new job. It is also zero if the submission matched an idempotency key.
type DedupOutcome uint8

// Deduplication outcomes. The numeric values are stored and must not change.
const (
	// DedupReturned means that the existing unique job was returned unchanged.
	DedupReturned DedupOutcome = 1
	// DedupReplaced means that the existing job was updated from the submission.
	DedupReplaced DedupOutcome = 2
	// DedupDebounced means that the existing job was updated from the submission and postponed.
	DedupDebounced DedupOutcome = 3
	// DedupCollected means that the submission's payload was appended to the existing job's list of
	// payloads.
	DedupCollected DedupOutcome = 4
)

// The upper limit and the default of Collect.Max.
const (
	MaxCollectedPayloads     = 1000
	DefaultCollectedPayloads = 100
)

var (
	conflictNames     = [...]string{"return", "reject", "replace"}
	dedupOutcomeNames = [...]string{"", "returned", "replaced", "debounced", "collected"}
)

// String returns the policy's name as used in the API and CLI.
func (c OnConflict) String() string { return enumName(conflictNames[:], c) }

// MarshalText implements encoding.TextMarshaler.
func (c OnConflict) MarshalText() ([]byte, error) { return []byte(c.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (c *OnConflict) UnmarshalText(text []byte) error {
	return parseEnum(conflictNames[:], "a conflict policy", text, c)
}

// String returns the outcome's name as used in the API and CLI.
func (o DedupOutcome) String() string { return enumName(dedupOutcomeNames[:], o) }

// MarshalText implements encoding.TextMarshaler.
func (o DedupOutcome) MarshalText() ([]byte, error) { return []byte(o.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (o *DedupOutcome) UnmarshalText(text []byte) error {
	return parseEnum(dedupOutcomeNames[:], "a deduplication outcome", text, o)
}

// MaxUniqueByFields is the maximum number of entries in Unique.By. MaxJSONPointerBytes is the
// maximum length of each JSON pointer in that list.
const (
	MaxUniqueByFields   = 16
	MaxJSONPointerBytes = 256
)
