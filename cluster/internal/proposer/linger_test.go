package proposer

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

func TestResultsLingerOnlyWhileSubmissionsFollowThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const commitTime, jobs = time.Millisecond, 100
		room := load{items: 100}
		q, commits := newCallQueue(queueLimits{maxQueued: room, maxBatch: room, maxInflight: 1, minItemsToPipeline: 10}), 0
		defer q.shutdown(job.ErrClosed)
		go func() {
			for batch := q.nextBatch(); batch != nil; batch = q.nextBatch() {
				time.Sleep(commitTime)
				commits++
				q.batchDone()
				for _, c := range batch {
					c.finish(nil, nil)
				}
			}
		}()
		commit := func(c command.Command) {
			if _, err := q.submit(t.Context(), newCall([]command.Item{{Command: c}}, 0, 0)); err != nil {
				t.Error(err)
			}
		}
		for range jobs {
			go commit(new(command.FinishAttempt))
			time.Sleep(commitTime / 2)
			commit(new(command.Submit))
		}
		if want := jobs + minCollisions; commits != want {
			t.Errorf("a loop of submissions needed %d commits, want %d", commits, want)
		}

		start := time.Now()
		for range jobs {
			commit(new(command.Submit))
			commit(new(command.FinishAttempt))
		}
		if delay := time.Since(start) - 2*jobs*commitTime; delay != maxLinger {
			t.Errorf("a client that waits for each result was delayed by %s, want %s", delay, maxLinger)
		}
	})
}
