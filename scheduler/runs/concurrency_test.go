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
				b.fails["one"] = true
				old := b.start("{}")
				b.wantEnd(old, job.RunFailed, "")
				b.fails["one"] = false
				newer := b.start("{}")
				synctest.Wait()

				b.retry(old)
				synctest.Wait()
				if r := b.run(old); r.State != job.RunCancelled || r.Reason == "" || len(r.Inbox) > 0 {
					b.t.Errorf("old run: state %s, reason %q, %d pending messages", r.State, r.Reason, len(r.Inbox))
				}
				b.wantDone("[one ]")
				b.wantEnd(newer, job.RunCompleted, "")

				b.retry(old) // the key is free now
				b.wantEnd(old, job.RunCompleted, "")
			})
		})
	}
}
