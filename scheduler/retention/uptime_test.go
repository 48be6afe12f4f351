package retention

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/fsm/query"
)

func TestIdleClusterHasNoGapsInHistory(t *testing.T) {
	runTest(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		before, term := l.Machine.AppliedPosition()
		q := &query.HistoryQuery{LeaderTerm: term}
		q.Since = job.TimeOf(time.Now()).Add(job.Minute)
		advanceClock(time.Hour)
		q.Now = job.TimeOf(time.Now())
		q.Until = q.Now
		if err := l.Machine.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		if h, err := l.Machine.Query().History(t.Context(), q); err != nil || len(h.Gaps) > 0 {
			t.Errorf("History = %+v, %v; want no gaps", h, err)
		}
		if after, _ := l.Machine.AppliedPosition(); after-before > 13 {
			t.Errorf("the leader wrote %d entries in an idle hour, want one every five minutes", after-before)
		}
	})
}
