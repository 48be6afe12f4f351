package transport

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/cluster/transport/transporttest"
)

// sendEntriesUntilError sends entries through a pipeline as raft does: one goroutine sends, and
// another takes answers until one of them isn't a success. It returns what ended the
// sending, once.
func sendEntriesUntilError(p raft.AppendPipeline) <-chan error {
	ended, stop := make(chan error, 1), make(chan struct{})
	go func() {
		for {
			select {
			case <-stop:
				return
			case f := <-p.Consumer():
				if r := f.Response(); !r.Success || r.Term > f.Request().Term {
					return
				}
			}
		}
	}()
	go func() {
		defer close(stop)
		for {
			if _, err := p.AppendEntries(&raft.AppendEntriesRequest{RPCHeader: transporttest.RPCHeader("n2"), Term: 1}, &raft.AppendEntriesResponse{}); err != nil {
				ended <- err
				return
			}
			time.Sleep(time.Millisecond)
		}
	}()
	return ended
}

// TestPipelineNeverBlocksShutdown shows that nobody waits for ever in a pipeline: raft would not stop.
func TestPipelineNeverBlocksShutdown(t *testing.T) {
	refusals := map[string]*raft.AppendEntriesResponse{
		"a newer term":           {Term: 2},
		"a refusal":              {Term: 1},
		"a success and new term": {Term: 2, Success: true},
	}
	for name, refusal := range refusals {
		runSynctest(t, name+" ends it", func(t *testing.T) {
			var p network
			other, leader := p.transport(t, "n1", nil), p.transport(t, "n2", nil)
			go func() {
				for n := 0; other.ctx.Err() == nil; n++ {
					select {
					case rpc := <-other.Consumer():
						r := raft.AppendEntriesResponse{Term: 1, Success: true}
						if n >= 20 {
							r = *refusal
						}
						rpc.Respond(&r, nil)
					case <-other.ctx.Done():
					}
				}
			}()
			pipe, err := leader.AppendEntriesPipeline("n1", "n1")
			if err != nil {
				t.Fatal(err)
			}
			defer pipe.Close()
			select {
			case <-sendEntriesUntilError(pipe):
			case <-time.After(time.Hour):
				t.Error("whoever sends entries to a node that follows another leader waits for ever")
			}
		})
	}

	// silent has a listener that takes connections and never answers.
	silent := func(t *testing.T, p *network) {
		l := p.Listen("n1")
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				go func() { _, _ = c.Read(make([]byte, 1)) }()
			}
		}()
		t.Cleanup(func() { l.Close(); l.CloseAcceptedConns() })
	}
	asks := map[string]func(t *Transport) error{
		"entries": func(t *Transport) error {
			return t.AppendEntries("n1", "n1", &raft.AppendEntriesRequest{RPCHeader: transporttest.RPCHeader("n2"), Term: 1, PrevLogEntry: 1}, &raft.AppendEntriesResponse{})
		},
		"a heartbeat": func(t *Transport) error {
			return t.AppendEntries("n1", "n1", &raft.AppendEntriesRequest{RPCHeader: transporttest.RPCHeader("n2"), Term: 1}, &raft.AppendEntriesResponse{})
		},
		"a vote": func(t *Transport) error {
			return t.RequestVote("n1", "n1", &raft.RequestVoteRequest{RPCHeader: transporttest.RPCHeader("n2")}, &raft.RequestVoteResponse{})
		},
		"a transfer": func(t *Transport) error {
			return t.TimeoutNow("n1", "n1", &raft.TimeoutNowRequest{RPCHeader: transporttest.RPCHeader("n2")}, &raft.TimeoutNowResponse{})
		},
		"a pipeline": func(t *Transport) error {
			pipe, err := t.AppendEntriesPipeline("n1", "n1")
			if err != nil {
				return err
			}
			defer pipe.Close()
			return <-sendEntriesUntilError(pipe)
		},
	}
	for name, ask := range asks {
		runSynctest(t, name+" to a silent node ends when the node stops", func(t *testing.T) {
			var p network
			silent(t, &p)
			caller := p.transport(t, "n2", nil)
			start := time.Now()
			time.AfterFunc(time.Second, caller.AbortOutboundAndSnapshots)
			if err := ask(caller); err == nil {
				t.Error("an answer of nobody")
			}
			if took := time.Since(start); took > time.Second {
				t.Errorf("it took %s", took)
			}
			if err := ask(caller); err == nil {
				t.Error("an answer of nobody")
			}
			if took := time.Since(start); took > time.Second {
				t.Errorf("after the interruption it took %s", took)
			}
			synctest.Wait()
		})
	}

	runSynctest(t, "a connection that can't be made ends when the node stops", func(t *testing.T) {
		var p network
		caller := p.transport(t, "n2", func(cfg *Config) {
			cfg.Dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
				<-ctx.Done()
				return nil, errors.New("nothing comes back")
			}
		})
		start := time.Now()
		time.AfterFunc(time.Second, caller.AbortOutboundAndSnapshots)
		if err := asks["a vote"](caller); err == nil || time.Since(start) > time.Second {
			t.Errorf("%v after %s", err, time.Since(start))
		}
	})
}
