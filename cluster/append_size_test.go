package cluster

import (
	"testing"

	"github.com/hashicorp/raft"
)

type countingPipeline struct {
	raft.AppendPipeline
	sent int
}

func (p *countingPipeline) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.sent++
	return nil, nil
}

func TestPipelineDropsMostIdleAppends(t *testing.T) {
	t.Parallel()
	p := new(limitedPipeline)
	for _, c := range []struct {
		name        string
		req         raft.AppendEntriesRequest
		times, want int
	}{
		{"entries", raft.AppendEntriesRequest{Entries: []*raft.Log{{}}}, 3, 3},
		{"a new commit index", raft.AppendEntriesRequest{LeaderCommitIndex: 3}, 1, 1},
		{"nothing new", raft.AppendEntriesRequest{LeaderCommitIndex: 3}, 16, 2},
	} {
		network := new(countingPipeline)
		p.AppendPipeline = network
		for range c.times {
			_, _ = p.AppendEntries(&c.req, nil)
		}
		if network.sent != c.want {
			t.Errorf("sent %d of %d requests with %s, want %d", network.sent, c.times, c.name, c.want)
		}
	}
}
