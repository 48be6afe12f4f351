package agent

import "context"

// Drain makes a running agent reject new jobs and calls, and waits until its running jobs have finished
// and the cluster has acknowledged their results. It does not wait for calls, and Config.DrainTimeout
// does not apply. The agent stays connected, but accepts no more work, even if ctx ends the wait.
//
// Drain returns [ErrStopped] if the agent has started to shut down in the meantime. A job's handler must
// call it in another goroutine, or it would wait for itself.
func (a *Agent) Drain(ctx context.Context) error {
	a.executor.startDraining("the agent is finishing its jobs")
	select {
	case <-a.executor.whenNoAttempts():
	case <-a.runReturned:
	case <-ctx.Done():
		return context.Cause(ctx)
	}

	if a.stopping.Load() {
		return ErrStopped
	}
	return nil
}
