package scheduler

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/textutil"
)

// snoozeSchemaVersion is the schema with which every node knows attempts that are put off.
const snoozeSchemaVersion = 6

// errorPolicyFor returns what the job's type says of a failure, nil when that is nothing. It is
// asked now, so a change of the type counts for jobs that are there already.
func (t *term) errorPolicyFor(att *attempt, failure *job.Failure) *job.ErrorPolicy {
	namespace, _ := att.agent.key.Split()
	if row := t.s.machine.Type(job.KeyOf(namespace, att.jobType)); row != nil {
		return row.ErrorPolicyFor(failure)
	}
	return nil
}

// policyDelay is how long a policy has a job wait: as it says, or as the job's own does.
func (t *term) policyDelay(p *job.ErrorPolicy, att *attempt) job.Duration {
	delay := p.Delay
	if delay == 0 {
		delay = att.retry.Delay(att.failures + 1)
	}
	return t.jittered(delay, att.retry.NoJitter)
}

// snooze ends an attempt with nothing done and no failure counted, and has the job wait. A
// job that has been put off as often as the settings allow fails with the outcome instead,
// each time, so that none goes on for ever without anybody seeing it.
func (t *term) snooze(att *attempt, outcome job.Outcome, failure *job.Failure, wait job.Duration) *command.Finish {
	wait = min(max(wait, job.MinSnooze), job.MaxDuration)
	if int64(att.snoozed) >= t.settings.MaxSnoozes {
		tired := *failure
		tired.Message = textutil.Prefix(fmt.Sprintf("it was put off %d times before, and the setting max_snoozes is %d: %s", att.snoozed, t.settings.MaxSnoozes, failure.Message), maxFailureMessage)
		return t.retryOrFail(att, outcome, &tired, false, wait)
	}
	if t.s.machine.SchemaVersion() < snoozeSchemaVersion {
		return t.retryOrFail(att, outcome, failure, false, wait)
	}
	fin := &command.Finish{
		Job: att.id, Fence: att.fence, Outcome: job.OutcomeSnoozed, Error: failure,
		NextState: job.Scheduled, RunAt: wallNow().Add(wait),
	}
	if att.cancelled {
		return asCancelled(fin)
	}
	return fin
}
