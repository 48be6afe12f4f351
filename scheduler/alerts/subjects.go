package alerts

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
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

func (k *tracker) countNamed() (n int) {
	for i := range k.state.Problems {
		if nameOf(&k.state.Problems[i]) != "" {
			n++
		}
	}
	return n
}

// excessNames returns the IDs of the new problems whose names do not fit, and so belong in the next message.
func (k *tracker) excessNames() map[string]bool {
	excess, size := map[string]bool{}, 0
	for i := range k.state.Problems {
		if p := &k.state.Problems[i]; !p.Announced && !isResolved(*p) && nameOf(p) != "" {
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
	line := func(label string, match func(model.AlertProblem) bool) {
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
	line(newNamesLabel, func(p model.AlertProblem) bool { return !isResolved(p) && !p.Announced })
	line("Ended: ", isResolved)
	line("Still unresolved: ", func(p model.AlertProblem) bool { return !isResolved(p) && p.Announced })
	return textutil.Truncate(text, maxNameListBytes)
}

// listLinks returns the start of each problem's headline, and its link.
func listLinks(problems []model.AlertProblem, baseURL string) string {
	var lines []string
	for _, p := range problems {
		lines = append(lines, textutil.TruncateRunes(joinNonEmpty(" ", headline(&p), errorLine(&p)), maxHeadlineRunes), baseURL+page(&p))
	}
	return strings.Join(lines, "\n")
}

// mergedSchedules returns the new problems of schedules that have lost their own error and link in a summary.
func mergedSchedules(problems, merged []model.AlertProblem) []model.AlertProblem {
	return slices.DeleteFunc(slices.Clone(problems), func(p model.AlertProblem) bool {
		return p.Schedule == "" || p.Announced || slices.ContainsFunc(merged, func(m model.AlertProblem) bool { return m.ID == p.ID && m.Schedule != "" })
	})
}
