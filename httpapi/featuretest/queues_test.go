package featuretest

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/model"
)

func TestDeleteQueue(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		mail := func(s *model.Spec) { s.Queue = "mail/eu" }
		id := a.submitJob(mail)
		p := a.sendRequest("DELETE", "/v1/queues/mail%2Feu", "").wantProblem(409, "queue_not_empty")
		if p.Detail != `queue "mail/eu" still has jobs (1 pending)` || p.Hint != "cancel its jobs or wait for them to finish, then delete the queue" {
			t.Errorf("%+v", p)
		}
		a.propose(&command.Cancel{Job: id})
		r := a.sendRequest("DELETE", "/v1/queues/mail%2Feu", "", "Orrery-Request-Id", "r").wantStatus(204)
		if len(r.body) != 0 || r.header.Get("Orrery-Index") == "" {
			t.Errorf("got headers %v and body %s, want Orrery-Index and no body", r.header, r.body)
		}
		if again := a.sendRequest("DELETE", "/v1/queues/mail%2Feu", "", "Orrery-Request-Id", "r").wantStatus(204); again.header.Get("Orrery-Replayed") != "true" {
			t.Errorf("%v", again.header)
		}
		var list api.QueueList
		if a.get("/v1/queues").wantStatus(200).decode(&list); len(list.Queues) != 0 {
			t.Errorf("%+v", list)
		}
		var q api.Queue
		if a.get("/v1/queues/mail%2Feu").wantStatus(200).decode(&q); !q.Unused || len(q.Counts) != 0 {
			t.Errorf("%+v", q)
		}
		if p := a.sendRequest("DELETE", "/v1/queues/mail%2Feu", "").wantProblem(404, "queue_not_found"); p.Detail != `queue "mail/eu" not found` || p.Hint == "" {
			t.Errorf("%+v", p)
		}
		a.get("/v1/jobs?queue=mail/eu").wantStatus(200)
		a.submitJob(mail)
		a.get("/v1/queues/mail%2Feu").wantStatus(200)
		a.sendRequest("DELETE", "/v1/queues/a%20b", "").wantProblem(400, "invalid_name")
		a.sendRequest("DELETE", "/v1/queues/mail%2Feu", `{"force":true}`).wantProblem(400, "unknown_field")
	})
}

// TestStatsCountJobsOfDeletedQueues checks that a finished job still appears in the statistics
// after its queue is deleted. Both the overall counts and the per-type counts must include it.
func TestStatsCountJobsOfDeletedQueues(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.propose(&command.Cancel{Job: a.submitJob(func(s *model.Spec) { s.Queue = "mail" })})
		a.sendRequest("DELETE", "/v1/queues/mail", "").wantStatus(204)
		var s api.Stats
		a.get("/v1/stats").wantStatus(200).decode(&s)
		if s.Counts[job.Cancelled] != 1 || s.Queues != 0 || len(s.Types) != 1 || s.Types[0].Counts[job.Cancelled] != 1 {
			t.Errorf("%+v", s)
		}
	})
}

func TestUnusedQueue(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		var q api.Queue
		a.post("/v1/queues/mail/resume", "").wantStatus(200).decode(&q)
		if q.Name != "mail" || !q.Unused || q.Paused || q.Counts == nil || q.Limit != nil {
			t.Errorf("%+v", q)
		}

		// Each limit takes precedence over the earlier ones.
		for i, key := range []string{"queue:*", "queue:mail*", "queue:mail"} {
			a.sendRequest("PUT", "/v1/limits/"+key, fmt.Sprintf(`{"concurrency":%d}`, i+1)).wantStatus(201)
			a.get("/v1/queues/mail").wantStatus(200).decode(&q)
			if want := (api.QueueLimit{Key: key, Concurrency: i + 1}); q.Limit == nil || *q.Limit != want {
				t.Errorf("the limit is %+v, want %+v", q.Limit, want)
			}
		}
	})
}

func TestQueueLimitKeysAreReserved(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		for _, option := range []string{
			`"concurrency":[{"key":"queue:mail","limit":9}]`,
			`"concurrency":[{"key_from":"'queue:' + queue"}]`,
			`"rate":[{"key":"queue:mail"}]`,
			`"fairness_key":"queue:mail"`,
			`"fairness_key_from":"'queue:' + queue"`,
		} {
			if r := a.post("/v1/jobs", `{"type":"echo",`+option+`}`).wantStatus(400); !strings.Contains(string(r.body), "must not start with queue:") {
				t.Errorf("%s: %s", option, r.body)
			}
		}

		a.post("/v1/limits/queue:mail/pause", "").wantProblem(400, "invalid_value")
		a.sendRequest("PUT", "/v1/limits/queue:a%20b", `{}`).wantStatus(400)
		a.sendRequest("PUT", "/v1/limits/queue:"+strings.Repeat("x", 200), `{}`).wantStatus(201)
	})
}

// queueRemovingNode deletes a queue immediately after the queue is paused or resumed.
type queueRemovingNode struct{ *fakeNode }

func (n queueRemovingNode) Propose(ctx context.Context, items ...command.Item) ([]command.Result, error) {
	results, err := n.fakeNode.Propose(ctx, items...)
	if c, ok := items[0].Command.(*command.PauseQueue); ok && err == nil {
		_, err = n.fakeNode.Propose(ctx, command.Item{Command: &command.DeleteQueue{Queue: c.Queue}})
	}
	return results, err
}

func TestPauseQueueRemovedConcurrently(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newTestAPI(t, func(c *httpapi.Config) { c.Node = queueRemovingNode{c.Node.(*fakeNode)} })
		var q api.Queue
		if a.post("/v1/queues/mail/pause", "").wantStatus(200).decode(&q); !q.Unused || q.Paused {
			t.Errorf("%+v", q)
		}
	})
}
