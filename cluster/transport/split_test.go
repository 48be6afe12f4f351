package transport

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/cluster/internal/transporttest"
)

func TestLargeAppendReachesASlowFollowerInParts(t *testing.T) {
	testAppendInParts(t, func(leader *Transport, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
		return leader.AppendEntries("n1", "n1", req, resp)
	})
}

func TestLargePipelinedAppendIsSentInParts(t *testing.T) {
	testAppendInParts(t, func(leader *Transport, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
		pipe, err := leader.AppendEntriesPipeline("n1", "n1")
		if err != nil {
			return err
		}
		defer pipe.Close()
		if _, err := pipe.AppendEntries(req, resp); err != nil {
			return err
		}
		returned := time.Now()
		f := <-pipe.Consumer()
		if time.Since(returned) > 0 {
			return errors.New("the pipeline let Raft read more entries while a large request was in flight")
		}
		if f.Request() != req || f.Response() != resp {
			return errors.New("the future does not belong to Raft's request")
		}
		return f.Error()
	})
}

func TestPipelineKeepsTheOrderOfSmallAndLargeRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p network
		follower, leader := p.transport(t, "n1", nil), p.transport(t, "n2", nil)
		go func() {
			for {
				select {
				case rpc := <-follower.Consumer():
					rpc.Respond(&raft.AppendEntriesResponse{Term: 1, Success: true}, nil)
				case <-follower.ctx.Done():
					return
				}
			}
		}()
		pipe, err := leader.AppendEntriesPipeline("n1", "n1")
		if err != nil {
			t.Fatal(err)
		}
		defer pipe.Close()
		var requests []*raft.AppendEntriesRequest
		for _, size := range []int{1, 1, maxAppendBytes, maxAppendBytes, 1} {
			entries := []*raft.Log{{Data: make([]byte, size)}, {Data: []byte{0}}}
			requests = append(requests, &raft.AppendEntriesRequest{RPCHeader: transporttest.RPCHeader("n2"), Term: 1, Entries: entries})
		}
		go func() {
			for _, req := range requests {
				if _, err := pipe.AppendEntries(req, new(raft.AppendEntriesResponse)); err != nil {
					t.Error(err)
				}
			}
		}()
		for i, req := range requests {
			if f := <-pipe.Consumer(); f.Error() != nil || f.Request() != req {
				t.Errorf("response %d is out of order or failed: %v", i, f.Error())
			}
		}
	})
}

func testAppendInParts(t *testing.T, send func(*Transport, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error) {
	t.Helper()
	type part struct{ prevIndex, prevTerm, lastIndex, commitIndex uint64 }
	parts := []part{{10, 1, 11, 10}, {11, 2, 13, 10}, {13, 4, 14, 20}}
	accepted := raft.AppendEntriesResponse{Term: 5, Success: true}
	cases := map[string]struct {
		secondResponse raft.AppendEntriesResponse
		secondErr      error
		want           []part
	}{
		"success":    {accepted, nil, parts},
		"rejection":  {raft.AppendEntriesResponse{Term: 5}, nil, parts[:2]},
		"newer term": {raft.AppendEntriesResponse{Term: 6}, nil, parts[:2]},
		"error":      {raft.AppendEntriesResponse{}, errors.New("forked log"), parts[:2]},
	}
	for name, c := range cases {
		runSynctest(t, name, func(t *testing.T) {
			var p network
			follower, leader := p.transport(t, "n1", nil), p.transport(t, "n2", nil)
			received := make(chan []part, 1)
			go func() {
				var got []part
				for i := range c.want {
					rpc := <-follower.Consumer()
					r, _ := rpc.Command.(*raft.AppendEntriesRequest)
					got = append(got, part{r.PrevLogEntry, r.PrevLogTerm, r.Entries[len(r.Entries)-1].Index, r.LeaderCommitIndex})
					time.Sleep(time.Duration(len(r.Entries)) * rpcTimeout / 3)
					if i == 1 {
						rpc.Respond(&c.secondResponse, c.secondErr)
					} else {
						rpc.Respond(&accepted, nil)
					}
				}
				received <- got
			}()

			data := make([]byte, maxAppendBytes+1)
			req := &raft.AppendEntriesRequest{
				RPCHeader: transporttest.RPCHeader("n2"), Term: 5, PrevLogEntry: 10, PrevLogTerm: 1, LeaderCommitIndex: 20,
				Entries: []*raft.Log{
					{Index: 11, Term: 2, Data: data},
					{Index: 12, Term: 3, Data: data[:maxAppendBytes-1]},
					{Index: 13, Term: 4, Data: data[:1]},
					{Index: 14, Term: 5, Data: data[:1]},
				},
			}
			var resp raft.AppendEntriesResponse
			err := send(leader, req, &resp)
			if (err == nil) != (c.secondErr == nil) || resp.Success != c.secondResponse.Success || resp.Term != c.secondResponse.Term {
				t.Fatalf("AppendEntries = %+v, %v; want %+v, %v", resp, err, c.secondResponse, c.secondErr)
			}
			if got := <-received; !slices.Equal(got, c.want) {
				t.Errorf("the follower received %+v, want %+v", got, c.want)
			}
			if len(req.Entries) != 4 || req.PrevLogEntry != 10 || req.LeaderCommitIndex != 20 {
				t.Error("Raft's request was modified")
			}
		})
	}
}
