package featuretest_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func issueWatchToken(t *testing.T, raw rawClient, id job.ID) (w api.WatchToken) {
	t.Helper()
	mustSucceed(t, json.Unmarshal([]byte(raw.want(http.MethodPost, "/v1/watch-tokens", fmt.Sprintf(`{"job":%d}`, id), http.StatusCreated, "")), &w))
	return w
}

// holdWatchStream opens the stream of a pending job. The returned function checks that the stream ends.
func holdWatchStream(t *testing.T, raw rawClient, w api.WatchToken) (wantClosed func(within time.Duration)) {
	t.Helper()
	resp := raw.open(http.MethodGet, "/v1/watch?token="+w.Token, "")
	return func(within time.Duration) {
		t.Helper()
		start := time.Now()
		if text, _ := io.ReadAll(resp.Body); time.Since(start) > within || !strings.Contains(string(text), "pending") {
			t.Errorf("the stream closed after %s with %q, want the job's state and at most %s", time.Since(start), text, within)
		}
	}
}

func TestRevokedWatchTokenStopsOnEveryNode(t *testing.T) {
	runClusterTest(t, func(t *testing.T, c clusterTest) {
		c.Start(3)
		others := c.Followers()
		leader, follower, isolated := newRawClient(t, c.Cluster, c.Leader()), newRawClient(t, c.Cluster, others[0]), newRawClient(t, c.Cluster, others[1])
		id := c.submit(c.Leader())
		others[1].Isolate()
		w := issueWatchToken(t, follower, id)
		c.Net.Heal() // the node must catch up instead of rejecting the token
		onIsolated, onFollower, onLeader := holdWatchStream(t, isolated, w), holdWatchStream(t, follower, w), holdWatchStream(t, leader, w)

		others[1].Isolate()
		leader.want(http.MethodDelete, "/v1/watch-tokens/"+w.ID, "", http.StatusNoContent, "")
		onLeader(time.Second)
		onFollower(time.Second)
		onIsolated(5 * time.Second)
		for _, query := range []string{"", "&consistency=stale"} {
			if _, text := isolated.do(http.MethodGet, "/v1/watch?token="+w.Token+query, ""); strings.Contains(text, "pending") {
				t.Errorf("an isolated node accepted a revoked token: %s", text)
			}
		}
		follower.want(http.MethodGet, "/v1/watch?token="+w.Token, "", http.StatusUnauthorized, "")
	})
}

func TestRestoreInvalidatesWatchTokens(t *testing.T) {
	runClusterTest(t, func(t *testing.T, c clusterTest) {
		n := c.StartStandalone()
		raw, id := newRawClient(t, c.Cluster, n), c.submit(n)
		for range 2 { // a token that is issued after a restore works
			w := issueWatchToken(t, raw, id)
			wantClosed := holdWatchStream(t, raw, w)
			succeeds(n.Client.Cluster.Restore(t.Context(), c.backUp(n), client.RestoreOptions{Unpaused: true}))(t)
			wantClosed(time.Second)
			raw.want(http.MethodGet, "/v1/watch?token="+w.Token, "", http.StatusUnauthorized, "")
		}
	})
}

func TestWatchTokenIsNeverRecorded(t *testing.T) {
	runClusterTest(t, func(t *testing.T, c clusterTest) {
		n := newCanaryNode(t, c.Cluster, "")
		id := n.submit("a")
		succeeds(n.Jobs.Cancel(t.Context(), id, ""))(t)
		w := issueWatchToken(t, n.raw.with("Orrery-Request-Id", "1"), id)
		n.node.Crash()
		n.node.Start()
		n.raw.want(http.MethodGet, "/v1/watch?token="+w.Token, "", http.StatusOK, "cancelled")
		n.raw.with("Authorization", "Bearer "+w.Token).want(http.MethodGet, "/v1/jobs/"+w.Token, "", http.StatusUnauthorized, "")
		recorded := n.raw.want(http.MethodDelete, "/v1/watch-tokens/"+w.Token, "", http.StatusBadRequest, "") +
			n.raw.want(http.MethodGet, "/v1/audit", "", http.StatusOK, "denied") + n.node.Log.String()
		if strings.Contains(recorded, w.Token) {
			t.Errorf("the token appears in:\n%s", recorded)
		}
	})
}
