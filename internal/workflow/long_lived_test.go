package workflow_test

import (
	"fmt"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/server/workflowtest"
)

// longRun simulates a long-lived workflow run and tracks how many rows the run stores.
type longRun struct {
	workflowtest.Simulator
	id      job.ID
	rows    map[job.StepRef]bool
	maxRows int
}

func startLongRun(t *testing.T, fields string) *longRun {
	t.Helper()
	d, problems := workflow.Parse([]byte("{workflow: w, "+fields+"}"), workflow.ParseOptions{})
	if d == nil {
		t.Fatal(problems)
	}
	r := &longRun{rows: make(map[job.StepRef]bool)}
	r.OnTransition = func(_ *workflow.Definition, _, after *model.Run, change *workflow.Transition) {
		for _, it := range change.ChangedItems {
			if r.rows[it.StepRef] = true; it.Removed || after.ID != r.id {
				delete(r.rows, it.StepRef)
			}
		}
		r.maxRows = max(r.maxRows, len(r.rows))
	}
	r.id = r.Start(d, nil)
	return r
}

func (r *longRun) runFor(d job.Duration) { r.RunUntil(r.Now().Add(d)) }

func (r *longRun) signal(name string, payload int) {
	r.Send(r.id, model.RunMessage{Kind: model.RunSignal, Name: name, Payload: fmt.Append(nil, payload)})
	r.runFor(0)
}

func TestUnlimitedRepeatKeepsFewRows(t *testing.T) {
	const (
		loop    = "id: again, repeat: {max: unlimited}, "
		timeout = "wait: {signal: go, timeout: 3s, on_timeout: continue}"
	)
	for name, tt := range map[string]struct {
		fields  string
		maxRows int
	}{
		"no rollback possible": {"on_failure: stop, steps: [{" + loop + "job: x, compensate: {job: undo}}]", 0},
		"two compensations": {"on_failure: compensate, steps: [{" + loop +
			`steps: [{if: "${{ index in [5, 50] }}", job: x, compensate: {job: undo}}]}]`, 3},
		"large outputs":         {"steps: [{" + loop + `steps: [{set: {n: 1, text: "${{ index % 200 == 0 ? range(10000) : [] }}"}}]}]`, 1},
		"signals that time out": {"steps: [{" + loop + "steps: [{" + timeout + "}]}]", 2},
		"a new signal name that loses a race": {"steps: [{" + loop +
			`steps: [{mode: race, parallel: {a: [{wait: "go${{ index }}"}], b: [{delay: 1s}]}}]}]`, 2},
		"two loops behind a step that keeps waiting": {"steps: [{retry: {}, steps: [{wait: go}]}, {needs: [], " + loop + "steps: [{" + timeout + "}]}, " +
			"{needs: [], repeat: {max: unlimited, delay: 1300ms}, steps: [{" + timeout + "}]}]", 6},
	} {
		t.Run(name, func(t *testing.T) {
			r := startLongRun(t, tt.fields)
			minutes := testenv.NormalOrLong(10, 120)
			r.runFor(job.Duration(minutes) * job.Minute)
			if n := r.StoredRun(r.id).Step("again").Repetitions; int(n) < 12*minutes || r.maxRows > tt.maxRows {
				t.Errorf("got %d repetitions and up to %d rows, want at least %d repetitions and at most %d rows", n, r.maxRows, 12*minutes, tt.maxRows)
			}
		})
	}
}

func TestRollbackFindsSparseRepetitions(t *testing.T) {
	r := startLongRun(t, `on_failure: compensate, steps: [{repeat: {max: unlimited},
		steps: [{if: "${{ index in [0, 5, 6, 50] }}", job: x, compensate: {job: undo, with: "${{ index }}"}}]}]`)
	undone := ""
	r.Execute = func(w workflowtest.Work) workflowtest.Outcome {
		if w.Type == "undo" {
			undone += " " + string(w.Payload)
		}
		return workflowtest.Outcome{}
	}
	r.runFor(2 * job.Minute)
	r.Send(r.id, model.RunMessage{Kind: model.RunCancel})
	if r.runFor(0); undone != " 50 6 5 0" {
		t.Errorf("compensated the repetitions%s, want 50 6 5 0", undone)
	}
}

func TestPruningKeepsTheOrderOfWaiters(t *testing.T) {
	r := startLongRun(t, `steps: [{foreach: "${{ range(12) }}", steps: [{delay: "${{ index + 1 }}s"}, {switch: [
		{if: "${{ index % 3 == 1 }}", steps: [{wait: go}]},
		{else: [{wait: {signal: go, timeout: 20s, on_timeout: continue}}]}]}]}]`)
	r.runFor(job.Minute)
	for n := range 4 {
		r.signal("go", n)
	}
	if got, want := string(r.StoredRun(r.id).Output), "[null,0,null,null,1,null,null,2,null,null,3,null]"; got != want {
		t.Errorf("got the output %s, want %s", got, want)
	}
}

func TestUnlimitedRepeatIsPacedIfItsStepsDoNotWait(t *testing.T) {
	r := startLongRun(t, `steps: [{id: again, repeat: {max: unlimited, delay: 0s}, steps: [{if: "${{ false }}", wait: go}]}]`)
	r.ScheduleAt(r.Now().Add(job.Minute), func() { r.Send(r.id, model.RunMessage{Kind: model.RunCancel}) })
	r.RunEvents(100_000)
	if run := r.StoredRun(r.id); !run.State.Ended() || run.Step("again").Repetitions != 1600 {
		t.Errorf("the run is %s after %d repetitions, want a burst of 1,000 and then 10 per second for a minute", run.State, run.Step("again").Repetitions)
	}
}

func TestInvalidOutputDoesNotBecomePrevious(t *testing.T) {
	t.Parallel()
	const source = `{workflow: w, steps: [{job: page, with: "${{ previous }}", returns: {type: string}, repeat: {until: "${{ index == 1 }}"}}]}`
	outputs, payload := []string{`"valid"`, `2`, `"last"`}, ""
	sim := &workflowtest.Simulator{Execute: func(w workflowtest.Work) workflowtest.Outcome {
		payload = string(w.Payload)
		return workflowtest.Outcome{Output: job.JSON(outputs[w.Attempt-1])}
	}}
	id := sim.Start(mustParse(t, source), nil)
	sim.RunEvents(100)
	sim.Send(id, workflowtest.Message{Kind: workflowtest.MessageRetry})
	sim.RunEvents(100)
	if r := sim.Run(id); r.State != job.RunCompleted || payload != `"valid"` {
		t.Errorf("the run is %s and the retry read previous as %s, want a completed run and the last valid output", r.State, payload)
	}
}
