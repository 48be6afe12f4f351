package cli

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/clipperhouse/displaywidth"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// A workflow is drawn as a list of its steps in definition order, and a run in start order. Nested
// steps are indented below their parent. Each step lists its dependencies, except when its only
// dependency is the preceding step.

// stepStateSymbols maps a step's state to the symbol printed before it. Steps that have not started
// have no entry.
var stepStateSymbols = map[job.RunStepState]string{
	job.StepRunning:   "▶",
	job.StepWaiting:   "◷",
	job.StepCompleted: "✓",
	job.StepSkipped:   "–",
	job.StepFailed:    "✗",
	job.StepCancelled: "⊘",
	job.StepTimedOut:  "✗",
}

// graphLine is a line of a drawn workflow. The texts on the right are aligned in a column.
type graphLine struct{ left, right string }

// formatWorkflowGraph draws the steps of a workflow. If run is not nil, each step is shown with its
// status in that run. Otherwise, each step is shown with its description.
func formatWorkflowGraph(steps []api.WorkflowStep, run *api.Run, now time.Time) string {
	ordered := steps
	if run != nil {
		ordered = stepsInStartOrder(steps, "", run)
	}

	var lines []graphLine
	maxWidth := 0
	depths := map[string]int{}          // by step ID
	lastInBranch := map[string]string{} // the ID of the step that was drawn last, by parent step and branch
	for _, step := range ordered {
		if step.ParentStep != "" {
			depths[step.ID] = depths[step.ParentStep] + 1
		}
		indent := strings.Repeat("  ", depths[step.ID])

		branchKey := step.ParentStep + "\n" + step.Branch
		previous, isBranchStarted := lastInBranch[branchKey]
		lastInBranch[branchKey] = step.ID
		if step.ParentStep != "" && step.Branch != "" && !isBranchStarted {
			lines = append(lines, graphLine{left: indent + "┌ " + step.Branch})
		}

		symbol, text := notStartedSymbol, stepDescriptionText(&step, previous)
		var durableSteps *job.Steps
		if run != nil {
			symbol, text, durableSteps = describeStepInRun(steps, &step, run, now)
		}

		left := indent + symbol + " " + step.ID
		maxWidth = max(maxWidth, displaywidth.String(left))
		lines = append(lines, graphLine{left: left, right: text})
		for _, text := range durableStepLines(durableSteps, now) {
			lines = append(lines, graphLine{left: indent + "  " + text})
		}
	}
	return joinGraphLines(lines, maxWidth)
}

const notStartedSymbol = "·"

// describeStepInRun returns the symbol and status of one of the steps, and the durable steps of its job, if any.
func describeStepInRun(
	steps []api.WorkflowStep, step *api.WorkflowStep, run *api.Run, now time.Time,
) (symbol, text string, durableSteps *job.Steps) {
	symbol = notStartedSymbol
	if status := run.Step(step.ID); status != nil {
		symbol = stepStateSymbols[status.State]
		text = stepStatusText(status, winningBranchName(steps, step, status), now)
		durableSteps = status.JobSteps
		// A cancelled job still lists the waits that it had, but they no longer apply. Show only its finished steps.
		if durableSteps != nil && status.State.Ended() {
			durableSteps = &job.Steps{Done: durableSteps.Done}
		}
	} else if waiting := waitingInLoopText(run, step.ID); waiting != "" {
		symbol, text = stepStateSymbols[job.StepWaiting], waiting
	} else if loop := startedLoopAround(steps, step, run); loop != "" {
		symbol, text = "↻", "see the iterations of "+loop
	}

	if rollback := rollbackText(run, step.ID); step.IsRollout && rollback != "" {
		symbol = "↶"
		text = rollback + "; before that, " + text
	} else if compensation := run.Step(job.CompensationPrefix + step.ID); compensation != nil {
		text += "; compensation: " + compensation.State.String()
	}
	return symbol, text, durableSteps
}

func joinGraphLines(lines []graphLine, leftWidth int) string {
	var b strings.Builder
	for _, line := range lines {
		b.WriteString(line.left)
		if line.right != "" {
			b.WriteString(strings.Repeat(" ", max(0, leftWidth-displaywidth.String(line.left))+output.ColumnGap))
			b.WriteString(line.right)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// stepsInStartOrder returns the steps below parent, each followed by its nested steps. Branches keep
// their order. Within a branch, the steps that have not started come last.
func stepsInStartOrder(steps []api.WorkflowStep, parent string, run *api.Run) []api.WorkflowStep {
	var siblings []api.WorkflowStep
	var branches []string
	for _, s := range steps {
		if s.ParentStep == parent {
			siblings = append(siblings, s)
			branches = append(branches, s.Branch)
		}
	}

	startedAt := func(id string) job.Time {
		if step := run.Step(id); step != nil && step.StartedAt != 0 {
			return step.StartedAt
		}
		return math.MaxInt64
	}
	slices.SortStableFunc(siblings, func(x, y api.WorkflowStep) int {
		return cmp.Or(
			cmp.Compare(slices.Index(branches, x.Branch), slices.Index(branches, y.Branch)),
			cmp.Compare(startedAt(x.ID), startedAt(y.ID)),
		)
	})

	var ordered []api.WorkflowStep
	for _, s := range siblings {
		ordered = append(ordered, s)
		ordered = append(ordered, stepsInStartOrder(steps, s.ID, run)...)
	}
	return ordered
}

// durableStepLines returns one line for each step in the summary of a job's durable steps.
func durableStepLines(steps *job.Steps, now time.Time) (lines []string) {
	if steps == nil {
		return nil
	}

	for i := range steps.Done {
		state := job.StepCompleted
		if steps.Done[i].Error != nil {
			state = job.StepFailed
		}
		lines = append(lines, stepStateSymbols[state]+" "+steps.Done[i].Name)
	}

	if steps.More > 0 {
		lines = append(lines, "… "+textutil.FormatCount(steps.More, "more step"))
	}
	for _, text := range waitTexts(steps, now) {
		lines = append(lines, stepStateSymbols[job.StepWaiting]+" "+text)
	}
	return lines
}

// stepDescriptionText describes a step's definition and lists its dependencies, unless the only one is
// previous, the ID of the preceding step.
func stepDescriptionText(step *api.WorkflowStep, previous string) string {
	text := step.Kind
	if step.Name != "" {
		text += " " + step.Name
	}
	if step.IsLoop {
		text += ", loop"
	}
	if step.HasCompensation {
		text += ", with compensation"
	}
	if step.Finally {
		text += ", finally"
	}

	followsPrevious := len(step.Needs) == 1 && step.Needs[0] == previous
	if len(step.Needs) > 0 && !followsPrevious {
		text += ", after " + strings.Join(step.Needs, " and ")
	}
	return text
}

// startedLoopAround returns the ID of the loop whose iterations hold the state of step, or "" if there is
// none or it has no iterations. A loop's catch and finally steps do not count as inside the loop, because
// their state is stored in run itself.
func startedLoopAround(steps []api.WorkflowStep, step *api.WorkflowStep, run *api.Run) string {
	// A parent precedes its nested steps, so one backward pass visits each ancestor, from the inside out.
	for i := range slices.Backward(steps) {
		if steps[i].ID != step.ParentStep {
			continue
		}

		parent := run.Step(step.ParentStep)
		hasIterations := parent != nil && parent.Loop != nil && parent.Loop.Total > 0
		isInLoopBody := step.Finally == steps[i].Finally && step.Branch == ""
		if hasIterations && isInLoopBody {
			return parent.ID
		}
		step = &steps[i]
	}
	return ""
}

// waitingInLoopText describes the loop iterations in which a step is waiting for an approval or a
// signal. It returns "" if there are none.
func waitingInLoopText(run *api.Run, step string) string {
	var parts []string
	for _, w := range run.Waiting {
		switch {
		case w.Step != step: // skipped
		case w.Signal != "":
			parts = append(parts, fmt.Sprintf("for signal %s in iteration %d", w.Signal, w.Iteration))
		default:
			parts = append(parts, fmt.Sprintf("for approval in iteration %d (run %d)", w.Iteration, w.Run))
		}
	}

	if len(parts) == 0 {
		return ""
	}
	return output.CollapseAndTruncate("waiting "+strings.Join(parts, ", "), maxStepStatusLength)
}

// winningBranchName returns the name of the winning branch of a race. A race is a parallel step whose
// branches compete to finish first. It returns "" if step is not a race or has no winner.
func winningBranchName(steps []api.WorkflowStep, step *api.WorkflowStep, status *job.RunStep) string {
	if step.Kind != "parallel" || status.Branch == 0 {
		return ""
	}

	// status.Branch is the winner's position, starting at 1. Count distinct branch names until it is reached.
	var branches []string
	for i := range steps {
		if child := &steps[i]; child.ParentStep == step.ID && !slices.Contains(branches, child.Branch) {
			branches = append(branches, child.Branch)
			if len(branches) == status.Branch {
				return child.Branch
			}
		}
	}
	return ""
}

const maxStepStatusLength = 160

// stepStatusText formats a step's state, duration, loop progress and error. winner is the result of
// winningBranchName.
func stepStatusText(step *job.RunStep, winner string, now time.Time) string {
	parts := []string{step.State.String()}
	if step.StartedAt != 0 {
		end := cmp.Or(step.FinishedAt, job.TimeOf(now))
		if elapsed := end.Sub(step.StartedAt).Duration(); elapsed >= time.Millisecond {
			parts[0] += " " + output.FormatElapsed(elapsed)
		}
	}

	if loop := step.Loop; loop != nil {
		text := fmt.Sprintf("%d of %d", loop.Completed, loop.Total)
		if loop.Failed > 0 {
			text += fmt.Sprintf(", %d failed", loop.Failed)
		}
		if loop.Cancelled > 0 {
			text += fmt.Sprintf(", %d cancelled", loop.Cancelled)
		}
		parts = append(parts, text)
	}

	if step.Repetitions > 0 {
		parts = append(parts, textutil.FormatCount(step.Repetitions, "repetition"))
	}
	// Each repetition is expected to start the step once, so mention the count only if it is higher.
	if step.StartCount > max(1, step.Repetitions) {
		parts = append(parts, fmt.Sprintf("started %d times", step.StartCount))
	}
	if winner != "" {
		parts = append(parts, "won by "+winner)
	}
	if step.OutputOmitted {
		parts = append(parts, "output discarded or too large to show")
	}

	switch {
	case step.Error != nil:
		parts = append(parts, runErrorMessage(step.Error))
	case step.CaughtError != nil:
		parts = append(parts, fmt.Sprintf("catch handler %d caught %s: %s",
			step.Catch, step.CaughtError.Kind, runErrorMessage(step.CaughtError)))
	case step.Signal != "" && step.State == job.StepWaiting:
		parts = append(parts, "waiting for signal "+step.Signal)
	case step.Reason != "" && step.State != job.StepCompleted:
		parts = append(parts, step.Reason)
	}

	return output.CollapseAndTruncate(strings.Join(parts, "; "), maxStepStatusLength)
}
