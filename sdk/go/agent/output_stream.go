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
	recent             recentOutput
	closed             bool
}

// sendChunk waits for flow control credit and then sends one part of the output. If the agent is
// disconnected, the part is only added to the recent output.
func (at *attempt) sendChunk(chunk *wire.Chunk) error {
	if at.steps.repeatsKeptOutput(at.ctx) {
		return nil
	}

	chunk.Job, chunk.Fence = at.id(), at.fence()
	at.logBuffer.mu.Lock()
	chunk.PrecedingLogSeq = at.logBuffer.lastLineSeq
	at.logBuffer.mu.Unlock()

	stream := &at.outputStream
	for {
		stream.mu.Lock()
		conn := at.sendQueue.disconnectCh.Load()
		if conn != stream.creditedConnection {
			stream.creditedConnection = conn
			stream.creditBytes = wire.InitialOutputCredit
		}

		switch {
		case stream.closed:
			stream.mu.Unlock()
			return errHandlerReturned
		case conn == nil || stream.creditBytes > 0:
			chunk.OutputOffset = stream.nextByteOffset
			stream.nextByteOffset += chunk.OutputLength()
			stream.creditBytes -= chunk.CreditCost()
			stream.recent.add(chunk)
			if conn != nil && !at.revoked.Load() { // after a reconnect, the part would not count against the new credit
				at.sendQueue.queueControl(wire.Message{Chunk: chunk})
			}
			stream.mu.Unlock()
			return nil
		}

		if stream.creditAdded == nil {
			stream.creditAdded = make(chan struct{}, 1)
		}
		creditAdded := stream.creditAdded
		stream.mu.Unlock()

		select {
		case <-creditAdded:
		case <-*conn:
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
