package featuretest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/operationapi"
	"github.com/orrery-io/orrery/internal/model"
)

func TestGetJob(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		id := a.submitJob()
		r := a.get("/v1/jobs/" + id.String()).wantStatus(200)
		if j := r.job(); j.ID != id || j.State != job.Pending {
			t.Errorf("%s", r.body)
		}
		if r.header.Get("Orrery-Index") == "" {
			t.Error("the Orrery-Index header is missing")
		}
		p := a.get("/v1/jobs/99").wantProblem(404, "job_not_found")
		if p.Hint == "" || !strings.Contains(p.Detail, "99") {
			t.Errorf("%+v", p)
		}
		for _, bad := range []string{"x", "0", "-1", "+1", "1.5", "99999999999999999999", "%20"} {
			a.get("/v1/jobs/"+bad).wantProblem(400, "invalid_id")
		}
	})
}

func TestGetJobWaits(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		id := a.submitJob()
		got := make(chan *testResponse, 1)
		go func() { got <- a.get(fmt.Sprintf("/v1/jobs/%d?wait=1m", id)) }()
		a.finishJob(id, a.dispatchJob(id), job.Completed)
		if j := (<-got).wantStatus(200).job(); j.State != job.Completed {
			t.Errorf("got state %v, want completed", j.State)
		}
		// A finished job is returned immediately.
		if j := a.get(fmt.Sprintf("/v1/jobs/%d?wait=10m", id)).wantStatus(200).job(); j.State != job.Completed {
			t.Errorf("got state %v, want completed", j.State)
		}
		a.get("/v1/jobs/99?wait=1m").wantProblem(404, "job_not_found")
		if j := a.get(fmt.Sprintf("/v1/jobs/%d?wait=1ms", a.submitJob())).wantStatus(200).job(); j.State != job.Pending {
			t.Errorf("got state %v, want pending", j.State)
		}
	})
}

// TestIndexHeaderCoversResponseBody checks the Orrery-Index header of a replayed response. The
// index must be at least as recent as the job in the body. Otherwise, a later read at that index
// could return an older revision of the job.
//
// The test cancels a job, retries the job and then repeats the cancel request with the same request
// ID. The replayed response shows the retried job, so its index must have increased.
func TestIndexHeaderCoversResponseBody(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		id := a.submitJob()
		again := func() (rev, index uint64) {
			t.Helper()
			r := a.sendRequest("POST", fmt.Sprintf("/v1/jobs/%d/cancel", id), "", "Orrery-Request-Id", "the-same").wantStatus(200)
			if _, err := fmt.Sscan(r.header.Get("Orrery-Index"), &index); err != nil {
				t.Fatal(err)
			}
			return r.job().Rev, index
		}
		first, before := again()
		a.sendRequest("POST", fmt.Sprintf("/v1/jobs/%d/retry", id), "").wantStatus(200)
		newer, index := again()
		if newer <= first || index <= before {
			t.Errorf("got revision %d at Orrery-Index %d, then revision %d at %d; want both to increase", first, before, newer, index)
		}
	})
}

func TestGetJobWaitsForChange(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		id := a.submitJob()
		r := a.get("/v1/jobs/" + id.String()).wantStatus(200)
		var index uint64
		if _, err := fmt.Sscan(r.header.Get("Orrery-Index"), &index); err != nil {
			t.Fatal(err)
		}
		a.submitJob() // an unrelated change
		got := make(chan *testResponse, 1)
		go func() { got <- a.get(fmt.Sprintf("/v1/jobs/%d?wait=1m&min_index=%d", id, index+1)) }()
		a.dispatchJob(id)
		r = (<-got).wantStatus(200)
		if j := r.job(); j.State != job.Dispatched {
			t.Errorf("got state %v, want dispatched", j.State)
		}
		var next uint64
		if _, err := fmt.Sscan(r.header.Get("Orrery-Index"), &next); err != nil || next <= index {
			t.Errorf("got Orrery-Index %d, want more than %d", next, index)
		}
		// The request waits for an index that the node has not applied yet.
		applied, _ := a.machine.AppliedPosition()
		go func() {
			for range 3 {
				a.submitJob()
			}
		}()
		a.get(fmt.Sprintf("/v1/jobs/%d?min_index=%d", id, applied+3)).wantStatus(200)
		if p := a.get(fmt.Sprintf("/v1/jobs/%d?min_index=-1", id)).wantProblem(400, "out_of_range"); len(p.Errors) != 1 {
			t.Errorf("got field errors %+v, want exactly one", p.Errors)
		}
		many := `{"type":"echo"` + strings.Repeat(`,"no":1`, 50) + "}"
		if p := a.post("/v1/jobs", many).wantProblem(400, "unknown_field"); !strings.HasSuffix(p.Detail, "(and at least 19 more errors)") {
			t.Error(p.Detail)
		}
		a.get(fmt.Sprintf("/v1/queues?min_index=%d", applied+3)).wantStatus(200)
	})
}

func TestCloseReleasesWaitingRequests(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		id := a.submitJob()
		got := make(chan *testResponse, 1)
		go func() { got <- a.get(fmt.Sprintf("/v1/jobs/%d?wait=10m", id)) }()
		a.wantLongRequests(1)
		a.Close()
		if j := (<-got).wantStatus(200).job(); j.State != job.Pending {
			t.Errorf("got state %v, want pending", j.State)
		}
	})
}

func TestJobActions(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		later := func(s *model.Spec) { s.RunAt = job.TimeOf(time.Now().Add(time.Hour)) }
		id := a.submitJob(later)
		if j := a.post(fmt.Sprintf("/v1/jobs/%d/promote", id), "").wantStatus(200).job(); j.State != job.Pending {
			t.Errorf("after promote: got state %v, want pending", j.State)
		}
		if j := a.post(fmt.Sprintf("/v1/jobs/%d/cancel", id), `{"reason":"not needed"}`).wantStatus(200).job(); j.State != job.Cancelled || j.CancelReason != "not needed" {
			t.Errorf("after cancel: got state %v and reason %q, want cancelled with the given reason", j.State, j.CancelReason)
		}
		if j := a.post(fmt.Sprintf("/v1/jobs/%d/retry", id), "{}").wantStatus(200).job(); j.State != job.Pending {
			t.Errorf("after retry: got state %v, want pending", j.State)
		}
		a.dispatchJob(id)
		if j := a.post(fmt.Sprintf("/v1/jobs/%d/cancel", id), "").wantStatus(200).job(); j.State != job.Dispatched || !j.CancelRequested {
			t.Errorf("after cancelling an active job: got state %v and CancelRequested=%v, want dispatched and true", j.State, j.CancelRequested)
		}
		done := a.submitJob()
		a.finishJob(done, a.dispatchJob(done), job.Completed)
		for _, tt := range []struct{ action, detail string }{
			{"cancel", "is completed and cannot be cancelled"}, {"retry", "is completed and cannot be retried"}, {"promote", "is completed and cannot be promoted"},
		} {
			p := a.post(fmt.Sprintf("/v1/jobs/%d/%s", done, tt.action), "").wantProblem(409, "wrong_state")
			if !strings.Contains(p.Detail, tt.detail) || p.Hint == "" {
				t.Errorf("%+v", p)
			}
			a.post("/v1/jobs/99/"+tt.action, "").wantProblem(404, "job_not_found")
			a.post("/v1/jobs/x/"+tt.action, "").wantProblem(400, "invalid_id")
		}
		before := a.node.proposedCount()
		a.post(fmt.Sprintf("/v1/jobs/%d/cancel", id), `{"why":"x"}`).wantProblem(400, "unknown_field")
		a.post(fmt.Sprintf("/v1/jobs/%d/cancel", id), `{"reason":7}`).wantProblem(400, "wrong_type")
		a.post(fmt.Sprintf("/v1/jobs/%d/cancel", id), `{"reason":"`+strings.Repeat("x", 501)+`"}`).wantProblem(400, "out_of_range")
		a.post(fmt.Sprintf("/v1/jobs/%d/retry", id), `{"reason":"x"}`).wantProblem(400, "unknown_field")
		a.post(fmt.Sprintf("/v1/jobs/%d/retry", id), `reason=x`, "Content-Type", "application/x-www-form-urlencoded").wantProblem(415, "unsupported_media_type")
		if n := a.node.proposedCount() - before; n != 0 {
			t.Errorf("%d commands were proposed, want none", n)
		}
	})
}

func TestQueues(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.submitJob()
		a.submitJob(func(s *model.Spec) { s.Queue = "mail/out:eu" })
		var list api.QueueList
		a.get("/v1/queues").wantStatus(200).decode(&list)
		if len(list.Queues) != 2 || list.Queues[0].Name != "default" || list.Queues[0].Counts[job.Pending] != 1 {
			t.Errorf("%+v", list)
		}
		var q api.Queue
		a.post("/v1/queues/default/pause", `{"reason":"maintenance"}`).wantStatus(200).decode(&q)
		if !q.Paused || q.Reason != "maintenance" || q.PausedAt == 0 {
			t.Errorf("%+v", q)
		}
		a.post("/v1/queues/default/resume", "").wantStatus(200).decode(&q)
		a.get("/v1/queues/default").wantStatus(200).decode(&q)
		a.post("/v1/queues/mail%2Fout:eu/pause", "").wantStatus(200).decode(&q)
		if q.Name != "mail/out:eu" || !q.Paused {
			t.Errorf("%+v", q)
		}
		a.post("/v1/queues/later/pause", "").wantStatus(200) // a queue can be paused before it exists
		a.get("/v1/queues/a%20b").wantProblem(400, "invalid_name")
		a.post("/v1/queues/"+strings.Repeat("x", 201)+"/pause", "").wantProblem(400, "invalid_name")
	})
}

func TestAgents(t *testing.T) {
	withAPI(t, func(t *testing.T, b *testAPI) {
		var list api.AgentList
		if b.get("/v1/agents").wantStatus(200).decode(&list); list.Agents == nil || len(list.Agents) != 0 {
			t.Errorf("%+v", list)
		}
		b.propose(
			&command.SetAgent{Agent: model.Agent{ID: "a1", Name: "one", Slots: 4, Status: job.AgentReady, Session: "s"}},
			&command.SetAgent{Agent: model.Agent{ID: "a2", Name: "two", Slots: 4, Status: job.AgentReady, Session: "t"}},
		)
		b.agentLoads["a1"] = api.AgentLoad{Assigned: 3}
		b.get("/v1/agents").wantStatus(200).decode(&list)
		if len(list.Agents) != 2 || list.Agents[0].Load == nil || list.Agents[0].Load.Assigned != 3 || list.Agents[1].Load != nil {
			t.Errorf("%+v", list)
		}
		var a api.Agent
		if b.get("/v1/agents/a2").wantStatus(200).decode(&a); a.Name != "two" {
			t.Errorf("%+v", a)
		}
		if p := b.get("/v1/agents/zz").wantProblem(404, "agent_not_found"); p.Hint == "" {
			t.Errorf("%+v", p)
		}
		// The hub handles this route, and returns 503 because it is not running.
		if r := b.get("/v1/agents/connect").wantStatus(503); r.header.Get("Content-Type") != "application/problem+json" {
			t.Errorf("%s", r.body)
		}
	})
}

func TestDeadLetters(t *testing.T) {
	withAPI(t, func(t *testing.T, b *testAPI) {
		mail := func(s *model.Spec) { s.Type, s.Queue = "mail", "out" }
		var ids []job.ID
		for range 3 {
			ids = append(ids, b.createDeadLetter(mail))
		}
		other := b.createDeadLetter()
		alive := b.submitJob()
		var dead api.DeadLetters
		b.get("/v1/dead-letters?limit=2").wantStatus(200).decode(&dead)
		if dead.Total != 4 || len(dead.Groups) != 2 || dead.Groups[0].Type != "mail" || dead.Groups[0].Count != 3 || dead.Groups[0].Message != "it broke" ||
			len(dead.Jobs) != 2 || dead.NextCursor == "" {
			t.Errorf("%+v", dead)
		}
		b.get("/v1/dead-letters?state=timed_out").wantStatus(200).decode(&dead)
		if dead.Total != 0 || len(dead.Groups) != 0 || len(dead.Jobs) != 0 {
			t.Errorf("state=timed_out: got %+v, want no jobs", dead)
		}
		var a api.DeadLetterResult
		b.post("/v1/dead-letters/retry?dry_run=true", `{"filter":{"type":"mail"}}`).wantStatus(200).decode(&a)
		if !a.DryRun || a.Matched != 3 || a.Changed != 0 || len(a.IDs) != 3 {
			t.Errorf("%+v", a)
		}
		before := b.node.proposedCount()
		b.post("/v1/dead-letters/purge", `{"filter":{},"dry_run":true}`).wantStatus(200).decode(&a)
		if a.Matched != 4 || b.node.proposedCount() != before {
			t.Errorf("%+v", a)
		}
		b.post("/v1/dead-letters/retry", fmt.Sprintf(`{"ids":[%d,%d,%d,%d,99],"queue":"again","payload":{"a":1}}`, ids[0], ids[1], ids[1], alive)).wantStatus(200).decode(&a)
		if a.Matched != 2 || a.Changed != 2 {
			t.Errorf("%+v", a)
		}
		j, err := b.machine.Job(t.Context(), ids[0])
		if err != nil || j.State != job.Pending || j.Queue != "again" || string(j.Payload) != `{"a":1}` {
			t.Errorf("got %+v, %v; want a pending job with the new queue and payload", j, err)
		}
		b.post("/v1/dead-letters/purge", `{"filter":"type=mail&queue=out"}`).wantStatus(200).decode(&a)
		if a.Matched != 1 || a.Changed != 1 {
			t.Errorf("%+v", a)
		}
		b.get(fmt.Sprintf("/v1/jobs/%d", ids[2])).wantProblem(404, "job_not_found")
		b.get(fmt.Sprintf("/v1/jobs/%d", other)).wantStatus(200)
	})
}

func TestDeadLettersInChunks(t *testing.T) {
	withAPI(t, func(t *testing.T, b *testAPI) {
		const n = operationapi.MaxDeadLettersPerCommand + 20
		agent := model.Agent{ID: "a1", Name: "a1", Slots: 9999, Queues: []string{"default"}, Capabilities: []job.Capability{{Type: "echo"}}, Status: job.AgentReady, Session: "s1", Node: "n1"}
		b.propose(&command.SetAgent{Agent: agent})
		for range n {
			id := b.submitJob()
			fence := job.Fence(b.propose(&command.Dispatch{Job: id, Assign: command.Assignment{Agent: "a1", Session: "s1", Node: "n1"}})[0].Index)
			b.finishJob(id, fence, job.Failed)
		}
		var a api.DeadLetterResult
		b.post("/v1/dead-letters/retry", `{"filter":{}}`, "Orrery-Request-Id", "r").wantStatus(200).decode(&a)
		if a.Matched != n || a.Changed != n || len(a.IDs) != operationapi.MaxIDsInResponse {
			t.Errorf("got %d matched, %d changed and %d IDs; want all jobs changed and MaxIDsInResponse IDs", a.Matched, a.Changed, len(a.IDs))
		}
	})
}

func TestDeadLettersBadInput(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		tests := []struct{ name, path, body, code, pointer string }{
			{"nothing selected", "purge", `{}`, "invalid_value", ""},
			{"both", "purge", `{"ids":[1],"filter":{}}`, "invalid_value", ""},
			{"ids of a wrong type", "purge", `{"ids":"1"}`, "wrong_type", "/ids"},
			{"an id of a wrong type", "purge", `{"ids":[1,"2"]}`, "wrong_type", "/ids/1"},
			{"id zero", "purge", `{"ids":[0]}`, "out_of_range", "/ids/0"},
			{"edits on purge", "purge", `{"ids":[1],"queue":"x"}`, "unknown_field", "/queue"},
			{"bad queue", "retry", `{"ids":[1],"queue":"a b"}`, "invalid_value", "/queue"},
			{"empty queue", "retry", `{"ids":[1],"queue":""}`, "invalid_value", "/queue"},
			{"deep payload", "retry", `{"ids":[1],"payload":` + strings.Repeat("[", 99) + strings.Repeat("]", 99) + `}`, "invalid_value", "/payload"},
			{"filter of a wrong type", "retry", `{"filter":7}`, "wrong_type", "/filter"},
			{"unknown field of the filter", "retry", `{"filter":{"typ":"a"}}`, "unknown_field", "/filter/typ"},
			{"value of a wrong type", "retry", `{"filter":{"type":7}}`, "wrong_type", "/filter/type"},
			{"bad value", "retry", `{"filter":{"created_after":"soon"}}`, "invalid_value", "/filter/created_after"},
			{"bad filter text", "retry", `{"filter":"typ=a"}`, "unknown_parameter", "/filter/typ"},
			{"malformed filter text", "retry", `{"filter":"a=%zz"}`, "invalid_query", "/filter"},
			{"unfinished states", "retry", `{"filter":{"state":["failed","pending"]}}`, "invalid_value", "/filter/state"},
			{"dry_run of a wrong type", "retry", `{"filter":{},"dry_run":"yes"}`, "wrong_type", "/dry_run"},
			{"malformed", "retry", `{`, "invalid_json", "-"},
			{"no body", "retry", ``, "unsupported_media_type", "-"},
		}
		for _, tt := range tests {
			t.Log(tt.name)
			r := a.post("/v1/dead-letters/"+tt.path, tt.body)
			status := 400
			if tt.code == "unsupported_media_type" {
				status = 415
			}
			p := r.wantProblem(status, tt.code)
			if tt.pointer != "-" && (len(p.Errors) == 0 || p.Errors[0].Pointer != tt.pointer) {
				t.Errorf("%s", r.body)
			}
		}
		a.post("/v1/dead-letters/retry", `{"ids":[1],"payload":"`+strings.Repeat("x", job.MaxPayloadBytes)+`"}`).wantProblem(413, "too_large")
		if n := a.node.proposedCount(); n != 0 {
			t.Errorf("%d commands were proposed, want none", n)
		}
	})
}

func TestListJobsBrief(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		id := a.submitJob(func(s *model.Spec) { s.Payload = job.JSON(`{"a":1}`) })
		a.finishJob(id, a.dispatchJob(id), job.Completed)
		var full, brief api.JobList
		a.get("/v1/jobs").wantStatus(200).decode(&full)
		a.get("/v1/jobs?brief=true").wantStatus(200).decode(&brief)
		if j := full.Jobs[0]; j.Payload == nil || j.Attempts == nil {
			t.Fatalf("the full list omits the payload or the attempts: %+v", j)
		}
		if j := brief.Jobs[0]; j.ID != id || j.State != job.Completed || j.Payload != nil || len(j.Attempts) != 1 || j.Result != nil {
			t.Errorf("%+v", j)
		}
		if j := a.get("/v1/jobs/" + id.String()).job(); j.Payload == nil {
			t.Error("the brief list removed the payload from the stored job")
		}
	})
}
