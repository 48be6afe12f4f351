package scheduler

import (
	"context"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

// maxResumeDelay limits how long dispatch waits for overdue jobs to expire when the cluster resumes.
const maxResumeDelay = time.Minute

// dueWorkLoop makes delayed jobs ready, and expires jobs that have not started by their deadline. It
// does neither while the cluster is paused, because a recovered cluster may have stopped on such a change.
func (t *leaderTerm) dueWorkLoop(ctx context.Context) {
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

	var loops sync.WaitGroup
	loops.Go(func() { t.dueJobProcessor.dueLoop(ctx) })
	loops.Go(func() { t.dueJobProcessor.expiryLoop(ctx) })
	loops.Wait()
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
