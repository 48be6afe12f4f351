package featuretest

import (
	"context"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// TestJobStreamReportsMissingTail reads the stream of a job whose output is no longer available.
func TestJobStreamReportsMissingTail(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		id := a.submitJob()
		a.propose(&command.FinishAttempt{Job: id, Fence: a.dispatchJob(id), NextState: job.Completed, Outcome: job.OutcomeCompleted, OutputBytes: 500})
		for _, tt := range []struct{ after, want string }{
			{"", `"missing":500`},
			{"1.0.200", `"missing":300`},
		} {
			got := a.sendRequest("GET", "/v1/jobs/1/stream", "", "Last-Event-ID", tt.after)
			if got.status != 200 || !strings.Contains(string(got.body), tt.want) {
				t.Errorf("after %q: %d %s, want %s", tt.after, got.status, got.body, tt.want)
			}
		}
	})
}

// busyHub rejects the first stream as a full link does.
type busyHub struct {
	localHub
	hasRejectedFirstStream bool
}

func (h *busyHub) StreamOutput(_ context.Context, _ string, _ agentconn.OutputOptions, each func(*wire.Chunk) error) error {
	if !h.hasRejectedFirstStream {
		h.hasRejectedFirstStream = true
		return job.Errorf(job.Overloaded, "node_overloaded", "too many streams")
	}
	return each(&wire.Chunk{Bytes: []byte("all of it")})
}

// TestJobStreamRetriesBusyNode checks that a stream is retried if the node that has the output is
// temporarily at its stream limit.
func TestJobStreamRetriesBusyNode(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.reconfigure(func(c *httpapi.Config) { c.Hub = &busyHub{localHub: localHub{a.hub}} })
		id := a.submitJob()
		a.propose(&command.FinishAttempt{Job: id, Fence: a.dispatchJob(id), NextState: job.Completed, Outcome: job.OutcomeCompleted, OutputBytes: 9})
		if got := a.sendRequest("GET", "/v1/jobs/1/stream", "", "Accept", rest.MediaBinary); string(got.body) != "all of it" {
			t.Errorf("got %d %s, want the complete output", got.status, got.body)
		}
	})
}
