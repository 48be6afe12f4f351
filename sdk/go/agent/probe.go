package agent

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

const (
	// readinessProbeTimeout limits the time spent probing the nodes' readiness.
	readinessProbeTimeout = time.Second
	// slowerProbeWait is how long the other probes continue after one has found a ready node.
	slowerProbeWait = 200 * time.Millisecond
)

// closeIfUnresponsive closes a session whose heartbeats are not being acknowledged, so that the
// agent can try another node.
//
// While the cluster has no leader, closeIfUnresponsive waits and keeps the session open. Closing
// the session would not help, because no other node could accept the agent. An open session also
// lets the current node keep delivering calls.
func (s *session) closeIfUnresponsive(ctx context.Context) {
	pause := minReconnectBackoff
	for s.heartbeatAckOverdue.Load() && s.agent.isLeaderless(ctx) {
		if chanutil.WaitTimeout(s.ended, pause) {
			return
		}
		pause = s.agent.nextReconnectBackoff(pause)
	}

	if s.heartbeatAckOverdue.Load() {
		s.fail(errors.New("the node is not acknowledging heartbeats"))
	} else {
		s.agent.nodeAddrs.prefer(nil)
	}
}

// probeLeaderless reports whether the cluster appears to have no leader. It probes every known
// node. The result is true if no node is ready and at least one node responds that there is no
// leader.
//
// The ready addresses become the next ones to try. The rest of the lease is too short for a connection
// that times out, and the list may contain the failed node under a second address.
func (a *Agent) probeLeaderless(ctx context.Context) bool {
	ready, leaderless := a.probeAll(ctx, a.nodeAddrs.all())
	a.nodeAddrs.prefer(ready)
	return leaderless && len(ready) == 0
}

// probeAll probes addrs concurrently. It returns those that are ready, in their original order, and
// whether any reported that there is no leader.
func (a *Agent) probeAll(ctx context.Context, addrs []string) (ready []string, leaderless bool) {
	ctx, cancel := context.WithTimeout(ctx, readinessProbeTimeout)
	defer cancel()

	statuses, codes := make([]int, len(addrs)), make([]string, len(addrs))
	var probes sync.WaitGroup
	for i, addr := range addrs {
		probes.Go(func() {
			statuses[i], codes[i] = a.probeReadiness(ctx, addr)
			if statuses[i] == http.StatusOK {
				time.AfterFunc(slowerProbeWait, cancel)
			}
		})
	}
	probes.Wait()

	for i, addr := range addrs {
		if statuses[i] == http.StatusOK {
			ready = append(ready, addr)
		}
	}
	return ready, slices.Contains(codes, job.ErrNotLeader.Code)
}

// probeReadiness requests a node's /readyz and returns the HTTP status and error code. The status
// is 0 if the request fails.
func (a *Agent) probeReadiness(ctx context.Context, addr string) (status int, code string) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, addr+"/readyz", nil)
	if err != nil {
		return 0, ""
	}
	req.Close = true // don't keep the connection alive; thousands of agents may be probing this node
	resp, err := a.httpClient().Do(req)
	if err != nil {
		return 0, ""
	}
	defer resp.Body.Close()

	var problem struct{ Code string }
	_ = json.NewDecoder(io.LimitReader(resp.Body, 4<<10)).Decode(&problem) // a proxy's response may not be JSON
	return resp.StatusCode, problem.Code
}
