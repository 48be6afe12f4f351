package record

//go:generate go run ../../internal/cmd/msgpgen results.go

//msgp:replace job.ID with:int64
//msgp:replace job.Time with:int64

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// These limits bound a ResultLog between two summaries. Beyond them, it loses detail but no results.
const (
	// maxOrderedCounts is the length from which the order of results is not recorded.
	maxOrderedCounts = 48
	// maxGroupedCounts is the length from which further error groups are not recorded.
	maxGroupedCounts = 64
)

// ResultLog counts how the attempts, jobs or runs of one subject have ended since its last summary.
// Deleting or retrying jobs does not change the counts.
type ResultLog struct {
	Namespace string              `msg:"ns,omitempty"`
	Subject   model.ResultSubject `msg:"s"`
	// Version increases with every summary. It is not reused after a deletion.
	Version uint64 `msg:"v,omitempty"`
	// UpdatedAt is the time of the latest result.
	UpdatedAt job.Time `msg:"u,omitempty"`
	// Aggregate is the leader's summary of all earlier results. The state machine does not interpret it.
	Aggregate []byte `msg:"c,omitempty"`
	// Counts is ordered from oldest to newest. A count keeps its position until the next summary.
	Counts []ResultCount `msg:"n,omitempty"`
}

// ResultKind is how an attempt, job or run ended.
type ResultKind string

// The kinds of results.
const (
	ResultCompleted     ResultKind = "completed"      // a job or run
	ResultAttemptFailed ResultKind = "attempt_failed" // includes timeouts, and durable steps that will run again
	ResultAttemptLost   ResultKind = "attempt_lost"
	ResultDeadLetter    ResultKind = "dead_letter"
	ResultExpired       ResultKind = "expired"
	ResultRunFailed     ResultKind = "run_failed"
)

// Result holds the properties by which results are counted.
type Result struct {
	Kind ResultKind `msg:"k"`
	// ErrorGroup is empty if there was no error, or if the log had too many groups.
	ErrorGroup string `msg:"g,omitempty"`
	// Repeated is set if an earlier attempt of the job had the same kind of result.
	Repeated bool `msg:"r,omitempty"`
	// Retried is set if the job or run had failed before, and was retried manually.
	Retried bool `msg:"m,omitempty"`
	// Final is set if a failed job or run will not be retried automatically.
	Final bool `msg:"f,omitempty"`
}

// ResultCount counts equal results that followed each other within one second.
type ResultCount struct {
	Result `msg:"r"`
	Count  int64 `msg:"n"`
	// Unordered is set if the results were instead mixed with those of the adjacent unordered counts,
	// over any period.
	Unordered bool `msg:"u,omitempty"`
	// FirstAt and LastAt are the times of the earliest and the latest result.
	FirstAt job.Time `msg:"f"`
	LastAt  job.Time `msg:"l"`
	// ID and Error are the job or run and the error message of the latest result, if it is a failure.
	ID    job.ID `msg:"i,omitempty"`
	Error string `msg:"e,omitempty"`
}

// Add counts one result.
func (l *ResultLog) Add(r Result, id job.ID, message string, now job.Time) {
	count := l.countFor(r, now)
	count.Count++
	count.LastAt = now
	count.ID = id
	count.Error = message
	l.UpdatedAt = now
}

// countFor returns the count to which a result belongs, and appends one if necessary. It gives up detail
// as the log grows:
//   - At first, a result joins only the last count, and only within the same second, which keeps the order.
//   - From maxOrderedCounts on, it joins any unordered count of the same result.
//   - From maxGroupedCounts on, a result that would need a new count loses its error group.
func (l *ResultLog) countFor(result Result, now job.Time) *ResultCount {
	length := len(l.Counts)
	for i := maxOrderedCounts; i < length; i++ {
		if l.Counts[i].Result == result {
			return &l.Counts[i]
		}
	}

	if length > 0 {
		last := &l.Counts[length-1]
		if last.Result == result && StartOfStep(last.LastAt, job.Second) == StartOfStep(now, job.Second) {
			return last
		}
	}

	if length >= maxGroupedCounts && result.ErrorGroup != "" {
		result.ErrorGroup = ""
		return l.countFor(result, now)
	}
	l.Counts = append(l.Counts, ResultCount{Result: result, Unordered: length >= maxOrderedCounts, FirstAt: now})
	return &l.Counts[length]
}

// Subtract removes covered[i] results from each Counts[i], and deletes the counts that become empty.
func (l *ResultLog) Subtract(covered []int64) {
	var remaining []ResultCount
	for i, c := range l.Counts {
		if i < len(covered) {
			c.Count -= covered[i]
		}
		if c.Count > 0 {
			remaining = append(remaining, c)
		}
	}
	l.Counts = remaining
}

// Clone returns a copy that later changes to l do not affect.
func (l *ResultLog) Clone() ResultLog {
	c := *l
	c.Counts = slices.Clone(l.Counts)
	return c
}
