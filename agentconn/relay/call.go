package relay

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// CallAgents sends a call to each agent in the request. Each call goes through the node that the
// agent is connected to. CallAgents passes the agents' chunks and replies to onMessage, one at a
// time. It stops as soon as onMessage returns an error.
func (r *Relay) CallAgents(
	ctx context.Context, req *agentconn.CallAgentsRequest, onMessage func(agent model.Key, m *wire.Message) error,
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	sink := replySink{cancelCall: cancel, onMessage: onMessage}

	byNode := make(map[string]*perNodeCallRequest)
	for _, agent := range req.Agents {
		node := r.nodeIDOfAgent(agent)
		if byNode[node] == nil {
			byNode[node] = &perNodeCallRequest{call: &req.Call}
		}
		byNode[node].agents = append(byNode[node].agents, agent.Key())
	}

	// Create every input reader before reading starts, so that no reader misses input.
	for node, request := range byNode {
		readers := 1
		if node == r.nodeID {
			readers = len(request.agents)
		}
		request.attachInput(req.Input, readers)
		defer request.closeInputReaders()
	}

	// A call to a single node needs no goroutine.
	if len(byNode) == 1 {
		for node, request := range byNode {
			r.callAgentsOnNode(ctx, node, request, &sink)
		}
		return context.Cause(ctx)
	}

	var calls sync.WaitGroup
	for node, request := range byNode {
		calls.Go(func() { r.callAgentsOnNode(ctx, node, request, &sink) })
	}
	calls.Wait()
	return context.Cause(ctx)
}

// nodeIDOfAgent returns the ID of the node that an agent is connected to, as recorded in a.Node. If
// a.Node is empty, it returns this node's ID.
func (r *Relay) nodeIDOfAgent(a *model.Agent) string {
	if a.Node == "" || r.mesh == nil {
		return r.nodeID
	}
	return a.Node
}

// perNodeCallRequest is the part of a multi-agent RPC that is addressed to the agents connected to
// one node.
type perNodeCallRequest struct {
	agents []model.Key
	call   *wire.Call
	// inputReaders holds the readers of the caller's streamed input. If the agents are on this
	// node, each agent has its own reader. If the agents are on a remote node, they share one
	// reader. The list is empty if the caller streams no input.
	inputReaders []*agentconn.CallInputReader
}

func (c *perNodeCallRequest) attachInput(in *agentconn.CallInput, readers int) {
	if in == nil {
		return
	}
	for range readers {
		c.inputReaders = append(c.inputReaders, in.NewReader())
	}
}

func (c *perNodeCallRequest) closeInputReaders() {
	for _, in := range c.inputReaders {
		in.Close()
	}
}

// replySink serializes the delivery of chunks and replies to the caller. The first error cancels
// the call.
type replySink struct {
	cancelCall context.CancelCauseFunc
	mu         sync.Mutex
	onMessage  func(agent model.Key, m *wire.Message) error
}

func (s *replySink) deliver(ctx context.Context, agent model.Key, m *wire.Message) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ctx.Err() != nil {
		return false
	}
	if err := s.onMessage(agent, m); err != nil {
		s.cancelCall(err)
	}
	return ctx.Err() == nil
}

// failureReply converts err to a failed reply on behalf of an agent that could not reply.
func failureReply(err error) *wire.Message {
	kind, text := "agent_gone", err.Error()
	if e, ok := errors.AsType[*job.Error](err); ok {
		kind, text = e.Code, e.Message
	}
	return &wire.Message{Reply: &wire.Reply{Outcome: job.OutcomeFailed.String(), Error: &wire.Failure{Kind: kind, Message: text}}}
}

// callAgentsOnNode calls the agents that are connected to one node. If the stream from a remote
// node ends early, it delivers a failure for each agent that has not replied.
func (r *Relay) callAgentsOnNode(ctx context.Context, node string, request *perNodeCallRequest, sink *replySink) {
	if node == r.nodeID {
		r.callLocalAgents(ctx, request, sink)
		return
	}

	unanswered := make(map[model.Key]bool, len(request.agents))
	envs := make([]wire.Envelope, len(request.agents))
	for i, agent := range request.agents {
		unanswered[agent] = true
		envs[i].Agent = string(agent)
	}
	// The request has one envelope for each agent, and only the first carries the call. If the caller streams
	// input, that envelope's Session field holds the ID with which the remote node fetches the input.
	envs[0].Messages = []wire.Message{{Call: request.call}}
	if len(request.inputReaders) > 0 {
		id := rand.Text()
		r.callInputs.Store(id, request.inputReaders[0])
		defer r.callInputs.Delete(id)
		envs[0].Session = id
	}

	err := r.streamReplies(ctx, node, envs, func(agent model.Key, m *wire.Message) bool {
		if m.Reply != nil {
			delete(unanswered, agent)
		}
		return sink.deliver(ctx, agent, m)
	})

	if ctx.Err() == nil && len(unanswered) > 0 {
		r.log.DebugContext(ctx, "call to a remote node ended before all agents replied", obs.Node(node), obs.Err(err))
	}
	for agent := range unanswered {
		sink.deliver(ctx, agent, failureReply(err))
	}
}

// streamReplies sends a call to another node, and passes its agents' chunks and replies to deliver until that
// returns false. It always returns an error, which applies to the agents that have not replied.
func (r *Relay) streamReplies(
	ctx context.Context, node string, call []wire.Envelope, deliver func(model.Key, *wire.Message) bool,
) error {
	body, err := wire.AppendEnvelopes(nil, call)
	if err != nil {
		return err
	}

	for item, err := range r.mesh.Stream(ctx, node, methodCall, body) {
		if err != nil {
			return err
		}
		envs, err := wire.DecodeEnvelopes(item, peerDecodeLimits())
		if err != nil {
			return err
		}
		for _, env := range envs {
			for i := range env.Messages {
				if !deliver(model.Key(env.Agent), &env.Messages[i]) {
					return context.Cause(ctx)
				}
			}
		}
	}
	return job.Errorf(job.Unavailable, "agent_gone", "node %s ended the call before the agent replied", node)
}

// callLocalAgents calls agents that are connected to this node.
func (r *Relay) callLocalAgents(ctx context.Context, request *perNodeCallRequest, sink *replySink) {
	input := func(i int) *agentconn.CallInputReader {
		if i < len(request.inputReaders) {
			return request.inputReaders[i]
		}
		return nil
	}
	if len(request.agents) == 1 {
		r.callAgent(ctx, request.agents[0], request.call, input(0), sink)
		return
	}
	runInWaves(ctx, len(request.agents), func(i int) { r.callAgent(ctx, request.agents[i], request.call, input(i), sink) })
}

// callAgent calls one local agent. The input reader is nil if the caller streams no input.
func (r *Relay) callAgent(ctx context.Context, agent model.Key, call *wire.Call, input *agentconn.CallInputReader, sink *replySink) {
	if input != nil {
		defer input.Close()
	}

	active, err := r.hub.Call(ctx, agent, *call)
	if err != nil {
		sink.deliver(ctx, agent, failureReply(err))
		return
	}
	if active == nil { // a fire-and-forget call succeeds once it is queued
		sink.deliver(ctx, agent, &wire.Message{Reply: &wire.Reply{Outcome: job.OutcomeCompleted.String()}})
		return
	}

	if input != nil {
		inputCtx, stop := context.WithCancel(ctx)
		var inputWG sync.WaitGroup
		defer func() {
			stop()
			inputWG.Wait()
		}()
		inputWG.Go(func() { active.SendInput(inputCtx, input) })
	}
	defer active.Close("the caller is no longer waiting for the reply")
	for {
		m, err := active.Next(ctx)
		if err != nil {
			m = *failureReply(err) // a reply, so it ends the loop
		}
		if !sink.deliver(ctx, agent, &m) || m.Reply != nil {
			return
		}
	}
}

// serveCall calls this node's agents on behalf of another node. See callAgentsOnNode for the layout of
// the request.
func (r *Relay) serveCall(ctx context.Context, from string, body []byte, send func([]byte) error) error {
	envs, err := decodeRequest(body, wire.KindCall)
	if err != nil {
		return err
	}

	charge := r.memory.NewCharge() // the payload stays in memory until all agents have replied
	if !charge.Grow(memory.Input, int64(len(body))) {
		return job.Errorf(job.Overloaded, "too_many_streams", "node %s has reached its memory limit for streams and calls", r.nodeID)
	}
	defer charge.Release()

	request := perNodeCallRequest{agents: make([]model.Key, len(envs)), call: envs[0].Messages[0].Call}
	for i := range envs {
		request.agents[i] = model.Key(envs[i].Agent)
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if request.call.StreamsInput {
		in := agentconn.NewCallInput()
		request.attachInput(in, len(request.agents))
		defer request.closeInputReaders()
		var fetchWG sync.WaitGroup
		defer func() {
			cancel(nil)
			fetchWG.Wait()
		}()
		fetchWG.Go(func() { r.fetchCallInput(ctx, from, envs[0].Session, in, cancel) })
	}

	r.callLocalAgents(ctx, &request, &replySink{
		cancelCall: cancel,
		onMessage: func(agent model.Key, m *wire.Message) error {
			b, err := wire.AppendEnvelopes(nil, []wire.Envelope{{Agent: string(agent), Messages: []wire.Message{*m}}})
			if err != nil {
				return err
			}
			return send(b)
		},
	})
	return nil
}
