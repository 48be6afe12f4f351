package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// minProgressCommitInterval is the minimum time between commits of one attempt's progress.
const minProgressCommitInterval = time.Second

// handleAck handles an agent's acknowledgment of a dispatch.
func (t *leaderTerm) handleAck(a *agent, m *wire.Ack) {
	if att := t.attempts.findOwnedByAgent(a, m.Job, m.Fence); att != nil {
		t.attempts.markDispatchAcked(att)
	}
}

// handleStart handles an agent's report that a handler has started, and proposes the job's
// transition to running.
func (t *leaderTerm) handleStart(a *agent, m *wire.AttemptStarted, now time.Duration, fx *deferredEffects) {
	att := t.attempts.findUnfinished(a, m.Job, m.Fence)
	if att == nil {
		return
	}

	t.attempts.markDispatchAcked(att)
	elapsed := min(max(0, job.Duration(m.ElapsedMillis)), job.MaxDuration).Duration()
	t.markHandlerStarted(att, now-elapsed, now)
	if att.phase != phaseRunning {
		t.proposeStart(att, elapsed, fx)
	}
}

func (t *leaderTerm) proposeStart(att *attempt, elapsed time.Duration, fx *deferredEffects) {
	att.advancePhase(onStartRecorded)
	fx.queueProposal(&command.StartAttempt{Job: att.jobID, Fence: att.fence, Elapsed: job.DurationOf(elapsed)}, nil)
}

// handleProgress stores an attempt's latest progress and proposes it. If the previous proposal was
// less than minProgressCommitInterval ago, the new proposal is delayed until that interval has
// passed.
func (t *leaderTerm) handleProgress(a *agent, m *wire.Progress, now time.Duration, fx *deferredEffects) {
	att := t.attempts.findUnfinished(a, m.Job, m.Fence)
	if att == nil {
		return
	}

	att.pendingProgress = &job.Progress{
		Percent: m.Percent,
		Step:    m.CurrentStep,
		Steps:   m.TotalSteps,
		Message: textutil.ValidUTF8Prefix(m.Message, maxFailureMessageBytes),
		At:      t.scheduler.machine.Now(),
	}

	if att.progressRecordedAt == 0 || att.progressRecordedAt+minProgressCommitInterval <= now {
		t.proposePendingProgress(att, now, fx)
	} else {
		att.nextProgressCommitAt = att.progressRecordedAt + minProgressCommitInterval
	}
	t.attempts.armDeadlineTimer(att)
}

func (t *leaderTerm) proposePendingProgress(att *attempt, now time.Duration, fx *deferredEffects) {
	p := *att.pendingProgress
	att.pendingProgress = nil
	att.progressRecordedAt = max(now, 1)
	att.nextProgressCommitAt = 0
	fx.queueProposal(&command.SetProgress{Job: att.jobID, Fence: att.fence, Progress: p}, nil)
}
