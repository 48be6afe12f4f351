package scheduler

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

func TestRejectedJobIsParkedUntilItsBackoffEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newTestMatcher()
		m.backoffs.add(&attempt{id: 1, agent: addDefaultAgent(m, "a", 2)}, m.clock.now())
		m.ready.addJob(testJob(1, job.Spec{}))
		m.ready.addJob(testJob(2, job.Spec{}))
		wantMatches(t, m, "2→a")

		time.Sleep(minRejectBackoff)
		if m.backoffs.timers.PopDue(m.clock.now()) == nil {
			t.Fatal("no timer has expired")
		}
		m.backoffs.expire(m.backoffs.byJob[1], m.clock.now())
		wantMatches(t, m, "1→a")
	})
}
