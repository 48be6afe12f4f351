package workflow_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/server/workflowtest"
)

// TestStepsWithoutIDsRunAtTheDeepestLevel nests each construct as deeply as the limit allows. The
// generated IDs must stay valid and unique.
func TestStepsWithoutIDsRunAtTheDeepestLevel(t *testing.T) {
	for name, wrapper := range map[string]string{
		"group":       `{steps: [%s]}`,
		"else":        `{if: "${{ false }}", steps: [{log: no}], else: [%s]}`,
		"switch":      `{switch: [{if: "${{ true }}", steps: [%s]}]}`,
		"parallel":    `{parallel: {` + strings.Repeat("b", 64) + `: [%s]}}`,
		"race":        `{mode: race, parallel: {b: [%s]}}`,
		"foreach":     `{foreach: [1], steps: [%s]}`,
		"repeat":      `{repeat: {until: "${{ true }}"}, steps: [%s]}`,
		"retry":       `{retry: {max_attempts: 2}, steps: [%s]}`,
		"catch":       `{job: broken, catch: [{steps: [%s]}]}`,
		"long parent": `{id: ` + strings.Repeat("p", 62) + `DEPTH, steps: [%s]}`,
	} {
		t.Run(name, func(t *testing.T) {
			steps := `{job: work, compensate: {job: undo}}, {job: work}`
			for depth := 1; depth < workflow.MaxNesting; depth++ {
				steps = fmt.Sprintf(strings.Replace(wrapper, "DEPTH", fmt.Sprint(depth), 1), steps)
			}
			d, problems := workflowtest.Parse([]byte(`{workflow: w, on_failure: compensate, steps: [`+steps+`, {fail: stop}]}`), workflowtest.Options{})
			if d == nil {
				t.Fatalf("the definition is invalid: %+v", problems)
			}
			var executed []string
			si := &workflowtest.Simulator{Execute: func(w workflowtest.Work) workflowtest.Outcome {
				if w.Type == "broken" {
					return workflowtest.Outcome{Fail: "broken"}
				}
				executed = append(executed, w.Type)
				return workflowtest.Outcome{}
			}}
			id := si.Start(d, job.JSON(`{}`))
			si.RunEvents(10_000)
			if r := si.StoredRun(id); r.State != job.RunFailed || r.Error.Message != "stop" || fmt.Sprint(executed) != "[work work undo]" {
				t.Errorf("got state %s, error %+v and jobs %v; want the fail step's error and [work work undo]", r.State, r.Error, executed)
			}
		})
	}
}
