package workflow

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// Definition is a parsed and validated workflow. It is immutable and safe for concurrent use.
type Definition struct {
	Name        string
	Description string
	// Timeout is the maximum duration of a run, excluding pauses; zero means no limit. Retention is
	// how long a finished run is kept; zero selects the cluster's default.
	Timeout   job.Duration
	Retention job.Duration
	// Concurrency limits the number of concurrent runs with the same key. Nil means no limit.
	Concurrency *Concurrency
	Triggers    []Trigger
	// AllowOldVersions, if set in a workflow's latest version, lets new runs use earlier versions.
	AllowOldVersions bool
	// RunAs is the "run_as" field, or "" if the workflow runs as the identity that saves it.
	RunAs string
	// UsesOrdering is true if a step or the defaults have an ordering option, which cluster version 1 lacks.
	UsesOrdering bool
	// UsesVersion3Options is the same for the options "without" and "resources", which cluster version 2 lacks.
	UsesVersion3Options bool

	inputSchema            *compiledSchema
	outputTemplate         *template
	concurrencyKeyTemplate *template
	onFailure              failurePolicy
	// mainSteps and finallySteps each hold one list: the top-level "steps" or "finally". They are
	// slices because advanceLists takes a slice of lists.
	mainSteps, finallySteps []branch

	// The steps field lists the steps of a run, followed by their compensation steps and
	// recoveryStep.
	steps []*step
	// recoveryStep waits for the child run that advanceRecovery has reopened. It is nil if no step
	// runs a child workflow, and is not in stepsByID.
	recoveryStep *step
	// stepsByID indexes all steps of the workflow, including the steps in loop bodies.
	stepsByID map[string]*step

	// enclosingLoopStep is set if this definition is the body of a step with "foreach", "repeat" or
	// "retry", and points to that step. It is nil for a whole workflow.
	enclosingLoopStep *step
	// root is the whole workflow.
	root *Definition

	// waitsForEvents is set if any step, including a nested step, waits for an event.
	//
	// hasSignalWaitsInLoops is set if a step in a loop body waits for a signal. It is set on the
	// top-level definition, not on the loop body.
	waitsForEvents, hasSignalWaitsInLoops bool
	// readsPrevious is set on the body of a "repeat" step if an expression reads "previous".
	readsPrevious bool
	// hasCompensation is set if any step has a compensation. A step that waits for a child workflow
	// is always assumed to have one, because the parser does not know the child's definition.
	hasCompensation bool
	// isRollout is set on the top-level definition if any step runs once per agent.
	isRollout bool
	// hasLeaderActions is set if any step can produce a LeaderAction.
	hasLeaderActions bool

	// estimatedHeapBytes estimates the heap bytes of the whole workflow. It is zero for a loop
	// body.
	estimatedHeapBytes int
	// payloadProblems is empty for a stored definition; see BuiltinPayloadProblems.
	payloadProblems []payloadProblem
	// operatorCommands is also set for a stored definition; see ShellOperatorProblems.
	operatorCommands []operatorCommand
}

func (d *Definition) isLoopBody() bool { return d.enclosingLoopStep != nil }

// Concurrency limits the number of concurrent runs that share a key. See Definition.ConcurrencyKey.
type Concurrency struct {
	Limit int
	// WhenFull is the policy for a new run when the limit has been reached: job.QueueWhenFull,
	// job.DropWhenFull, job.CancelOldest or job.KeepNewest.
	WhenFull job.WhenFull
}

// ParseOptions configures Parse.
type ParseOptions struct {
	// ParseSubmission parses and validates the job fields of a step, given as one JSON object that
	// includes "type" and "payload". It must not read the clock or retain raw. The default is the
	// package's ParseSubmission function.
	ParseSubmission func(raw []byte) (*model.Template, []job.FieldError)
	// AlreadyStored means that the cluster has accepted the definition, possibly under an older version
	// of Orrery. Parse then skips the expensive checks, and the rules that are newer than version 0.1.0.
	AlreadyStored bool
}
