package workflow_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestPlan(t *testing.T) {
	d := mustParseText(t, `
workflow: w
input: {n: {type: integer}, names: {type: array, default: [a, b]}}
steps:
  - {id: a, job: x}
  - {id: b, if: "${{ input.n > 5 }}", job: x}
  - {id: c, if: "${{ steps.a.output.ok }}", job: x}
  - id: size
    switch:
      - {if: "${{ input.n > 100 }}", steps: [{id: large, job: x}]}
      - {if: "${{ input.n > 1 }}", steps: [{id: medium, job: x}]}
      - else: [{id: small, job: x}]
  - id: unsure
    switch:
      - {if: "${{ steps.a.output.ok }}", steps: [{id: one, job: x}]}
      - else: [{id: two, job: x}]
  - {id: each, foreach: "${{ input.names }}", steps: [{id: inner, job: x}]}
  - {id: broken, if: "${{ input.names[7] == 'x' }}", job: x}
finally: [{id: last, job: x}]
`)
	in, fieldErrs := d.ValidateInput(job.JSON(`{"n":3}`))
	if len(fieldErrs) > 0 {
		t.Fatal(fieldErrs)
	}
	var got []string
	for _, p := range d.Plan(t.Context(), in, nil) {
		got = append(got, fmt.Sprintf("%s %s %d", p.ID, p.Action, p.Items))
		if (p.Action == "run") != (p.Reason == "") {
			t.Errorf("%+v", p)
		}
	}
	want := []string{
		"a run 0", "b skip 0", "c maybe 0", "size run 0", "large skip 0", "medium run 0", "small skip 0",
		"unsure run 0", "one maybe 0", "two maybe 0", "each run 2", "inner run 0", "broken fail 0", "last run 0",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestPlanOfStepFinally(t *testing.T) {
	d := mustParseText(t, `
workflow: w
input: {names: {type: array}}
steps:
  - {job: x, catch: [{steps: [{id: handler, job: x}]}], finally: [{id: started, foreach: "${{ input.names }}", job: x}]}
  - {if: "${{ size(input.names) > 5 }}", job: x, finally: [{id: skipped, job: x}]}
  - {if: "${{ steps.started.items.failed > 0 }}", job: x, finally: [{id: unsure, job: x}]}
  - {if: "${{ input.names[7] == 'x' }}", job: x, finally: [{id: bad_if, job: x}]}
  - {foreach: "${{ input.names[7] }}", job: x, finally: [{id: bad_list, job: x}]}
`)
	var got []string
	for _, p := range d.Plan(t.Context(), job.JSON(`{"names":["a","b"]}`), nil) {
		got = append(got, fmt.Sprintf("%s %s %d", p.ID, p.Action, p.Items))
	}
	want := []string{
		"job_1 run 0", "handler maybe 0", "started run 2", "job_2 skip 0", "skipped skip 0", "job_3 maybe 0", "unsure maybe 0",
		"job_4 fail 0", "bad_if skip 0", "job_5 fail 0", "bad_list run 0",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestGraphMarksRollouts(t *testing.T) {
	d := mustParseText(t, `
workflow: w
steps:
  - {id: one, agents: env=prod, job: x}
  - {id: group, agents: env=prod, steps: [{id: pinned, job: x}]}
  - {id: each, foreach: [1], steps: [{id: nested, agents: env=prod, job: x}]}
  - {id: ask, call: x, agents: env=prod}
`)
	var got []string
	for _, s := range d.Graph() {
		if s.IsRollout {
			got = append(got, s.ID)
		}
	}
	if want := []string{"one", "group", "nested"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestGraphOfStepFinally(t *testing.T) {
	d := mustParseText(t, `
workflow: w
steps:
  - id: both
    parallel: {left: [{id: a, job: x}], right: [{id: b, job: x}]}
    catch: [{steps: [{id: handler, job: x}]}]
    finally: [{id: first, job: x}, {id: each, foreach: [1], steps: [{id: inner, job: x}]}]
  - {id: next, job: x}
finally: [{id: last, job: x}]
`)
	var got []string
	for _, s := range d.Graph() {
		got = append(got, fmt.Sprintf("%s/%s/%s %v %t", s.ParentStep, s.Branch, s.ID, s.Needs, s.Finally))
	}
	want := []string{
		"//both [] false", "both/left/a [] false", "both/right/b [] false", "both/catch 1/handler [] false",
		"both/finally steps/first [] true", "both/finally steps/each [first] true", "each//inner [] true",
		"//next [both] false", "//last [] true",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
