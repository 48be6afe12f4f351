package alerts

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/workflow"
)

// maxNameListBytes is the part of a chat message that the names of schedules and workflows may take.
const maxNameListBytes = workflow.MaxChatTextBytes * 2 / 3

// nameOf returns the schedule or workflow that every message about p must name, or "".
func nameOf(p *model.AlertProblem) string {
	switch {
	case p.Overflow, model.IsGeneratedWorkflow(p.Workflow):
		return ""
	case p.Schedule != "":
		return p.Schedule
	}
	return joinNonEmpty("/", p.Workflow, p.Step)
}

func (tr *tracker) countNamed() (n int) {
	for i := range tr.state.Problems {
		if nameOf(&tr.state.Problems[i]) != "" {
			n++
		}
	}
	return n
}

// excessNames returns the IDs of the new problems whose names do not fit, and so belong in the next message.
func (tr *tracker) excessNames() map[string]bool {
	excess, size := map[string]bool{}, 0
	for i := range tr.state.Problems {
		p := &tr.state.Problems[i]
		if !p.Announced && !isResolved(*p) && nameOf(p) != "" {
			size += len(nameOf(p) + ", ")
			excess[p.ID] = size > maxNameListBytes-len(newNamesLabel)
		}
	}
	return excess
}

const newNamesLabel = "Affected: "

// listNames returns a line of names for the new problems, one for those that have ended, and one for the rest.
func listNames(problems []model.AlertProblem) string {
	var text string
	addLine := func(label string, match func(model.AlertProblem) bool) {
		var names []string
		for _, p := range problems {
			if match(p) && nameOf(&p) != "" {
				names = append(names, nameOf(&p))
			}
		}
		if len(names) > 0 {
			slices.Sort(names)
			text = joinNonEmpty("\n", text, label+strings.Join(slices.Compact(names), ", "))
		}
	}

	addLine(newNamesLabel, func(p model.AlertProblem) bool { return !isResolved(p) && !p.Announced })
	addLine("Ended: ", isResolved)
	addLine("Still unresolved: ", func(p model.AlertProblem) bool { return !isResolved(p) && p.Announced })
	return textutil.Truncate(text, maxNameListBytes)
}

// subjectOf returns a key that is equal for the problems of one schedule, workflow or job type.
func subjectOf(p *model.AlertProblem) string {
	switch {
	case p.Overflow:
	case p.Schedule != "":
		return problemID(p.Namespace, "schedule", p.Schedule)
	case p.Workflow != "":
		return problemID(p.Namespace, "workflow", p.Workflow)
	case p.Type != "" && !job.IsGenericType(p.Type):
		return problemID(p.Namespace, "type", p.Type, p.Queue)
	}
	return problemID(p.Namespace, p.ID, p.Cause)
}

// groupBySubject returns the problems of each subject, by urgency. Schedules and workflows are not merged,
// because each has its own error and link.
func groupBySubject(problems []model.AlertProblem) (groups [][]model.AlertProblem) {
	var named, others []model.AlertProblem
	for _, p := range withoutFailedSteps(problems) {
		if nameOf(&p) != "" {
			named = append(named, p)
		} else {
			others = append(others, p)
		}
	}
	sorted := append(merge(others), named...)
	sortForMessage(sorted)

	positions := map[string]int{}
	for _, p := range sorted {
		i, exists := positions[subjectOf(&p)]
		if !exists {
			i = len(groups)
			positions[subjectOf(&p)] = i
			groups = append(groups, nil)
		}
		groups[i] = append(groups[i], p)
	}
	return groups
}

// failedRunOf returns the problem that reports the failed runs in which p's jobs failed, or nil.
func failedRunOf(p *model.AlertProblem, problems []model.AlertProblem) *model.AlertProblem {
	isStepEvent := p.LastEvent != 0 && p.Job != 0 && p.Run != 0
	isStepCondition := p.Step != "" && p.Kind != api.ConditionRunsFailing
	if p.Overflow || (!isStepEvent && !isStepCondition) {
		return nil
	}

	for i := range problems {
		run := &problems[i]
		if run.Overflow || isResolved(*run) != isResolved(*p) {
			continue
		}
		if isStepEvent && run.Kind == job.AlertRunFailed && run.Run == p.Run {
			return run
		}
		if isStepCondition && run.Kind == api.ConditionRunsFailing && subjectOf(run) == subjectOf(p) {
			return run
		}
	}
	return nil
}

// withoutFailedSteps omits the failures of steps whose runs are listed as failed.
func withoutFailedSteps(problems []model.AlertProblem) []model.AlertProblem {
	return sliceutil.Filter(problems, func(p model.AlertProblem) bool {
		return failedRunOf(&p, problems) == nil
	})
}
