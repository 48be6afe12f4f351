package transport

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/cluster/internal/transporttest"
)

// sendEntriesUntilError uses a pipeline as Raft does: one goroutine sends entries, and another
// reads responses until one is unsuccessful. The returned channel receives the error that stopped
// the sender.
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
		}
	}()
	return ended
}

// TestPipelineNeverBlocksShutdown checks that no request or pipeline blocks forever, which would
// prevent Raft from shutting down.
func TestPipelineNeverBlocksShutdown(t *testing.T) {
	failures := map[string]*raft.AppendEntriesResponse{
		"newer term":                {Term: 2},
		"rejection":                 {Term: 1},
		"success with a newer term": {Term: 2, Success: true},
	}
	for name, failure := range failures {
		runSynctest(t, name+" closes the pipeline", func(t *testing.T) {
			var p network
			other, leader := p.transport(t, "n1", nil), p.transport(t, "n2", nil)
			go func() {
				for n := 0; other.ctx.Err() == nil; n++ {
					select {
					case rpc := <-other.Consumer():
						r := raft.AppendEntriesResponse{Term: 1, Success: true}
						if n >= 20 {
							r = *failure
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
				t.Error("the sender is still blocked after an hour")
			}
		})
	}

	asks := map[string]func(t *Transport) error{
		"entries": func(t *Transport) error {
			return t.AppendEntries("n1", "n1", &raft.AppendEntriesRequest{RPCHeader: transporttest.RPCHeader("n2"), Term: 1, PrevLogEntry: 1}, &raft.AppendEntriesResponse{})
		},
		"heartbeat": func(t *Transport) error {
			return t.AppendEntries("n1", "n1", &raft.AppendEntriesRequest{RPCHeader: transporttest.RPCHeader("n2"), Term: 1}, &raft.AppendEntriesResponse{})
		},
		"vote": func(t *Transport) error {
			return t.RequestVote("n1", "n1", &raft.RequestVoteRequest{RPCHeader: transporttest.RPCHeader("n2")}, &raft.RequestVoteResponse{})
		},
		"leadership transfer": func(t *Transport) error {
			return t.TimeoutNow("n1", "n1", &raft.TimeoutNowRequest{RPCHeader: transporttest.RPCHeader("n2")}, &raft.TimeoutNowResponse{})
		},
		"pipeline": func(t *Transport) error {
			pipe, err := t.AppendEntriesPipeline("n1", "n1")
			if err != nil {
				return err
			}
			defer pipe.Close()
			return <-sendEntriesUntilError(pipe)
		},
	}
	for name, ask := range asks {
		runSynctest(t, name+" to an unresponsive node is aborted at shutdown", func(t *testing.T) {
			var p network
			p.listen(t, "n1") // never accepts or responds
			caller := p.transport(t, "n2", nil)
			start := time.Now()
			time.AfterFunc(time.Second, caller.AbortOutboundAndSnapshots)
			if err := ask(caller); err == nil {
				t.Error("a request to an unresponsive node succeeded")
			}
			if took := time.Since(start); took > time.Second {
				t.Errorf("the request took %s, want it aborted after 1s", took)
			}
			if err := ask(caller); err == nil {
				t.Error("a request succeeded after the abort")
			}
			if took := time.Since(start); took > time.Second {
				t.Errorf("a request after the abort returned at %s, want it to fail immediately", took)
			}
			synctest.Wait()
		})
	}

	runSynctest(t, "blocked dial is aborted at shutdown", func(t *testing.T) {
		var p network
		caller := p.transport(t, "n2", func(cfg *Config) {
			cfg.Dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
				<-ctx.Done()
				return nil, errors.New("dial cancelled")
			}
		})
		start := time.Now()
		time.AfterFunc(time.Second, caller.AbortOutboundAndSnapshots)
		if err := asks["vote"](caller); err == nil || time.Since(start) > time.Second {
			t.Errorf("got %v after %s, want an error after 1s", err, time.Since(start))
		}
	})
}
