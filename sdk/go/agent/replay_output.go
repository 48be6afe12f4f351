package agent

import "context"

// repeatsKeptOutput reports whether the caller is replaying code whose output the cluster has kept. A function
// step that succeeds keeps all output before it, and a new attempt replaces the rest. A parallel step that has
// already been called proves nothing, because it may have finished before this output.
func (s *stepState) repeatsKeptOutput(ctx context.Context) bool {
	s.mu.Lock()
	last := s.lastEarlierSuccess
	precedesSuccess := last != nil && s.history.delivered.highest <= last.After && s.unreached[last.Name]
	mayBeInFunction := s.end.holds > 0
	s.mu.Unlock()

	// A step's function can send from any goroutine, and its output is always new.
	return precedesSuccess && (!mayBeInFunction || findCaller(ctx) == fromHandlerGoroutine)
}
