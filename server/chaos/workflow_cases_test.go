//go:build linux

package chaos

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// workflowJobType is the type of the jobs that do steps of workflows.
const workflowJobType = "flow"

// stepPayload is the payload of such a job. Its result is the value.
type stepPayload struct {
	// RunToken identifies the run, and StepLabel the step and item.
	Token     string `json:"token"`
	StepLabel string `json:"at"`
	Value     string `json:"value"`
	// Fail makes the job fail permanently. SleepSteps is its duration in units of stepDuration.
	Fail  bool `json:"fail"`
	Steps int  `json:"steps,omitempty"`
}

// runInput is the input of every run.
type runInput struct {
	Token string   `json:"token"`
	N     int      `json:"n"`
	Items []string `json:"items"`
	// FailingSteps are the numbers of the steps, or items, that fail.
	FailingSteps []int `json:"bad"`
}

func (in *runInput) fails(n int) bool { return slices.Contains(in.FailingSteps, n) }

// workflowCase is a workflow, with a model of what becomes of its runs.
type workflowCase struct {
	name string
	// source is the definition without what all have. In it does(AT, VALUE, N) is a job which fails when N
	// is among the bad ones, and undoes(AT) one that undoes something.
	source string
	// driver is what somebody does to a run while it goes on; nil is nothing.
	driver          runDriver
	expectedOutcome func(in *runInput, seen *runOutcome) runOutcome
}

// runOutcome is what became of a run.
type runOutcome struct {
	state job.RunState
	// output is JSON; "" is not looked at.
	output string
	// completedSteps and failedSteps hold the labels of completed and failed jobs.
	// compensationSteps holds those of compensation jobs, in execution order.
	completed, failed, compensated []string
}

// workflowHeader begins every definition. Steps go before other jobs: faults leave a backlog of half a
// minute, through which a run would wait once for each of its steps.
const workflowHeader = `workflow: %s
input:
  token: {type: string}
  n: {type: integer}
  items: {type: array, items: {type: string}}
  bad: {type: array, items: {type: integer}}
defaults: {priority: 9, max_attempts: 20, retry: {backoff: fixed, initial: 50ms}}
`

// definition is the whole text of a workflow.
func (c *workflowCase) definition() string {
	text := fmt.Sprintf(workflowHeader, c.name) + c.source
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

// sequentialModel is the model of steps that are done one after the other, and each hand on what the ones before have
// given with their own name behind it.
func sequentialModel(in *runInput, names ...string) (x runOutcome) {
	var value strings.Builder
	for i, name := range names {
		if in.fails(i + 1) {
			x.state, x.failed = job.RunFailed, []string{name}
			return x
		}
		value.WriteString(name)
		x.completed = append(x.completed, name)
	}
	x.state, x.output = job.RunCompleted, `"`+value.String()+`"`
	return x
}

// compensationNames are the names of what undoes others, the last one first.
func compensationNames(done []string) (list []string) {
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

// threeCompensatedStepSource is the same, and each can be undone.
const threeCompensatedStepSource = `on_failure: compensate
steps:
  - {id: a, does(a, a, 1), compensate: {undoes(~a, x)}}
  - {id: b, does(b, ${{ steps.a.output }}b, 2), compensate: {undoes(~b, x)}}
  - {id: c, does(c, ${{ steps.b.output }}c, 3), compensate: {undoes(~c, x)}}
`

func threeStepModel(in *runInput, _ *runOutcome) runOutcome {
	return sequentialModel(in, "a", "b", "c")
}

// allWorkflows are the workflows of every run of the suite.
func allWorkflows() []workflowCase {
	return slices.Concat(plainWorkflows(), interactiveWorkflows(), compensatingWorkflows())
}

// plainWorkflows go their way alone.
func plainWorkflows() []workflowCase {
	return []workflowCase{
		{name: "flow-steps", source: threeStepSource, expectedOutcome: threeStepModel},
		{name: "flow-turns", source: "concurrency: {key: all, limit: 1}\n" + threeStepSource, expectedOutcome: threeStepModel},
		{name: "flow-parallel", source: `on_failure: continue
steps:
  - id: both
    parallel:
      left: [{id: a, does(a, a, 1)}, {id: b, does(b, ${{ steps.a.output }}b, 2)}]
      right: [{id: c, does(c, c, 3)}]
  - {id: d, does(d, ${{ steps.b.output }}${{ steps.c.output }}d, 4)}
`, expectedOutcome: func(in *runInput, _ *runOutcome) runOutcome {
			x := sequentialModel(in, "a", "b")
			if in.fails(3) {
				x.state, x.output, x.failed = job.RunFailed, "", append(x.failed, "c")
			} else {
				x.completed = append(x.completed, "c")
			}
			if x.state == job.RunFailed {
				return x
			}
			if in.fails(4) {
				return runOutcome{state: job.RunFailed, completed: x.completed, failed: []string{"d"}}
			}
			return runOutcome{state: job.RunCompleted, output: `"abcd"`, completed: append(x.completed, "d")}
		}},
		{name: "flow-each", source: `output: "${{ steps.all.outputs }}"
steps:
  - {id: all, foreach: "${{ input.items }}", limit: 3, tolerate: 3, does(${{ item }}, ${{ item }}${{ index }}, index + 1)}
`, expectedOutcome: func(in *runInput, _ *runOutcome) runOutcome {
			x := runOutcome{state: job.RunCompleted}
			var out []string
			for i, item := range in.Items {
				if in.fails(i + 1) {
					x.failed, out = append(x.failed, item), append(out, "null")
				} else {
					x.completed, out = append(x.completed, item), append(out, fmt.Sprintf("%q", item+fmt.Sprint(i)))
				}
			}
			x.output = "[" + strings.Join(out, ",") + "]"
			return x
		}},
		{name: "flow-bodies", source: `output: "${{ steps.all.outputs }}"
steps:
  - id: all
    foreach: "${{ input.items }}"
    limit: 2
    steps:
      - {id: x, does(${{ item }}x, ${{ item }}, 100)}
      - {id: y, does(${{ item }}y, ${{ steps.x.output }}y, 100)}
`, expectedOutcome: func(in *runInput, _ *runOutcome) runOutcome {
			x := runOutcome{state: job.RunCompleted}
			var out []string
			for _, item := range in.Items {
				x.completed, out = append(x.completed, item+"x", item+"y"), append(out, `"`+item+`y"`)
			}
			x.output = "[" + strings.Join(out, ",") + "]"
			return x
		}},
		{name: "flow-choice", source: `steps:
  - {id: a, if: "${{ input.n > 5 }}", does(a, a, 100)}
  - id: which
    switch:
      - {if: "${{ input.n > 7 }}", steps: [{id: b, does(b, b, 100)}]}
      - {if: "${{ input.n > 3 }}", steps: [{id: c, does(c, c, 100)}]}
      - {else: [{id: d, does(d, d, 100)}]}
  - {id: e, does(e, ${{ steps.a.state }}, 100)}
`, expectedOutcome: func(in *runInput, _ *runOutcome) runOutcome {
			x := runOutcome{state: job.RunCompleted, output: `"skipped"`, completed: []string{"d", "e"}}
			if in.N > 3 {
				x.completed = []string{"c", "e"}
			}
			if in.N > 7 {
				x.completed = []string{"b", "e"}
			}
			if in.N > 5 {
				x.completed, x.output = append(x.completed, "a"), `"completed"`
			}
			return x
		}},
		{name: "flow-repeat", source: `steps:
  - id: again
    repeat: {until: "${{ output == 'x3' }}", delay: 50ms, max: 9}
    steps: [{id: x, does(x${{ index }}, x${{ index }}, 100)}]
`, expectedOutcome: func(*runInput, *runOutcome) runOutcome {
			return runOutcome{state: job.RunCompleted, output: `"x3"`, completed: []string{"x0", "x1", "x2", "x3"}}
		}},
		{name: "flow-outer", source: `steps:
  - {id: s, workflow: flow-steps, with: {token: "${{ input.token }}", n: 0, items: [], bad: "${{ input.bad }}"}}
  - {id: d, does(d, ${{ steps.s.output }}d, 4)}
`, expectedOutcome: func(in *runInput, _ *runOutcome) runOutcome { return sequentialModel(in, "a", "b", "c", "d") }},
		{name: "flow-finally", source: threeStepSource + `finally:
  - {id: last, does(last, ${{ run.state }}, 100)}
`, expectedOutcome: func(in *runInput, _ *runOutcome) runOutcome {
			x := sequentialModel(in, "a", "b", "c")
			x.completed = append(x.completed, "last")
			return x
		}},
	}
}

// interactiveWorkflows wait for somebody, or are told something.
func interactiveWorkflows() []workflowCase {
	answered := func(in *runInput, _ *runOutcome) runOutcome {
		return runOutcome{state: job.RunCompleted, output: `"` + in.Token + `"`, completed: []string{"a"}}
	}
	return []workflowCase{
		{name: "flow-signal", driver: driveSignal, expectedOutcome: answered, source: `steps:
  - {id: w, wait: {signal: go}}
  - {id: a, does(a, ${{ steps.w.output }}, 100)}
`},
		{name: "flow-event", driver: driveEvent, expectedOutcome: answered, source: `steps:
  - {id: w, wait: {event: {type: queue.paused, if: "${{ event.subject.name == input.token }}"}}}
  - {id: a, does(a, ${{ steps.w.output.subject.name }}, 100)}
`},
		{name: "flow-approval", driver: driveApproval, source: `steps:
  - {id: ok, approval: {message: Go on}}
  - {id: a, does(a, a, 100)}
`, expectedOutcome: func(in *runInput, _ *runOutcome) runOutcome {
			if in.N%3 == 0 {
				return runOutcome{state: job.RunFailed}
			}
			return runOutcome{state: job.RunCompleted, output: `"a"`, completed: []string{"a"}}
		}},
		{name: "flow-paused", driver: drivePause, source: threeStepSource, expectedOutcome: threeStepModel},
		{name: "flow-retried", driver: driveRetry, source: `output: "${{ steps.c.output }}"
steps:
  - {id: a, does(a, a, 1)}
  - {id: all, foreach: "${{ input.items }}", limit: 2, does(${{ item }}, ${{ item }}, index + 10)}
  - {id: c, does(c, ${{ steps.a.output }}c, 3)}
`, expectedOutcome: func(in *runInput, _ *runOutcome) runOutcome {
			x := runOutcome{state: job.RunCompleted, output: `"ac"`, completed: append([]string{"a", "c"}, in.Items...)}
			for i, name := range []string{"a", "", "c"} { // one of them has failed, once
				if in.fails(i + 1) {
					x.failed = []string{name}
				}
			}
			for i := range in.Items {
				if in.fails(i + 10) {
					x.failed = []string{in.Items[i]}
				}
			}
			return x
		}},
	}
}

// compensatingWorkflows undo what they did when they fail, or are cancelled.
func compensatingWorkflows() []workflowCase {
	return []workflowCase{
		{name: "flow-undone", source: threeCompensatedStepSource, expectedOutcome: func(in *runInput, _ *runOutcome) runOutcome {
			x := sequentialModel(in, "a", "b", "c")
			if x.state == job.RunFailed {
				x.compensated = compensationNames(x.completed)
			}
			return x
		}},
		{name: "flow-cancelled", driver: driveCancel, source: threeCompensatedStepSource, expectedOutcome: func(in *runInput, seen *runOutcome) runOutcome {
			// It goes its way as far as it comes, which may be to its end.
			x := sequentialModel(in, "a", "b", "c")
			if seen.state == job.RunCancelled {
				x.state, x.output = job.RunCancelled, ""
				if len(seen.failed) == 0 {
					x.completed, x.failed = x.completed[:min(len(seen.completed), len(x.completed))], nil
				}
			}
			if x.state != job.RunCompleted {
				x.compensated = compensationNames(x.completed)
			}
			return x
		}},
		{name: "flow-deep", source: `on_failure: compensate
steps:
  - {id: a, does(a, a, 100), compensate: {undoes(~a, x)}}
  - {id: all, foreach: "${{ input.items }}", limit: 1, does(${{ item }}, ${{ item }}, 100), compensate: {undoes(~${{ item }}, x)}}
  - {id: s, workflow: flow-inner, with: {token: "${{ input.token }}", n: 0, items: [], bad: []}}
  - {id: d, does(d, d, 1)}
`, expectedOutcome: func(in *runInput, _ *runOutcome) runOutcome {
			x := runOutcome{state: job.RunCompleted, output: `"d"`, completed: slices.Concat([]string{"a"}, in.Items, []string{"x", "y"})}
			if in.fails(1) {
				x.state, x.output, x.failed, x.compensated = job.RunFailed, "", []string{"d"}, compensationNames(x.completed)
			} else {
				x.completed = append(x.completed, "d")
			}
			return x
		}},
		{name: "flow-inner", source: `on_failure: compensate
steps:
  - {id: x, does(x, x, 1), compensate: {undoes(~x, x)}}
  - {id: y, does(y, ${{ steps.x.output }}y, 2), compensate: {undoes(~y, x)}}
`, expectedOutcome: func(in *runInput, _ *runOutcome) runOutcome {
			x := sequentialModel(in, "x", "y")
			if x.state == job.RunFailed {
				x.compensated = compensationNames(x.completed)
			}
			return x
		}},
	}
}
