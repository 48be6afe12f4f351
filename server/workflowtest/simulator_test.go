package workflowtest_test

import (
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/server/workflowtest"
)

const deployWorkflowYAML = `
workflow: deploy-app
input:
  version: {type: string}
on_failure: compensate
steps:
  - id: fetch
    job: exec
    with: {argv: [fetch-package, "${{ input.version }}"]}
  - id: install
    foreach: "${{ steps.fetch.output.files }}"
    limit: 2
    job: exec
    with: {argv: [install, "${{ item }}"]}
    compensate: {job: exec, with: {argv: [uninstall, "${{ item }}"]}}
  - id: verify
    if: "${{ size(steps.install.outputs) > 0 }}"
    approval: {roles: [operator], timeout: 1h, on_timeout: reject}
`

// TestSimulator runs a workflow in which an approval step times out. The run must then compensate
// (roll back) the earlier steps.
func TestSimulator(t *testing.T) {
	d, problems := workflow.Parse([]byte(deployWorkflowYAML), workflow.ParseOptions{})
	if d == nil {
		t.Fatal(problems)
	}
	in, fieldErrs := d.ValidateInput(job.JSON(`{"version":"1.2"}`))
	if len(fieldErrs) > 0 {
		t.Fatal(fieldErrs)
	}
	m := &workflowtest.Simulator{Execute: func(w workflowtest.Work) workflowtest.Outcome {
		if w.Step == "fetch" {
			return workflowtest.Outcome{Output: job.JSON(`{"files":["a","b","c"]}`), Duration: job.Second}
		}
		return workflowtest.Outcome{Duration: job.Second}
	}}
	id := m.Start(d, in)
	m.RunEvents(1000)
	r := m.Run(id)
	if r.State != job.RunFailed || r.Error == nil || r.Error.Kind != "rejected" {
		t.Errorf("%s, %+v", r.State, r.Error)
	}
	var startedSteps []string
	for _, s := range m.Started() {
		startedSteps = append(startedSteps, s.String())
	}
	if want := []string{"fetch", "install[1]", "install[2]", "install[3]", "~install[3]", "~install[2]", "~install[1]"}; !slices.Equal(startedSteps, want) {
		t.Errorf("got started steps %q, want %q", startedSteps, want)
	}
	if took := r.FinishedAt.Sub(r.StartedAt); took < job.Hour || took > job.Hour+10*job.Second {
		t.Errorf("got duration %s, want just over 1h", took)
	}
}
