package scheduleapi

import (
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

func TestTimelineOfTruncatedHistory(t *testing.T) {
	since := job.Time(20_000 * job.Day)
	now := since.Add(timelinePast)
	ago := func(minutes job.Duration) job.Time { return now.Add(-minutes * job.Minute) }
	s := &model.Schedule{
		Name: "s", ScheduleSpec: model.ScheduleSpec{Expressions: []string{"* * * * *"}, Timezone: "UTC"}, TickCursor: ago(21), OpenJobs: []job.ID{7},
		Outcomes: &job.ScheduleOutcomes{Recent: slices.Repeat([]job.ScheduleResult{{State: "completed", FinishedAt: ago(100)}}, job.MaxRecentResults)},
	}
	ticks := []*model.Tick{
		{Seq: 901, Planned: ago(21), At: ago(21), Count: 1, Action: job.TickCaughtUp, Job: 7},
		{Seq: 900, Planned: ago(45), Through: ago(22), At: ago(21), Count: 24, Action: job.TickMissed},
	}
	stats := &query.History{
		TimeRange: query.TimeRange{Since: since}, Step: timelineStep,
		Series: []*query.HistorySeries{{Name: "s", Points: []record.HistoryStats{{Completed: 9, Failed: 1}}}},
	}
	row := timelineRow(&api.ScheduleTimeline{Since: since, Now: now, Until: now.Add(timelineStep)}, s, ticks, stats)
	want := []api.TimelineSlot{
		{At: since, Completed: 9, Failed: 1},
		{At: ago(50), Missed: 5},
		{At: ago(40), Missed: 10},
		{At: ago(30), Missed: 9, Started: 1, Running: 1, Job: 7},
		{At: ago(20), Unknown: 10},
		{At: ago(10), Unknown: 9, Planned: 1},
		{At: now, Planned: 10},
	}
	if !slices.Equal(row.Slots, want) || row.IncompleteBefore != ago(21) {
		t.Errorf("got %+v, want the slots %+v", row, want)
	}
}
