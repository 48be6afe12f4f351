package callapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// callReport collects the status of each target agent of a call.
type callReport struct {
	call *activeCall
	// targets has an entry for each reply so far.
	targets []api.CallTarget
	// offlineReplies are the replies for offline and draining agents. They are sent last, so that a
	// caller that needs only the first replies receives them from handlers.
	offlineReplies []*api.CallReply
}

// addReply records a reply. It reports whether it added the reply to offlineReplies.
func (r *callReport) addReply(reply *api.CallReply) (offline bool) {
	target := api.CallTarget{Agent: reply.Agent, Status: api.TargetFailed}
	completed := reply.Outcome == job.OutcomeCompleted.String()
	switch {
	case completed && r.call.callMessage.FireAndForget:
		target.Status = api.TargetUnknown
		target.Reason = "sent without waiting for a reply"
	case completed:
		target.Status = api.TargetSucceeded
	case reply.Error == nil: // a failure without details
	case offlineReasons[reply.Error.Kind] != "":
		target.Reason = offlineReasons[reply.Error.Kind]
		r.addOffline(target, reply)
		return true
	case slices.Contains([]string{"agent_gone", "link_broken", "memory_full"}, reply.Error.Kind):
		target.Status = api.TargetUnknown
		target.Reason = "the reply was lost"
	}

	r.targets = append(r.targets, target)
	return false
}

// addOffline records a target whose handler did not start, as unreachable or skipped.
func (r *callReport) addOffline(target api.CallTarget, reply *api.CallReply) {
	target.Status = api.TargetUnreachable
	if r.call.offline == offlineSkip {
		target.Status = api.TargetSkipped
	}
	if slices.Contains(r.call.unregisteredIDs, target.Agent) {
		target.Reason = "not registered"
	}

	r.targets = append(r.targets, target)
	r.offlineReplies = append(r.offlineReplies, reply)
}

// addUndecided records the targets that were not called because their match is not known.
func (r *callReport) addUndecided() {
	for _, id := range r.call.undecidedIDs {
		message := fmt.Sprintf("cannot determine whether agent %q matches the selector", id)
		failure := &wire.Failure{Kind: "selector_undecided", Message: message}
		r.addOffline(api.CallTarget{Agent: id, Reason: "its gauges are not known"}, &api.CallReply{
			Agent:   id,
			Outcome: job.OutcomeFailed.String(),
			Error:   failure.Public(),
		})
	}
}

// end returns the summary of the call, with the reason all_replied.
func (r *callReport) end() api.CallEnd {
	c := r.call
	end := api.CallEnd{
		Reason:           "all_replied",
		CalledAgentCount: len(c.targetAgents) + len(c.undecidedIDs),
		Targets:          slices.Concat(r.targets, c.skippedTargets),
	}
	if c.offline == offlineSkip {
		end.CalledAgentCount -= len(r.offlineReplies)
	}

	if len(r.targets) < len(c.targetAgents)+len(c.undecidedIDs) {
		replied := make(map[string]bool, len(r.targets))
		for _, t := range r.targets {
			replied[t.Agent] = true
		}
		for _, a := range c.targetAgents {
			if !replied[a.ID] {
				end.UnresponsiveAgents = append(end.UnresponsiveAgents, a.ID)
				end.Targets = append(end.Targets, api.CallTarget{
					Agent:  a.ID,
					Status: api.TargetUnknown,
					Reason: "no reply before the call ended",
				})
			}
		}
		slices.Sort(end.UnresponsiveAgents)
	}

	slices.SortFunc(end.Targets, func(a, b api.CallTarget) int { return strings.Compare(a.Agent, b.Agent) })
	return end
}
