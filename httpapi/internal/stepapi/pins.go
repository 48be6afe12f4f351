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
	for i, c := range children {
		if c.Job == nil {
			continue
		}
		to := destination{c.Job.Spec.Queue, c.Job.Spec.Type}
		if _, ok := pins[to]; !ok {
			pins[to] = inheritedPin(parent, &c.Job.Spec, agents)
		}
		children[i].PinnedVersion = pins[to]
	}
}

// inheritedPin returns the pin of a child, or "" if no agent with the parent's version can run it.
func inheritedPin(parent *model.Job, child *model.Spec, agents []*model.Agent) (pin string) {
	for _, a := range agents {
		switch {
		case a.Status.Offline() && a.ID != parent.Agent, !a.Serves(child.Queue, child.Type):
		case a.SatisfiesPin(parent.Type, parent.PinnedVersion):
			return pinOnAgent(parent, child, a)
		case a.SatisfiesPin(child.Type, parent.PinnedVersion): // a separate program with the same version
			pin = parent.PinnedVersion
		}
	}
	return pin
}

// pinOnAgent returns the pin that selects the code of an agent that has both handlers. The child's own
// version is used only if its handler pins jobs, because nobody drains the other versions.
func pinOnAgent(parent *model.Job, child *model.Spec, a *model.Agent) string {
	if own, _ := a.Handler(child.Type); own.Pin {
		return own.Version
	}
	if above, _ := a.Handler(parent.Type); above.Version == parent.PinnedVersion {
		return model.AncestorPin(parent.Type, parent.PinnedVersion)
	}
	return parent.PinnedVersion // it already names an ancestor
}
