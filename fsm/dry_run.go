package fsm

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/internal/wording"
)

// DryRunSubmit predicts the result of applying a submission at time now, based on this node's
// state. If the submission would be rejected, it returns that error. It does not change any state.
func (m *Machine) DryRunSubmit(ctx context.Context, namespace string, submit *command.Submit, now job.Time) (*jobs.DryRunResult, error) {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	m.liveStore.ApplyMu.Lock() // hold the lock so that the dry run does not see a partly applied entry
	defer m.liveStore.ApplyMu.Unlock()
	if err := ctx.Err(); err != nil {
		return nil, context.Cause(ctx)
	}

	// Use a new applier, because Apply also accesses m.state.applier while it does not hold ApplyMu.
	applier := m.state.newApplier()
	applier.Begin(0, now)
	applier.Namespace = namespace

	submitCopy := *submit
	result, err := applier.Submissions.DryRunSubmit(&submitCopy)
	if err != nil {
		return nil, m.liveStore.HandleReadError(wordError(err))
	}
	result.Job = wording.Job(result.Job)
	return result, nil
}
