package scheduler

import (
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// ExplainExceededResources returns a message if connected agents serve a job's type and queue, but none has the
// resources that the job needs. Otherwise it returns "".
func ExplainExceededResources(agents []*model.Agent, namespace string, spec *model.Spec) string {
	var candidates []*model.Agent
	for _, a := range agents {
		connected := a.Status == job.AgentReady || a.Status == job.AgentDraining
		if a.Namespace == namespace && connected && a.Serves(spec.Queue, spec.Type) {
			candidates = append(candidates, a)
		}
	}
	return describeExceededResources(candidates, spec.Resources.Positive())
}

// describeExceededResources returns "" if there are no candidates, or if one of them has enough units.
func describeExceededResources(candidates []*model.Agent, needs job.Resources) string {
	if len(candidates) == 0 || slices.ContainsFunc(candidates, func(a *model.Agent) bool { return a.Resources.Covers(needs) }) {
		return ""
	}

	most := slices.Clone(needs)
	for i := range most {
		most[i].Units = 0
		for _, a := range candidates {
			most[i].Units = max(most[i].Units, a.Resources.Units(most[i].Name))
		}
	}

	text := fmt.Sprintf("the job needs %s, but no connected agent that could run it ", needs)
	if i := slices.IndexFunc(most, func(r job.Resource) bool { return r.Units == 0 }); i >= 0 {
		return text + "declares the resource " + most[i].Name
	}
	if most.Covers(needs) {
		return text + "has all of that"
	}
	return text + "has that much; the most is " + most.String()
}

// describeBusyResources describes why a job does not fit on the agent now, or returns "" if it does.
func (a *agent) describeBusyResources(id job.ID, needs job.Resources) string {
	ahead := a.units.holds
	own := slices.IndexFunc(ahead, func(h resourceHold) bool { return h.job == id })
	if own >= 0 {
		ahead = ahead[:own]
	}

	for _, need := range needs {
		free := max(0, a.freeUnits(need.Name))
		if free-heldUnits(ahead, need.Name) >= need.Units {
			continue
		}

		text := fmt.Sprintf("agent %s has %d of %d %s free, and the job needs %d",
			a.id, free, a.registration.Resources.Units(need.Name), need.Name, need.Units)
		holder := slices.IndexFunc(ahead, func(h resourceHold) bool { return h.needs.Units(need.Name) > 0 })
		switch {
		case holder >= 0:
			text += fmt.Sprintf("; they are held for job %s, which is ahead and needs %s", ahead[holder].job, ahead[holder].needs)
		case own >= 0:
			text += "; they are held for this job as they become free"
		}
		return text
	}
	return ""
}

// heldUnits returns how many units of a resource the holds need in all.
func heldUnits(holds []resourceHold, name string) (units int) {
	for _, hold := range holds {
		units += hold.needs.Units(name)
	}
	return units
}

// tightestFit returns the agent on which a job leaves the fewest units over.
func tightestFit(free []*agent, needs job.Resources) *agent {
	best := free[0]
	for _, a := range free[1:] {
		if a.fitsTighter(best, needs) {
			best = a
		}
	}
	return best
}
