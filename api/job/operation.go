package job

// BulkAction is the action that a bulk operation applies to each job.
type BulkAction uint8

// Bulk actions. The numeric values are stored and must not change.
const (
	// BulkCancel cancels waiting jobs and asks dispatched and running jobs to stop.
	BulkCancel BulkAction = 1
	// BulkRetry runs unsuccessful jobs again, and makes scheduled jobs ready immediately.
	// It can give dead letters a new payload or queue.
	BulkRetry BulkAction = 2
	// BulkDelete deletes finished jobs.
	BulkDelete BulkAction = 3
	// BulkSet edits waiting jobs.
	BulkSet BulkAction = 4
)

var bulkActionNames = [...]string{"", "cancel", "retry", "delete", "set"}

// BulkActions returns the names of all bulk actions.
func BulkActions() []string { return bulkActionNames[1:] }

// String returns the action's name as used in the API and CLI.
func (a BulkAction) String() string { return enumName(bulkActionNames[:], a) }

// MarshalText implements encoding.TextMarshaler.
func (a BulkAction) MarshalText() ([]byte, error) { return []byte(a.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (a *BulkAction) UnmarshalText(b []byte) error {
	return parseEnum(bulkActionNames[:], "a bulk action", b, a)
}

// JobChange is an edit to a job that is waiting or being retried. The zero value changes nothing.
type JobChange struct {
	// Priority is the new priority. Jobs with a higher priority run first.
	Priority *int `json:"priority,omitempty" msg:"p,omitempty"`
	// Queue is the new queue.
	Queue string `json:"queue,omitempty" msg:"q,omitempty"`
	// RunAt is the new earliest start time.
	//
	// If RunAt is in the past, the job may run immediately.
	RunAt Time `json:"run_at,omitempty,omitzero" msg:"r,omitempty"`
	// Delay is the new start delay, measured from the time at which each job is changed.
	Delay Duration `json:"delay,omitempty" msg:"d,omitempty"`
	// Payload is the new JSON payload.
	Payload JSON `json:"payload,omitempty" msg:"pl,omitempty"`
	// PayloadBytes is the new binary payload, encoded in base64.
	PayloadBytes []byte `json:"payload_bytes,omitempty" msg:"pb,omitempty"`
	// PinnedVersion is the handler version to pin the job to, or "none" to remove its pin.
	PinnedVersion string `json:"pinned_version,omitempty" msg:"v,omitempty"`
}

// IsZero reports whether c changes nothing.
func (c *JobChange) IsZero() bool { return c.PinnedVersion == "" && c.keepsSpec() }

// SetsOnlyPin reports whether c changes the pinned version and nothing else.
func (c *JobChange) SetsOnlyPin() bool { return c.PinnedVersion != "" && c.keepsSpec() }

func (c *JobChange) keepsSpec() bool {
	keepsOrder := c.Priority == nil && c.RunAt == 0 && c.Delay == 0
	return keepsOrder && c.Queue == "" && !c.SetsPayload()
}

// SetsPayload reports whether the change replaces the job's payload.
func (c *JobChange) SetsPayload() bool { return len(c.Payload)+len(c.PayloadBytes) > 0 }

// OperationState is the state of a bulk operation.
type OperationState uint8

// Operation states. The numeric values are stored and must not change.
const (
	OperationRunning OperationState = 1
	// OperationCompleted means that the operation has processed all of its jobs.
	OperationCompleted OperationState = 2
	// OperationCancelled means that the operation was cancelled. Changes already made are not
	// rolled back.
	OperationCancelled OperationState = 3
	// OperationFailed means that the operation stopped because of the error in Operation.Error.
	OperationFailed OperationState = 4
)

var operationStateNames = [...]string{"", "running", "completed", "cancelled", "failed"}

// String returns the state's name as used in the API and CLI.
func (s OperationState) String() string { return enumName(operationStateNames[:], s) }

// MarshalText implements encoding.TextMarshaler.
func (s OperationState) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *OperationState) UnmarshalText(b []byte) error {
	return parseEnum(operationStateNames[:], "an operation state", b, s)
}

// Limits on bulk operations.
const (
	// MaxRunningOperations is the maximum number of running operations across all namespaces.
	MaxRunningOperations = 100
	// MaxOperationErrors is the maximum number of job errors that an operation records.
	MaxOperationErrors = 10
	// MaxOperationStepJobs is the maximum number of jobs in one chunk of a bulk operation. An
	// operation works through its jobs one chunk at a time.
	MaxOperationStepJobs = 100
	// MaxOperationRate is the maximum value of Operation.PerSecond.
	MaxOperationRate = 1_000_000
	// MaxFilterBytes is the maximum length of an operation's stored filter.
	MaxFilterBytes = 8 << 10
)

// JobError describes why a bulk operation could not change a job.
type JobError struct {
	// Job is the job's ID.
	Job ID `json:"job" msg:"j"`
	// Message is the reason that the job could not be changed.
	Message string `json:"message" msg:"m"`
}

// ErrOperationNotFound is returned for an operation that does not exist or was deleted.
var ErrOperationNotFound = &Error{Kind: NotFound, Code: "operation_not_found", Message: "operation not found"}

// MaxShortReasonBytes is the maximum length of the cancellation reason when a bulk operation or a
// batch cancels jobs. The reason is stored in each cancelled job.
const MaxShortReasonBytes = 64
