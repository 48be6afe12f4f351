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
	"github.com/orrery-io/orrery/internal/sliceutil"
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
	filter := parseScheduleFilter(x.Query)
	page := x.Query.ParsePage("schedule-timeline")
	limit := min(page.Limit, maxTimelineRows)

	var rows []*model.Schedule
	for row := range h.matchingSchedules(x, &filter, h.newFailingTest(x), page.After) {
		rows = append(rows, row)
		if len(rows) > limit { // the extra row shows that there is a next page
			break
		}
	}

	if err := h.FlushForRead(x); err != nil {
		return nil, err
	}
	timeline := &api.ScheduleTimeline{Now: h.Machine.Now(), Step: timelineStep, Schedules: []*api.TimelineRow{}}
	timeline.Since = record.StartOfStep(timeline.Now.Add(-timelinePast), timelineStep)
	timeline.Until = timeline.Since.Add(timelinePast + timelineFuture)
	if len(rows) == 0 {
		return timeline, nil
	}

	stats, err := h.Machine.Query().History(x.Context(), &query.HistoryQuery{
		Namespace: x.Namespace,
		TimeRange: query.TimeRange{Since: timeline.Since, Until: timeline.Now + 1},
		Step:      timelineStep,
		Now:       timeline.Now,
		Schedules: sliceutil.Map(rows, func(s *model.Schedule) string { return s.Name }),
		GroupBy:   "schedule",
		Limit:     len(rows),
		Points:    true,
	})
	if err != nil {
		return nil, err
	}

	start := time.Now()
	for i, row := range rows {
		timedOut := i > 0 && time.Since(start) > timelineTimeout
		if i == limit || timedOut {
			timeline.NextCursor = x.LinkNextNamePage(rows[i-1].Name, page.CursorScope)
			break
		}
		ticks, err := h.Machine.Query().Ticks(x.Context(), row.Key(), row.LastHistorySeq+1, job.MaxTicksKept)
		if err != nil {
			return nil, err
		}
		timeline.Schedules = append(timeline.Schedules, timelineRow(timeline, row, ticks, stats))
	}
	return timeline, nil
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

// timelineRow returns the row of schedule. The ticks are its history, newest first.
func timelineRow(timeline *api.ScheduleTimeline, schedule *model.Schedule, ticks []*model.Tick, stats *query.History) *api.TimelineRow {
	row := &api.TimelineRow{Name: schedule.Name, Slots: []api.TimelineSlot{}}
	rule, err := compileCronRule(schedule)
	if err != nil { // the schedule's warnings report the error
		row.IncompleteBefore = timeline.Until
		return row
	}

	builder := &rowBuilder{
		timeline: timeline,
		schedule: schedule,
		rule:     rule,
		deadline: time.Now().Add(timelineTimeout),
	}
	if n := len(ticks); n > 0 && ticks[n-1].Seq > 1 { // the history no longer has its oldest entries
		builder.incompleteBefore = ticks[n-1].At
	}
	for _, tick := range slices.Backward(ticks) {
		builder.addTick(tick)
	}
	builder.addUnrecordedTicks()
	builder.addResults(stats)
	builder.linkResults()

	row.NextAt = nextUnpausedTick(schedule, rule)
	if builder.incompleteBefore > timeline.Since {
		row.IncompleteBefore = builder.incompleteBefore
	}
	for i, slot := range builder.slots[:] {
		if slot != (api.TimelineSlot{}) {
			slot.At = timeline.Since.Add(job.Duration(i) * timelineStep)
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
	t := max(after, b.timeline.Since-1)
	for t < before {
		if time.Now().After(b.deadline) {
			b.incompleteBefore = b.timeline.Until
			break
		}
		t = due.NextTick(b.rule, t)
		if t == 0 || t >= before {
			break
		}
		times = append(times, t)

		// If the last maxComputedTicks times all fall into this slot, skip the rest of the slot.
		slotStart := record.StartOfStep(t, timelineStep)
		isSlotFull := len(times) >= maxComputedTicks && times[len(times)-maxComputedTicks] >= slotStart
		if isSlotFull {
			t = slotStart.Add(timelineStep) - 1
		}
	}
	return times
}

// addTick counts an entry of the tick history. An entry that started work counts in one slot. Any other
// entry can cover a range of ticks, and each of them counts in the slot of its planned time.
func (b *rowBuilder) addTick(tick *model.Tick) {
	if tick.Job != 0 || tick.Run != 0 {
		b.addStartedTick(tick)
		return
	}

	times := []job.Time{tick.Planned}
	if tick.Through > tick.Planned {
		times = append(b.plannedBetween(tick.Planned, tick.Through), tick.Planned, tick.Through)
	}
	for _, planned := range times {
		slot := b.slot(planned)
		switch tick.Action {
		case job.TickSkipped, job.TickChanged:
			slot.Skipped++
		case job.TickMissed:
			slot.Missed++
		case job.TickPaused:
			slot.Paused++
		case job.TickUnknown:
			slot.Unknown++
		default: // a queued tick is counted through the second entry that it gets when it fires
		}
	}
}

// addStartedTick counts an entry that started jobs or runs. A backfill counts at the time when it was made.
func (b *rowBuilder) addStartedTick(tick *model.Tick) {
	slot := b.slot(tick.Planned)
	if tick.Action == job.TickBackfilled {
		slot = b.slot(tick.At)
	}

	slot.Started += int64(tick.Count)
	slot.Job = tick.Job
	slot.Run = tick.Run
	if slices.Contains(b.schedule.OpenJobs, max(tick.Job, tick.Run)) { // only one of the two is set
		slot.Running++
	}
}

// addUnrecordedTicks adds the ticks that have no outcome yet. They include past ticks if the schedule is
// paused, or if its agent is offline.
func (b *rowBuilder) addUnrecordedTicks() {
	schedule := b.schedule
	b.slot(schedule.Queued).Planned++ // if no tick is queued, the time is zero and the slot is discarded
	for _, planned := range b.plannedBetween(schedule.TickCursor, b.timeline.Until) {
		slot := b.slot(planned)
		switch {
		case schedule.Paused && (schedule.PausedUntil == 0 || planned <= schedule.PausedUntil):
			slot.Paused++
		case b.timeline.Now.Sub(planned) > schedule.Jitter+job.TickGracePeriod:
			slot.Unknown++
		default:
			slot.Planned++
		}
	}
}

// addResults counts the results of the schedule's jobs or runs. The schedule keeps only its most recent
// results. If those do not cover the timeline, addResults uses the statistics instead. The statistics do not
// include rejected ticks, so those always come from the recent results.
func (b *rowBuilder) addResults(stats *query.History) {
	recent := b.schedule.OutcomesOrZero().Recent
	truncated := len(recent) == job.MaxRecentResults && recent[len(recent)-1].FinishedAt >= b.timeline.Since
	for _, result := range recent {
		if truncated && result.State != job.ResultRejected {
			continue
		}
		slot := b.slot(result.FinishedAt)
		switch {
		case result.Succeeded():
			slot.Completed++
		case result.Failed():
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
		start := stats.Since.Add(job.Duration(n) * stats.Step)
		if start.Add(stats.Step) > b.schedule.CreatedAt { // earlier points belong to a deleted schedule with the same name
			slot := b.slot(start)
			slot.Completed += point.Completed
			slot.Failed += point.Failed + point.Expired
		}
	}
}

// linkResults chooses the job or run to which each slot links: the one with the slot's latest known result. A slot
// with failures must not link to a job that succeeded, so it has no link if none of its failures is still known.
func (b *rowBuilder) linkResults() {
	for i := range b.slots {
		if slot := &b.slots[i]; slot.Failed > 0 {
			slot.Job = 0
			slot.Run = 0
		}
	}

	outcomes := b.schedule.OutcomesOrZero()
	results := slices.Clone(outcomes.Recent)
	if outcomes.LastFailure != nil {
		results = append(results, *outcomes.LastFailure)
	}
	for _, result := range slices.Backward(results) {
		slot := b.slot(result.FinishedAt)
		explainsFailure := result.Failed() && slot.Failed > 0
		explainsSuccess := result.Succeeded() && slot.Failed+slot.Running == 0
		if explainsFailure || explainsSuccess {
			slot.Job = result.Job
			slot.Run = result.Run
		}
	}
}
