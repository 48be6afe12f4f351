package workflowtest_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/server/workflowtest"
)

// workflowGenerator generates random workflow definitions.
type workflowGenerator struct {
	*rand.Rand
	yamlText  strings.Builder
	stepCount int
}

func (w *workflowGenerator) chance(percent int) bool { return w.IntN(100) < percent }

func (w *workflowGenerator) writeLine(indent int, format string, args ...any) {
	fmt.Fprintf(&w.yamlText, strings.Repeat(" ", indent)+format+"\n", args...)
}

// writeRandomSteps writes a list of one to four steps. The "loops" parameter is true if the list is
// inside a loop body.
func (w *workflowGenerator) writeRandomSteps(indent, depth int, loops bool) {
	var before []string
	for range 1 + w.IntN(4) {
		w.stepCount++
		id := fmt.Sprintf("s%d", w.stepCount)
		w.writeLine(indent, "- id: %s", id)
		in := indent + 2
		if len(before) > 0 && w.chance(25) {
			w.writeLine(in, "needs: [%s]", before[w.IntN(len(before))])
		}
		if w.chance(15) {
			w.writeLine(in, "on_error: continue")
		}
		if w.chance(15) {
			w.writeLine(in, `if: "${{ input.n > %d }}"`, w.IntN(10))
		}
		w.writeRandomStep(in, depth, loops)
		before = append(before, id)
	}
}

func (w *workflowGenerator) writeRandomStep(in, depth int, loops bool) {
	kind := w.IntN(12)
	if depth > 2 && kind > 7 {
		kind = 0
	}
	switch kind {
	case 0, 1, 2:
		w.writeLine(in, "job: work")
		if w.chance(60) {
			w.writeLine(in, "compensate: {job: undo}")
		}
	case 3:
		w.writeLine(in, "foreach: ${{ range(%d) }}", w.IntN(8))
		w.writeLine(in, "limit: %d", 1+w.IntN(4))
		w.writeLine(in, "tolerate: %d%%", w.IntN(3)*30)
		w.writeLine(in, `job: work`)
		if w.chance(60) {
			w.writeLine(in, `compensate: {job: undo, with: "${{ item }}"}`)
		}
	case 4:
		w.writeLine(in, "delay: %ds", 1+w.IntN(9))
	case 5:
		w.writeLine(in, "wait: {signal: go, timeout: 30s, on_timeout: %s}", []string{"fail", "continue"}[w.IntN(2)])
	case 6:
		w.writeLine(in, "approval: {timeout: 30s, on_timeout: %s}", []string{"fail", "approve", "reject"}[w.IntN(3)])
	case 7:
		w.writeLine(in, "set: {n: \"${{ input.n + %d }}\"}", w.IntN(9))
	case 8:
		w.writeLine(in, "parallel:")
		for i := range 2 + w.IntN(2) {
			w.writeLine(in+2, "b%d:", i)
			w.writeRandomSteps(in+4, depth+1, loops)
		}
	case 9:
		w.writeLine(in, "switch:")
		w.writeLine(in+2, `- if: "${{ input.n == %d }}"`, w.IntN(10))
		w.writeLine(in+4, "steps:")
		w.writeRandomSteps(in+6, depth+1, loops)
		w.writeLine(in+2, "- else:")
		w.writeRandomSteps(in+6, depth+1, loops)
	case 10:
		w.writeLine(in, "foreach: ${{ range(%d) }}", 1+w.IntN(4))
		w.writeLine(in, "limit: %d", 1+w.IntN(3))
		w.writeLine(in, "steps:")
		w.writeRandomSteps(in+2, depth+1, true)
	case 11:
		w.writeLine(in, "timeout: %ds", 5+w.IntN(60))
		w.writeLine(in, "steps:")
		w.writeRandomSteps(in+2, depth+1, loops)
	}
}

func (w *workflowGenerator) generateDefinition() string {
	w.writeLine(0, "workflow: random")
	w.writeLine(0, "input: {n: {type: integer}}")
	w.writeLine(0, "on_failure: %s", []string{"stop", "continue", "compensate", "compensate"}[w.IntN(4)])
	if w.chance(30) {
		w.writeLine(0, "timeout: %ds", 10+w.IntN(100))
	}
	w.writeLine(0, "steps:")
	w.writeRandomSteps(2, 0, false)
	w.writeLine(0, "finally:")
	w.writeLine(2, "- {id: last, job: work}")
	return w.yamlText.String()
}

// TestRandomRuns runs random definitions with random failures, pauses, cancellations and duplicate
// messages. It checks that every run finishes, that each step runs at most once, and that completed
// steps are compensated in reverse order.
func TestRandomRuns(t *testing.T) {
	count := testenv.NormalOrLong(60, 1000)
	states := make(map[job.RunState]int)
	compensated := 0
	for seed := range uint64(count) {
		state, n := runAndCheckRandomWorkflow(t, seed)
		states[state]++
		compensated += n
		if t.Failed() {
			return
		}
	}
	t.Logf("final states: %v; compensated steps: %d; states after a retry: %v", states, compensated, retriedRunCountByState)
	for _, s := range []job.RunState{job.RunCompleted, job.RunFailed, job.RunCancelled, job.RunTimedOut} {
		if states[s] == 0 {
			t.Errorf("no run finished in the state %s", s)
		}
	}
}

func runAndCheckRandomWorkflow(t *testing.T, seed uint64) (job.RunState, int) {
	t.Helper()
	random := rand.New(rand.NewPCG(seed, 1))
	w := &workflowGenerator{Rand: random}
	text := w.generateDefinition()
	d, problems := workflow.Parse([]byte(text), workflow.ParseOptions{})
	if d == nil {
		t.Fatalf("seed %d: %+v\n%s", seed, problems, text)
	}
	failing := random.IntN(15)
	done := make(map[job.StepRef]bool)
	m := &workflowtest.Simulator{DuplicateMessage: func() bool { return random.IntN(4) == 0 }, LoseTransition: func() bool { return random.IntN(4) == 0 }}
	m.Execute = func(work workflowtest.Work) workflowtest.Outcome {
		if done[job.StepRef{Run: work.Run, Step: work.Step, Item: work.Item}] {
			t.Errorf("seed %d: %s[%d] of run %d ran again after it had completed\n%s", seed, work.Step, work.Item, work.Run, text)
		}
		o := workflowtest.Outcome{Duration: job.Duration(random.IntN(10_000)), Output: job.JSON("1")}
		if random.IntN(100) < failing && work.Type == "work" && work.Step != "last" {
			o.Fail = "random"
		}
		return o
	}
	var id job.ID
	m.OnTransition = func(_ *workflow.Definition, before, after *model.Run, transition *workflow.Transition) {
		if !after.State.Ended() && len(m.Explain(after.ID)) == 0 {
			t.Errorf("seed %d: Explain returned nothing for unfinished run %d", seed, after.ID)
		}
		for _, it := range transition.ChangedItems {
			done[it.StepRef] = it.State == job.StepCompleted
		}
		for _, s := range transition.ChangedSteps {
			if s.State == job.StepCompleted && s.Loop == nil {
				done[job.StepRef{Run: after.ID, Step: s.ID}] = s.ID != "last"
			}
			if old := before.Step(s.ID); old != nil && old.State.Ended() && !reflect.DeepEqual(*old, s) && before.Retries == after.Retries {
				t.Errorf("seed %d: step %s of run %d changed after it had ended:\n%+v\n%+v", seed, s.ID, after.ID, *old, s)
			}
		}
	}
	in := fmt.Appendf(nil, `{"n":%d}`, random.IntN(10))
	id = m.Start(d, in)
	for _, kind := range []model.RunMessageKind{model.RunPause, model.RunResume, model.RunCancel} {
		if at := job.Duration(random.IntN(60_000)); random.IntN(5) == 0 {
			m.ScheduleAt(m.Now().Add(at), func() { m.Send(id, model.RunMessage{Kind: kind}) })
		}
	}
	m.ScheduleAt(m.Now().Add(2*job.Hour), func() { m.Send(id, model.RunMessage{Kind: model.RunResume}) })
	m.ScheduleAt(m.Now().Add(job.Duration(random.IntN(60_000))), func() { m.Send(id, model.RunMessage{Kind: model.RunSignal, Name: "go"}) })
	if n := m.RunEvents(200_000); n == 200_000 {
		t.Fatalf("seed %d: the run did not finish within the event limit\n%s", seed, text)
	}
	r := m.StoredRun(id)
	if !r.State.Ended() {
		t.Fatalf("seed %d: got run state %s, want a terminal state: %q\n%s\n%s", seed, r.State, m.Explain(id), formatRun(r), text)
	}
	checkStartedSteps(t, seed, m, text)
	state, compensated := r.State, countCompensated(m)
	// Retry the run if possible, this time without injected failures.
	if failing = 0; d.CheckRetry(r, new(model.RunMessage)) == nil {
		m.Send(id, model.RunMessage{Kind: model.RunRetry})
		if n := m.RunEvents(200_000); n == 200_000 || !m.Run(id).State.Ended() {
			t.Fatalf("seed %d: got run state %s after the retry, want a terminal state: %q\n%s\n%s", seed, m.Run(id).State, m.Explain(id), formatRun(m.StoredRun(id)), text)
		}
		retriedRunCountByState[m.Run(id).State]++
	}
	return state, compensated
}

// retriedRunCountByState maps each final state to the number of retried workflow runs that ended in
// that state.
var retriedRunCountByState = make(map[job.RunState]int)

func formatRun(r *model.Run) string {
	var b strings.Builder
	for _, s := range r.Steps {
		fmt.Fprintf(&b, "  %s %s %d-%d %+v %+v stopping %d order %d\n", s.ID, s.State, s.StartedAt, s.FinishedAt, s.Error, s.Loop, s.Stopping, s.EndOrder)
	}
	return b.String()
}

func countCompensated(m *workflowtest.Simulator) (n int) {
	for _, s := range m.Started() {
		if strings.HasPrefix(s.Step, job.CompensationPrefix) {
			n++
		}
	}
	return n
}

// checkStartedSteps checks that no step started twice, and that every run finished and was
// compensated correctly.
func checkStartedSteps(t *testing.T, seed uint64, m *workflowtest.Simulator, text string) {
	t.Helper()
	seen := make(map[string]bool)
	for _, s := range m.Started() {
		key := fmt.Sprint(s.Run, s)
		if seen[key] {
			t.Errorf("seed %d: %s of run %d started twice\n%s", seed, s, s.Run, text)
		}
		seen[key] = true
	}
	for id := job.ID(1); id < job.ID(len(m.Started())*2+2); id++ {
		r := m.StoredRun(id)
		if r == nil {
			continue
		}
		if !r.State.Ended() {
			t.Errorf("seed %d: run %d is still %s after the top-level run finished", seed, id, r.State)
		}
		checkCompensated(t, seed, r, strings.Contains(text, "on_failure: compensate") && m.StoredRun(1).State != job.RunCompleted, text)
	}
}

// checkCompensated checks which steps a run compensated (rolled back). It considers the completed
// steps that define a compensation. If the "undoing" argument is true, the run must have
// compensated all of them, in reverse order of completion. Otherwise, it must have compensated none
// of them.
func checkCompensated(t *testing.T, seed uint64, r *model.Run, undoing bool, text string) {
	t.Helper()
	var compensated, must []string
	steps := slices.Clone(r.Steps)
	slices.SortFunc(steps, func(a, b model.RunStep) int { return b.CompensationOrder - a.CompensationOrder })
	for _, s := range r.Steps {
		if of, ok := strings.CutPrefix(s.ID, job.CompensationPrefix); ok {
			if hasCompensation(text, of) { // false for a loop with nested steps, whose iterations are checked as separate runs
				compensated = append(compensated, of)
			}
			if s.State != job.StepCompleted {
				t.Errorf("seed %d: %s of run %d is %s, want completed: %+v\n%s", seed, s.ID, r.ID, s.State, s.Error, text)
			}
		}
	}
	for _, s := range steps {
		if !undoing || strings.HasPrefix(s.ID, job.CompensationPrefix) {
			continue
		}
		done := s.Loop == nil && s.State == job.StepCompleted || s.Loop != nil && s.Loop.Completed > 0
		if done && strings.Contains(text, "id: "+s.ID+"\n") && hasCompensation(text, s.ID) {
			must = append(must, s.ID)
		}
	}
	if !slices.Equal(compensated, must) {
		t.Errorf("seed %d: run %d (%s) compensated %q, want %q\n%s\n%s", seed, r.ID, r.State, compensated, must, formatRun(r), text)
	}
}

// hasCompensation reports whether a step has a compensation, by scanning the text of the
// definition.
func hasCompensation(text, id string) bool {
	_, rest, _ := strings.Cut(text, "- id: "+id+"\n")
	at := strings.Index(text, "- id: "+id+"\n")
	indent := at - strings.LastIndexByte(text[:at], '\n') - 1
	for line := range strings.SplitSeq(rest, "\n") {
		in := len(line) - len(strings.TrimLeft(line, " "))
		if in <= indent {
			break
		}
		if in == indent+2 && strings.HasPrefix(strings.TrimSpace(line), "compensate:") {
			return true
		}
	}
	return false
}
