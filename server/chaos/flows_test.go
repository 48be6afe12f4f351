//go:build linux

package chaos

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// flowType is the type of the jobs that do steps of workflows.
const flowType = "flow"

// flowWork is the payload of such a job. Its result is the value.
type flowWork struct {
	// Token is that of the run, At says which step it is, and which item.
	Token string `json:"token"`
	At    string `json:"at"`
	Value string `json:"value"`
	// Fail means that it fails for good, Steps how many times 50 ms it takes.
	Fail  bool `json:"fail"`
	Steps int  `json:"steps,omitempty"`
}

// flowInput is the input of every run.
type flowInput struct {
	Token string   `json:"token"`
	N     int      `json:"n"`
	Items []string `json:"items"`
	// Bad are the numbers of the steps, or items, that fail.
	Bad []int `json:"bad"`
}

func (in *flowInput) fails(n int) bool { return slices.Contains(in.Bad, n) }

// flow is a workflow, with a model of what becomes of its runs.
type flow struct {
	name string
	// source is the definition without what all have. In it does(AT, VALUE, N) is a job which fails when N
	// is among the bad ones, and undoes(AT) one that undoes something.
	source string
	// steer is what somebody does to a run while it goes on; nil is nothing.
	steer steer
	model func(in *flowInput, seen *flowSeen) flowSeen
}

// flowSeen is what became of a run.
type flowSeen struct {
	state job.RunState
	// output is JSON; "" is not looked at.
	output string
	// done and failed are the jobs that have completed, and failed, by what they are, in order; undone those
	// that undid something, as it happened.
	done, failed, undone []string
}

// flowHead begins every definition. Steps go before other jobs: faults leave a backlog of half a
// minute, through which a run would wait once for each of its steps.
const flowHead = `workflow: %s
input:
  token: {type: string}
  n: {type: integer}
  items: {type: array, items: {type: string}}
  bad: {type: array, items: {type: integer}}
defaults: {priority: 9, max_attempts: 20, retry: {backoff: fixed, initial: 50ms}}
`

// definition is the whole text of a workflow.
func (f *flow) definition() string {
	text := fmt.Sprintf(flowHead, f.name) + f.source
	for {
		before, rest, found := strings.Cut(text, "does(")
		if !found {
			return text
		}
		call, after, _ := strings.Cut(rest, ")")
		args := strings.Split(call, ", ")
		at, value, bad := args[0], args[1], "false"
		before, undoes := strings.CutSuffix(before, "un")
		if !undoes {
			bad = `"${{ ` + args[2] + ` in input.bad }}"`
		}
		text = fmt.Sprintf(`%sjob: flow, with: {token: "${{ input.token }}", at: "%s", value: "%s", fail: %s}%s`, before, at, value, bad, after)
	}
}

// chain is the model of steps that are done one after the other, and each hand on what the ones before have
// given with their own name behind it.
func chain(in *flowInput, names ...string) (x flowSeen) {
	var value strings.Builder
	for i, name := range names {
		if in.fails(i + 1) {
			x.state, x.failed = job.RunFailed, []string{name}
			return x
		}
		value.WriteString(name)
		x.done = append(x.done, name)
	}
	x.state, x.output = job.RunCompleted, `"`+value.String()+`"`
	return x
}

// undone are the names of what undoes others, the last one first.
func undone(done []string) (list []string) {
	for _, name := range slices.Backward(done) {
		list = append(list, "~"+name)
	}
	return list
}

const threeSteps = `steps:
  - {id: a, does(a, a, 1)}
  - {id: b, does(b, ${{ steps.a.output }}b, 2)}
  - {id: c, does(c, ${{ steps.b.output }}c, 3)}
`

// threeUndone is the same, and each can be undone.
const threeUndone = `on_failure: compensate
steps:
  - {id: a, does(a, a, 1), compensate: {undoes(~a, x)}}
  - {id: b, does(b, ${{ steps.a.output }}b, 2), compensate: {undoes(~b, x)}}
  - {id: c, does(c, ${{ steps.b.output }}c, 3), compensate: {undoes(~c, x)}}
`

func threeModel(in *flowInput, _ *flowSeen) flowSeen { return chain(in, "a", "b", "c") }

// flows are the workflows of every run of the suite.
func flows() []flow {
	return slices.Concat(plainFlows(), toldFlows(), undoneFlows())
}

// plainFlows go their way alone.
func plainFlows() []flow {
	return []flow{
		{name: "flow-steps", source: threeSteps, model: threeModel},
		{name: "flow-turns", source: "concurrency: {key: all, limit: 1}\n" + threeSteps, model: threeModel},
		{name: "flow-parallel", source: `on_failure: continue
steps:
  - id: both
    parallel:
      left: [{id: a, does(a, a, 1)}, {id: b, does(b, ${{ steps.a.output }}b, 2)}]
      right: [{id: c, does(c, c, 3)}]
  - {id: d, does(d, ${{ steps.b.output }}${{ steps.c.output }}d, 4)}
`, model: func(in *flowInput, _ *flowSeen) flowSeen {
			x := chain(in, "a", "b")
			if in.fails(3) {
				x.state, x.output, x.failed = job.RunFailed, "", append(x.failed, "c")
			} else {
				x.done = append(x.done, "c")
			}
			if x.state == job.RunFailed {
				return x
			}
			if in.fails(4) {
				return flowSeen{state: job.RunFailed, done: x.done, failed: []string{"d"}}
			}
			return flowSeen{state: job.RunCompleted, output: `"abcd"`, done: append(x.done, "d")}
		}},
		{name: "flow-each", source: `output: "${{ steps.all.outputs }}"
steps:
  - {id: all, foreach: "${{ input.items }}", limit: 3, tolerate: 3, does(${{ item }}, ${{ item }}${{ index }}, index + 1)}
`, model: func(in *flowInput, _ *flowSeen) flowSeen {
			x := flowSeen{state: job.RunCompleted}
			var out []string
			for i, item := range in.Items {
				if in.fails(i + 1) {
					x.failed, out = append(x.failed, item), append(out, "null")
				} else {
					x.done, out = append(x.done, item), append(out, fmt.Sprintf("%q", item+fmt.Sprint(i)))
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
`, model: func(in *flowInput, _ *flowSeen) flowSeen {
			x := flowSeen{state: job.RunCompleted}
			var out []string
			for _, item := range in.Items {
				x.done, out = append(x.done, item+"x", item+"y"), append(out, `"`+item+`y"`)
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
`, model: func(in *flowInput, _ *flowSeen) flowSeen {
			x := flowSeen{state: job.RunCompleted, output: `"skipped"`, done: []string{"d", "e"}}
			if in.N > 3 {
				x.done = []string{"c", "e"}
			}
			if in.N > 7 {
				x.done = []string{"b", "e"}
			}
			if in.N > 5 {
				x.done, x.output = append(x.done, "a"), `"completed"`
			}
			return x
		}},
		{name: "flow-repeat", source: `steps:
  - id: again
    repeat: {until: "${{ output == 'x3' }}", delay: 50ms, max: 9}
    steps: [{id: x, does(x${{ index }}, x${{ index }}, 100)}]
`, model: func(*flowInput, *flowSeen) flowSeen {
			return flowSeen{state: job.RunCompleted, output: `"x3"`, done: []string{"x0", "x1", "x2", "x3"}}
		}},
		{name: "flow-outer", source: `steps:
  - {id: s, workflow: flow-steps, with: {token: "${{ input.token }}", n: 0, items: [], bad: "${{ input.bad }}"}}
  - {id: d, does(d, ${{ steps.s.output }}d, 4)}
`, model: func(in *flowInput, _ *flowSeen) flowSeen { return chain(in, "a", "b", "c", "d") }},
		{name: "flow-finally", source: threeSteps + `finally:
  - {id: last, does(last, ${{ run.state }}, 100)}
`, model: func(in *flowInput, _ *flowSeen) flowSeen {
			x := chain(in, "a", "b", "c")
			x.done = append(x.done, "last")
			return x
		}},
	}
}

// toldFlows wait for somebody, or are told something.
func toldFlows() []flow {
	answered := func(in *flowInput, _ *flowSeen) flowSeen {
		return flowSeen{state: job.RunCompleted, output: `"` + in.Token + `"`, done: []string{"a"}}
	}
	return []flow{
		{name: "flow-signal", steer: signals, model: answered, source: `steps:
  - {id: w, wait: {signal: go}}
  - {id: a, does(a, ${{ steps.w.output }}, 100)}
`},
		{name: "flow-event", steer: causesEvent, model: answered, source: `steps:
  - {id: w, wait: {event: {type: queue.paused, if: "${{ event.subject.name == input.token }}"}}}
  - {id: a, does(a, ${{ steps.w.output.subject.name }}, 100)}
`},
		{name: "flow-approval", steer: answers, source: `steps:
  - {id: ok, approval: {message: Go on}}
  - {id: a, does(a, a, 100)}
`, model: func(in *flowInput, _ *flowSeen) flowSeen {
			if in.N%3 == 0 {
				return flowSeen{state: job.RunFailed}
			}
			return flowSeen{state: job.RunCompleted, output: `"a"`, done: []string{"a"}}
		}},
		{name: "flow-paused", steer: pausesRun, source: threeSteps, model: threeModel},
		{name: "flow-retried", steer: retriesRun, source: `output: "${{ steps.c.output }}"
steps:
  - {id: a, does(a, a, 1)}
  - {id: all, foreach: "${{ input.items }}", limit: 2, does(${{ item }}, ${{ item }}, index + 10)}
  - {id: c, does(c, ${{ steps.a.output }}c, 3)}
`, model: func(in *flowInput, _ *flowSeen) flowSeen {
			x := flowSeen{state: job.RunCompleted, output: `"ac"`, done: append([]string{"a", "c"}, in.Items...)}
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

// undoneFlows undo what they did when they fail, or are cancelled.
func undoneFlows() []flow {
	return []flow{
		{name: "flow-undone", source: threeUndone, model: func(in *flowInput, _ *flowSeen) flowSeen {
			x := chain(in, "a", "b", "c")
			if x.state == job.RunFailed {
				x.undone = undone(x.done)
			}
			return x
		}},
		{name: "flow-cancelled", steer: cancelsRun, source: threeUndone, model: func(in *flowInput, seen *flowSeen) flowSeen {
			// It goes its way as far as it comes, which may be to its end.
			x := chain(in, "a", "b", "c")
			if seen.state == job.RunCancelled {
				x.state, x.output = job.RunCancelled, ""
				if len(seen.failed) == 0 {
					x.done, x.failed = x.done[:min(len(seen.done), len(x.done))], nil
				}
			}
			if x.state != job.RunCompleted {
				x.undone = undone(x.done)
			}
			return x
		}},
		{name: "flow-deep", source: `on_failure: compensate
steps:
  - {id: a, does(a, a, 100), compensate: {undoes(~a, x)}}
  - {id: all, foreach: "${{ input.items }}", limit: 1, does(${{ item }}, ${{ item }}, 100), compensate: {undoes(~${{ item }}, x)}}
  - {id: s, workflow: flow-inner, with: {token: "${{ input.token }}", n: 0, items: [], bad: []}}
  - {id: d, does(d, d, 1)}
`, model: func(in *flowInput, _ *flowSeen) flowSeen {
			x := flowSeen{state: job.RunCompleted, output: `"d"`, done: slices.Concat([]string{"a"}, in.Items, []string{"x", "y"})}
			if in.fails(1) {
				x.state, x.output, x.failed, x.undone = job.RunFailed, "", []string{"d"}, undone(x.done)
			} else {
				x.done = append(x.done, "d")
			}
			return x
		}},
		{name: "flow-inner", source: `on_failure: compensate
steps:
  - {id: x, does(x, x, 1), compensate: {undoes(~x, x)}}
  - {id: y, does(y, ${{ steps.x.output }}y, 2), compensate: {undoes(~y, x)}}
`, model: func(in *flowInput, _ *flowSeen) flowSeen {
			x := chain(in, "x", "y")
			if x.state == job.RunFailed {
				x.undone = undone(x.done)
			}
			return x
		}},
	}
}
