package attempts

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// releaseLease marks the attempt of a lost agent as released. The leader then decides its outcome, as if the
// lease had expired. The mark is stored so that the request survives a failover.
func (a *attemptApplier) releaseLease(old *model.Job, r *command.Result) *job.Error {
	if !a.jobs.AwaitsLease(old) {
		return fact.AgentNotLost.Reject(old.ID, old.Agent)
	}

	j := old.Clone()
	j.LastAttempt().Released = true
	a.jobs.Store(old, j)
	a.Events.EmitAttempt(job.JobReleased, j)
	r.Job = j.ID
	return nil
}
