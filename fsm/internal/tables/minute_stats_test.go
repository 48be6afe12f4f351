package tables

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
)

func TestMinuteStats(t *testing.T) {
	t.Parallel()
	var m MinuteHistory
	begin := job.Time(1_000_000) * job.Time(60*job.Second)
	submitted := &job.Job{State: job.Pending, ReadyAt: begin}
	started := &job.Job{State: job.Dispatched, ReadyAt: begin, StartedAt: begin + 30, Fence: 7}
	running := &job.Job{State: job.Running, ReadyAt: begin, StartedAt: begin + 30, Fence: 7}
	m.add(nil, submitted, begin)
	m.add(submitted, started, begin+30)
	m.add(started, running, begin+40)
	m.add(running, &job.Job{State: job.Completed, Fence: 7}, begin+job.Time(60*job.Second))
	if at := *m.bucket("", begin+59_999); at != (record.MinuteStats{Start: begin, Submitted: 1, Started: 1, TotalWait: 30, MaxWait: 30}) {
		t.Errorf("the first minute has %+v", at)
	}
	if at := *m.bucket("", begin+60_000); at != (record.MinuteStats{Start: begin + 60_000, Completed: 1}) {
		t.Errorf("the second minute has %+v", at)
	}
	// An hour later the place of a minute is another one's, and who was idle meanwhile is forgotten.
	later := begin + 2*job.Time(minutesKept*60*job.Second)
	m.add(nil, &job.Job{Namespace: "team-a", State: job.Pending}, later)
	if len(m.byNamespace) != 1 {
		t.Errorf("%d namespaces are remembered", len(m.byNamespace))
	}
	if at := *m.bucket("", later); at != (record.MinuteStats{Start: later}) {
		t.Errorf("after an hour there is %+v", at)
	}
}
