package runs

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/workflow"
)

// targetAgentCheckInterval is how often the leader checks that the target agents of a step are
// still connected.
const targetAgentCheckInterval = 5 * time.Second

// watchTargetAgents watches the target agents of a step until ctx is done. If an agent has been
// offline for longer than unreachable_after, the step's pending job for that agent is cancelled. No
// other agent may execute the job, so the step would otherwise never finish.
//
// The offline time is tracked only in memory, so a new leader counts from zero again.
func (t *leaderTerm) watchTargetAgents(ctx context.Context, a *leaderAction, targets *workflow.AgentTargets) {
	var agents []string
	if err := json.Unmarshal(targets.AgentIDsJSON, &agents); err != nil {
		t.log.ErrorContext(ctx, "failed to decode the target agents of a step", obs.RunID(a.run), obs.Err(err))
		return
	}
	after := targets.UnreachableAfter
	offlineSince := make([]time.Time, len(agents))
	for ctxutil.Sleep(ctx, targetAgentCheckInterval) {
		e := &runEnv{term: t, ctx: ctx, run: &model.Run{ID: a.run, Namespace: a.namespace}}
		var items []command.Item
		for i, id := range agents {
			switch row, err := t.Machine.Agent(model.KeyOf(a.namespace, id)); {
			case err == nil && row.Status == job.AgentReady:
				offlineSince[i] = time.Time{}
			case offlineSince[i].IsZero():
				offlineSince[i] = time.Now()
			case time.Since(offlineSince[i]) >= after.Duration():
				if j := e.pendingJobOfItem(a.step, int64(i+1)); j != 0 {
					reason := fmt.Sprintf("agent %s has been unreachable for %s", id, after)
					items = append(items, command.Item{Namespace: a.namespace, Command: &command.Cancel{Job: j, Reason: reason}})
				}
			}
		}
		if len(items) > 0 {
			_, err := t.Propose(ctx, items...)
			e.recordFirstErr(err)
		}
		if e.firstErr != nil && ctx.Err() == nil {
			t.log.ErrorContext(ctx, "failed to cancel the jobs of unreachable agents", obs.RunID(a.run), obs.Err(e.firstErr))
		}
	}
}

// pendingJobOfItem returns the ID of a loop item's job if the job is pending, and zero otherwise.
//
// It skips dispatched jobs because they do not need to be cancelled. If such a job's agent is
// unreachable, the job's lease expires.
func (e *runEnv) pendingJobOfItem(step string, item int64) job.ID {
	i := e.Item(step, item)
	if i == nil || i.State != job.StepRunning || i.Job == 0 {
		return 0
	}
	j, err := e.term.Machine.Job(e.ctx, i.Job)
	e.recordFirstErr(err)
	if err != nil || j.State != job.Pending {
		return 0
	}
	return j.ID
}
