package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/internal/wire"
)

// progressInterval is how often the progress of one attempt is recorded at most.
const progressInterval = time.Second

// handleAck takes an agent's word that it has a dispatch.
func (t *term) handleAck(a *agent, m *wire.Ack) {
	if att := t.attempts.findOwned(a, m.Job, m.Fence); att != nil {
		t.attempts.acknowledge(att)
	}
}

// handleStart takes an agent's word that a handler has been running for a while.
func (t *term) handleStart(a *agent, m *wire.Start, now time.Duration, fx *effects) {
	att := t.attempts.findOwned(a, m.Job, m.Fence)
	if att == nil || att.phase.finishing() {
		return
	}
	t.attempts.acknowledge(att)
	t.markStarted(att, now-time.Duration(max(0, m.Running))*time.Millisecond, now)
	if att.phase != phaseRunning {
		t.recordStart(att, fx)
	}
}

func (t *term) recordStart(att *attempt, fx *effects) {
	att.transition(onStart)
	fx.propose(&command.Start{Job: att.id, Fence: att.fence}, nil)
}

// handleProgress keeps the newest progress of an attempt, and has it recorded at once
// or when the last record is old enough.
func (t *term) handleProgress(a *agent, m *wire.Progress, now time.Duration, fx *effects) {
	att := t.attempts.findOwned(a, m.Job, m.Fence)
	if att == nil || att.phase.finishing() {
		return
	}
	att.pendingProgress = &job.Progress{
		Percent: m.Percent, Step: m.Step, Steps: m.Steps, Message: textutil.Prefix(m.Message, maxFailureMessageBytes), At: job.TimeOf(time.Now()),
	}
	if att.progressRecordedAt == 0 || att.progressRecordedAt+progressInterval <= now {
		t.recordProgress(att, now, fx)
	} else {
		att.recordProgressAt = att.progressRecordedAt + progressInterval
	}
	t.attempts.armTimer(att)
}

func (t *term) recordProgress(att *attempt, now time.Duration, fx *effects) {
	p := *att.pendingProgress
	att.pendingProgress, att.progressRecordedAt, att.recordProgressAt = nil, max(now, 1), 0
	fx.propose(&command.Progress{Job: att.id, Fence: att.fence, Progress: p}, nil)
}
