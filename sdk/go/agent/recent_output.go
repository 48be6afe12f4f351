package agent

import "github.com/orrery-io/orrery/internal/shared/wire"

// recentOutput holds an attempt's latest chunks, which the agent resends after it reconnects. They fit in the
// credit of a new connection.
type recentOutput struct {
	chunks     []*wire.Chunk
	creditCost int64
}

func (r *recentOutput) add(chunk *wire.Chunk) {
	r.chunks = append(r.chunks, chunk)
	r.creditCost += chunk.CreditCost()
	for r.creditCost > wire.InitialOutputCredit && len(r.chunks) > 1 {
		r.creditCost -= r.chunks[0].CreditCost()
		r.chunks[0] = nil
		r.chunks = r.chunks[1:]
	}
}

// startSending starts the send queue's session, whose first messages are the attempts' recent output.
// The caller holds e.mu.
func (e *executor) startSending() {
	results := e.markAllForResend()

	// No handler may send until its recent output is queued. The node would take that output for duplicates if
	// a later chunk overtook it.
	var streams []*outputStream
	var resent []wire.Message
	e.forEachAttempt(func(at *attempt) {
		if at.revoked.Load() {
			return
		}
		stream := &at.outputStream
		stream.mu.Lock()
		streams = append(streams, stream)
		for _, chunk := range stream.recent.chunks {
			resent = append(resent, wire.Message{Chunk: chunk})
		}
	})

	e.sendQueue.startSession(results, resent...)

	for _, stream := range streams {
		stream.creditedConnection = e.sendQueue.disconnectCh.Load()
		stream.creditBytes = wire.InitialOutputCredit - stream.recent.creditCost
		stream.mu.Unlock()
	}
}
