package scheduler

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

// maxResumeDelay limits how long dispatch waits for overdue jobs to expire when the cluster resumes.
const maxResumeDelay = time.Minute

// expiryLoop expires jobs that have not started by their deadline, once the cluster is not paused.
func (t *leaderTerm) expiryLoop(ctx context.Context) {
	if t.gates.clusterPaused { // only this goroutine changes the field
		for t.scheduler.machine.Settings().Paused {
			if !chanutil.Wait(ctx, t.settingsChanged) {
				return
			}
		}
		t.dueJobProcessor.expireOverdueJobs(ctx)
		t.withLockThenRunEffects(ctx, func(*deferredEffects) {
			t.gates.clusterPaused = false
			t.gates.recheck()
		})
	}
	t.dueJobProcessor.expiryLoop(ctx)
}

// expireOverdueJobs expires the jobs whose deadline passed during the pause, so that they do not start.
func (p *dueJobProcessor) expireOverdueJobs(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxResumeDelay)
	defer cancel()
	for ctx.Err() == nil {
		next, err := p.proposeDueWork(ctx, p.findExpiredJobs)
		if err != nil || next == 0 || next > p.machine.Now() {
			return // expiryLoop retries after an error
		}
	}
}
