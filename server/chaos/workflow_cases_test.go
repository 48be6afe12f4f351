//go:build linux

package chaos

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// workflowJobType is the type of the jobs that execute workflow steps.
const workflowJobType = "flow"

// stepPayload is the payload of a step's job. The job returns ResultValue.
type stepPayload struct {
	// RunToken identifies the run. StepLabel identifies the step and, in a foreach step, the item.
	RunToken    string `json:"token"`
	StepLabel   string `json:"at"`
	ResultValue string `json:"value"`
	// Fail makes the job fail permanently. SleepSteps is the job's duration in units of
	// sleepStepDuration.
	Fail       bool `json:"fail"`
	SleepSteps int  `json:"steps,omitempty"`
}

// failOnceSuffix ends the token of a run whose failing step succeeds when the run is retried.
const failOnceSuffix = "-once"

// shouldFail reports whether the job with the given ID must fail. All agents share the directory dir.
func (p *stepPayload) shouldFail(id job.ID, dir string) bool {
	if !p.Fail || !strings.HasSuffix(p.RunToken, failOnceSuffix) {
		return p.Fail
	}
	marker := filepath.Join(dir, p.RunToken)
	_ = os.Symlink(id.String(), marker) // succeeds only for the first job
	first, _ := os.Readlink(marker)
	return first == id.String()
}

// runInput is the input of every run.
type runInput struct {
	Token          string   `json:"token"`
	BranchSelector int      `json:"n"`
	Items          []string `json:"items"`
	// FailingSteps holds the numbers of the steps or items that fail.
	FailingSteps []int `json:"bad"`
}

func (in *runInput) isFailingStep(n int) bool { return slices.Contains(in.FailingSteps, n) }

// workflowCase pairs a workflow with a model that predicts the outcome of the workflow's runs.
type workflowCase struct {
	name string
	// sourceTemplate is the workflow definition without the common header. It may contain two
	// macros. does(LABEL, VALUE, N) expands to a job that returns VALUE, or that fails if N is in
	// runInput.FailingSteps. undoes(LABEL, VALUE) expands to a compensation job.
	sourceTemplate string
	// driver interacts with a run while it is in progress. It may be nil.
	driver          runDriver
	expectedOutcome func(in *runInput, seen *runOutcome) runOutcome
}

// runOutcome is the observed or expected outcome of a run.
type runOutcome struct {
	state job.RunState
	// output is the run's output as JSON. If it is empty in an expected outcome, the outputs are
	// not compared.
	output string
	// completedSteps and failedSteps hold the labels of completed and failed jobs.
	// compensationSteps holds the labels of compensation jobs, in execution order.
	completedSteps, failedSteps, compensationSteps []string
}

// workflowHeaderFormat is the start of every workflow definition in these tests. It gives the steps
// a high priority. An injected fault leaves a backlog of about 30 seconds of jobs, and each step
// would otherwise wait behind that backlog.
const workflowHeaderFormat = `workflow: %s
input:
  token: {type: string}
  n: {type: integer}
  items: {type: array, items: {type: string}}
  bad: {type: array, items: {type: integer}}
defaults: {priority: 9, max_attempts: 20, retry: {backoff: fixed, initial: 50ms}}
`

// definition returns the workflow's source with the header added and the macros expanded.
func (c *workflowCase) definition() string {
	text := fmt.Sprintf(workflowHeaderFormat, c.name) + c.sourceTemplate
	for {
		before, rest, found := strings.Cut(text, "does(")
		if !found {
			return text
		}
		call, after, _ := strings.Cut(rest, ")")
		args := strings.Split(call, ", ")
		at, value, bad := args[0], args[1], "false"
		before, isCompensation := strings.CutSuffix(before, "un")
		if !isCompensation {
			bad = `"${{ ` + args[2] + ` in input.bad }}"`
		}
		text = fmt.Sprintf(`%sjob: flow, with: {token: "${{ input.token }}", at: "%s", value: "%s", fail: %s}%s`, before, at, value, bad, after)
	}
}

// expectedSequentialOutcome predicts the outcome of a workflow that runs the named steps in order.
// Each step appends its name to the previous step's output.
func expectedSequentialOutcome(in *runInput, names ...string) (o runOutcome) {
	var value strings.Builder
	for i, name := range names {
		if in.isFailingStep(i + 1) {
			o.state, o.failedSteps = job.RunFailed, []string{name}
			return o
		}
		value.WriteString(name)
		o.completedSteps = append(o.completedSteps, name)
	}
	o.state, o.output = job.RunCompleted, `"`+value.String()+`"`
	return o
}

// reversedCompensationLabels returns the labels of the compensations for the given steps, in
// reverse order.
func reversedCompensationLabels(done []string) (list []string) {
	for _, name := range slices.Backward(done) {
		list = append(list, "~"+name)
	}
	return list
}

const threeStepSource = `steps:
  - {id: a, does(a, a, 1)}
  - {id: b, does(b, ${{ steps.a.output }}b, 2)}
  - {id: c, does(c, ${{ steps.b.output }}c, 3)}
`

// threeCompensatedStepSource is threeStepSource with a compensation for each step.
const threeCompensatedStepSource = `on_failure: compensate
steps:
  - {id: a, does(a, a, 1), compensate: {undoes(~a, x)}}
  - {id: b, does(b, ${{ steps.a.output }}b, 2), compensate: {undoes(~b, x)}}
  - {id: c, does(c, ${{ steps.b.output }}c, 3), compensate: {undoes(~c, x)}}
`

func expectedThreeStepOutcome(in *runInput, _ *runOutcome) runOutcome {
	return expectedSequentialOutcome(in, "a", "b", "c")
}

// allWorkflows returns the workflows that the suite runs.
func allWorkflows() []workflowCase {
	return slices.Concat(plainWorkflows(), interactiveWorkflows(), compensatingWorkflows())
}

// plainWorkflows returns the workflows that need no interaction.
func plainWorkflows() []workflowCase {
	return []workflowCase{
		{name: "flow-steps", sourceTemplate: threeStepSource, expectedOutcome: expectedThreeStepOutcome},
		{name: "flow-turns", sourceTemplate: "concurrency: {key: all, limit: 1}\n" + threeStepSource, expectedOutcome: expectedThreeStepOutcome},
		{name: "flow-parallel", sourceTemplate: `on_failure: continue
steps:
  - id: both
    parallel:
      left: [{id: a, does(a, a, 1)}, {id: b, does(b, ${{ steps.a.output }}b, 2)}]
      right: [{id: c, does(c, c, 3)}]
  - {id: d, does(d, ${{ steps.b.output }}${{ steps.c.output }}d, 4)}
`, expectedOutcome: func(in *runInput, _ *runOutcome) runOutcome {
			o := expectedSequentialOutcome(in, "a", "b")
			if in.isFailingStep(3) {
				o.state, o.output, o.failedSteps = job.RunFailed, "", append(o.failedSteps, "c")
			} else {
				o.completedSteps = append(o.completedSteps, "c")
			}
			if o.state == job.RunFailed {
				return o
			}
			if in.isFailingStep(4) {
				return runOutcome{state: job.RunFailed, completedSteps: o.completedSteps, failedSteps: []string{"d"}}
			}
			return runOutcome{state: job.RunCompleted, output: `"abcd"`, completedSteps: append(o.completedSteps, "d")}
		}},
		{name: "flow-each", sourceTemplate: `output: "${{ steps.all.outputs }}"
steps:
  - {id: all, foreach: "${{ input.items }}", limit: 3, tolerate: 3, does(${{ item }}, ${{ item }}${{ index }}, index + 1)}
`, expectedOutcome: func(in *runInput, _ *runOutcome) runOutcome {
			o := runOutcome{state: job.RunCompleted}
			var out []string
			for i, item := range in.Items {
				if in.isFailingStep(i + 1) {
					o.failedSteps, out = append(o.failedSteps, item), append(out, "null")
				} else {
					o.completedSteps, out = append(o.completedSteps, item), append(out, fmt.Sprintf("%q", item+fmt.Sprint(i)))
				}
			}
			o.output = "[" + strings.Join(out, ",") + "]"
			return o
		}},
		{name: "flow-bodies", sourceTemplate: `output: "${{ steps.all.outputs }}"
steps:
  - id: all
    foreach: "${{ input.items }}"
    limit: 2
    steps:
      - {id: x, does(${{ item }}x, ${{ item }}, 100)}
      - {id: y, does(${{ item }}y, ${{ steps.x.output }}y, 100)}
`, expectedOutcome: func(in *runInput, _ *runOutcome) runOutcome {
			o := runOutcome{state: job.RunCompleted}
			var out []string
			for _, item := range in.Items {
				o.completedSteps, out = append(o.completedSteps, item+"x", item+"y"), append(out, `"`+item+`y"`)
			}
			o.output = "[" + strings.Join(out, ",") + "]"
			return o
		}},
		{name: "flow-choice", sourceTemplate: `steps:
  - {id: a, if: "${{ input.n > 5 }}", does(a, a, 100)}
  - id: which
    switch:
      - {if: "${{ input.n > 7 }}", steps: [{id: b, does(b, b, 100)}]}
      - {if: "${{ input.n > 3 }}", steps: [{id: c, does(c, c, 100)}]}
      - {else: [{id: d, does(d, d, 100)}]}
  - {id: e, does(e, ${{ steps.a.state }}, 100)}
`, expectedOutcome: func(in *runInput, _ *runOutcome) runOutcome {
			o := runOutcome{state: job.RunCompleted, output: `"skipped"`, completedSteps: []string{"d", "e"}}
			if in.BranchSelector > 3 {
				o.completedSteps = []string{"c", "e"}
			}
			if in.BranchSelector > 7 {
				o.completedSteps = []string{"b", "e"}
			}
			if in.BranchSelector > 5 {
				o.completedSteps, o.output = append(o.completedSteps, "a"), `"completed"`
			}
			return o
		}},
		{name: "flow-repeat", sourceTemplate: `steps:
  - id: again
    repeat: {until: "${{ output == 'x3' }}", delay: 50ms, max: 9}
    steps: [{id: x, does(x${{ index }}, x${{ index }}, 100)}]
`, expectedOutcome: func(*runInput, *runOutcome) runOutcome {
			return runOutcome{state: job.RunCompleted, output: `"x3"`, completedSteps: []string{"x0", "x1", "x2", "x3"}}
		}},
		{name: "flow-outer", sourceTemplate: `steps:
  - {id: s, workflow: flow-steps, with: {token: "${{ input.token }}", n: 0, items: [], bad: "${{ input.bad }}"}}
  - {id: d, does(d, ${{ steps.s.output }}d, 4)}
`, expectedOutcome: func(in *runInput, _ *runOutcome) runOutcome { return expectedSequentialOutcome(in, "a", "b", "c", "d") }},
		{name: "flow-finally", sourceTemplate: threeStepSource + `finally:
  - {id: last, does(last, ${{ run.state }}, 100)}
`, expectedOutcome: func(in *runInput, _ *runOutcome) runOutcome {
			o := expectedSequentialOutcome(in, "a", "b", "c")
			o.completedSteps = append(o.completedSteps, "last")
			return o
		}},
	}
}

// interactiveWorkflows returns the workflows that receive a signal, event, approval, pause or
// retry.
func interactiveWorkflows() []workflowCase {
	answered := func(in *runInput, _ *runOutcome) runOutcome {
		return runOutcome{state: job.RunCompleted, output: `"` + in.Token + `"`, completedSteps: []string{"a"}}
	}
	return []workflowCase{
		{name: "flow-signal", driver: driveSignal, expectedOutcome: answered, sourceTemplate: `steps:
  - {id: w, wait: {signal: go}}
  - {id: a, does(a, ${{ steps.w.output }}, 100)}
`},
		{name: "flow-event", driver: driveEvent, expectedOutcome: answered, sourceTemplate: `steps:
  - {id: w, wait: {event: {type: queue.paused, if: "${{ event.subject.name == input.token }}"}}}
  - {id: a, does(a, ${{ steps.w.output.subject.name }}, 100)}
`},
		{name: "flow-approval", driver: driveApproval, sourceTemplate: `steps:
  - {id: ok, approval: {message: Go on}}
  - {id: a, does(a, a, 100)}
`, expectedOutcome: func(in *runInput, _ *runOutcome) runOutcome {
			if in.BranchSelector%3 == 0 {
				return runOutcome{state: job.RunFailed}
			}
			return runOutcome{state: job.RunCompleted, output: `"a"`, completedSteps: []string{"a"}}
		}},
		{name: "flow-paused", driver: drivePause, sourceTemplate: threeStepSource, expectedOutcome: expectedThreeStepOutcome},
		{name: "flow-retried", driver: driveRetry, sourceTemplate: `output: "${{ steps.c.output }}"
steps:
  - {id: a, does(a, a, 1)}
  - {id: all, foreach: "${{ input.items }}", limit: 2, does(${{ item }}, ${{ item }}, index + 10)}
  - {id: c, does(c, ${{ steps.a.output }}c, 3)}
`, expectedOutcome: func(in *runInput, _ *runOutcome) runOutcome {
			o := runOutcome{state: job.RunCompleted, output: `"ac"`, completedSteps: append([]string{"a", "c"}, in.Items...)}
			for i, name := range []string{"a", "", "c"} { // record the one step or item that failed before the run was retried
				if in.isFailingStep(i + 1) {
					o.failedSteps = []string{name}
				}
			}
			for i := range in.Items {
				if in.isFailingStep(i + 10) {
					o.failedSteps = []string{in.Items[i]}
				}
			}
			return o
		}},
	}
}

// compensatingWorkflows returns the workflows that compensate their completed steps when they fail
// or are cancelled.
func compensatingWorkflows() []workflowCase {
	return []workflowCase{
		{name: "flow-undone", sourceTemplate: threeCompensatedStepSource, expectedOutcome: func(in *runInput, _ *runOutcome) runOutcome {
			o := expectedSequentialOutcome(in, "a", "b", "c")
			if o.state == job.RunFailed {
				o.compensationSteps = reversedCompensationLabels(o.completedSteps)
			}
			return o
		}},
		{name: "flow-cancelled", driver: driveCancel, sourceTemplate: threeCompensatedStepSource, expectedOutcome: func(in *runInput, seen *runOutcome) runOutcome {
			// The cancellation may arrive at any step, or after the run has finished.
			o := expectedSequentialOutcome(in, "a", "b", "c")
			if seen.state == job.RunCancelled {
				o.state, o.output = job.RunCancelled, ""
				if len(seen.failedSteps) == 0 {
					o.completedSteps, o.failedSteps = o.completedSteps[:min(len(seen.completedSteps), len(o.completedSteps))], nil
				}
			}
			if o.state != job.RunCompleted {
				o.compensationSteps = reversedCompensationLabels(o.completedSteps)
			}
			return o
		}},
		{name: "flow-deep", sourceTemplate: `on_failure: compensate
steps:
  - {id: a, does(a, a, 100), compensate: {undoes(~a, x)}}
  - {id: all, foreach: "${{ input.items }}", limit: 1, does(${{ item }}, ${{ item }}, 100), compensate: {undoes(~${{ item }}, x)}}
  - {id: s, workflow: flow-inner, with: {token: "${{ input.token }}", n: 0, items: [], bad: []}}
  - {id: d, does(d, d, 1)}
`, expectedOutcome: func(in *runInput, _ *runOutcome) runOutcome {
			o := runOutcome{state: job.RunCompleted, output: `"d"`, completedSteps: slices.Concat([]string{"a"}, in.Items, []string{"x", "y"})}
			if in.isFailingStep(1) {
				o.state, o.output, o.failedSteps, o.compensationSteps = job.RunFailed, "", []string{"d"}, reversedCompensationLabels(o.completedSteps)
			} else {
				o.completedSteps = append(o.completedSteps, "d")
			}
			return o
		}},
		{name: "flow-inner", sourceTemplate: `on_failure: compensate
steps:
  - {id: x, does(x, x, 1), compensate: {undoes(~x, x)}}
  - {id: y, does(y, ${{ steps.x.output }}y, 2), compensate: {undoes(~y, x)}}
`, expectedOutcome: func(in *runInput, _ *runOutcome) runOutcome {
			o := expectedSequentialOutcome(in, "x", "y")
			if o.state == job.RunFailed {
				o.compensationSteps = reversedCompensationLabels(o.completedSteps)
			}
			return o
		}},
	}
}
