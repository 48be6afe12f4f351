package workflow_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/server/workflowtest"
)

// mustParseText parses a definition and fails the test if it is invalid.
func mustParseText(t testing.TB, text string) *workflow.Definition {
	t.Helper()
	d, problems := workflow.Parse([]byte(text), workflow.ParseOptions{})
	for _, p := range problems {
		t.Errorf("%d:%d %s: %s", p.Line, p.Column, p.Path, p.Message)
	}
	if d == nil {
		t.FailNow()
	}
	return d
}

// emptyEnv is a workflow.Env in which every lookup is empty.
type emptyEnv struct{ now job.Time }

func (emptyEnv) Run(job.ID) (*model.Run, workflow.Env)                        { return nil, nil }
func (emptyEnv) EachItem(string, job.RunStepState, func(*model.RunItem) bool) {}
func (emptyEnv) LastEvent() job.EventID                                       { return job.EventID{} }
func (emptyEnv) NewSeed() []byte                                              { return nil }
func (e emptyEnv) Now() job.Time                                              { return e.now }

func (emptyEnv) Item(string, int64) *model.RunItem       { return nil }
func (emptyEnv) MatchingAgentIDs(string) (_, _ []string) { return nil, nil }

func (emptyEnv) Agent(string) *model.Agent      { return nil }
func (emptyEnv) LoopCache() *workflow.LoopCache { return nil }

// BenchmarkAdvance measures the four transitions of a run with three job steps.
func BenchmarkAdvance(b *testing.B) {
	for _, tt := range []struct{ name, text string }{
		{"no-op", "workflow: w\nsteps: [{job: noop}, {job: noop}, {job: noop}]\n"},
		{"payloads", `
workflow: w
input: {name: {type: string}}
steps:
  - {id: a, job: noop, with: {name: "${{ input.name }}"}}
  - {id: b, job: noop, with: {text: "hello ${{ input.name }}", of: "${{ steps.a.output.n }}"}}
  - {id: c, job: noop, with: {n: "${{ steps.b.output.n }}"}}
`},
		{"CEL", `
workflow: w
input: {name: {type: string}}
steps:
  - {id: a, job: noop, with: {name: "${{ input.name + '!' }}"}}
  - {id: b, job: noop, if: "${{ steps.a.output.n > 0 }}"}
  - {id: c, job: noop, with: {n: "${{ steps.b.output.n + 1 }}"}}
`},
	} {
		d := mustParseText(b, tt.text)
		b.Run(tt.name, func(b *testing.B) {
			b.ReportAllocs()
			w := emptyEnv{workflowtest.StartTime}
			for b.Loop() {
				r := &model.Run{ID: 1, RunSpec: model.RunSpec{Input: job.JSON(`{"name":"ann"}`)}, RunStatus: model.RunStatus{State: job.RunRunning}}
				for transitions := 0; r.State == job.RunRunning; transitions++ {
					t := workflow.Advance(d, r, w)
					r = model.ApplyTransition(r, &t.RunTransition)
					for _, j := range t.JobsToSubmit {
						r.Step(j.Step).Job = job.ID(transitions + 2)
						r.Inbox = []model.RunMessage{{Kind: model.RunStepEnded, Step: j.Step, Job: job.ID(transitions + 2), State: job.StepCompleted, Payload: job.JSON(`{"n":1}`)}}
					}
				}
				if r.State != job.RunCompleted || len(r.Steps) != 3 {
					b.Fatalf("%+v", r)
				}
			}
		})
	}
}

// BenchmarkParse parses a definition with 2,000 steps.
func BenchmarkParse(b *testing.B) {
	var text strings.Builder
	text.WriteString("workflow: large\ninput: {name: {type: string}}\nsteps:\n  - {id: s0, job: noop}\n")
	for i := 1; i < 2000; i++ {
		fmt.Fprintf(&text, "  - id: s%d\n    job: noop\n    if: \"${{ input.name != 'x%d' }}\"\n    with: {name: \"${{ input.name }}\", before: \"${{ steps.s%d.output.n }}\"}\n    max_attempts: 3\n", i, i%20, i-1)
	}
	b.SetBytes(int64(text.Len()))
	b.ReportAllocs()
	source := []byte(text.String())
	for b.Loop() {
		if d, problems := workflow.Parse(source, workflow.ParseOptions{}); d == nil {
			b.Fatal(problems)
		}
	}
}

// BenchmarkLoop measures a transition in which one of 100,000 items finishes and the next item
// starts.
func BenchmarkLoop(b *testing.B) {
	d := mustParseText(b, "workflow: w\ninput: {all: {type: array}}\nsteps: [{id: each, foreach: \"${{ input.all }}\", job: noop, with: {of: \"${{ item }}\"}}]\n")
	all := append(bytes.Repeat([]byte("1234567,"), 100_000-1), "1]"...)
	r := &model.Run{ID: 1, RunSpec: model.RunSpec{Input: job.JSON(`{"all":[` + string(all) + `}`)}, RunStatus: model.RunStatus{State: job.RunRunning}}
	w := &singleItemEnv{emptyEnv: emptyEnv{workflowtest.StartTime}, item: &model.RunItem{State: job.StepRunning, Job: 7}}
	t := workflow.Advance(d, r, w)
	if len(t.JobsToSubmit) != 100 {
		b.Fatalf("got %d jobs, want 100", len(t.JobsToSubmit))
	}
	w.item.Output = t.ChangedItems[0].Output // store the loop's item list in the fake Env's only row, because the Env returns that row for every lookup
	r = model.ApplyTransition(r, &t.RunTransition)
	r.Inbox = []model.RunMessage{{Kind: model.RunStepEnded, Step: "each", Item: 5, Job: 7, State: job.StepCompleted}}
	b.ReportAllocs()
	for b.Loop() {
		if t := workflow.Advance(d, r, w); len(t.JobsToSubmit) != 1 || len(t.ChangedItems) != 1 {
			b.Fatalf("%+v", t)
		}
	}
}

// singleItemEnv is a workflow.Env that returns the same item for every lookup.
type singleItemEnv struct {
	emptyEnv
	item  *model.RunItem
	cache workflow.LoopCache
}

func (e *singleItemEnv) Item(string, int64) *model.RunItem { return e.item }
func (e *singleItemEnv) LoopCache() *workflow.LoopCache    { return &e.cache }
