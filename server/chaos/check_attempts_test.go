//go:build linux

package chaos

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// attemptSpan is the period in which any process of an attempt wrote records.
type attemptSpan struct {
	fence       job.Fence
	first, last time.Time
}

// readAttemptSpans reads a job's record file, and returns its attempts in the order of their fences.
func readAttemptSpans(file string) ([]attemptSpan, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	spans := map[job.Fence]attemptSpan{}
	for line := range strings.Lines(string(text)) {
		var fence job.Fence
		var pid, micros int64
		if _, err := fmt.Sscanln(line, &fence, &pid, &micros); err != nil || !strings.HasSuffix(line, "\n") {
			continue // a killed process may leave an incomplete line
		}
		at := time.UnixMicro(micros)
		span, seen := spans[fence]
		if !seen || at.Before(span.first) {
			span.fence, span.first = fence, at
		}
		if at.After(span.last) {
			span.last = at
		}
		spans[fence] = span
	}
	return slices.SortedFunc(maps.Values(spans), func(a, b attemptSpan) int { return cmp.Compare(a.fence, b.fence) }), nil
}

// checkAttemptSpans checks that each attempt of a job stopped before the next one started
// (invariant 23), and before the cluster recorded its outcome (invariant 24). A process reads the
// clock before it writes a record, so a slow write cannot cause a violation.
func checkAttemptSpans(name string, spans []attemptSpan, attempts []job.Attempt, l *violationLog) {
	for i, span := range spans {
		if i+1 < len(spans) && span.last.After(spans[i+1].first) {
			l.add(23, "%s: fence %d ran for %s after fence %d started", name, span.fence, span.last.Sub(spans[i+1].first), spans[i+1].fence)
		}
		a := attemptWithFence(attempts, span.fence)
		if late := span.last.Truncate(time.Millisecond).Sub(a.FinishedAt.Time()); a.FinishedAt != 0 && late > 0 {
			l.add(24, "%s: fence %d ran for %s after it was recorded as %s", name, span.fence, late, a.Outcome)
		}
	}
}

// checkFaultOccurred returns an error unless the attempt that misbehaved has one of the outcomes,
// and a later attempt ran too. Without both, invariants 23 and 24 would hold trivially.
func checkFaultOccurred(spans []attemptSpan, attempts []job.Attempt, outcomes []job.Outcome) error {
	if len(spans) < 2 {
		return errors.New("fewer than two attempts wrote records")
	}
	a := attemptWithFence(attempts, spans[0].fence)
	if !slices.Contains(outcomes, a.Outcome) {
		return fmt.Errorf("the attempt's outcome is %s (%+v), want one of %v", a.Outcome, a.Error, outcomes)
	}
	if a.Outcome == job.OutcomeFailed && (a.Error == nil || a.Error.Kind != "worker_crashed") {
		return fmt.Errorf("the attempt failed with %+v, want the kind worker_crashed", a.Error)
	}
	return nil
}

// attemptWithFence returns the zero value if there is no such attempt.
func attemptWithFence(attempts []job.Attempt, fence job.Fence) job.Attempt {
	if i := slices.IndexFunc(attempts, func(a job.Attempt) bool { return a.Fence == fence }); i >= 0 {
		return attempts[i]
	}
	return job.Attempt{}
}
