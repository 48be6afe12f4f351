package callapi

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wire"
)

// Reasons for ending a call before all agents have replied.
var (
	errEnoughReplies = errors.New("received the requested number of replies")
	errSentinelSeen  = errors.New("an agent sent the sentinel value")
	errCallTimedOut  = errors.New("timed out waiting for agents to reply")
	errCallStalled   = errors.New("no agent sent anything within the idle timeout")
)

// executeCall runs a call and reports how the call ended. It passes every chunk and reply to
// each().
//
// When a timeout expires, executeCall calls stop(), which must cancel ctx.
func (h *Handler) executeCall(ctx context.Context, stop context.CancelCauseFunc, c *activeCall, each func(p *api.CallPart) error) (api.CallEnd, error) {
	start := time.Now()
	total := time.AfterFunc(c.timeout+callTimeoutGracePeriod, func() { stop(errCallTimedOut) })
	defer total.Stop()
	resetStallTimer := func() {}
	if c.stallTimeout > 0 {
		stall := time.AfterFunc(c.stallTimeout, func() { stop(errCallStalled) })
		defer stall.Stop()
		resetStallTimer = func() { stall.Reset(c.stallTimeout) }
	}
	answered, retry := make([]model.Key, 0, min(len(c.targetAgents), 1)), true
	var err error
	for retry {
		retry = false
		err = h.Caller.CallAgents(ctx, &agentconn.CallAgentsRequest{Agents: c.targetAgents, Call: c.callMessage, Input: c.streamedInput}, func(agent model.Key, m *wire.Message) error {
			resetStallTimer()
			if m.Reply != nil {
				if retry = len(c.fallbackAgents) > 0 && canTryAnotherAgent(m.Reply); retry {
					return nil
				}
				answered = append(answered, agent)
			}
			if err := each(callPartFromMessage(agent, m, start)); err != nil {
				return err
			}
			if c.stopSentinel.matches(m) {
				return errSentinelSeen
			}
			if c.stopAfterReplyCount > 0 && len(answered) >= c.stopAfterReplyCount {
				return errEnoughReplies
			}
			return nil
		})
		if retry {
			c.targetAgents, c.fallbackAgents = c.fallbackAgents[:1], c.fallbackAgents[1:]
		}
	}
	end := api.CallEnd{Reason: "all_replied", CalledAgentCount: len(c.targetAgents), UnresponsiveAgents: unansweredAgentIDs(c.targetAgents, answered)}
	switch {
	case errors.Is(err, errEnoughReplies):
		end.Reason = "max_replies"
	case errors.Is(err, errSentinelSeen):
		end.Reason = "sentinel"
	case errors.Is(err, errCallTimedOut):
		end.Reason = "timeout"
	case errors.Is(err, errCallStalled):
		end.Reason = "idle_timeout"
	default:
		return end, err
	}
	return end, nil
}

// unansweredAgentIDs returns the sorted IDs of the target agents that have not replied.
func unansweredAgentIDs(targets []*model.Agent, answered []model.Key) (ids []string) {
	if len(answered) == len(targets) {
		return nil
	}
	replied := make(map[model.Key]bool, len(answered))
	for _, key := range answered {
		replied[key] = true
	}
	for _, a := range targets {
		if !replied[a.Key()] {
			ids = append(ids, a.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

// canTryAnotherAgent reports whether r holds an error that occurred before the agent's handler
// started. After such an error, the call can go to another agent with no risk of running twice.
func canTryAnotherAgent(r *wire.Reply) bool {
	return r.Error != nil && slices.Contains([]string{"agent_not_connected", "agent_busy", "no_handler", "draining", "too_many_streams"}, r.Error.Kind)
}

func callPartFromMessage(agent model.Key, m *wire.Message, start time.Time) *api.CallPart {
	_, id := agent.Split()
	p := &api.CallPart{Agent: id}
	if r := m.Reply; r != nil {
		p.Reply = &api.CallReply{Agent: id, Outcome: r.Outcome, Result: r.Result, ResultBytes: r.ResultBytes, DurationMS: time.Since(start).Milliseconds()}
		if e := r.Error; e != nil {
			p.Reply.Error = e.Public()
		}
		return p
	}
	c := m.Chunk
	p.Data, p.DataBytes = c.Data, c.Bytes
	if l := c.LogLine; l != nil {
		p.Line = &job.LogLine{Time: job.Time(l.UnixMillis), Level: l.Level, Text: l.Text, Continued: l.Continued}
	}
	if x := c.Progress; x != nil {
		p.Progress = &job.Progress{Percent: x.Percent, Step: x.CurrentStep, Steps: x.TotalSteps, Message: x.Message, At: job.TimeOf(time.Now())}
	}
	return p
}

// errorFromCallReply converts a failed reply to an API error. A nil reply means that the agent did
// not reply in time, and results in a timeout error. For a successful reply, errorFromCallReply
// returns nil.
func errorFromCallReply(a *api.CallReply, end api.CallEnd) error {
	if a == nil {
		return &rest.HTTPError{Cause: job.Errorf(job.Unknown, "call_timed_out", "timed out waiting for a reply from agent %s", strings.Join(end.UnresponsiveAgents, ", ")), StatusOverride: http.StatusGatewayTimeout}
	}
	if a.Outcome == job.OutcomeCompleted.String() {
		return nil
	}
	kind, message := "error", "the agent reported no error details"
	if a.Error != nil {
		kind, message = a.Error.Kind, a.Error.Message
	}
	switch kind {
	case "agent_not_connected", "agent_gone", "draining", "too_many_streams":
		return job.Errorf(job.Unavailable, kind, "%s", message)
	case "agent_busy":
		return job.Errorf(job.Overloaded, kind, "%s", message)
	case "no_handler":
		return job.Errorf(job.NotFound, kind, "%s", message)
	}
	if a.Outcome == job.OutcomeTimedOut.String() {
		return &rest.HTTPError{Cause: job.Errorf(job.Unknown, "call_timed_out", "%s", message), StatusOverride: http.StatusGatewayTimeout}
	}
	return &rest.HTTPError{Cause: job.Errorf(job.Invalid, "handler_failed", "handler failed: %s: %s", kind, message), StatusOverride: http.StatusBadGateway}
}
