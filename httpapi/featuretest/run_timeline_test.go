package featuretest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
)

// startTimelineRun runs the steps for a minute, and returns a function that gets the run's timeline.
func startTimelineRun(a *testAPI, steps string) func(query string, auth ...string) api.RunTimeline {
	a.saveWorkflowAs(nil, "timed", "steps: "+steps).wantStatus(201)
	var run api.Run
	a.post("/v1/workflows/timed/runs", "").wantStatus(201).decode(&run)
	time.Sleep(time.Minute)
	return func(query string, auth ...string) (timeline api.RunTimeline) {
		a.get(fmt.Sprintf("/v1/runs/%d/timeline?%s", run.ID, query), auth...).wantStatus(200).decode(&timeline)
		return timeline
	}
}

func TestTimelineListsItemsAndRepetitions(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		get := startTimelineRun(newReplayAPI(t), `[
			{id: outer, foreach: [2s, 5s, 1s, 3s, 4s], steps: [{id: nap, delay: "${{ item }}"}, {id: inner, foreach: [1, 2], steps: [{id: deep, log: x}]}]},
			{id: poll, repeat: {until: "${{ index == 2 }}"}, steps: [{id: check, log: x}]}]`)
		const wantNested = "[{check map[completed:3]} {deep map[completed:10]} {inner map[completed:5]} {nap map[completed:5]}]"
		if got := fmt.Sprint(get("").NestedSteps); got != wantNested {
			t.Errorf("nested steps = %s, want %s", got, wantNested)
		}
		for _, c := range []struct {
			query   string
			numbers []int64
			next    int64
		}{
			{"step=outer&order=duration&limit=2", []int64{2, 5}, 0},
			{"step=outer&limit=2&after=1", []int64{2, 3}, 3},
			{"step=outer&limit=2&after=3", []int64{4, 5}, 0},
			{"step=poll", []int64{1, 2, 3}, 0},
		} {
			timeline := get(c.query)
			var numbers []int64
			for _, span := range timeline.Spans {
				if numbers = append(numbers, span.Number); span.RunTimeMS >= 1000 {
					t.Errorf("%s: a delay counts as run time: %+v", c.query, span)
				}
			}
			if !slices.Equal(numbers, c.numbers) || timeline.NextAfter != c.next {
				t.Errorf("%s: got %v and next_after %d, want %v and %d", c.query, numbers, timeline.NextAfter, c.numbers, c.next)
			}
		}
	})
}

func TestTimelineHidesChildRunsOfOtherWorkflows(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newReplayAPI(t)
		a.saveWorkflowAs(nil, "private", "steps: [{log: x}]").wantStatus(201)
		get := startTimelineRun(a, `[{id: each, foreach: [1], workflow: private}]`)
		if span := get("step=each").Spans[0]; span.Run == 0 || len(span.Periods) != 1 {
			t.Errorf("an administrator sees %+v, want the child run", span)
		}
		if span := get("step=each", a.signInAs("ann", workflowRole("viewer", "timed"))...).Spans[0]; span.Run != 0 || span.Periods != nil {
			t.Errorf("a narrowed role sees the child run: %+v", span)
		}
	})
}
