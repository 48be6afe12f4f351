package runs

import (
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
)

func TestRetryOfAnOlderRunIsCancelledByTheKeyPolicy(t *testing.T) {
	for _, policy := range []string{"cancel_oldest", "keep_newest", "drop"} {
		t.Run(policy, func(t *testing.T) {
			runTestOnce(t, "{workflow: w, concurrency: {when_full: "+policy+"}, steps: [{job: one}]}", false, func(b *harness) {
				b.failingJobTypes["one"] = true
				old := b.startRun("{}")
				b.executeJobsAndWantOutcome(old, job.RunFailed, "")
				b.failingJobTypes["one"] = false
				newer := b.startRun("{}")
				synctest.Wait()

				b.retryRun(old)
				synctest.Wait()
				if r := b.getRun(old); r.State != job.RunCancelled || r.Reason == "" || len(r.Inbox) > 0 {
					b.t.Errorf("old run: state %s, reason %q, %d pending messages", r.State, r.Reason, len(r.Inbox))
				}
				b.executeJobsAndWant("[one ]")
				b.executeJobsAndWantOutcome(newer, job.RunCompleted, "")

				b.retryRun(old) // the key is free now
				b.executeJobsAndWantOutcome(old, job.RunCompleted, "")
			})
		})
	}
}
