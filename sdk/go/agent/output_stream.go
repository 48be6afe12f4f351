package agent

import (
	"context"
	"errors"
	"sync"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

var errHandlerReturned = errors.New("agent: the handler has already returned")

// outputStream holds the flow control state for the output that a job's handler streams with Send.
type outputStream struct {
	mu sync.Mutex
	// creditAdded signals new credit. It is nil until a sender first has to wait for credit. Its
	// capacity is 1.
	creditAdded chan struct{}
	// nextByteOffset is the total size of all parts so far.
	nextByteOffset int64
	// creditBytes is the number of bytes that the handler may still send. Credit is valid only on
	// the connection that granted it, so creditBytes is reset after a reconnect.
	//
	// creditedConnection identifies the connection that granted the credit. It is a copy of the
	// pointer sendQueue.disconnectCh, which changes with each new connection.
	creditBytes        int64
	creditedConnection *chan struct{}
	closed             bool
}

// sendChunk waits for flow control credit and then sends one part of the output. If the agent is
// disconnected, the part is dropped, which leaves a gap in the output.
func (at *attempt) sendChunk(m *wire.Chunk) error {
	m.Job, m.Fence = at.id(), at.fence()
	at.logBuffer.mu.Lock()
	m.PrecedingLogSeq = at.logBuffer.lastLineSeq
	at.logBuffer.mu.Unlock()
	s := &at.outputStream
	for {
		link := at.sendQueue.disconnectCh.Load()
		s.mu.Lock()
		if link != s.creditedConnection {
			s.creditedConnection = link
			s.creditBytes = wire.InitialOutputCredit
		}
		switch {
		case s.closed:
			s.mu.Unlock()
			return errHandlerReturned
		case link == nil || s.creditBytes > 0:
			m.OutputOffset = s.nextByteOffset
			s.nextByteOffset += m.OutputLength()
			s.creditBytes -= m.CreditCost()
			if link != nil && !at.revoked.Load() { // after a reconnect, the part would not count against the new credit
				at.sendQueue.queueControl(wire.Message{Chunk: m})
			}
			s.mu.Unlock()
			return nil
		}
		if s.creditAdded == nil {
			s.creditAdded = make(chan struct{}, 1)
		}
		more := s.creditAdded
		s.mu.Unlock()
		select {
		case <-more:
		case <-*link:
		case <-at.ctx.Done():
			return context.Cause(at.ctx)
		}
	}
}

// cancellationCause implements handlerSink.
func (at *attempt) cancellationCause() error { return context.Cause(at.ctx) }

func (s *outputStream) addCredit(bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.creditBytes += bytes
	chanutil.Notify(s.creditAdded)
}

func (s *outputStream) size() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.nextByteOffset
}

// close makes further sends fail.
func (s *outputStream) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
}
