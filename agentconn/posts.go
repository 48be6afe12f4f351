package agentconn

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// Bounds of a listener: how many messages wait for it, and how long they are together, in bytes.
const (
	maxListenerPosts = 1000
	maxListenerBytes = 256 << 10
)

// Post gives a message to an agent that is connected here. Errors are of kind job.Unavailable,
// job.Conflict or job.Overloaded, and mean that the agent does not get it; without one it was put on
// its way. A large message may wait for memory until ctx ends.
func (h *Hub) Post(ctx context.Context, agent job.Key, p *wire.Post) (err error) {
	cancel, err := h.payloads.reserveCopy(ctx, p.Data, p.Bytes)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			cancel()
		}
	}()
	_, id := agent.Split()
	h.mu.RLock()
	s := h.byAgent[string(agent)]
	h.mu.RUnlock()
	if s == nil {
		return job.Errorf(job.Unavailable, "agent_not_connected", "agent %q is not connected", id)
	}
	s.upstreamMu.Lock()
	takes := s.hello != nil && s.hello.Posts
	s.upstreamMu.Unlock()
	if !takes {
		return job.Errorf(job.Conflict, "takes_no_messages", "agent %q has nothing that takes messages", id)
	}
	m := wire.Message{Post: p}
	s.mu.Lock()
	size := m.Msgsize()
	there, full := s.closeReason == nil && s.welcomed, s.queue.bytes > 0 && s.queue.bytes+size > h.cfg.QueueBytes
	acquired := there && !full && h.payloads.acquire(&s.queuedPayloads, p.Data, p.Bytes, h.cfg.PayloadBytes)
	s.mu.Unlock()
	switch {
	case !there:
		return job.Errorf(job.Unavailable, "agent_not_connected", "agent %q is not connected", id)
	case full:
		return job.Errorf(job.Overloaded, "agent_busy", "agent %q does not read as fast as it is written to", id)
	case !acquired:
		return errPayloadsFull
	}
	s.deliver([]wire.Message{m})
	return nil
}

// PostListener gets the messages that an agent sends.
type PostListener struct {
	agent string
	wake  chan struct{} // capacity 1

	mu      sync.Mutex
	posts   []*wire.Post
	size    int
	dropped int
}

// Wake returns a channel that has a token when there is something to take.
func (l *PostListener) Wake() <-chan struct{} { return l.wake }

// Take returns the messages that have come, and how many before them were dropped because this was
// called too rarely.
func (l *PostListener) Take() (posts []*wire.Post, dropped int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	posts, dropped = l.posts, l.dropped
	l.posts, l.size, l.dropped = nil, 0, 0
	return posts, dropped
}

// add returns how many older messages were dropped for it.
func (l *PostListener) add(p *wire.Post) (dropped int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.posts = append(l.posts, p)
	l.size += postSize(p)
	for len(l.posts) > maxListenerPosts || l.size > maxListenerBytes && len(l.posts) > 1 {
		l.size -= postSize(l.posts[0])
		l.posts[0] = nil
		l.posts = l.posts[1:]
		l.dropped++
		dropped++
	}
	select {
	case l.wake <- struct{}{}:
	default:
	}
	return dropped
}

func postSize(p *wire.Post) int {
	return len(p.Topic) + len(p.Data) + len(p.Bytes) + wire.ChunkOverhead
}

// listenerRegistry are all of a Hub, by agent.
type listenerRegistry struct {
	count atomic.Int64

	mu      sync.RWMutex
	byAgent map[string][]*PostListener
}

// Listen returns what an agent sends from now on while it is connected here. The caller ends it with
// StopListening.
func (h *Hub) Listen(agent job.Key) *PostListener {
	l := &PostListener{agent: string(agent), wake: make(chan struct{}, 1)}
	h.listeners.mu.Lock()
	defer h.listeners.mu.Unlock()
	if h.listeners.byAgent == nil {
		h.listeners.byAgent = make(map[string][]*PostListener)
	}
	h.listeners.byAgent[l.agent] = append(slices.Clip(h.listeners.byAgent[l.agent]), l)
	h.listeners.count.Add(1)
	return l
}

// StopListening ends a listener.
func (h *Hub) StopListening(l *PostListener) {
	h.listeners.mu.Lock()
	defer h.listeners.mu.Unlock()
	left := slices.DeleteFunc(slices.Clone(h.listeners.byAgent[l.agent]), func(x *PostListener) bool { return x == l })
	if len(left) == 0 {
		delete(h.listeners.byAgent, l.agent)
	} else {
		h.listeners.byAgent[l.agent] = left
	}
	h.listeners.count.Add(-1)
}

// handlePost gives a message of the agent to who listens; without anybody it is gone.
func (s *session) handlePost(p *wire.Post) {
	if s.hub.listeners.count.Load() == 0 {
		return
	}
	p.Topic = sanitizeText(p.Topic, maxReasonBytes)
	if len(p.Data) > 0 && !p.Data.Valid() {
		p.Data, p.Bytes = nil, p.Data
	}
	s.hub.listeners.mu.RLock()
	defer s.hub.listeners.mu.RUnlock()
	for _, l := range s.hub.listeners.byAgent[s.agent] {
		s.hub.metrics.postsDropped.Add(float64(l.add(p)))
	}
}
