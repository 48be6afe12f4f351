package transport

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// splittingPipeline sends a large request in parts, and blocks until the follower has responded to
// them. The leader therefore holds at most one such request for each follower, and the follower
// receives one part at a time. Raft gets one response for each of its requests, in order.
type splittingPipeline struct {
	inner     raft.AppendPipeline
	responses chan raft.AppendFuture
	done      chan struct{} // closed by Close
	closeOnce func() error

	partInFlight  atomic.Pointer[raft.AppendEntriesRequest]
	partResponses chan raft.AppendFuture
}

func startSplittingPipeline(inner raft.AppendPipeline) *splittingPipeline {
	p := &splittingPipeline{
		inner:         inner,
		responses:     make(chan raft.AppendFuture),
		done:          make(chan struct{}),
		partResponses: make(chan raft.AppendFuture),
	}
	p.closeOnce = sync.OnceValue(func() error {
		close(p.done)
		return inner.Close()
	})
	go p.routeResponses()
	return p
}

// Consumer implements raft.AppendPipeline.
func (p *splittingPipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

// Close implements raft.AppendPipeline.
func (p *splittingPipeline) Close() error { return p.closeOnce() }

// AppendEntries implements raft.AppendPipeline. A request succeeds only if all of its parts do.
func (p *splittingPipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if entriesInMessage(req.Entries) == len(req.Entries) {
		return p.inner.AppendEntries(req, resp)
	}

	future := &completedAppend{start: time.Now(), req: req, resp: resp}
	for _, part := range splitAppend(req) {
		*resp = raft.AppendEntriesResponse{}
		if err := p.sendPart(part, resp); err != nil {
			return nil, err
		}
		if !resp.Success {
			break
		}
	}

	select {
	case p.responses <- future:
		return future, nil
	case <-p.done:
		return nil, raft.ErrPipelineShutdown
	}
}

// sendPart sends a part and waits for its response, which follows the responses to all earlier requests.
func (p *splittingPipeline) sendPart(part *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	p.partInFlight.Store(part)
	if _, err := p.inner.AppendEntries(part, resp); err != nil {
		return err
	}

	select {
	case f := <-p.partResponses:
		p.partInFlight.Store(nil) // release the entries
		return f.Error()
	case <-p.done:
		return raft.ErrPipelineShutdown
	}
}

// routeResponses passes the response to a part to sendPart, and all other responses to Raft.
func (p *splittingPipeline) routeResponses() {
	for {
		select {
		case future := <-p.inner.Consumer():
			destination := p.responses
			if future.Request() == p.partInFlight.Load() {
				destination = p.partResponses
			}
			select {
			case destination <- future:
			case <-p.done:
				return
			}
		case <-p.done:
			return
		}
	}
}

// completedAppend is the raft.AppendFuture of a request that already has its response.
type completedAppend struct {
	start time.Time
	req   *raft.AppendEntriesRequest
	resp  *raft.AppendEntriesResponse
}

func (*completedAppend) Error() error                            { return nil }
func (f *completedAppend) Start() time.Time                      { return f.start }
func (f *completedAppend) Request() *raft.AppendEntriesRequest   { return f.req }
func (f *completedAppend) Response() *raft.AppendEntriesResponse { return f.resp }
