package featuretest

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestRetryingFilter(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		fail := func(next job.State) job.ID {
			id := a.submitJob()
			a.finishJob(id, a.dispatchJob(id), next)
			return id
		}
		backingOff, due, snoozed := fail(job.Scheduled), fail(job.Pending), fail(job.Pending)
		a.propose(&command.FinishAttempt{Job: snoozed, Fence: a.dispatchJob(snoozed), Outcome: job.OutcomeSnoozed, NextState: job.Scheduled})
		a.propose(&command.Retry{Job: fail(job.Failed)})
		a.post(fmt.Sprintf("/v1/jobs/%d/pause", fail(job.Scheduled)), "").wantStatus(200)
		a.post("/v1/jobs", `{"type":"echo","delay":"1h"}`).wantStatus(201)
		var list api.JobList
		a.get("/v1/jobs?retrying=true").wantStatus(200).decode(&list)
		if !slices.EqualFunc(list.Jobs, []job.ID{due, backingOff}, func(j *job.Job, id job.ID) bool { return j.ID == id }) || list.Scanned != 0 {
			t.Errorf("got %+v, want jobs %d and %d without a scan", list, due, backingOff)
		}
		var p api.OperationPreview
		a.post("/v1/operations/preview", `{"action":"retry","filter":{"retrying":true}}`).wantStatus(200).decode(&p)
		if p.Matched != 1 {
			t.Errorf("got %+v, want only the job in its backoff", p)
		}
	})
}

func TestAuditSearchIsBounded(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		audit := func(identity string) command.Command {
			return &command.RecordAudit{Entry: model.AuditEntry{Category: job.AuditChange, Identity: identity, Action: "x"}}
		}
		a.propose(audit("ann"))
		for range 10 {
			a.propose(slices.Repeat([]command.Command{audit("bob")}, 1000)...)
		}
		var first, second api.AuditList
		a.get("/v1/audit?namespace=*&identity=ann").wantStatus(200).decode(&first)
		a.get("/v1/audit?namespace=*&identity=ann&cursor=" + first.NextCursor).wantStatus(200).decode(&second)
		if len(first.Entries) != 0 || len(second.Entries) != 1 || second.NextCursor != "" {
			t.Errorf("got %+v and %+v, want an empty page and then the entry", first, second)
		}
	})
}

func TestRunsAwaitingApproval(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newReplayAPI(t)
		for i, c := range []struct {
			step string
			want bool
		}{
			{"approval: {message: ok}", true},
			{"wait: {signal: packed}", false},
			{"foreach: [1], steps: [{approval: {message: ok}}]", true},
			{"foreach: [1], steps: [{wait: {signal: packed}}]", false},
			{"workflow: w0", true},
			{"workflow: w1", false},
			{"delay: 1h", false},
		} {
			name := fmt.Sprint("w", i)
			a.saveWorkflowAs(nil, name, "steps: [{"+c.step+"}]").wantStatus(201)
			a.post("/v1/workflows/"+name+"/runs", "").wantStatus(201)
			time.Sleep(time.Second)
			var list api.RunList
			a.get("/v1/runs?workflow=" + name).wantStatus(200).decode(&list)
			if got := list.Runs[0].AwaitingApproval; got != c.want {
				t.Errorf("%s: awaiting_approval = %t", c.step, got)
			}

			var run api.Run
			a.get(fmt.Sprint("/v1/runs/", list.Runs[0].ID)).wantStatus(200).decode(&run)
			if run.AwaitingApproval != c.want {
				t.Errorf("%s: awaiting_approval of the single run = %t", c.step, run.AwaitingApproval)
			}
		}
	})
}

// slowContext makes each check for cancellation take a second.
type slowContext struct{ context.Context }

func (c slowContext) Err() error {
	time.Sleep(time.Second)
	return c.Context.Err()
}

func TestEventSearchHasTimeLimit(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		for range 600 {
			a.submitJob()
		}
		a.createDeadLetter()
		search := func(after, accept string) string {
			w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(slowContext{t.Context()}, http.MethodGet, "http://localhost/v1/events?types=job.failed&after="+after, http.NoBody)
			r.Header.Set("Accept", accept)
			a.ServeHTTP(w, r)
			return w.Body.String()
		}
		var page api.EventList
		if err := json.Unmarshal([]byte(search("oldest", "application/json")), &page); err != nil || page.NextCursor == "" || len(page.Events) > 0 {
			t.Fatalf("got %+v, %v; want an empty page with a cursor", page, err)
		}
		for _, body := range []string{search("oldest&cursor="+page.NextCursor, "application/json"), search("oldest", "application/x-ndjson")} {
			if strings.Count(body, "job.failed") != 1 || strings.Contains(body, "next_cursor") {
				t.Errorf("got %s, want the event and no more", body)
			}
		}
	})
}
