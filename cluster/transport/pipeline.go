package transport

import (
	"sync"

	"github.com/hashicorp/raft"
)

// selfClosingPipeline is raft's, and ends by itself. Raft takes no more answers after the first one
// that is not a success: nobody reads what comes after it, so its sender would wait for
// room for ever, and raft for its sender when it shuts down.
type selfClosingPipeline struct {
	raft.AppendPipeline
	responses chan raft.AppendFuture // no capacity: the order is the other node's
	done      chan struct{}          // closed by Close
	closeOnce func() error
}

func newPipeline(inner raft.AppendPipeline) *selfClosingPipeline {
	p := &selfClosingPipeline{AppendPipeline: inner, responses: make(chan raft.AppendFuture), done: make(chan struct{})}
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

// forwardResponses hands answers on, up to the last one that raft takes.
func (p *selfClosingPipeline) forwardResponses() {
	for {
		select {
		case <-p.done:
			return
		case f := <-p.AppendPipeline.Consumer():
			select {
			case <-p.done:
				return
			case p.responses <- f:
			}
			if r := f.Response(); !r.Success || r.Term > f.Request().Term {
				_ = p.closeOnce()
				return
			}
		}
	}
}
