package featuretest_test

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

func TestRestoreEndsOpenJobStreams(t *testing.T) {
	runClusterTest(t, func(t *testing.T, c clusterTest) {
		n := c.StartStandalone()
		id := c.submit(n)
		backup, streams := c.backUp(n), map[string]io.Reader{}
		for _, stream := range []string{
			"logs text/event-stream", "logs?follow=true application/x-ndjson", "events text/event-stream",
			"stream text/event-stream", "stream application/octet-stream",
		} {
			path, accept, _ := strings.Cut(stream, " ")
			resp := newRawClient(t, c.Cluster, n).with("Accept", accept).open(http.MethodGet, fmt.Sprintf("/v1/jobs/%d/%s", id, path), "")
			equal(t, resp.StatusCode, http.StatusOK)
			streams[stream] = resp.Body
		}
		succeeds(n.Client.Cluster.Restore(t.Context(), backup, client.RestoreOptions{Unpaused: true}))(t)
		succeeds(n.Client.Jobs.Cancel(t.Context(), id, ""))(t)
		for stream, body := range streams {
			text, err := io.ReadAll(body)
			if !errors.Is(err, io.ErrUnexpectedEOF) && !strings.Contains(string(text), "events_trimmed") {
				t.Errorf("%s: got %q, %v, want an error", stream, text, err)
			}
		}
	})
}

// TestRestoredAttemptIsNotClaimedInAnotherCluster runs a job with the same ID, fencing token and
// agent ID in two clusters, and restores the first cluster's backup into the second cluster. The
// restore must require AllowIDReuse, and the agent's attempt must not be mistaken for the restored
// attempt.
func TestRestoredAttemptIsNotClaimedInAnotherCluster(t *testing.T) {
	runClusterTest(t, func(t *testing.T, c clusterTest) {
		var agentLog testenv.LogBuffer
		release := make(chan struct{})
		runInNewCluster := func(payload string) (*simtest.Node, *job.Job) {
			n := c.StartStandalone()
			settle()
			c.startHoldingAgent(agent.Config{ID: "a", Log: slog.New(slog.NewTextHandler(&agentLog, nil))}, release)
			// A fencing token is a log index, and the number of entries that a new cluster writes varies.
			for i := 0; succeeds(n.Client.Cluster.Get(t.Context()))(t).Applied < 20; i++ {
				mustSucceed(t, n.Client.Queues.Pause(t.Context(), "padding-"+strconv.Itoa(i), ""))
			}
			j := succeeds(n.Client.Submit(t.Context(), api.Submission{Type: "hold", MaxAttempts: 1, Payload: payload}))(t)
			return n, c.awaitJobState(n, j.ID, job.Running)
		}
		first, original := runInNewCluster("first")
		backup := c.backUp(first)
		first.Crash()
		second, other := runInNewCluster("second")
		equal(t, other.ID, original.ID)
		equal(t, other.Fence, original.Fence)

		_, err := second.Client.Cluster.Restore(t.Context(), backup, client.RestoreOptions{Unpaused: true})
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != "backup_unrelated" {
			t.Fatalf("Restore() = %v, want backup_unrelated", err)
		}
		wantErrorText(t, err, "--allow-id-reuse", rebuildSteps)
		equal(t, string(c.awaitJobState(second, other.ID, job.Running).Payload), `"second"`)

		succeeds(second.Client.Cluster.Restore(t.Context(), backup, client.RestoreOptions{Unpaused: true, AllowIDReuse: true}))(t)
		close(release)
		equal(t, c.awaitJobState(second, original.ID, job.Failed).Error.Kind, "lost")
		equal(t, agentLog.Count("(replaced)"), 0)
	})
}
