package callapi

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// offlinePolicy specifies what a call does about target agents that are offline or draining.
type offlinePolicy int

const (
	offlineFail offlinePolicy = iota
	offlineSkip
	offlineWait
)

// offlineReasons has an entry for each error kind that shows that an agent is offline or draining.
// The values are used for api.CallTarget.Reason.
var offlineReasons = map[string]string{
	"agent_not_connected": "not connected",
	"agent_moving":        "moving to another node",
	"draining":            "draining",
	"node_unreachable":    "its node is unreachable",
}

// notConnectedReply returns the reply for an agent that is not called because it is offline.
// executeCall only records such a reply, so passing it to onMessage cannot fail.
func notConnectedReply(a *model.Agent) *wire.Message {
	failure := &wire.Failure{Kind: "agent_not_connected", Message: fmt.Sprintf("agent %q is not connected", a.ID)}
	return &wire.Message{Reply: &wire.Reply{Outcome: job.OutcomeFailed.String(), Error: failure}}
}

// reconnectPollInterval is how often a waiting call checks whether its agents have reconnected.
const reconnectPollInterval = 250 * time.Millisecond

// callWhenConnected calls each target agent as soon as it is ready, until the deadline. A spare
// agent that is ready replaces a target that is not. Each target that could not be called gets an
// agent_not_connected reply at the end.
//
// Streamed input cannot be replayed, so a call with input starts only when all targets are ready.
func (h *Handler) callWhenConnected(ctx context.Context, c *activeCall, deadline time.Time,
	onMessage func(model.Key, *wire.Message) error,
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	candidates := slices.Concat(c.targetAgents, c.spareAgents)
	want := len(c.targetAgents)

	var mu sync.Mutex // guards called and replyCount, and serializes onMessage
	called := map[model.Key]bool{}
	replyCount := 0
	forward := func(agent model.Key, m *wire.Message) error {
		mu.Lock()
		defer mu.Unlock()
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}

		if r := m.Reply; r != nil {
			isOffline := r.Error != nil && offlineReasons[r.Error.Kind] != ""
			if isOffline && c.streamedInput == nil {
				delete(called, agent) // the handler did not start, so it is safe to call the agent again
				return nil
			}
			replyCount++
		}

		if err := onMessage(agent, m); err != nil {
			cancel(err)
		} else if replyCount == want {
			cancel(allReplied)
		}
		return context.Cause(ctx)
	}

	var calls sync.WaitGroup
	var ready []*model.Agent // the agents that were ready at the last check, but were not called
	// Poll until ctx ends, which happens when every target has replied, or the call fails or times out.
	for waiting := true; waiting; waiting = ctxutil.Sleep(ctx, reconnectPollInterval) {
		mu.Lock()
		ready = h.readyAgents(candidates, called, want-len(called))
		req := &agentconn.CallAgentsRequest{Agents: ready, Call: c.callMessage, Input: c.streamedInput}
		req.Call.TimeoutMillis = time.Until(deadline).Milliseconds()
		awaitsOthers := c.streamedInput != nil && len(ready) != want
		if len(ready) > 0 && !awaitsOthers && req.Call.TimeoutMillis > 0 {
			for _, a := range ready {
				called[a.Key()] = true
			}
			ready = nil
			calls.Go(func() {
				if err := h.callAndCount(ctx, c, req, forward); err != nil {
					cancel(err)
				}
			})
		}
		mu.Unlock()
	}
	calls.Wait()

	c.settleTargets(candidates, called, ready, onMessage)
	return context.Cause(ctx)
}

// settleTargets replaces the targets of a call that waited with the candidates that were called. If those
// are too few, other candidates make up the number. The ones in ready are reported as skipped if they were
// waiting for the other agents of a call with input, and the rest get an agent_not_connected reply.
func (c *activeCall) settleTargets(candidates []*model.Agent, called map[model.Key]bool, ready []*model.Agent,
	onMessage func(model.Key, *wire.Message) error,
) {
	want := len(c.targetAgents)
	c.targetAgents = sliceutil.Filter(candidates, func(a *model.Agent) bool { return called[a.Key()] })

	reported := maps.Clone(called)
	if c.streamedInput != nil {
		for _, a := range ready {
			reported[a.Key()] = true
			c.skippedTargets = append(c.skippedTargets, api.CallTarget{
				Agent:  a.ID,
				Status: api.TargetSkipped,
				Reason: "a call with input waits for all agents",
			})
		}
	}

	for _, a := range candidates {
		if len(reported) < want && !reported[a.Key()] {
			reported[a.Key()] = true
			c.targetAgents = append(c.targetAgents, a)
			_ = onMessage(a.Key(), notConnectedReply(a))
		}
	}
}

// readyAgents returns the current records of up to limit candidates that are ready and have not been
// called.
func (h *Handler) readyAgents(candidates []*model.Agent, called map[model.Key]bool, limit int) (ready []*model.Agent) {
	for _, a := range candidates {
		if len(ready) == limit {
			break
		}
		if called[a.Key()] {
			continue
		}
		if current, err := h.Machine.Agent(a.Key()); err == nil && current.Status == job.AgentReady {
			ready = append(ready, current)
		}
	}
	return ready
}

func parseOfflinePolicy(q *rest.Query) offlinePolicy {
	switch q.Choice("offline", "fail", "skip", "wait") {
	case "skip":
		return offlineSkip
	case "wait":
		return offlineWait
	}
	return offlineFail
}
