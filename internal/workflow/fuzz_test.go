package workflow_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/server/workflowtest"
)

// FuzzParse parses arbitrary text and runs each valid definition. It checks that nothing panics,
// that every problem has a position, and that every unfinished run has an explanation.
func FuzzParse(f *testing.F) {
	files, err := filepath.Glob("../../examples/workflows/*.yaml")
	if err != nil {
		f.Fatal(err)
	}
	for _, name := range files {
		if text, err := os.ReadFile(name); err == nil && !strings.HasSuffix(name, ".test.yaml") {
			f.Add(string(text))
		}
	}
	f.Add(`{"workflow":"w","steps":[{"set":"\ud83d\ude00 ${{ run.id }}"}]}`)
	f.Add("workflow: w\nsteps: &a [{job: x}]\nfinally: *a\n")
	f.Add("workflow: w\nsteps: [{repeat: {until: 'false', max: 3}, steps: [{delay: 1s}]}]\n")
	f.Fuzz(func(t *testing.T, text string) {
		d, problems := workflow.Parse([]byte(text), workflow.ParseOptions{})
		for _, p := range problems {
			if p.Line < 1 || p.Column < 1 || p.Message == "" {
				t.Errorf("%+v", p)
			}
		}
		if d == nil {
			if len(problems) == 0 {
				t.Error("Parse returned no definition and no problems")
			}
			return
		}
		d.Graph()
		in, fieldErrs := d.ValidateInput(nil)
		if len(fieldErrs) > 0 {
			return
		}
		if _, runErr := d.ConcurrencyKey(in, nil); runErr != nil && runErr.Message == "" {
			t.Error("ConcurrencyKey returned an error with an empty message")
		}
		s := &workflowtest.Simulator{Execute: func(w workflowtest.Work) workflowtest.Outcome {
			return workflowtest.Outcome{Output: job.JSON(`{"a":[1,"b",null]}`), Duration: job.Second}
		}}
		id := s.Start(d, in)
		s.RunEvents(2000)
		r := s.StoredRun(id)
		if !r.State.Ended() && len(s.Explain(id)) == 0 {
			t.Error("Explain returned nothing for an unfinished run")
		}
		if len(r.Output) > 0 && !json.Valid(r.Output) {
			t.Errorf("the output is not valid JSON: %q", r.Output)
		}
	})
}

// FuzzExpression evaluates arbitrary expressions with arbitrary input. The run must finish with
// either valid JSON or an error message.
func FuzzExpression(f *testing.F) {
	for _, text := range []string{
		"input.a", "input['a'][0]", "size(input.a) > 1 ? 'x' : json(input)", "range(100000).map(a, range(100000).map(b, a * b)).flatten().sum()",
		"input.a.join('x').replace('', input.a.join('y'))", "has(input.x) && input.x.y", "[1, 2.5, 'a'].sort()", "{'b': 1}.merge({'a': input}).keys()",
		"'aaaaaaaaaaaaaaaaaaaaaaaa'.matches('(a*)*b')", "input.a.chunks(0)", "timestamp('2027-01-01T00:00:00Z') + duration('1h')", "parse(json(input)) == input",
	} {
		f.Add(text, `{"a":["1",2,{"b":null}]}`)
	}
	f.Fuzz(func(t *testing.T, text, input string) {
		if !job.JSON(input).Valid() || job.JSON(input).Depth() > job.MaxJSONDepth || strings.Contains(text, "}}") {
			return
		}
		quoted, err := json.Marshal("${{" + text + "}}")
		if err != nil {
			return
		}
		d, _ := workflow.Parse([]byte(`{"workflow":"w","steps":[{"set":`+string(quoted)+`}]}`), workflow.ParseOptions{})
		if d == nil {
			return
		}
		s := &workflowtest.Simulator{}
		id := s.Start(d, job.JSON(input))
		s.RunEvents(100)
		r := s.StoredRun(id)
		if !r.State.Ended() {
			t.Fatalf("got run state %s, want a terminal state", r.State)
		}
		if r.State == job.RunCompleted && !json.Valid(r.Output) {
			t.Errorf("%s returned %q, which is not valid JSON", text, r.Output)
		}
		if r.State == job.RunFailed && r.Error.Message == "" {
			t.Errorf("%s failed with an empty error message", text)
		}
	})
}

// FuzzWebhook builds a run input from an arbitrary webhook body. An input that passes validation
// must have the declared types.
func FuzzWebhook(f *testing.F) {
	d, problems := workflow.Parse([]byte(`
workflow: w
input: {ref: {type: string}, ids: {type: array, items: {type: string}}}
triggers:
  - webhook: {name: push}
    input: {ref: "on ${{ body.ref }}", ids: "${{ body.commits.map(c, c.id) }}"}
steps: [{log: "${{ input.ref }}"}]`), workflow.ParseOptions{})
	if d == nil {
		f.Fatal(problems)
	}
	for _, body := range []string{`{"ref":"main","commits":[{"id":"a"}]}`, `{"r\u0065f":"\"\ud800","commits":[]}`, `{"ref":1e999,"commits":[{"id":1}]}`, `[]`, `null`} {
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body string) {
		if !json.Valid([]byte(body)) {
			return // the API would reject this body before it gets here
		}
		mapped, failed := d.Triggers[0].BuildRunInput(workflow.TriggerData{Payload: job.JSON(strings.TrimSpace(body))})
		if failed != nil {
			return
		}
		input, fieldErrs := d.ValidateInput(mapped)
		var got struct {
			Ref string
			IDs []string
		}
		if err := json.Unmarshal(input, &got); !json.Valid(mapped) || len(fieldErrs) == 0 && (err != nil || !strings.HasPrefix(got.Ref, "on ")) {
			t.Errorf("body %s produced the invalid input %s: %v", body, mapped, err)
		}
	})
}
