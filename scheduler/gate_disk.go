package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// diskPollInterval is how often the scheduler calls Config.DiskCritical.
const diskPollInterval = 100 * time.Millisecond

// diskGate stops all dispatching while disk space is critically low, so that the remaining space
// is left for the results and logs of jobs that are already running.
type diskGate struct {
	blocker   *dispatchBlocker // nil while there is enough space
	pollTimer timerq.Timer
}

func (d *diskGate) blockerFor(*readyGroup) *dispatchBlocker { return d.blocker }

// installDiskGate adds the gate that blocks dispatching while disk space is critically low. It goes
// at the front of the list of gates.
func (dg *dispatchGates) installDiskGate() {
	dg.diskGate.pollTimer.Owner = &dg.diskGate
	dg.readyGroups.gates = append([]dispatchGate{&dg.diskGate}, dg.readyGroups.gates...)
}

// setDiskCritical blocks dispatching if critical is true, and unblocks it otherwise.
func (dg *dispatchGates) setDiskCritical(critical bool) {
	switch d := &dg.diskGate; {
	case critical && d.blocker == nil:
		d.blocker = newBlocker(func() WaitReason {
			return WaitReason{Kind: DiskCritical, Text: "no jobs are dispatched while the cluster is critically low on disk space; add space, cancel and delete runs, or delete jobs"}
		})
	case !critical && d.blocker != nil:
		was := d.blocker
		d.blocker = nil
		dg.readyGroups.unblockGroups(was)
	}
}

// pollDiskSpace updates the disk gate and schedules the next poll.
func (t *leaderTerm) pollDiskSpace(now time.Duration) {
	t.gates.setDiskCritical(t.scheduler.cfg.DiskCritical())
	t.timers.Set(&t.gates.diskGate.pollTimer, now+diskPollInterval)
}

// diskFullRejections records which of an attempt's reports were rejected because the disk is full.
// The agent keeps those reports and resends them.
type diskFullRejections struct{ resultRejected, logRejected bool }

// deferResultForDiskSpace keeps an attempt active after its result was rejected for lack of disk
// space. It clears the attempt's timeout, because the handler has already returned. While the
// result waits, the agent's heartbeats keep renewing the lease.
func (t *leaderTerm) deferResultForDiskSpace(att *attempt, fx *deferredEffects) {
	att.diskFullRejections.resultRejected = true
	t.attempts.markDispatchAcked(att)
	t.markHandlerStarted(att, t.clock.now(), t.clock.now())
	att.timeoutAt = 0
	t.attempts.armDeadlineTimer(att)
	switch {
	case att.cancelRequested:
		t.cancelAndDiscardResult(att, fx)
	case att.agent.leaseExpired:
		t.finishAsLost(att, "the agent left while the cluster had no disk space to store the result", fx)
	}
}

// cancelAndDiscardResult finishes a cancelled attempt whose result could not be stored. The result
// is discarded. Once the attempt is finished, the job can be deleted.
func (t *leaderTerm) cancelAndDiscardResult(att *attempt, fx *deferredEffects) {
	t.proposeFinish(att, &command.FinishAttempt{
		Job: att.jobID, Fence: att.fence, Outcome: job.OutcomeCancelled, NextState: job.Cancelled,
		Error: &job.Failure{Kind: "cancelled", Message: "the job was cancelled while the cluster had no disk space to store its result"},
	}, fx, nil)
}
