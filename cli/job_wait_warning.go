package cli

import (
	"context"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

// watchWaitingJob warns, until stop is called, about a job that would otherwise only look slow. It
// explains once why a pending job is stuck, unless the caller already has. It also prints one warning
// if an agent rejects the payload, because the job then waits for a deployment.
func (a *app) watchWaitingJob(ctx context.Context, id job.ID, explained bool) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for delay := time.Second / 2; ; delay = min(2*delay, 30*time.Second) {
			if !ctxutil.Sleep(ctx, delay) {
				return
			}

			j, err := a.client.Jobs.Get(ctx, id)
			if err != nil {
				continue // the wait reports its own errors
			}
			if !explained && j.State == job.Pending {
				a.warnStuckJob(ctx, j)
				explained = true
			}
			if rejection := payloadRejection(j); rejection != nil {
				a.out.StderrPrintf("warning: job %d is waiting for an agent that accepts its payload: %s\nhint: if the payload is wrong, run %s\n",
					id, output.Sanitize(rejection.Message), a.command("job cancel %d", id))
				return
			}
		}
	})

	return func() {
		cancel()
		wg.Wait()
	}
}

// payloadRejection returns the error of a job that is snoozed because of its payload, or nil.
func payloadRejection(j *job.Job) *job.Failure {
	if j.State.Terminal() || len(j.Attempts) == 0 {
		return nil
	}
	last := j.Attempts[len(j.Attempts)-1]
	if last.Outcome != job.OutcomeSnoozed || last.Error == nil || last.Error.Kind != "bad_payload" {
		return nil
	}
	return last.Error
}
