package cluster

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestTruncateAppend(t *testing.T) {
	t.Parallel()
	entry := func(n int) *raft.Log { return &raft.Log{Data: make([]byte, n)} }
	for _, c := range []struct {
		sizes []int
		want  int
	}{{nil, 0}, {[]int{500}, 1}, {[]int{500, 1}, 1}, {[]int{50, 50}, 2}, {[]int{50, 50, 1}, 2}, {[]int{1, 1, 1}, 3}} {
		req := &raft.AppendEntriesRequest{}
		for _, n := range c.sizes {
			req.Entries = append(req.Entries, entry(n))
		}
		if truncateAppendRequest(req, 100); len(req.Entries) != c.want {
			t.Errorf("sizes %v: got %d entries after truncation, want %d", c.sizes, len(req.Entries), c.want)
		}
	}
}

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
