package scheduler

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// A dispatch lists the options that nobody has set. If the agent's task declares any of them, the agent hands the
// job back with their values instead of starting it. They can change the job's queue and limits, which decide its
// dispatch, so the job is queued again. No agent hands a job back for a delay, so if the task declares one, the leader
// takes the options from the agent's hello, and sends no dispatch.

// maxRefusalBytes limits the error of a job whose task declares an invalid option.
const maxRefusalBytes = 1000

// handBack is a job that waits for the admission of its task's options.
type handBack struct {
	attempt       *attempt
	previousPhase attemptPhase
	agentIdentity string
	capabilities  []job.Capability
	options       job.JSON
	graceEnd      job.Time // declarationState.upgradeGraceEnd
}

// missedDelay returns the options that an agent declares for a job's task, if they have a delay that the job has
// yet to take. Otherwise, it returns nil.
func (d *declarationState) missedDelay(a *agent, j *model.Job) job.JSON {
	document := d.documents[a.program.Digest]
	if j.Unset&model.OptionDelay == 0 || document == nil || j.OpenOptions()&model.OptionDelay == 0 {
		return nil
	}
	if document.delayedTasks == nil {
		document.delayedTasks = delayedTasksOf(document.Text)
	}
	return document.delayedTasks[j.Type]
}

// delayedTasksOf returns the options of each task in a hello's declarations that has a delay. It is never nil.
func delayedTasksOf(declarations []byte) map[string]job.JSON {
	tasks := map[string]job.JSON{}
	if !bytes.Contains(declarations, []byte(`"delay"`)) || json.Unmarshal(declarations, &tasks) != nil {
		return map[string]job.JSON{}
	}

	maps.DeleteFunc(tasks, func(_ string, options job.JSON) bool {
		var task struct{ Delay any }
		return json.Unmarshal(options, &task) != nil || task.Delay == nil
	})
	return tasks
}

// queueHandBack passes a handed-back job to handBackLoop, because admission evaluates expressions. The agent
// no longer lists the attempt, so it counts as finishing from now on. Otherwise it would be taken for lost.
func (t *leaderTerm) queueHandBack(att *attempt, options job.JSON) {
	t.handBacks.push([]handBack{{
		attempt:       att,
		previousPhase: att.phase,
		agentIdentity: att.agent.registration.Identity,
		capabilities:  att.agent.registration.Capabilities,
		options:       options,
		graceEnd:      t.declarations.upgradeGraceEnd,
	}})
	att.advancePhase(onFinishProposed)
	t.attempts.freeSlot(att)
}

// handBackLoop admits and proposes the options of handed-back jobs.
func (t *leaderTerm) handBackLoop(ctx context.Context) {
	var taken []handBack
	for chanutil.Wait(ctx, t.handBacks.wakeup) {
		taken = t.handBacks.takeAll(taken)
		for _, h := range taken {
			cmd := t.admitHandBack(ctx, h)
			t.withLockThenRunEffects(ctx, func(fx *deferredEffects) { t.proposeHandBack(h, cmd, fx) })
		}
		clear(taken)
	}
}

// admitHandBack returns the command that stores the options or fails the job. It returns nil if the job cannot
// be read or takes no options.
func (t *leaderTerm) admitHandBack(ctx context.Context, h handBack) *command.HandBack {
	cfg := &t.scheduler.cfg
	row, err := t.scheduler.machine.Job(ctx, h.attempt.jobID)
	if err != nil {
		t.log.WarnContext(ctx, "cannot read a job that was handed back", obs.JobID(h.attempt.jobID), obs.Err(err))
		return nil
	}
	if row.OpenOptions() == 0 {
		return nil
	}

	var ancestors *admission.Ancestors
	if row.Parent != nil {
		ancestors, err = admission.ReadAncestors(ctx, cfg.Machine, row.Parent.Job)
		if err != nil {
			t.log.WarnContext(ctx, "cannot read a job that was handed back", obs.JobID(row.ID), obs.Err(err))
			return nil
		}
	}

	cmd := &command.HandBack{Job: row.ID, Fence: h.attempt.fence}
	refuse := func(cause string) *command.HandBack {
		message := "the task on agent " + row.Agent + " declares an option that the job cannot take: " + cause
		cmd.Refusal = job.Failure{Kind: command.InvalidOptionError, Message: fact.Truncate(message, maxRefusalBytes)}
		return cmd
	}

	admitter := cfg.Admitter.WithBudget(budget.WithLimit(admission.MaxRequestCost))
	spec, missedOrder, rejection := admitter.AdmitHandBack(row, admission.HandBack{
		Options:   h.options,
		Decode:    cfg.DecodeSubmission,
		Agent:     access.Resolve(cfg.Machine, h.agentIdentity),
		Creator:   access.Resolve(cfg.Machine, row.CreatedBy),
		ByPattern: !slices.ContainsFunc(h.capabilities, func(c job.Capability) bool { return c.Type == row.Type }),
		InUpgrade: row.CreatedAt < h.graceEnd,
		Ancestors: ancestors,
	})
	if rejection != nil {
		return refuse(rejection.Error())
	}
	// A new queue or rate key stays in memory, as it does if a client submits it.
	if full := cfg.Machine.CheckResidentMemory(&command.Item{Namespace: row.Namespace, Command: &command.Submit{Spec: *spec}}); full != nil {
		return refuse(full.Message)
	}
	cmd.Spec = spec
	if missedOrder != "" {
		message := "the job was accepted before any agent had declared its task's ordering key, so it did not start; " + missedOrder
		cmd.Refusal = job.Failure{Kind: command.InvalidOptionError, Message: fact.Truncate(message, maxRefusalBytes)}
	}
	return cmd
}

// proposeHandBack proposes the result of admitHandBack. Without a command, or if the proposal fails, the
// hand-back becomes an ordinary rejection, so that the job is offered again after a backoff.
func (t *leaderTerm) proposeHandBack(h handBack, cmd *command.HandBack, fx *deferredEffects) {
	att := h.attempt
	reject := func(fx *deferredEffects) {
		if att.phase == phaseFinishing {
			att.phase = h.previousPhase
			att.rateRefunds = nil
			t.revokeRejected(att, &wire.Reject{Reason: "the options of the agent's task could not be stored"}, t.clock.now(), fx)
		}
	}
	if cmd == nil || att.phase != phaseFinishing {
		reject(fx)
		return
	}

	cmd.RateRefunds = t.limiters.handBackRefunds(att)
	att.rateRefunds = cmd.RateRefunds
	fx.queueProposal(cmd, func(result command.Result, err error, fx *deferredEffects) {
		if err != nil || result.Err != nil {
			reject(fx)
			return
		}
		t.removeAttempt(att)
	})
}

// handBackSlack is how much later than a handed-back job another job may start in its place. It is part of the
// tolerance that docs/guides/limits.md promises for a rate limit.
const handBackSlack = 200 * time.Millisecond

// handBackRefunds returns the rate units of a handed-back job, which pays again at its next dispatch.
//
// Without the job's charge, a key could have been idle until its latest dispatch, and idle time is lost. That
// time is therefore not refunded. Unlike in refundRejected, a later dispatch is usual here, as in any burst.
func (li *limiters) handBackRefunds(att *attempt) (refunds []command.RateRefund) {
	if !att.constraints.isRateLimited() || att.refundableDispatchAt == 0 {
		return nil
	}

	chargedAt := int64(att.refundableDispatchAt)*1000 - li.logClockSkew()
	for _, claim := range att.constraints.rateClaims {
		idle := max(0, claim.state.LastStartMicros-chargedAt-handBackSlack.Microseconds())
		if refund := claim.costMicros() - idle; refund > 0 {
			refunds = append(refunds, command.RateRefund{Key: claim.key, Micros: refund})
		}
	}
	return refunds
}

// returnRates applies the refunds of a hand-back that has been committed. Any sooner, a dispatch could use them
// and precede them in the log, and the state machine would then refund that dispatch too.
func (li *limiters) returnRates(refunds []command.RateRefund) {
	for _, refund := range refunds {
		if limiter := li.rateLimiters[refund.Key]; limiter != nil {
			limiter.state.NextStartMicros -= refund.Micros
			li.queueRecheck(&limiter.dispatchBlocker)
		}
	}
}
