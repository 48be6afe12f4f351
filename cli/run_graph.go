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
	job.StepRunning: "▶", job.StepWaiting: "◷", job.StepCompleted: "✓", job.StepSkipped: "–", job.StepFailed: "✗", job.StepCancelled: "⊘", job.StepTimedOut: "✗",
}

// formatWorkflowGraph draws the steps of a workflow. If the workflow run r is not nil, each step is
// shown with its status in r. Otherwise, each step is shown with its description.
func formatWorkflowGraph(steps []api.WorkflowStep, r *api.Run, now time.Time) string {
	type line struct{ left, right string }
	var lines []line
	depth, last := map[string]int{}, map[string]string{} // depth: indentation by step ID; last: the latest step ID in each branch
	maxWidth := 0
	branches := map[string]bool{}
	ordered := steps
	if r != nil {
		ordered = stepsInStartOrder(steps, "", r)
	}
	for _, s := range ordered {
		branchKey := s.ParentStep + "\n" + s.Branch
		d := 0
		if s.ParentStep != "" {
			d = depth[s.ParentStep] + 1
			if s.Branch != "" {
				if !branches[branchKey] {
					branches[branchKey] = true
					lines = append(lines, line{left: strings.Repeat("  ", d) + "┌ " + s.Branch})
				}
			}
		}
		depth[s.ID] = d
		mark, text := "·", ""
		var inner *job.Steps
		if r != nil {
			if step := r.Step(s.ID); step != nil {
				mark = stepStateSymbols[step.State]
				text = stepStatusText(step, winningBranchName(steps, &s, step), now)
				inner = step.JobSteps
				if inner != nil && step.State.Ended() { // a cancelled job keeps its waits
					inner = &job.Steps{Done: inner.Done}
				}
			} else if waiting := waitingInLoopText(r, s.ID); waiting != "" {
				mark, text = stepStateSymbols[job.StepWaiting], waiting
			} else if loop := startedLoopAround(steps, &s, r); loop != "" {
				mark, text = "↻", "see the iterations of "+loop
			}
			if rollback := rollbackText(r, s.ID); s.IsRollout && rollback != "" {
				mark = "↶"
				text = rollback + "; before that, " + text
			} else if step := r.Step(job.CompensationPrefix + s.ID); step != nil {
				text += "; compensation: " + step.State.String()
			}
		} else {
			text = stepDescriptionText(&s, last[branchKey])
		}
		left := strings.Repeat("  ", d) + mark + " " + s.ID
		maxWidth = max(maxWidth, displaywidth.String(left))
		lines = append(lines, line{left, text})
		for _, text := range durableStepLines(inner, now) {
			lines = append(lines, line{left: strings.Repeat("  ", d+1) + text})
		}
		last[branchKey] = s.ID
	}
	var b strings.Builder
	for _, l := range lines {
		b.WriteString(l.left)
		if l.right != "" {
			b.WriteString(strings.Repeat(" ", max(0, maxWidth-displaywidth.String(l.left))+output.ColumnGap))
			b.WriteString(l.right)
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

	if len(step.Needs) > 1 || len(step.Needs) == 1 && step.Needs[0] != previous {
		text += ", after " + strings.Join(step.Needs, " and ")
	}
	return text
}

// startedLoopAround returns the ID of the loop whose iterations hold the state of step, or "" if there is
// none or it has no iterations. A loop's catch and finally steps belong to run itself.
func startedLoopAround(steps []api.WorkflowStep, step *api.WorkflowStep, run *api.Run) string {
	for i := range slices.Backward(steps) { // a parent precedes its nested steps
		if steps[i].ID != step.ParentStep {
			continue
		}

		parent := run.Step(step.ParentStep)
		hasIterations := parent != nil && parent.Loop != nil && parent.Loop.Total > 0
		if hasIterations && step.Finally == steps[i].Finally && step.Branch == "" {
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
		case w.Step != step:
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
