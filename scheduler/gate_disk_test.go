package scheduler

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/job"
)

func TestCriticalDiskStopsDispatchButNotResults(t *testing.T) {
	t.Parallel()
	var critical atomic.Bool
	play(t, Config{DiskCritical: critical.Load}, func(b *bundle) {
		x := b.agent("x", 2)
		first := b.submit(job.Spec{})
		running := x.take()

		critical.Store(true)
		b.pass(time.Second)
		second := b.submit(job.Spec{})
		x.complete(running)
		b.is(first, job.Completed)
		b.pass(time.Second)
		b.is(second, job.Pending)
		if why, err := b.s.Explain(t.Context(), second); err != nil || len(why) != 1 || why[0].Kind != DiskCritical {
			t.Errorf("Explain returned %v, %v", why, err)
		}

		critical.Store(false)
		b.pass(time.Second)
		x.complete(x.take())
		b.is(second, job.Completed)
	})
}
