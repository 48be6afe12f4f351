package workflowtest

import (
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/workflow"
)

// Definition is a parsed workflow, returned by [Parse] and [Load]. Its Name field and ValidateInput
// method are supported; its other members may change.
type Definition = workflow.Definition

// Transition describes one state change of a run and the jobs and child runs that it starts or
// cancels. Its fields may change.
type Transition = workflow.Transition

// Parse parses a workflow definition in YAML or JSON. If the definition is invalid, Parse returns
// nil and the problems.
func Parse(text []byte, o Options) (*Definition, []api.WorkflowProblem) {
	return workflow.Parse(text, workflow.Options{ParseSubmission: o.Submission})
}
