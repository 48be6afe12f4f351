package workflow

import (
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// chooseTargets evaluates the selectors and options of s. It returns the targets in the order in which
// they start, and the initial state of the rollout.
func chooseTargets(sc *evalScope, s *step, directory AgentDirectory) ([]*model.Agent, *model.Rollout, *evalError) {
	// Selecting other agents would change machines outside the enclosing rollout. Selecting only its target
	// would silently disable this step's batches, gates and budgets.
	if sc.run.Agent != nil && !s.inUnpinnedGroup {
		return nil, nil, &evalError{
			kind: "nested_rollout",
			message: fmt.Sprintf(
				`a step that runs for agent %s cannot have an "agents" field; to select other agents, put the step in a group with "pin: false"`,
				sc.run.Agent.ID),
		}
	}

	options := defaultRolloutOptions()
	for _, option := range s.loop.options {
		value, evalErr := option.value.render(sc)
		if evalErr != nil {
			return nil, nil, evalErr
		}
		if problem := options.set(option.name, value); problem != "" {
			return nil, nil, evalErrorf("agents.%s is %.100s, but %s", option.name, value, problem)
		}
	}
	if problem := options.checkForStep(s); problem != "" {
		return nil, nil, evalErrorf("%s", problem)
	}

	agents, evalErr := selectAgents(sc, s, directory)
	if evalErr != nil {
		return nil, nil, evalErr
	}
	targets, rollout := options.plan(agents, sc.run.ID)
	return targets, rollout, checkApprovalIsReached(s, targets, rollout)
}

// checkApprovalIsReached returns an error if s would change several agents without reaching the approval in its gate.
func checkApprovalIsReached(s *step, targets []*model.Agent, rollout *model.Rollout) *evalError {
	var count int64
	for _, a := range targets {
		if rollout.Offline == waitOffline || canStartOn(rollout, a) {
			count++
		}
	}
	// A gate runs only between batches, so it is bypassed if all the targets fit into the first one.
	if count <= 1 || count > rollout.BatchSizes[0] {
		return nil
	}

	for _, other := range s.definition.stepsByID {
		if other.kind == "approval" && enclosingGateOwner(other) == s {
			return evalErrorf("the first batch holds all %d targets, so the approval between batches would never be requested; use a smaller first batch", count)
		}
	}
	return nil
}

// selectAgents returns the agents that match the selectors of s, sorted by ID. It fails if the match
// of any agent is not known.
func selectAgents(sc *evalScope, s *step, directory AgentDirectory) ([]*model.Agent, *evalError) {
	match, evalErr := matchAgents(sc, directory, s.loop.agentSelector, "agents")
	if evalErr != nil {
		return nil, evalErr
	}

	// Without a "requires" option, let the selector stand in for it, so that the second test below excludes
	// nothing.
	description, requires := fmt.Sprintf("the selector %q", match.text), match
	if s.loop.requires != nil {
		requires, evalErr = matchAgents(sc, directory, s.loop.requires, "requires")
		if evalErr != nil {
			return nil, evalErr
		}
		description = fmt.Sprintf("both %s and the requires option %q", description, requires.text)
		match.addUnregistered(directory, slices.Concat(requires.ids, requires.undecided))
	}

	var agents []*model.Agent
	var undecided []string
	for _, id := range slices.Concat(match.ids, match.undecided) {
		agent := directory.Agent(id)
		isRegistered := agent != nil
		switch {
		case isRegistered && !containsSorted(requires.ids, id) && !containsSorted(requires.undecided, id): // excluded by requires
		case containsSorted(match.undecided, id), isRegistered && containsSorted(requires.undecided, id):
			undecided = append(undecided, id)
		case !isRegistered: // if it registers, its jobs still have the requires option
			agents = append(agents, unregisteredAgent(id))
		default:
			agents = append(agents, agent)
		}
	}

	if len(undecided) > 0 {
		return nil, &evalError{
			kind: "selector_undecided",
			message: fmt.Sprintf(
				"cannot determine whether these agents match %s, because their gauges are not known or they are not registered: %s; "+
					"retry when they are connected, or exclude them with id!=ID", description, textutil.ListNames(undecided)),
		}
	}
	if len(agents) == 0 {
		return nil, &evalError{kind: "no_agents", message: "no agent matches " + description}
	}
	return agents, nil
}

func containsSorted(ids []string, id string) bool {
	_, found := slices.BinarySearch(ids, id)
	return found
}

// unregisteredAgent returns an offline agent that represents an unregistered ID in a plan.
func unregisteredAgent(id string) *model.Agent { return &model.Agent{ID: id, Status: job.AgentLost} }

// agentMatch holds the text of a selector and the sorted results of AgentDirectory.MatchingAgentIDs.
type agentMatch struct {
	text           string
	ids, undecided []string
}

// addUnregistered adds the unregistered IDs among ids to m, unless its selector excludes them.
func (m *agentMatch) addUnregistered(directory AgentDirectory, ids []string) {
	for _, id := range ids {
		if directory.Agent(id) == nil && !slices.Contains(m.ids, id) && !slices.Contains(m.undecided, id) {
			matching, undecided := directory.MatchingAgentIDs(selector.RestrictToAgent(m.text, id))
			m.ids = slices.Concat(m.ids, matching)
			m.undecided = slices.Concat(m.undecided, undecided)
		}
	}
	slices.Sort(m.ids)
	slices.Sort(m.undecided)
}

// matchAgents evaluates the selector in the named field of a step.
func matchAgents(sc *evalScope, directory AgentDirectory, t *template, field string) (agentMatch, *evalError) {
	text, evalErr := renderSelector(t, sc, field)
	if evalErr != nil {
		return agentMatch{}, evalErr
	}
	if len(text) > selector.MaxSelectorBytes {
		return agentMatch{}, evalErrorf("the selector is %d bytes long; the limit is %d", len(text), selector.MaxSelectorBytes)
	}

	ids, undecided := directory.MatchingAgentIDs(text)
	// With an inline budget, skip parsing the selector: the caller discards this transition anyway.
	if len(ids) == 0 && sc.inlineBudget == nil {
		if _, err := selector.Parse(text); err != nil {
			return agentMatch{}, evalErrorf("the selector %q %v", text, err)
		}
	}

	sc.transitionBudget.Spend(yieldAfterCost / 4) // charge for matching the selector against every agent
	return agentMatch{text: text, ids: slices.Sorted(slices.Values(ids)), undecided: undecided}, nil
}
