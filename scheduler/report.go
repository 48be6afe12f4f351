package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/wire"
)

// progressEvery is how often the progress of one attempt is recorded at most.
const progressEvery = time.Second

// ack takes an agent's word that it has a dispatch.
func (t *term) ack(a *agent, m *wire.Ack) {
	if att := t.owns(a, m.Job, m.Fence); att != nil {
		t.acknowledge(att)
	}
}

// started takes an agent's word that a handler has been running for a while.
func (t *term) started(a *agent, m *wire.Start, now time.Duration, fx *effects) {
	att := t.owns(a, m.Job, m.Fence)
	if att == nil || att.phase.over() {
		return
	}
	t.acknowledge(att)
	t.begin(att, now-time.Duration(max(0, m.Running))*time.Millisecond, now)
	if att.phase != running {
		t.recordStart(att, fx)
	}
}

func (t *term) recordStart(att *attempt, fx *effects) {
	att.step(stepStart)
	fx.propose(&command.Start{Job: att.id, Fence: att.fence}, nil)
}

// progressOf keeps the newest progress of an attempt, and has it recorded at once
// or when the last record is old enough.
func (t *term) progressOf(a *agent, m *wire.Progress, now time.Duration, fx *effects) {
	att := t.owns(a, m.Job, m.Fence)
	if att == nil || att.phase.over() {
		return
	}
	att.progress = &job.Progress{
		Percent: m.Percent, Step: m.Step, Steps: m.Steps, Message: clip(m.Message, maxFailureMessage), At: job.TimeOf(time.Now()),
	}
	if att.progressed == 0 || att.progressed+progressEvery <= now {
		t.recordProgress(att, now, fx)
	} else {
		att.progressAt = att.progressed + progressEvery
	}
	t.arm(att)
}

func (t *term) recordProgress(att *attempt, now time.Duration, fx *effects) {
	p := *att.progress
	att.progress, att.progressed, att.progressAt = nil, max(now, 1), 0
	fx.propose(&command.Progress{Job: att.id, Fence: att.fence, Progress: p}, nil)
}

// checkpointOf has a checkpoint recorded, and tells the agent. One that is passed over comes
// again: there is one at a time of an attempt, and they share the room of log lines.
func (t *term) checkpointOf(a *agent, m *wire.Checkpoint, fx *effects) {
	att, size := t.owns(a, m.Job, m.Fence), len(m.Data)
	if att == nil || att.phase.over() || att.saving || t.logBacklog+size > t.s.cfg.LogBytes {
		return
	}
	att.saving = true
	t.logBacklog += size
	fx.propose(&command.SaveCheckpoint{Job: m.Job, Fence: m.Fence, Seq: m.Seq, Data: m.Data}, func(r command.Result, err error, fx *effects) {
		att.saving = false
		t.logBacklog -= size
		if err != nil {
			return
		}
		ack := wire.CheckpointAck{Job: m.Job, Fence: m.Fence, Seq: m.Seq}
		if r.Err != nil {
			ack.Reason = r.Err.Message
		}
		fx.send(a, wire.Message{CheckpointAck: &ack})
	})
}
