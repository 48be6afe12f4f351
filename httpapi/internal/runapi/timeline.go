package runapi

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

func (h *Handler) timelineRoutes() []rest.Route {
	return []rest.Route{{
		Pattern:     "GET /v1/runs/{id}/timeline",
		OperationID: "getRunTimeline",
		Permission:  access.View,
		Tag:         "stats",
		Summary:     "Get the wait and run times of a run's steps",
		Description: "Returns a span for each step that has started. With the step parameter, returns a span for each item, repetition or attempt of that step instead. " +
			"One request reads at most about 20,000 items, jobs and child runs, or 64 MiB.",
		Params: []rest.Param{
			{Name: "step", Doc: "List the executions of the step with this ID. The order, limit and cursor parameters apply only to this list."},
			{
				Name: "order",
				Enum: []string{orderNumber, orderRunTime, orderDuration},
				Doc:  "Sort by ascending number (the default), by descending run time, or by descending duration including waits. The last two are rankings: a page has only the top spans of those examined, with failed executions first.",
			},
		},
		Paged:       true,
		Returns:     "The spans.",
		CurlExample: `"$ORRERY/v1/runs/42/timeline?step=install&order=run_time&limit=5"`,
		Handler:     rest.Out(h.getRunTimeline),
	}}
}

// The values of the order parameter.
const (
	orderNumber   = "number"
	orderRunTime  = "run_time"
	orderDuration = "duration"
)

// timelinePageSize is the number of rows that one query reads.
const timelinePageSize = 200

func (h *Handler) getRunTimeline(x *rest.Exchange) (*api.RunTimeline, error) {
	step, _ := x.Query.String("step")
	order := x.Query.Choice("order", orderNumber, orderRunTime, orderDuration)
	page := x.Query.ParsePage(x.Request.URL.Path)
	top := &topSpans{order: cmp.Or(order, orderNumber), after: page.AfterNumber, limit: page.Limit}

	run, err := h.FindRun(x, x.ID)
	if err != nil {
		return nil, err
	}
	if step != "" && run.Step(step) == nil {
		return nil, errStepNotStarted(run, step)
	}
	if err := h.FlushForRead(x); err != nil {
		return nil, err
	}

	start := time.Now()
	top.now = h.Machine.Now()
	reader := &timelineReader{
		h:      h,
		now:    top.now,
		graphs: map[definitionKey]map[string]api.WorkflowStep{},
		mayView: func(child *model.Run) bool {
			return x.Principal.Can(access.View, access.Target{Namespace: child.Namespace, Workflow: child.Workflow})
		},
	}

	var timeline api.RunTimeline
	if step == "" {
		timeline = reader.steps(x.Context(), run)
	} else {
		last := reader.addExecutions(x.Context(), run, run.Step(step), top)
		timeline.Spans = append([]api.TimelineSpan{}, top.spans...)
		timeline.Examined = top.examined
		timeline.NextCursor = x.LinkNextNumberPage(last, page.CursorScope)
	}
	if reader.err != nil {
		return nil, reader.err
	}

	timeline.Partial = reader.exhausted()
	rest.SetSearchTiming(x, start)
	return &timeline, nil
}

// steps returns the timeline of a whole run.
func (t *timelineReader) steps(ctx context.Context, run *model.Run) api.RunTimeline {
	timeline := api.RunTimeline{Spans: []api.TimelineSpan{}}
	for i := range run.Steps {
		if step := &run.Steps[i]; hasStarted(step) {
			timeline.Spans = append(timeline.Spans, t.stepSpan(ctx, run, step))
		}
	}
	timeline.Examined = len(timeline.Spans)

	counts := map[string]map[string]int64{}
	t.countNestedSteps(ctx, run.ID, counts)
	for _, step := range slices.Sorted(maps.Keys(counts)) {
		timeline.NestedSteps = append(timeline.NestedSteps, api.NestedStep{Step: step, States: counts[step]})
	}
	return timeline
}

// countNestedSteps counts the steps of a run's iterations, at any depth, by step ID and state.
func (t *timelineReader) countNestedSteps(ctx context.Context, runID job.ID, counts map[string]map[string]int64) {
	t.eachChild(ctx, runID, func(child *model.Run) {
		if child.LoopStep == "" {
			return
		}

		hasChildren := false
		for i := range child.Steps {
			step := &child.Steps[i]
			if counts[step.ID] == nil {
				counts[step.ID] = map[string]int64{}
			}
			counts[step.ID][step.State.String()]++
			startedRuns := step.Loop != nil || step.Run != 0 || step.Repetitions+step.ConsecutiveFailures > 0
			hasChildren = hasChildren || startedRuns
		}
		if hasChildren {
			t.countNestedSteps(ctx, child.ID, counts)
		}
	})
}

// eachChild visits the child runs of a run, oldest first, until the reader is exhausted.
func (t *timelineReader) eachChild(ctx context.Context, runID job.ID, visit func(*model.Run)) {
	var after job.ID
	for !t.exhausted() {
		children, err := t.h.Machine.Query().ChildRuns(ctx, runID, after, timelinePageSize)
		t.check(err)
		for _, entry := range children {
			after = entry.ID
			if t.exhausted() {
				return
			}
			if child := readRow(ctx, t, entry.ID, t.h.Machine.WorkflowRun); child != nil {
				visit(child)
			}
		}
		if len(children) < timelinePageSize {
			return
		}
	}
}

// addExecutions adds the executions of one step. It returns the number after which the next page starts,
// or 0 for the last page.
func (t *timelineReader) addExecutions(ctx context.Context, run *model.Run, step *model.RunStep, top *topSpans) (last int64) {
	switch {
	case step.Loop != nil:
		last = t.addItems(ctx, run, step, nil, top)
		isIncompleteRanking := last != 0 && top.order != orderNumber
		if isIncompleteRanking {
			t.addLaterFailures(ctx, run, step, last, top)
		}
	case step.Job != 0 || t.node(ctx, run, step.ID).Kind == "job":
		t.addJobs(ctx, run, step, top)
	default:
		t.addChildRuns(ctx, run, step, top)
	}

	top.trim()
	// Jobs and child runs are added without regard to the page size, so trim may have cut off spans for the next page.
	if top.order == orderNumber && top.examined > top.limit {
		return top.spans[top.limit-1].Number
	}
	return last
}

// addLaterFailures adds the failed items that follow the examined part of a large loop. A ranking lists failures
// first, so they must be found even though t is exhausted. The search therefore uses a reader with new limits.
func (t *timelineReader) addLaterFailures(ctx context.Context, run *model.Run, step *model.RunStep, after int64, top *topSpans) {
	fresh := &timelineReader{h: t.h, now: t.now, graphs: t.graphs, mayView: t.mayView}
	failed := &topSpans{order: orderNumber, after: after, limit: top.limit}
	fresh.addItems(ctx, run, step, []job.RunStepState{job.StepFailed, job.StepTimedOut}, failed)
	t.check(fresh.err)
	top.spans = append(top.spans, failed.spans...)
}

// addItems adds the items of a loop that are in the given states, or all items if there are none. If it
// stops early, it returns the number of the last one added.
func (t *timelineReader) addItems(
	ctx context.Context, run *model.Run, step *model.RunStep, states []job.RunStepState, top *topSpans,
) int64 {
	after := top.after
	for {
		items, more, err := t.h.Machine.Query().RunItems(ctx, run.ID, step.ID, states, after, timelinePageSize)
		t.check(err)
		for _, item := range items {
			if !isLoopItem(step, item) {
				return 0
			}
			isPageFull := top.order == orderNumber && top.examined == top.limit
			if t.exhausted() || isPageFull {
				return after
			}

			t.charge(item.Msgsize())
			span := t.jobOrRunSpan(ctx, item.Job, item.Child)
			span.Step = step.ID
			span.Number = item.Item
			span.State = item.State.String()
			span.FinishedAt = cmp.Or(span.FinishedAt, item.FinishedAt)
			top.add(&span)
			after = item.Item
		}
		if !more {
			return 0
		}
	}
}

// addChildRuns adds the child runs of a step that was repeated or retried.
func (t *timelineReader) addChildRuns(ctx context.Context, run *model.Run, step *model.RunStep, top *topSpans) {
	var number int64
	t.eachChild(ctx, run.ID, func(child *model.Run) {
		// A rollback moves a child run to the step's compensation.
		rolledBack := child.Parent.Step == job.CompensationPrefix+step.ID && child.CreatedAt < step.FinishedAt
		belongsToStep := child.Parent.Step == step.ID || rolledBack
		if !belongsToStep || !t.mayView(child) {
			return
		}

		number = max(number, child.LoopIndex) + 1 // earlier repetitions may have been deleted
		span := t.runSpan(ctx, child)
		span.Step, span.Number = step.ID, number
		top.add(&span)
	})
}

// addJobs adds the jobs of a step that was repeated or retried. A run stores only the latest job's ID,
// so addJobs searches the earlier jobs of the same type.
func (t *timelineReader) addJobs(ctx context.Context, run *model.Run, step *model.RunStep, top *topSpans) {
	filter := model.JobFilter{Namespace: run.Namespace, CreatedAfter: run.CreatedAt}
	var before job.ID
	if latest := readRow(ctx, t, step.Job, t.h.Machine.Job); latest != nil {
		filter.Types = []string{latest.Type}
		before = latest.ID + 1
	}

	// The search goes from the newest job to the oldest, so the numbers count down.
	number := int64(step.StartCount)
	for number > 0 && !t.exhausted() {
		page, err := t.h.Machine.Query().ListJobs(ctx, filter, before, timelinePageSize, rest.MaxUnindexedScanTime)
		if !t.check(err) {
			return
		}

		t.rows += int(page.ScannedJobCount)
		for _, j := range page.Jobs {
			t.charge(j.Msgsize())
			if j.RunStep != nil && j.RunStep.Run == run.ID && j.RunStep.Step == step.ID {
				span := t.jobSpan(j)
				span.Step, span.Number = step.ID, number
				top.add(&span)
				number--
			}
		}

		before = page.NextAfterID
		if before == 0 {
			return
		}
	}
}

// topSpans keeps the first spans in the requested order, ignoring those numbered up to after. It collects
// up to twice the limit before it sorts and trims, so that it need not sort for every span.
type topSpans struct {
	order    string
	after    int64
	limit    int
	now      job.Time
	spans    []api.TimelineSpan
	examined int
}

func (s *topSpans) add(span *api.TimelineSpan) {
	if span.Number <= s.after {
		return
	}
	s.examined++
	s.spans = append(s.spans, *span)
	if len(s.spans) >= 2*s.limit {
		s.trim()
	}
}

// trim sorts the spans and drops those beyond the limit.
func (s *topSpans) trim() {
	slices.SortFunc(s.spans, func(a, b api.TimelineSpan) int {
		byNumber := cmp.Compare(a.Number, b.Number)
		byDuration := cmp.Compare(s.duration(&b), s.duration(&a))
		byFailure := cmp.Compare(failureRank(&a), failureRank(&b))
		switch s.order {
		case orderRunTime:
			return cmp.Or(byFailure, cmp.Compare(b.RunTimeMS, a.RunTimeMS), byDuration, byNumber)
		case orderDuration:
			return cmp.Or(byFailure, byDuration, byNumber)
		}
		return byNumber
	})
	s.spans = sliceutil.First(s.spans, s.limit)
}

func failureRank(span *api.TimelineSpan) int {
	if span.State == job.StepFailed.String() || span.State == job.StepTimedOut.String() {
		return 0
	}
	return 1
}

func (s *topSpans) duration(span *api.TimelineSpan) job.Duration {
	if span.StartedAt == 0 {
		return 0
	}
	return cmp.Or(span.FinishedAt, s.now).Sub(span.StartedAt)
}
