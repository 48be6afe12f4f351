package tables

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

func TestMinuteStats(t *testing.T) {
	t.Parallel()
	var m MinuteHistory
	start := job.Time(1_000_000) * job.Time(60*job.Second)
	submitted := &model.Job{State: job.Pending, ReadyAt: start}
	started := &model.Job{State: job.Dispatched, ReadyAt: start, StartedAt: start + 30, Fence: 7}
	running := &model.Job{State: job.Running, ReadyAt: start, StartedAt: start + 30, Fence: 7}
	m.recordJobChange(nil, submitted, start)
	m.recordJobChange(submitted, started, start+30)
	m.recordJobChange(started, running, start+40)
	m.recordJobChange(running, &model.Job{State: job.Completed, Fence: 7}, start+job.Time(60*job.Second))
	if at := *m.currentMinuteStats("", start+59_999); at != (record.MinuteStats{Start: start, Submitted: 1, StartedAttempts: 1, TotalWait: 30, MaxWait: 30}) {
		t.Errorf("unexpected statistics for the first minute: %+v", at)
	}
	if at := *m.currentMinuteStats("", start+60_000); at != (record.MinuteStats{Start: start + 60_000, Completed: 1}) {
		t.Errorf("unexpected statistics for the second minute: %+v", at)
	}
	// Two hours later, activity in another namespace evicts the history of the default namespace,
	// which has been idle.
	later := start + 2*job.Time(minutesKept*60*job.Second)
	m.recordJobChange(nil, &model.Job{Namespace: "team-a", State: job.Pending}, later)
	if len(m.byNamespace) != 1 {
		t.Errorf("got %d namespaces, want 1", len(m.byNamespace))
	}
	if at := *m.currentMinuteStats("", later); at != (record.MinuteStats{Start: later}) {
		t.Errorf("got %+v after two hours, want empty statistics", at)
	}
}
