package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/command"
	"github.com/orrery-io/orrery/job"
)

func TestRequeuedJobNeverDisplacesANewerOne(t *testing.T) {
	t.Parallel()
	// Each case ends the first attempt of the old job, and later makes the job pending again.
	cases := []struct {
		name    string
		outcome job.Outcome
		next    job.State
		requeue func(job.ID) command.Command
	}{
		{"backoff", job.OutcomeFailed, job.Scheduled, nil},
		{"snooze", job.OutcomeSnoozed, job.Scheduled, nil},
		{"manual retry", job.OutcomeFailed, job.Failed, func(id job.ID) command.Command { return &command.Retry{Job: id} }},
		{"redrive", job.OutcomeFailed, job.Failed, func(id job.ID) command.Command { return &command.Redrive{Jobs: []job.ID{id}} }},
	}
	for _, policy := range []job.WhenFull{job.CancelOldest, job.KeepNewest} {
		for _, tt := range cases {
			t.Run(policy.String()+"/"+tt.name, func(t *testing.T) {
				play(t, Config{}, func(b *bundle) {
					spec := limited("k", 1)
					spec.Concurrency[0].WhenFull = policy
					a := b.agent("a", 10)
					old := b.submit(spec)
					end := &command.Finish{Job: old, Fence: a.take().Fence, Outcome: tt.outcome, Next: tt.next}
					if tt.next == job.Scheduled {
						end.RunAt = job.At(time.Now().Add(time.Second))
					}
					a.release(old)
					b.record(end)

					newer := b.submit(spec)
					a.take()
					if tt.requeue != nil {
						b.record(tt.requeue(old))
					}
					b.pass(2 * time.Second)
					if j := b.job(newer); !j.State.Active() || j.CancelRequested {
						b.t.Errorf("newer job: state %s, cancel requested %t", j.State, j.CancelRequested)
					}
					b.is(old, job.Cancelled)
				})
			})
		}
	}
}
