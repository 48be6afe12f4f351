package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// readinessProbeTimeout bounds the question whether nodes are ready.
const readinessProbeTimeout = time.Second

// closeIfUnresponsive ends a session whose heartbeats are not answered. While the cluster has no leader it stays: no other node
// could welcome the agent, and this one still brings it calls.
func (s *session) closeIfUnresponsive(ctx context.Context) {
	for pause := minReconnectBackoff; s.heartbeatAckOverdue.Load() && s.agent.isLeaderless(ctx); pause = nextReconnectBackoff(pause) {
		select {
		case <-s.ended:
			return
		case <-time.After(pause):
		}
	}
	if s.heartbeatAckOverdue.Load() {
		s.fail(errors.New("the node does not answer heartbeats"))
	}
}

// probeLeaderless reports whether a node says that there is no leader, and none that it is ready.
func (a *Agent) probeLeaderless(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, readinessProbeTimeout)
	defer cancel()
	var ready, leaderless atomic.Bool
	var probes sync.WaitGroup
	for _, addr := range a.nodeAddrs.list() {
		probes.Go(func() {
			switch status, code := a.probeReadiness(ctx, addr); {
			case status == http.StatusOK:
				ready.Store(true)
				cancel()
			case code == job.ErrNotLeader.Code:
				leaderless.Store(true)
			}
		})
	}
	probes.Wait()
	return leaderless.Load() && !ready.Load()
}

// probeReadiness returns the status of a node's /readyz, 0 without an answer, and the code of its problem.
func (a *Agent) probeReadiness(ctx context.Context, addr string) (status int, code string) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, addr+"/readyz", nil)
	if err != nil {
		return 0, ""
	}
	req.Close = true // thousands of agents may ask
	resp, err := cmp.Or(a.cfg.HTTP, http.DefaultClient).Do(req)
	if err != nil {
		return 0, ""
	}
	defer resp.Body.Close()
	var problem struct{ Code string }
	_ = json.NewDecoder(io.LimitReader(resp.Body, 4<<10)).Decode(&problem) // a proxy's answer has none
	return resp.StatusCode, problem.Code
}
