package health

import (
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// This file holds the rules that relate the symptoms of an outage, from the closest relation to the loosest:
//
//   - causeOf: conditions of one kind that a report merges into one
//   - accountsFor: a condition that a report includes in one of another kind
//   - SameOutage: conditions for which an alert sends one message, even if they appear at different times
//
// The rules never read a condition's Cause or Fix, so rewording those changes no grouping.

// causeKey is equal for the conditions of a namespace that have the same kind and cause.
type causeKey struct {
	kind                            string
	informational                   bool
	reason, selector, pinnedVersion string
	resources                       string
	rootError                       string
	id                              string // set if the cause is unknown, so that the condition stays separate
}

func causeOf(c *api.Condition, errs errorIndex) causeKey {
	key := causeKey{kind: c.Kind, informational: c.Severity == api.SeverityInfo}
	if c.Step != "" {
		key.id = c.ID // a summary would name only the job type
	}
	switch c.Kind {
	case api.ConditionNoAgent, api.ConditionVersionGone, api.ConditionBacklogOld,
		api.ConditionJobsExpired, api.ConditionScheduleBlocked:
		key.reason = c.Reason
		key.selector = c.Selector
		key.resources = c.Resources
		key.pinnedVersion = c.PinnedVersion
	case api.ConditionDeadLetters: // the usual failures have no error, and are merged into one
		key.rootError = errs.root(c.Error)
	default:
		key.rootError = errs.root(c.Error)
		if key.rootError == "" {
			key.id = c.ID
		}
	}
	return key
}

// causalOrder lists the kinds that another kind can account for. Causes precede their effects.
var causalOrder = []string{
	api.ConditionFailureRate, api.ConditionRunsFailing, api.ConditionDeadLetters,
	api.ConditionBacklogOld, api.ConditionJobsExpired, api.ConditionAgentsOffline,
}

// accountsFor reports whether effect is part of the problem that cause reports. They have the same subject.
func accountsFor(cause, effect *api.Condition) bool {
	if effect.Kind == api.ConditionAgentsOffline {
		return true
	}
	if effect.Severity == api.SeverityInfo {
		return false
	}

	effectIs := func(kinds ...string) bool { return slices.Contains(kinds, effect.Kind) }
	switch cause.Kind {
	case api.ConditionCircuitOpen, api.ConditionFailureRate:
		return effectIs(api.ConditionFailureRate, api.ConditionDeadLetters, api.ConditionBacklogOld, api.ConditionJobsExpired)
	case api.ConditionNoAgent, api.ConditionVersionGone: // a few stuck jobs do not explain a large backlog
		return effectIs(api.ConditionJobsExpired) || (effectIs(api.ConditionBacklogOld) && cause.Count >= effect.Count/2)
	}
	return false
}

// maxSpread is how long an outage may take to reach other job types and workflows.
const maxSpread = 15 * job.Minute

var (
	failingKinds = []string{
		api.ConditionFailureRate, api.ConditionDeadLetters, api.ConditionRunsFailing,
		api.ConditionScheduleFailing, api.ConditionCircuitOpen, api.ConditionHandlerNotReady,
	}
	waitingKinds = []string{api.ConditionNoAgent, api.ConditionBacklogOld, api.ConditionJobsExpired, api.ConditionJobsHung}
)

// SameOutage reports whether two conditions are symptoms of one outage.
func SameOutage(a, b *api.Condition) bool {
	both := func(kinds []string) bool { return slices.Contains(kinds, a.Kind) && slices.Contains(kinds, b.Kind) }
	sameSubject := a.Kind != b.Kind && SameSubject(a, b)
	concurrent := max(a.Since.Sub(b.Since), b.Since.Sub(a.Since)) < maxSpread

	switch {
	case a.Namespace != b.Namespace, a.Severity == api.SeverityInfo, b.Severity == api.SeverityInfo:
		return false
	case CircuitExplains(a, b), CircuitExplains(b, a), handlerExplains(a, b), handlerExplains(b, a):
		return true
	case both(waitingKinds):
		return sameSubject || (concurrent && a.Queue == b.Queue)
	case both(failingKinds):
		return sameSubject || (concurrent && SameError(a.Error, b.Error))
	}
	return false
}

// handlerExplains reports whether cause is a handler that is not ready, and effect is about the jobs that wait for it.
func handlerExplains(cause, effect *api.Condition) bool {
	isWaiting := effect.Kind == api.ConditionBacklogOld || effect.Kind == api.ConditionJobsExpired
	return cause.Kind == api.ConditionHandlerNotReady && isWaiting && job.MatchesType(cause.Type, effect.Type)
}

// SameSubject reports whether two conditions are about the same work. A workflow includes its steps.
func SameSubject(a, b *api.Condition) bool {
	switch {
	case a.Schedule != b.Schedule, a.Workflow != b.Workflow:
		return false
	case a.Workflow != "":
		return a.Step == b.Step || a.Step == "" || b.Step == ""
	}
	return a.Queue == b.Queue && a.Type == b.Type
}

// CircuitExplains reports whether circuit is an open circuit and other is its cause or its effect, in any queue.
func CircuitExplains(circuit, other *api.Condition) bool {
	if circuit.Kind != api.ConditionCircuitOpen || circuit.Type != other.Type {
		return false
	}
	switch other.Kind {
	case api.ConditionFailureRate, api.ConditionDeadLetters:
		return true
	case api.ConditionBacklogOld, api.ConditionJobsExpired:
		return other.Since >= circuit.Since
	}
	return false
}
