package server

import (
	"context"
	"errors"
	"sync"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/wire"
)

// callMemoryBytes is the memory, in bytes, that a call from another node counts as, and callInputMemoryBytes what it
// adds if it streams input. Unread replies are limited separately, by agentconn.Config.ReplyBytes.
const callMemoryBytes, callInputMemoryBytes = 64 << 10, 512 << 10

// Ask implements httpapi.Caller: the agents answer a call, each on the node that it is
// connected to.
func (r *relay) Ask(ctx context.Context, req *agentconn.CallRequest, tell func(agent job.Key, m *wire.Message) error) error {
	told := replySink{cancel: func(error) {}, onMessage: tell}
	if len(req.Agents) == 1 && req.Input == nil { // there is nobody else to stop
		r.callNode(ctx, r.nodeOf(req.Agents[0]), &nodeCall{agents: []job.Key{req.Agents[0].Key()}, call: &req.Call}, &told)
		if told.err != nil {
			return told.err
		}
		return context.Cause(ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	told.cancel = cancel
	byNode := make(map[string]*nodeCall)
	for _, a := range req.Agents {
		node := r.nodeOf(a)
		if byNode[node] == nil {
			byNode[node] = &nodeCall{call: &req.Call}
		}
		byNode[node].agents = append(byNode[node].agents, a.Key())
	}
	for node, x := range byNode { // all readers of the input are there before one reads
		x.attachInput(req.Input, node != r.node)
		defer x.close()
	}
	if len(byNode) == 1 {
		for node, x := range byNode {
			r.callNode(ctx, node, x, &told)
		}
		return context.Cause(ctx)
	}
	var asking sync.WaitGroup
	for node, x := range byNode {
		asking.Go(func() { r.callNode(ctx, node, x, &told) })
	}
	asking.Wait()
	return context.Cause(ctx)
}

// nodeOf is the node that an agent is connected to, as far as is known.
func (r *relay) nodeOf(a *job.Agent) string {
	if a.Node == "" || r.mesh == nil {
		return r.node
	}
	return a.Node
}

// nodeCall is what agents of one node are asked.
type nodeCall struct {
	agents []job.Key
	call   *wire.Call
	// inputReaders has a reader for each agent, or one for a node that has agents read it. There are none
	// when the caller sends nothing.
	inputReaders []*agentconn.CallInputReader
}

func (x *nodeCall) attachInput(in *agentconn.CallInput, elsewhere bool) {
	if in == nil {
		return
	}
	n := len(x.agents)
	if elsewhere {
		n = 1
	}
	for range n {
		x.inputReaders = append(x.inputReaders, in.NewReader())
	}
}

func (x *nodeCall) close() {
	for _, in := range x.inputReaders {
		in.Close()
	}
}

// replySink passes on what agents say, one after the other. The first error ends it all.
type replySink struct {
	cancel    context.CancelCauseFunc
	mu        sync.Mutex
	onMessage func(agent job.Key, m *wire.Message) error
	err       error // of tell; nothing is passed on after it
}

// errCallerGone means that the caller wants nothing more.
var errCallerGone = errors.New("the caller wants nothing more")

func (t *replySink) deliver(ctx context.Context, agent job.Key, m *wire.Message) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err != nil || ctx.Err() != nil {
		return false
	}
	if t.err = t.onMessage(agent, m); t.err != nil {
		t.cancel(t.err)
	}
	return t.err == nil
}

// failureReply is the reply in the place of an agent's own.
func failureReply(err error) *wire.Message {
	kind, text := "agent_gone", err.Error()
	if e, ok := errors.AsType[*job.Error](err); ok {
		kind, text = e.Code, e.Message
	}
	return &wire.Message{Reply: &wire.Reply{Outcome: job.OutcomeFailed.String(), Error: &wire.Failure{Kind: kind, Message: text}}}
}

// callNode has agents of one node answer.
func (r *relay) callNode(ctx context.Context, node string, x *nodeCall, told *replySink) {
	if node == r.node {
		r.callLocalAgents(ctx, x, told)
		return
	}
	silent := make(map[job.Key]bool, len(x.agents))
	envs := make([]wire.Envelope, len(x.agents))
	for i, a := range x.agents {
		silent[a], envs[i].Agent = true, string(a)
	}
	envs[0].Messages = []wire.Message{{Call: x.call}}
	if len(x.inputReaders) > 0 {
		id := r.inputs.add(x.inputReaders[0])
		defer r.inputs.take(id)
		envs[0].Session = id
	}
	err := func() error {
		body, err := wire.AppendEnvelopes(nil, envs)
		if err != nil {
			return err
		}
		for b, err := range r.mesh.Stream(ctx, node, methodCall, body) {
			if err != nil {
				return err
			}
			envs, err := wire.DecodeEnvelopes(b, peerDecodeLimits())
			if err != nil {
				return err
			}
			for i := range envs {
				for j := range envs[i].Messages {
					m := &envs[i].Messages[j]
					if m.Reply != nil {
						delete(silent, job.Key(envs[i].Agent))
					}
					if !told.deliver(ctx, job.Key(envs[i].Agent), m) {
						return errCallerGone
					}
				}
			}
		}
		return job.Errorf(job.Unavailable, "agent_gone", "node %s has ended the call", node)
	}()
	if ctx.Err() == nil && len(silent) > 0 {
		r.log.DebugContext(ctx, "agents of a node have not answered a call", obs.Node(node), obs.Err(err))
	}
	for a := range silent {
		told.deliver(ctx, a, failureReply(err))
	}
}

// callLocalAgents has agents that are connected to this node answer.
func (r *relay) callLocalAgents(ctx context.Context, x *nodeCall, told *replySink) {
	input := func(i int) *agentconn.CallInputReader {
		if i < len(x.inputReaders) {
			return x.inputReaders[i]
		}
		return nil
	}
	if len(x.agents) == 1 {
		r.callAgent(ctx, x.agents[0], x.call, input(0), told)
		return
	}
	runInWaves(ctx, len(x.agents), func(i int) { r.callAgent(ctx, x.agents[i], x.call, input(i), told) })
}

// callAgent has one agent answer; input is nil when the caller sends nothing.
func (r *relay) callAgent(ctx context.Context, agent job.Key, call *wire.Call, input *agentconn.CallInputReader, told *replySink) {
	if input != nil {
		defer input.Close()
	}
	x, err := r.hub.Call(ctx, agent, *call)
	if err != nil {
		told.deliver(ctx, agent, failureReply(err))
		return
	}
	if x == nil { // nobody waits for the answer
		told.deliver(ctx, agent, &wire.Message{Reply: &wire.Reply{Outcome: job.OutcomeCompleted.String()}})
		return
	}
	if input != nil {
		feed, stop := context.WithCancel(ctx)
		var feeding sync.WaitGroup
		defer feeding.Wait()
		defer stop()
		feeding.Go(func() { x.SendInput(feed, input) })
	}
	defer x.Close("nobody waits for the answer any more")
	for {
		m, err := x.Next(ctx)
		if err != nil {
			m = *failureReply(err)
		}
		if !told.deliver(ctx, agent, &m) || m.Reply != nil {
			return
		}
	}
}

// serveCall has this node's agents answer a call for another node.
func (r *relay) serveCall(ctx context.Context, from string, body []byte, send func([]byte) error) error {
	envs, err := wire.DecodeEnvelopes(body, peerDecodeLimits())
	if err != nil || len(envs) == 0 || len(envs[0].Messages) != 1 || envs[0].Messages[0].Call == nil {
		return job.Errorf(job.Invalid, "invalid_request", "the request has no call")
	}
	size := callMemoryBytes + int64(len(body)) // the decoded call stays in memory until all agents have replied
	if envs[0].Messages[0].Call.Input {
		size += callInputMemoryBytes
	}
	if !r.streamMemory.Acquire(size) {
		return job.Errorf(job.Overloaded, "too_many_streams", "node %s has reached its memory limit for streams and calls", r.node)
	}
	defer r.streamMemory.Release(size)
	x := nodeCall{agents: make([]job.Key, len(envs)), call: envs[0].Messages[0].Call}
	for i := range envs {
		x.agents[i] = job.Key(envs[i].Agent)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if x.call.Input {
		in := agentconn.NewCallInput()
		x.attachInput(in, false)
		defer x.close()
		var fetching sync.WaitGroup
		defer fetching.Wait()
		defer cancel(nil)
		fetching.Go(func() { r.fetchInput(ctx, from, envs[0].Session, in, cancel) })
	}
	r.callLocalAgents(ctx, &x, &replySink{cancel: cancel, onMessage: func(agent job.Key, m *wire.Message) error {
		b, err := wire.AppendEnvelopes(nil, []wire.Envelope{{Agent: string(agent), Messages: []wire.Message{*m}}})
		if err != nil {
			return err
		}
		return send(b)
	}})
	return nil
}
