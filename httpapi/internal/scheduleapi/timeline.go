package scheduleapi

import (
	"slices"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/due"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/cron"
)

const (
	timelineStep    = 10 * job.Minute // the finest resolution at which the statistics cover a day
	timelinePast    = job.Day
	timelineFuture  = 3 * job.Hour
	timelineSlots   = int((timelinePast + timelineFuture) / timelineStep)
	maxTimelineRows = 100
	// maxComputedTicks limits the planned times that are computed for one slot.
	maxComputedTicks = 10
	// timelineTimeout ends a page early. It also limits the search for the planned times of one row.
	timelineTimeout = 2 * time.Second
)

func (h *Handler) timelineRoutes() []rest.Route {
	return []rest.Route{{
		Pattern:     "GET /v1/schedule-timeline",
		OperationID: "getScheduleTimeline",
		Permission:  access.View,
		Summary:     "Get a timeline of schedules",
		Description: "Counts the ticks and results of the matching schedules in slots of 10 minutes, for the last 24 hours and the next 3. " +
			"A page has at most 100 schedules, sorted by name.",
		Params:      filterParams(),
		Paged:       true,
		Returns:     "A page of the timeline. The Link header with rel=next points to the next page.",
		CurlExample: `"$ORRERY/v1/schedule-timeline?state=failing"`,
		Handler:     rest.Out(h.getTimeline),
	}}
}

func (h *Handler) getTimeline(x *rest.Exchange) (*api.ScheduleTimeline, error) {
	f := parseScheduleFilter(x.Query)
	p := x.Query.ParsePage("schedule-timeline")
	limit := min(p.Limit, maxTimelineRows)
	var rows []*model.Schedule
	for row := range h.matchingSchedules(x, &f, h.newFailingTest(x), p.After) {
		rows = append(rows, row)
		if len(rows) > limit {
			break
		}
	}
	if err := h.FlushForRead(x); err != nil {
		return nil, err
	}
	t := &api.ScheduleTimeline{Now: h.Machine.Now(), Step: timelineStep, Schedules: []*api.TimelineRow{}}
	t.Since = record.StartOfStep(t.Now.Add(-timelinePast), timelineStep)
	t.Until = t.Since.Add(timelinePast + timelineFuture)
	if len(rows) == 0 {
		return t, nil
	}
	stats, err := h.Machine.Query().History(x.Context(), &query.HistoryQuery{
		Namespace: x.Namespace,
		TimeRange: query.TimeRange{Since: t.Since, Until: t.Now + 1},
		Step:      timelineStep,
		Now:       t.Now,
		Schedules: rest.Views(rows, func(s *model.Schedule) string { return s.Name }),
		GroupBy:   "schedule",
		Limit:     len(rows),
		Points:    true,
	})
	if err != nil {
		return nil, err
	}
	start := time.Now()
	for i, row := range rows {
		if i == limit || i > 0 && time.Since(start) > timelineTimeout {
			t.NextCursor = x.LinkNextNamePage(rows[i-1].Name, p.CursorScope)
			break
		}
		ticks, err := h.Machine.Query().Ticks(x.Context(), row.Key(), row.LastHistorySeq+1, job.MaxTicksKept)
		if err != nil {
			return nil, err
		}
		t.Schedules = append(t.Schedules, timelineRow(t, row, ticks, stats))
	}
	return t, nil
}

// rowBuilder collects the slots of one schedule.
type rowBuilder struct {
	timeline *api.ScheduleTimeline
	schedule *model.Schedule
	rule     *cron.Rule
	deadline time.Time

	slots            [timelineSlots]api.TimelineSlot
	incompleteBefore job.Time
}

// timelineRow returns the row of s. The ticks are its history, newest first.
func timelineRow(t *api.ScheduleTimeline, s *model.Schedule, ticks []*model.Tick, stats *query.History) *api.TimelineRow {
	row := &api.TimelineRow{Name: s.Name, Slots: []api.TimelineSlot{}}
	rule, err := compileCronRule(s)
	if err != nil { // the schedule's warnings report the error
		row.IncompleteBefore = t.Until
		return row
	}
	b := &rowBuilder{timeline: t, schedule: s, rule: rule, deadline: time.Now().Add(timelineTimeout)}
	if n := len(ticks); n > 0 && ticks[n-1].Seq > 1 {
		b.incompleteBefore = ticks[n-1].At
	}
	for _, tick := range slices.Backward(ticks) {
		b.addTick(tick)
	}
	b.addUnrecordedTicks()
	b.addResults(stats)
	b.linkResults()

	row.NextAt = nextUnpausedTick(s, rule)
	if b.incompleteBefore > t.Since {
		row.IncompleteBefore = b.incompleteBefore
	}
	for i, slot := range b.slots[:] {
		if slot != (api.TimelineSlot{}) {
			slot.At = t.Since.Add(job.Duration(i) * timelineStep)
			row.Slots = append(row.Slots, slot)
		}
	}
	return row
}

// slot returns the slot that contains t. Outside the timeline, it returns one that is discarded.
func (b *rowBuilder) slot(t job.Time) *api.TimelineSlot {
	if t < b.timeline.Since || t >= b.timeline.Until {
		return new(api.TimelineSlot)
	}
	return &b.slots[t.Sub(b.timeline.Since)/timelineStep]
}

// plannedBetween returns the timeline's planned times in an open interval, up to maxComputedTicks for each slot.
func (b *rowBuilder) plannedBetween(after, before job.Time) (times []job.Time) {
	before = min(before, b.timeline.Until)
	for t := max(after, b.timeline.Since-1); t < before; {
		if time.Now().After(b.deadline) {
			b.incompleteBefore = b.timeline.Until
			break
		}
		t = due.NextTick(b.rule, t)
		if t == 0 || t >= before {
			break
		}
		times = append(times, t)
		if start := record.StartOfStep(t, timelineStep); len(times) >= maxComputedTicks && times[len(times)-maxComputedTicks] >= start {
			t = start.Add(timelineStep) - 1
		}
	}
	return times
}

func (b *rowBuilder) addTick(t *model.Tick) {
	if id := max(t.Job, t.Run); id != 0 {
		slot := b.slot(t.Planned)
		if t.Action == job.TickBackfilled {
			slot = b.slot(t.At)
		}
		slot.Started += int64(t.Count)
		slot.Job = t.Job
		slot.Run = t.Run
		if slices.Contains(b.schedule.OpenJobs, id) {
			slot.Running++
		}
		return
	}
	times := []job.Time{t.Planned}
	if t.Through > t.Planned {
		times = append(b.plannedBetween(t.Planned, t.Through), t.Planned, t.Through)
	}
	for _, at := range times {
		switch slot := b.slot(at); t.Action {
		case job.TickSkipped, job.TickChanged:
			slot.Skipped++
		case job.TickMissed:
			slot.Missed++
		case job.TickPaused:
			slot.Paused++
		case job.TickUnknown:
			slot.Unknown++
		default: // a queued tick gets a second entry
		}
	}
}

// addUnrecordedTicks adds the ticks that have no outcome yet. They include past ticks if the schedule is
// paused, or if its agent is offline.
func (b *rowBuilder) addUnrecordedTicks() {
	s := b.schedule
	b.slot(s.Queued).Planned++
	for _, at := range b.plannedBetween(s.TickCursor, b.timeline.Until) {
		switch slot := b.slot(at); {
		case s.Paused && (s.PausedUntil == 0 || at <= s.PausedUntil):
			slot.Paused++
		case b.timeline.Now.Sub(at) > s.Jitter+job.TickGracePeriod:
			slot.Unknown++
		default:
			slot.Planned++
		}
	}
}

// addResults counts the schedule's recent results. If those do not reach back far enough, it uses the
// statistics instead, which lack rejected ticks.
func (b *rowBuilder) addResults(stats *query.History) {
	recent := b.schedule.OutcomesOrZero().Recent
	truncated := len(recent) == job.MaxRecentResults && recent[len(recent)-1].FinishedAt >= b.timeline.Since
	for _, r := range recent {
		switch slot := b.slot(r.FinishedAt); {
		case truncated && r.State != job.ResultRejected:
		case r.Succeeded():
			slot.Completed++
		case r.Failed():
			slot.Failed++
		}
	}
	if truncated {
		b.addStatistics(stats)
	}
}

func (b *rowBuilder) addStatistics(stats *query.History) {
	if stats.Incomplete {
		b.incompleteBefore = max(b.incompleteBefore, b.timeline.Now)
	}
	i := slices.IndexFunc(stats.Series, func(s *query.HistorySeries) bool { return s.Name == b.schedule.Name })
	if i < 0 {
		return
	}
	for n, point := range stats.Series[i].Points {
		at := stats.Since.Add(job.Duration(n) * stats.Step)
		if at.Add(stats.Step) > b.schedule.CreatedAt { // earlier points belong to a deleted schedule
			slot := b.slot(at)
			slot.Completed += point.Completed
			slot.Failed += point.Failed + point.Expired
		}
	}
}

// linkResults makes each slot refer to its latest known result. A slot with failures refers to a failure or to nothing.
func (b *rowBuilder) linkResults() {
	for i := range b.slots {
		if slot := &b.slots[i]; slot.Failed > 0 {
			slot.Job = 0
			slot.Run = 0
		}
	}
	o := b.schedule.OutcomesOrZero()
	results := slices.Clone(o.Recent)
	if o.LastFailure != nil {
		results = append(results, *o.LastFailure)
	}
	for _, r := range slices.Backward(results) {
		if slot := b.slot(r.FinishedAt); r.Failed() && slot.Failed > 0 || r.Succeeded() && slot.Failed+slot.Running == 0 {
			slot.Job = r.Job
			slot.Run = r.Run
		}
	}
}
