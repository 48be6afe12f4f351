package raftquirks

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// pipelineCounter counts the pipelines that Raft opens.
type pipelineCounter struct {
	*raft.InmemTransport
	opened atomic.Int32
}

func (c *pipelineCounter) AppendEntriesPipeline(id raft.ServerID, addr raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := c.InmemTransport.AppendEntriesPipeline(id, addr)
	if err != nil {
		return nil, err
	}
	c.opened.Add(1)
	return CloseOnFailure(p), nil
}

// Pipelined requests carry no term history, so fork detection depends on this order.
func TestEachPipelineFollowsAnAcceptedRequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, soleVoter)
		pipelines := &pipelineCounter{InmemTransport: n.local}
		n.transport = pipelines
		n.lead(t)
		var accepting atomic.Bool
		n.replicateTo(t, func(req *raft.AppendEntriesRequest) bool { return IsHeartbeat(req) || accepting.Load() })
		for round := range int32(3) {
			accepting.Store(false)
			time.Sleep(timeout)
			if got := pipelines.opened.Load(); got != round {
				t.Fatalf("got %d pipelines while the follower rejects entries, want %d", got, round)
			}
			accepting.Store(true)
			time.Sleep(5 * timeout)
			if got := pipelines.opened.Load(); got != round+1 {
				t.Fatalf("got %d pipelines after the follower accepted entries, want %d", got, round+1)
			}
		}
	})
}
