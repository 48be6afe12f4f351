package workflowtest

import (
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/text/yamldoc"
)

func TestOutputsAreComparedExactly(t *testing.T) {
	for _, tt := range []struct {
		a, b string
		want bool
	}{
		{`{"a":10,"b":[0.5]}`, `{"b": [5e-1], "a": 10.0}`, true},
		{``, `null`, true},
		{`9007199254740993`, `9007199254740992`, false},
		{`[9223372036854775809]`, `[9223372036854775808]`, false},
	} {
		if got := jsonEqual(job.JSON(tt.a), job.JSON(tt.b)); got != tt.want {
			t.Errorf("jsonEqual(%s, %s) = %t, want %t", tt.a, tt.b, got, tt.want)
		}
	}
}

func TestVotesInConcurrentNestedIterations(t *testing.T) {
	d, problems := Parse([]byte(`
workflow: w
steps:
  - foreach: [a, b]
    steps:
      - {foreach: [1, 2], tolerate: 1, steps: [{id: review, approval: ok}, {set: "${{ item }}"}]}`), Options{})
	if d == nil {
		t.Fatal(problems)
	}
	c := Case{
		Commands: []Command{{Reject: "review[1]"}, {Approve: "review", At: job.Minute}, {Approve: "review[3]"}},
		Want:     Expectation{State: "completed", Output: [][]any{{nil, 2}, {nil, 2}}},
	}
	if got := c.Run(d, nil).Failures; len(got) != 1 || !strings.Contains(got[0], "review[3] was never sent") {
		t.Errorf("got failures %q, want only one for review[3]", got)
	}
}

func TestLargeIntegersInTestFiles(t *testing.T) {
	d, _ := Parse([]byte(`{workflow: w, steps: [{job: x}]}`), Options{})
	var c Case
	if err := yamldoc.Unmarshal([]byte(`{stubs: {x: {output: [9007199254740993]}}, want: {output: [9007199254740992]}}`), &c); err != nil {
		t.Fatal(err)
	}
	want := []string{"got output [9007199254740993], want [9007199254740992]"}
	if got := c.Run(d, nil).Failures; !slices.Equal(got, want) {
		t.Errorf("got failures %q, want %q", got, want)
	}
}

func TestValueWithoutJSONFailsTheCase(t *testing.T) {
	d, _ := Parse([]byte(`{workflow: w, steps: [{job: x}]}`), Options{})
	c := Case{Stubs: map[string]Stubs{"x": {{Output: 1i}}}, Want: Expectation{Output: 2i}}
	if got := c.Run(d, nil).Failures; len(got) != 1 {
		t.Errorf("got failures %q, want one", got)
	}
}

func TestDurationOfAnUnfinishedRun(t *testing.T) {
	d, _ := Parse([]byte(`{workflow: w, steps: [{wait: go}]}`), Options{})
	c := Case{Want: Expectation{State: "running", Duration: job.Minute}}
	if got := c.Run(d, nil).Failures; len(got) != 1 || !strings.Contains(got[0], "the run is still running") {
		t.Errorf("got failures %q, want one that reports the unfinished run", got)
	}
}
