package featuretest

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// TestJobActionsIfMatch checks that a job action with an If-Match header takes effect only if the
// job has the revision in that header.
func TestJobActionsIfMatch(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		id := a.submitJob()
		path := "/v1/jobs/" + id.String()
		tag := a.get(path).wantStatus(200).header.Get("ETag")
		rev, _ := rest.ParseETag(tag)
		other := fmt.Sprintf(`"%d"`, rev+1)

		p := a.post(path+"/cancel", "", "If-Match", other)
		problem := p.wantProblem(412, "precondition_failed")
		if got, ok := rest.ParseETag(p.header.Get("ETag")); !ok || got != rev || !strings.Contains(problem.Detail, fmt.Sprint(rev)) {
			t.Errorf("got ETag %s and problem %+v, want the current revision in both", p.header.Get("ETag"), problem)
		}
		if j := a.get(path).wantStatus(200).job(); j.State != job.Pending {
			t.Errorf("got state %s, want pending", j.State)
		}
		a.post(path+"/promote", "", "If-Match", other).wantProblem(412, "precondition_failed")
		a.post(path+"/promote", "", "If-Match", tag).wantProblem(409, "wrong_state")
		a.post(path+"/cancel", "", "If-Match", "7").wantProblem(400, "invalid_header")
		a.post(path+"/cancel", "", "If-Match", `"0"`).wantProblem(400, "invalid_header")
		a.post(path+"/cancel", "", "If-None-Match", "*").wantProblem(400, "invalid_header")
		a.post("/v1/jobs/999/cancel", "", "If-Match", "*").wantProblem(404, "job_not_found")

		r := a.post(path+"/cancel", `{"reason":"no"}`, "If-Match", tag, "Orrery-Request-Id", "a").wantStatus(200)
		a.post(path+"/cancel", `{"reason":"no"}`, "If-Match", tag, "Orrery-Request-Id", "a").wantStatus(200)
		a.post(path+"/retry", "", "If-Match", tag).wantProblem(412, "precondition_failed")
		if again := a.post(path+"/retry", "", "If-Match", r.header.Get("ETag")).wantStatus(200).job(); again.State != job.Pending {
			t.Errorf("got state %s, want pending", again.State)
		}
		a.post(path+"/cancel", "", "If-Match", "*").wantStatus(200)
	})
}

func TestPreconditionsOfNamedResources(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		for path, body := range map[string]string{
			"/v1/types/t":      `{}`,
			"/v1/identities/i": `{}`,
			"/v1/workflows/w":  `{"workflow":"w","steps":[{"wait":"go"}]}`,
			"/v1/schedules/s":  nightlyScheduleJSON,
		} {
			a.put(path, body, "If-Match", "*").wantProblem(412, "precondition_failed")
			if got := a.put(path, body, "If-None-Match", "*").wantStatus(201).header.Get("Location"); got != path {
				t.Errorf("got Location %q, want %s", got, path)
			}
			a.put(path, body, "If-None-Match", "*").wantProblem(412, "precondition_failed")
			current := a.put(path, body, "If-Match", `"999"`).wantStatus(412).header.Get("ETag")
			a.put(path, body, "If-Match", current).wantStatus(200)
		}
	})
}

// overtakingNode calls before ahead of each proposal.
type overtakingNode struct {
	*fakeNode
	before func()
}

func (n *overtakingNode) Propose(ctx context.Context, items ...command.Item) ([]command.Result, error) {
	n.before()
	return n.fakeNode.Propose(ctx, items...)
}

func TestTickDoesNotFailConditionalScheduleEdit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		node := &overtakingNode{before: func() {}}
		a := newTestAPI(t, func(c *httpapi.Config) { node.fakeNode, c.Node = c.Node.(*fakeNode), node })
		etag := a.put("/v1/schedules/s", nightlyScheduleJSON).wantStatus(201).header.Get("ETag")
		s := a.storedSchedule("s")
		node.before = sync.OnceFunc(func() {
			a.propose(&command.RecordTick{Schedule: "s", ScheduleRev: s.Rev, Planned: s.TickCursor + 1, Count: 1, Action: job.TickFired})
		})
		for range 2 { // the second request is a replay
			a.sendRequest("PATCH", "/v1/schedules/s", `{"expressions":"@hourly"}`, "If-Match", etag, rest.RequestIDHeader, "r").wantStatus(200)
		}
	})
}
