package raftquirks

import (
	"sync"

	"github.com/hashicorp/raft"
)

// selfClosingPipeline wraps Raft's pipeline and closes it after the first unsuccessful response.
// Raft stops reading responses at that point. If the pipeline stayed open, the sending goroutine
// would block forever. Raft's shutdown would then hang, because it waits for that goroutine.
type selfClosingPipeline struct {
	raft.AppendPipeline
	hold      func(raft.AppendFuture) error
	responses chan raft.AppendFuture // unbuffered; preserves the order of the responses
	done      chan struct{}          // closed by Close
	closeOnce func() error
}

// CloseOnFailure returns a pipeline that closes inner after its first unsuccessful response.
func CloseOnFailure(inner raft.AppendPipeline) raft.AppendPipeline {
	return HoldResponses(inner, func(raft.AppendFuture) error { return nil })
}

// HoldResponses is like [CloseOnFailure], but Raft receives each response only after hold has returned
// for it. If hold returns an error, the pipeline drops the response and closes.
func HoldResponses(inner raft.AppendPipeline, hold func(raft.AppendFuture) error) raft.AppendPipeline {
	p := &selfClosingPipeline{AppendPipeline: inner, hold: hold, responses: make(chan raft.AppendFuture), done: make(chan struct{})}
	p.closeOnce = sync.OnceValue(func() error {
		close(p.done)
		return inner.Close()
	})
	go p.forwardResponses()
	return p
}

// Consumer implements raft.AppendPipeline.
func (p *selfClosingPipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

// Close implements raft.AppendPipeline.
func (p *selfClosingPipeline) Close() error { return p.closeOnce() }

// forwardResponses passes responses to Raft. Raft stops reading after a response that is
// unsuccessful or has a newer term. After such a response, forwardResponses closes the pipeline.
func (p *selfClosingPipeline) forwardResponses() {
	for {
		select {
		case <-p.done:
			return
		case future := <-p.AppendPipeline.Consumer():
			if p.hold(future) != nil {
				_ = p.closeOnce()
				return
			}

			failed := future.Error() != nil || !future.Response().Success || future.Response().Term > future.Request().Term
			select {
			case <-p.done:
				return
			case p.responses <- future:
			}
			if failed {
				_ = p.closeOnce()
				return
			}
		}
	}
}
