package agent

import (
	"context"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// lastSuccesses lists the function steps that were called last among those that succeeded in earlier attempts.
// Parallel steps share their After, and the history does not show the order of their calls.
type lastSuccesses struct {
	after int
	names []string
}

func (l *lastSuccesses) add(outcome *wire.CompletedStep) {
	if outcome.Kind != job.StepFunction || outcome.Error != nil || outcome.After < l.after {
		return
	}
	if outcome.After > l.after {
		l.after = outcome.After
		l.names = l.names[:0]
	}
	l.names = append(l.names, outcome.Name)
}

// repeatsKeptOutput reports whether the caller is replaying code whose output the cluster has kept. A function
// step that succeeds keeps all output before it, and a new attempt replaces the rest. A parallel step that has
// already been called proves nothing, because it may have finished before this output.
func (s *stepState) repeatsKeptOutput(ctx context.Context) bool {
	s.mu.Lock()
	isUnreached := func(name string) bool { return s.unreached[name] }
	precedesSuccess := s.history.delivered.highest <= s.lastSuccesses.after && slices.ContainsFunc(s.lastSuccesses.names, isUnreached)
	mayBeInFunction := s.end.holds > 0
	s.mu.Unlock()

	// A step's function can send from any goroutine, and its output is always new.
	return precedesSuccess && (!mayBeInFunction || findCaller(ctx) == fromHandlerGoroutine)
}
