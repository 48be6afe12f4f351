package agent

import (
	"context"
	"errors"
	"sync"

	"github.com/orrery-io/orrery/internal/wire"
)

var errHandlerReturned = errors.New("agent: the handler has returned")

// parts is what the handler of a job sends to whoever follows the job.
type parts struct {
	mu sync.Mutex
	// more, which has room for one token, says that there is new credit; nil until somebody waits.
	more chan struct{}
	// at is how long all parts so far are, in bytes.
	at int64
	// credit is how much may be sent over the connection that link names.
	credit int64
	link   *chan struct{}
	closed bool
}

// send sends a part as soon as there is credit for it. Without a connection nobody follows, and the
// part is missing for who does later.
func (at *attempt) send(m *wire.Chunk) error {
	m.Job, m.Fence = at.id(), at.fence()
	at.log.mu.Lock()
	m.LogSeq = at.log.seq
	at.log.mu.Unlock()
	p := &at.parts
	for {
		link := at.out.link.Load()
		p.mu.Lock()
		if link != p.link {
			p.link, p.credit = link, wire.OutputCredit
		}
		switch {
		case p.closed:
			p.mu.Unlock()
			return errHandlerReturned
		case link == nil || p.credit > 0:
			m.At = p.at
			p.at += m.Length()
			p.credit -= m.Cost()
			if !at.revoked.Load() {
				at.out.send(wire.Message{Chunk: m})
			}
			p.mu.Unlock()
			return nil
		}
		if p.more == nil {
			p.more = make(chan struct{}, 1)
		}
		more := p.more
		p.mu.Unlock()
		select {
		case <-more:
		case <-*link:
		case <-at.ctx.Done():
			return context.Cause(at.ctx)
		}
	}
}

// allow gives an attempt new credit.
func (e *executor) allow(m *wire.Credit) {
	e.mu.Lock()
	at := e.find(m.Job, m.Fence)
	e.mu.Unlock()
	if at == nil {
		return
	}
	at.parts.mu.Lock()
	defer at.parts.mu.Unlock()
	at.parts.credit += m.Bytes
	select {
	case at.parts.more <- struct{}{}:
	default: // it says so already, or nobody waits
	}
}

// close accepts no more parts.
func (p *parts) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
}
