package job

import (
	"encoding/json"
	"fmt"
)

// Batch limits.
const (
	// MaxBatchDepth is the maximum nesting depth of batches. A batch without a parent has depth 1.
	//
	// The limit also bounds the work done when a job finishes, because the job can finish its
	// batch, which can finish the parent batch, and so on.
	MaxBatchDepth = 8
	// MaxBatchSpecBytes is the maximum size of a BatchSpec, including its callbacks. The limit is
	// small because the spec is rewritten whenever the batch's job counts change.
	MaxBatchSpecBytes = 64 << 10
)

// BatchState is the state of a batch.
type BatchState uint8

// Batch states. The numeric values are stored and must not change.
const (
	// BatchOpen means that the batch accepts more jobs and cannot finish yet.
	BatchOpen BatchState = 1
	// BatchRunning means that the batch is closed and has unfinished jobs. It finishes when its
	// last job finishes.
	BatchRunning BatchState = 2
	// BatchCancelling means that cancellation was requested. The batch finishes when its last job
	// does.
	BatchCancelling BatchState = 3
	// BatchSucceeded means that every job has completed. This state is final.
	BatchSucceeded BatchState = 4
	// BatchFailed means that the batch finished and some jobs did not complete. If those jobs are
	// retried and all complete, the state changes to BatchSucceeded.
	BatchFailed BatchState = 5
	// BatchCancelled means that the batch finished after cancellation was requested. This state is
	// final.
	BatchCancelled BatchState = 6
)

// BatchStates lists every state in order.
var BatchStates = []BatchState{BatchOpen, BatchRunning, BatchCancelling, BatchSucceeded, BatchFailed, BatchCancelled}

var batchStateNames = [...]string{"", "open", "running", "cancelling", "succeeded", "failed", "cancelled"}

// String returns the state's name as used in the API and CLI.
func (s BatchState) String() string { return enumName(batchStateNames[:], s) }

// MarshalText implements encoding.TextMarshaler.
func (s BatchState) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *BatchState) UnmarshalText(text []byte) error {
	return parseEnum(batchStateNames[:], "a batch state", text, s)
}

// Ended reports whether the batch has finished.
func (s BatchState) Ended() bool { return s >= BatchSucceeded }

// Callbacks holds the IDs of the callback jobs that were submitted when a batch finished. An ID is
// zero if that callback has not been submitted.
type Callbacks struct {
	// Success is the ID of the job created from on_success.
	Success ID `json:"success,omitempty" msg:"s,omitempty"`
	// Failure is the ID of the job created from on_failure.
	Failure ID `json:"failure,omitempty" msg:"f,omitempty"`
	// Complete is the ID of the job created from on_complete.
	Complete ID `json:"complete,omitempty" msg:"c,omitempty"`
}

// StateCounts holds job counts indexed by State. Index 0 is unused. It encodes as a JSON object
// that omits zero counts.
type StateCounts [10]int64

// Total returns the number of jobs in all states.
func (c *StateCounts) Total() (n int64) {
	for _, count := range c {
		n += count
	}
	return n
}

// Unfinished returns the number of jobs that are not in a terminal state.
func (c *StateCounts) Unfinished() int64 {
	return c[Scheduled] + c[Pending] + c[Dispatched] + c[Running]
}

// MarshalJSON encodes the nonzero counts as an object keyed by state name, in state order.
func (c StateCounts) MarshalJSON() ([]byte, error) { return marshalCounts(c[:], States) }

// UnmarshalJSON implements json.Unmarshaler. It ignores unknown states.
func (c *StateCounts) UnmarshalJSON(b []byte) error {
	*c = StateCounts{}
	return unmarshalCounts(b, c[:], States)
}

// marshalCounts encodes the nonzero counts as a JSON object keyed by state name. The keys appear in
// the same order as in the states argument.
func marshalCounts[S interface {
	~uint8
	fmt.Stringer
}](counts []int64, states []S) ([]byte, error) {
	b := []byte{'{'}
	for _, s := range states {
		if counts[s] == 0 {
			continue
		}
		if len(b) > 1 {
			b = append(b, ',')
		}
		b = fmt.Appendf(b, "%q:%d", s.String(), counts[s])
	}
	return append(b, '}'), nil
}

// unmarshalCounts is the inverse of marshalCounts.
func unmarshalCounts[S interface {
	~uint8
	fmt.Stringer
}](b []byte, counts []int64, states []S) error {
	var byName map[string]int64
	if err := json.Unmarshal(b, &byName); err != nil {
		return err
	}
	for _, s := range states {
		counts[s] = byName[s.String()]
	}
	return nil
}

// ErrBatchNotFound is returned for a batch that does not exist or was deleted.
var ErrBatchNotFound = &Error{Kind: NotFound, Code: "batch_not_found", Message: "batch not found"}
