package scheduler

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/wire"
)

// completedSteps are the steps that the next attempt need not do.
func completedSteps(row *job.Job) []wire.CompletedStep {
	if row.Steps == nil {
		return nil
	}
	done := make([]wire.CompletedStep, len(row.Steps.Done))
	for i, s := range row.Steps.Done {
		done[i] = wire.CompletedStep{Name: s.Name, Result: s.Result}
	}
	return done
}

// handleStep has a step recorded, and tells the agent. One that is passed over comes again; one that
// is recorded twice counts once.
func (t *term) handleStep(a *agent, m *wire.Step, fx *effects) {
	att, size := t.ownedAttempt(a, m.Job, m.Fence), len(m.Result)
	if att == nil || att.phase.finishing() || t.reportBytes+size > t.s.cfg.LogBytes {
		return
	}
	t.reportBytes += size
	fx.propose(&command.SaveStep{Job: m.Job, Fence: m.Fence, Name: m.Name, Result: m.Result}, func(r command.Result, err error, fx *effects) {
		t.reportBytes -= size
		if err != nil {
			return
		}
		ack := wire.StepAck{Job: m.Job, Fence: m.Fence, Name: m.Name}
		if r.Err != nil {
			ack.Reason = r.Err.Message
		}
		fx.send(a, wire.Message{StepAck: &ack})
	})
}

// atStepLimit reports whether a job has as many steps as it may have: a wait is one, too.
func (t *term) atStepLimit(att *attempt) bool {
	row, err := t.s.machine.Job(context.Background(), att.id) // in memory, as all that agents have
	return err == nil && row.Steps != nil && len(row.Steps.Done) >= job.MaxSteps
}

// finishSuspended ends an attempt of which a step waits. It is no failure, and max_snoozes does not
// bound it.
func finishSuspended(att *attempt, res *wire.Result) *command.Finish {
	fin := &command.Finish{
		Job: att.id, Fence: att.fence, Outcome: job.OutcomeSnoozed, NextState: job.Scheduled,
		Wait: &job.StepWait{Step: res.Wait.Step, Signal: res.Wait.Signal},
	}
	if res.Snooze > 0 || res.Wait.Signal == "" {
		fin.Wait.Until = wallNow().Add(job.Duration(res.Snooze))
	}
	if att.cancelled {
		fin.Wait = nil
		return asCancelled(fin)
	}
	return fin
}
