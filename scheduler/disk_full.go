package scheduler

import (
	"time"
)

// diskPollInterval is how often the scheduler calls Config.DiskFull.
const diskPollInterval = 100 * time.Millisecond

// pollDiskSpace updates the disk gate and schedules the next poll.
func (t *leaderTerm) pollDiskSpace() {
	if full := t.scheduler.cfg.DiskFull(); full != t.gates.diskFull {
		t.gates.diskFull = full
		t.gates.recheck()
	}
	t.after(diskPollInterval, t.pollDiskSpace)
}

// diskFullRejections records which of an attempt's reports were rejected because the disk is full.
// The agent keeps those reports and resends them.
type diskFullRejections struct {
	resultRejected, logRejected bool
	// outputBytes is the size of the output according to the rejected result.
	outputBytes int64
}

// deferResultForDiskSpace keeps an attempt active after its result was rejected for lack of disk
// space. It clears the attempt's timeout, because the handler has already returned. While the
// result waits, the agent's heartbeats keep renewing the lease.
func (t *leaderTerm) deferResultForDiskSpace(att *attempt, outputBytes int64, fx *deferredEffects) {
	att.diskFullRejections.resultRejected = true
	att.diskFullRejections.outputBytes = outputBytes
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
	t.finishAsCancelled(att, "the job was cancelled while the cluster had no disk space to store its result", fx)
}
