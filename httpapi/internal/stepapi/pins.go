package stepapi

import (
	"slices"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// pinChildren keeps the children of a pinned job on their parent's version of the code.
func pinChildren(parent *model.Job, children []command.Child, agents []*model.Agent) {
	// The parent's own agent comes first, because its code has produced the children's input.
	if i := slices.IndexFunc(agents, func(a *model.Agent) bool { return a.ID == parent.Agent }); i >= 0 {
		agents = slices.Concat(agents[i:], agents[:i])
	}

	type destination struct{ queue, jobType string }
	pins := map[destination]string{}
	for i, child := range children {
		if child.Job == nil {
			continue
		}
		dest := destination{child.Job.Spec.Queue, child.Job.Spec.Type}
		if _, ok := pins[dest]; !ok {
			pins[dest] = inheritedPin(parent, &child.Job.Spec, agents)
		}
		children[i].PinnedVersion = pins[dest]
	}
}

// inheritedPin returns the pin of a child, or "" if no agent with the parent's version can run it.
func inheritedPin(parent *model.Job, child *model.Spec, agents []*model.Agent) (pin string) {
	for _, agent := range agents {
		isUsable := !agent.Status.Offline() || agent.ID == parent.Agent
		if !isUsable || !agent.Serves(child.Queue, child.Type) {
			continue
		}

		switch {
		case agent.SatisfiesPin(parent.Type, parent.PinnedVersion):
			return pinOnAgent(parent, child, agent)
		case agent.SatisfiesPin(child.Type, parent.PinnedVersion): // a separate program with the same version
			pin = parent.PinnedVersion
		}
	}
	return pin
}

// pinOnAgent returns the pin that selects the code of an agent that has both handlers. The child's own
// version is used only if its handler pins jobs, because nobody drains the other versions.
func pinOnAgent(parent *model.Job, child *model.Spec, agent *model.Agent) string {
	if childHandler, _ := agent.Handler(child.Type); childHandler.Pin {
		return childHandler.Version
	}
	if parentHandler, _ := agent.Handler(parent.Type); parentHandler.Version == parent.PinnedVersion {
		return model.AncestorPin(parent.Type, parent.PinnedVersion)
	}
	return parent.PinnedVersion // it already names an ancestor
}
