package featuretest

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/httpapi/internal/agentapi"
	"github.com/orrery-io/orrery/httpapi/internal/operationapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/runs"
)

// replayCase describes a request that succeeds and is then resent with the same request ID. Each
// request is written as "METHOD target body", and starts from the state of newReplayAPI.
type replayCase struct {
	operation string
	request   string
	// before and between list the requests to send before the first try and between the two tries,
	// separated by " ; ".
	before, between string
	headers         []string
	// sameBody is set if the retry must return exactly the same body as the first try. That applies
	// to responses that do not show a resource's current state.
	sameBody bool
	// deleted is set if the resource has been deleted, so that the response cannot show it.
	deleted bool
	// contains is a substring that both response bodies must include.
	contains string
}

const (
	addStrictSchema = `PUT /v1/types/echo {"schema":{"type":"object","required":["missing"]}}`
	cancelRun5      = `POST /v1/runs/5/cancel`
	requireInput    = `PUT /v1/workflows/w {"workflow":"w","input":{"missing":{"type":"integer"}},"steps":[{"wait":"go"}]}`
	hookAndSteps    = `"triggers":[{"webhook":{"name":"hook"}}],"steps":[{"wait":"go"}]}`
	// This pause ends between the two tries. The clock of a synctest bubble starts on 2000-01-01,
	// and the second try comes one minute after the first.
	pauseBriefly = ` {"until":"2000-01-01T00:00:30Z"}`
)

func jobReplayCases() []replayCase {
	const two = ` [{"type":"echo","payload":{}},{"type":"other"}]`
	return []replayCase{
		{operation: "submitJob", request: `POST /v1/jobs {"type":"echo","payload":{}}`, between: addStrictSchema},
		{operation: "submitJob", request: `POST /v1/jobs {"type":"echo","depends_on":[1]}`, between: `POST /v1/jobs/1/cancel ; DELETE /v1/jobs/1`},
		{operation: "submitBatch", request: `POST /v1/jobs/batch` + two, between: addStrictSchema, sameBody: true},
		{operation: "submitBatch", request: `POST /v1/jobs/batch [{"type":"echo"}]`, between: addStrictSchema, sameBody: true},
		{operation: "submitBatch", request: `POST /v1/jobs/batch?atomic=true` + two, between: addStrictSchema, sameBody: true},
		{operation: "cancelJob", request: `POST /v1/jobs/1/cancel`, between: `POST /v1/jobs/1/retry`},
		{operation: "cancelJob", request: `POST /v1/jobs/1/cancel`, between: `DELETE /v1/jobs/1`, deleted: true},
		{operation: "retryJob", request: `POST /v1/jobs/2/retry`, between: `POST /v1/jobs/2/cancel`},
		{operation: "promoteJob", request: `POST /v1/jobs/1/promote`},
		{operation: "releaseJob", request: `POST /v1/jobs/2/release`},
		{operation: "rollBackJob", request: `POST /v1/jobs/2/rollback`},
		{operation: "patchJob", request: `PATCH /v1/jobs/1 {"payload":{}}`, between: addStrictSchema},
		{operation: "deleteJob", request: `DELETE /v1/jobs/2`},
		{operation: "pauseJob", request: `POST /v1/jobs/1/pause` + pauseBriefly, between: `POST /v1/jobs/1/cancel`},
		{operation: "resumeJob", before: `POST /v1/jobs/1/pause`, request: `POST /v1/jobs/1/resume`, between: `POST /v1/jobs/1/cancel`},
		{operation: "signalJob", request: `POST /v1/jobs/1/signals/go`, between: `POST /v1/jobs/1/cancel`},
		{operation: "createBatch", request: `POST /v1/batches {"jobs":` + two + `}`, between: addStrictSchema},
		{operation: "addToBatch", request: `POST /v1/batches/3/jobs` + two, between: addStrictSchema + ` ; POST /v1/batches/3/close`, sameBody: true},
		{operation: "closeBatch", request: `POST /v1/batches/3/close`},
		{operation: "cancelBatch", request: `POST /v1/batches/3/cancel`},
		{operation: "deleteBatch", before: `POST /v1/batches/3/close`, request: `DELETE /v1/batches/3`},
		{operation: "retryDeadLetters", request: `POST /v1/dead-letters/retry {"filter":{},"payload":{}}`, between: addStrictSchema, sameBody: true},
		{operation: "purgeDeadLetters", request: `POST /v1/dead-letters/purge {"ids":[2]}`, sameBody: true},
		{operation: "startOperation", request: `POST /v1/operations {"action":"cancel","filter":{}}`, between: `POST /v1/jobs/1/cancel`},
		{operation: "cancelOperation", request: `POST /v1/operations/4/cancel`},
		{operation: "emitEvent", request: `POST /v1/events {"type":"order.paid"}`, sameBody: true},
	}
}

func runReplayCases() []replayCase {
	create := []string{"If-None-Match", "*"}
	return []replayCase{
		{operation: "putWorkflow", request: `PUT /v1/workflows/x {"workflow":"x","steps":[{"wait":"go"}]}`, headers: create},
		{operation: "putWorkflow", request: `PUT /v1/workflows/x {"workflow":"x",` + hookAndSteps, between: `PUT /v1/workflows/x {"workflow":"x","steps":[{"wait":"go"}]} ; PUT /v1/workflows/y {"workflow":"y",` + hookAndSteps},
		{operation: "deleteWorkflow", before: cancelRun5, request: `DELETE /v1/workflows/w`},
		{operation: "startRun", request: `POST /v1/workflows/w/runs {"input":{}}`, between: requireInput},
		{operation: "startRun", request: `POST /v1/workflows/w/runs`, between: cancelRun5 + ` ; POST /v1/runs/7/cancel ; DELETE /v1/workflows/w`},
		{operation: "startRuns", request: `POST /v1/workflows/w/runs/batch [{"input":{}},{"input":{"missing":1}}]`, between: requireInput, sameBody: true},
		{operation: "startRollout", request: `POST /v1/rollouts {"match":"id=off","command":["true"]}`, between: `DELETE /v1/agents/off`},
		{operation: "deleteRun", before: cancelRun5, request: `DELETE /v1/runs/5`},
		{operation: "pauseRun", request: `POST /v1/runs/5/pause`, between: cancelRun5},
		{operation: "resumeRun", before: `POST /v1/runs/5/pause`, request: `POST /v1/runs/5/resume`},
		{operation: "cancelRun", request: cancelRun5},
		{operation: "rollBackRun", request: `POST /v1/runs/5/rollback`},
		{operation: "terminateRun", request: `POST /v1/runs/5/terminate`},
		{operation: "cancelRun", request: cancelRun5, between: `DELETE /v1/runs/5`, deleted: true},
		{operation: "retryRun", before: cancelRun5, request: `POST /v1/runs/5/retry`},
		{operation: "signalRun", before: `POST /v1/runs/5/steps/review/approve`, request: `POST /v1/runs/5/signals/go`},
		{operation: "approveStep", request: `POST /v1/runs/5/steps/review/approve`},
		{operation: "rejectStep", request: `POST /v1/runs/5/steps/review/reject`},
		{operation: "putSchedule", request: `PUT /v1/schedules/x ` + nightlyScheduleJSON, headers: create, between: addStrictSchema},
		{operation: "patchSchedule", request: `PATCH /v1/schedules/s {"overlap":"skip"}`, between: addStrictSchema},
		{operation: "patchSchedule", request: `PATCH /v1/schedules/s {"overlap":"skip"}`, between: `DELETE /v1/schedules/s`, deleted: true},
		{operation: "deleteSchedule", request: `DELETE /v1/schedules/s`},
		{operation: "runSchedule", request: `POST /v1/schedules/s/run`, between: `DELETE /v1/schedules/s`},
		{operation: "pauseSchedule", request: `POST /v1/schedules/s/pause` + pauseBriefly},
		{operation: "resumeSchedule", before: `POST /v1/schedules/s/pause`, request: `POST /v1/schedules/s/resume`, between: `POST /v1/schedules/s/pause`},
		{operation: "pauseSchedules", request: `POST /v1/schedules/pause?name=s` + pauseBriefly, between: `DELETE /v1/schedules/s`, contains: `"changed":1`},
		{operation: "resumeSchedules", before: `POST /v1/schedules/pause?all=true`, request: `POST /v1/schedules/resume?all=true`, between: `POST /v1/schedules/pause?all=true`, contains: `"changed":1`},
		{operation: "backfillSchedule", request: `POST /v1/schedules/s/backfill {"from":"1999-12-30T00:00:00Z"}`, between: `DELETE /v1/schedules/s`, sameBody: true},
	}
}

func configReplayCases() []replayCase {
	const keep = ` {"completed":"1h"}`
	return []replayCase{
		{operation: "resumeCluster", request: `POST /v1/cluster/resume`},
		{operation: "pauseQueue", request: `POST /v1/queues/q/pause` + pauseBriefly},
		{operation: "resumeQueue", before: `POST /v1/queues/q/pause`, request: `POST /v1/queues/q/resume`, between: `POST /v1/queues/q/pause`},
		{operation: "deleteQueue", before: `POST /v1/queues/q/pause`, request: `DELETE /v1/queues/q`},
		{operation: "patchQueueRetention", request: `PATCH /v1/queues/default/retention {"failed":"1h"}`},
		{operation: "setQueueRetention", request: `PUT /v1/queues/default/retention` + keep},
		{operation: "putType", request: `PUT /v1/types/x {}`, headers: []string{"If-None-Match", "*"}},
		{operation: "deleteType", before: addStrictSchema, request: `DELETE /v1/types/echo`, headers: []string{"If-Match", "*"}},
		{operation: "pauseType", request: `POST /v1/types/echo/pause` + pauseBriefly},
		{operation: "resumeType", before: addStrictSchema, request: `POST /v1/types/echo/resume`, between: `POST /v1/types/echo/pause`},
		{operation: "putLimit", request: `PUT /v1/limits/x {"concurrency":1}`},
		{operation: "patchLimit", request: `PATCH /v1/limits/k {"rate":{"n":2}}`, between: `PUT /v1/limits/k {"concurrency":1}`},
		{operation: "deleteLimit", request: `DELETE /v1/limits/k`},
		{operation: "pauseLimit", request: `POST /v1/limits/k/pause` + pauseBriefly},
		{operation: "resumeLimit", request: `POST /v1/limits/k/resume`, between: `POST /v1/limits/k/pause`},
		{operation: "deleteArtifact", before: `PUT ` + emptyArtifactPath, request: `DELETE ` + emptyArtifactPath},
		{operation: "putChannel", request: `PUT /v1/channels/c {"type":"webhook","url":"http://127.0.0.1:1"}`, between: `DELETE /v1/channels/c`, deleted: true},
		{operation: "deleteChannel", before: `PUT /v1/channels/c {"type":"webhook","url":"http://127.0.0.1:1"}`, request: `DELETE /v1/channels/c`},
		{operation: "putAlert", before: `PUT /v1/channels/c {"type":"webhook","url":"http://127.0.0.1:1"}`, request: `PUT /v1/alerts/a {"channel":"c"}`, between: `DELETE /v1/alerts/a`, deleted: true},
		{operation: "muteAlert", before: `PUT /v1/channels/c {"type":"webhook","url":"http://127.0.0.1:1"} ; PUT /v1/alerts/a {"channel":"c"}`, request: `POST /v1/alerts/a/mute {"for":"1h"}`, between: `POST /v1/alerts/a/unmute`},
		{operation: "unmuteAlert", before: `PUT /v1/channels/c {"type":"webhook","url":"http://127.0.0.1:1"} ; PUT /v1/alerts/a {"channel":"c"}`, request: `POST /v1/alerts/a/unmute`, between: `POST /v1/alerts/a/mute {"for":"1h"}`},
		{operation: "deleteAlert", before: `PUT /v1/channels/c {"type":"webhook","url":"http://127.0.0.1:1"} ; PUT /v1/alerts/a {"channel":"c"}`, request: `DELETE /v1/alerts/a`},
		{operation: "putSecret", request: `PUT /v1/secrets/S {"value":"hunter2"}`, between: `DELETE /v1/secrets/S`, deleted: true},
		{operation: "deleteSecret", before: `PUT /v1/secrets/S {"value":"hunter2"}`, request: `DELETE /v1/secrets/S`},
		{operation: "setNamespace", request: `PUT /v1/namespaces/n`},
		{operation: "deleteNamespace", before: `PUT /v1/namespaces/n`, request: `DELETE /v1/namespaces/n`},
		{operation: "patchNamespaceQuotas", before: `PUT /v1/namespaces/n`, request: `PATCH /v1/namespaces/n/quotas {"agents":3}`},
		{operation: "patchNamespaceRetention", before: `PUT /v1/namespaces/n`, request: `PATCH /v1/namespaces/n/retention {"failed":"1h"}`},
		{operation: "setNamespaceQuotas", before: `PUT /v1/namespaces/n`, request: `PUT /v1/namespaces/n/quotas {"agents":3}`},
		{operation: "setNamespaceRetention", before: `PUT /v1/namespaces/n`, request: `PUT /v1/namespaces/n/retention` + keep},
		{operation: "patchSettings", request: `PATCH /v1/settings {"retention_completed":"7d"}`, headers: []string{"If-Match", `"0"`}},
	}
}

func agentReplayCases() []replayCase {
	const deleteAgent, label = `DELETE /v1/agents/off`, ` {"server_labels":{"env":"prod"}}`
	cases := []replayCase{
		{operation: "patchAgent", request: `PATCH /v1/agents/off` + label, between: deleteAgent, deleted: true},
		{operation: "patchAgents", request: `PATCH /v1/agents?selector=env!=prod` + label, contains: `"changed":2`},
		{operation: "deleteAgent", request: deleteAgent},
		{operation: "patchTwins", request: `PATCH /v1/twins?selector=id=off {"a":1}`, between: deleteAgent, contains: `"changed":1`},
		{operation: "deleteTwin", before: `PUT /v1/agents/a1/twin/desired {"a":1}`, request: `DELETE /v1/agents/a1/twin`},
	}
	for _, verb := range []string{"cordon", "uncordon", "shutdown", "restart", "drain"} {
		cases = append(cases,
			replayCase{operation: verb + "Agent", request: "POST /v1/agents/a1/" + verb},
			replayCase{operation: verb + "Agents", request: "POST /v1/agents/" + verb + "?selector=id=off", between: deleteAgent})
	}
	for _, method := range []string{"put", "patch"} {
		for _, side := range []string{"Desired", "Reported"} {
			request := strings.ToUpper(method) + " /v1/agents/a1/twin/" + strings.ToLower(side) + ` {"a":1}`
			cases = append(cases, replayCase{operation: method + side, request: request, headers: []string{"If-None-Match", "*"}})
		}
	}
	return cases
}

// newReplayAPI must be called in a synctest bubble. It returns an API that advances workflow runs,
// and that has these resources:
//   - delayed job 1, held dead letter 2, open batch 3 and running operation 4
//   - run 5 of workflow w, which waits for an approval and then for a signal
//   - limit k, and schedule s, whose ID is 6
//   - the connected agent a1 and the offline agent off
//   - join token 00, and the pending enrollment of the agent new
func newReplayAPI(t *testing.T) *testAPI { return newReplayAPIWith(t, false) }

// newReplayAPIWith is like newReplayAPI. If inSaga is set, the dead letter has an undecided saga.
func newReplayAPIWith(t *testing.T, inSaga bool) *testAPI {
	a := newTestAPI(t)
	var wg sync.WaitGroup
	wg.Go(func() {
		service := runs.New(runs.Config{Machine: a.machine, Propose: a.node.Propose, Definitions: a.cfg.WorkflowDefinitions})
		if err := service.Lead(t.Context(), 1); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(wg.Wait)
	a.sendAll(`POST /v1/jobs {"type":"echo","delay":"1h"}`)
	dead := a.submitJob()
	fence := a.dispatchJob(dead)
	if inSaga {
		a.propose(&command.UpdateSaga{Job: dead, Fence: fence, Action: command.SagaBegin, Saga: "order", Step: "ship", Attempt: 1})
	}
	a.propose(&command.FinishAttempt{
		Job: dead, Fence: fence, Outcome: job.OutcomeFailed, NextState: job.Failed,
		Error: &job.Failure{Kind: "error"}, HeldUntil: a.machine.Now().Add(job.Hour),
	})
	a.sendAll(`POST /v1/batches {"open":true} ; POST /v1/operations {"action":"cancel","filter":{}} ; ` +
		`PUT /v1/workflows/w {"workflow":"w","on_failure":"compensate","steps":[{"id":"review","approval":"Continue?"},{"wait":"go"},{"job":"echo","compensate":{"job":"echo"}}]} ; POST /v1/workflows/w/runs ; ` +
		`PUT /v1/schedules/s ` + nightlyScheduleJSON + ` ; PUT /v1/limits/k {"rate":{"n":1,"per":"1s"}}`)
	a.addOfflineAgent("off")
	a.addPendingEnrollment()
	a.propose(&command.CreateWatchToken{Token: model.WatchToken{Hash: []byte{0}}})
	a.propose(&command.SetIdentity{Name: "owner"})
	a.propose(&command.CreateToken{Token: model.Token{ID: replayTokenID, Kind: "api", Identity: "owner"}})
	return a
}

func (p *testAPI) addOfflineAgent(id string) {
	p.propose(&command.SetAgent{Agent: model.Agent{ID: id, Name: id, Slots: 1, Queues: []string{"default"}, Capabilities: []job.Capability{{Type: "echo"}}, Status: job.AgentLost}})
}

// sendLine sends a request of the form "METHOD target body", and waits for background work.
func (p *testAPI) sendLine(line string, headers ...string) *testResponse {
	p.t.Helper()
	method, remainder, _ := strings.Cut(line, " ")
	target, body, _ := strings.Cut(remainder, " ")
	defer synctest.Wait()
	return p.sendRequest(method, target, body, headers...)
}

// sendAll sends the requests in lines, which are separated by " ; ". All of them must succeed.
func (p *testAPI) sendAll(lines string) {
	p.t.Helper()
	if lines == "" {
		return
	}
	for line := range strings.SplitSeq(lines, " ; ") {
		if r := p.sendLine(line); r.status >= http.StatusMultipleChoices {
			p.t.Fatalf("%s: status %d: %s", line, r.status, r.body)
		}
	}
}

func TestEveryRouteReplaysAResentRequest(t *testing.T) {
	t.Parallel()
	cases := slices.Concat(jobReplayCases(), runReplayCases(), configReplayCases(), identityReplayCases(), agentReplayCases(), enrollmentReplayCases())
	for _, rt := range httpapi.New(httpapi.Config{}).Internals().Routes {
		if slices.ContainsFunc(rt.Params, func(p rest.Param) bool { return p.Name == rest.RequestIDHeader }) &&
			!slices.ContainsFunc(cases, func(c replayCase) bool { return c.operation == rt.OperationID }) {
			t.Errorf("%s accepts a request ID but has no replayCase", rt.OperationID)
		}
	}
	if testing.Short() {
		cases = jobReplayCases()
	}
	for _, c := range cases {
		t.Run(c.operation, func(t *testing.T) { synctest.Test(t, c.run) })
	}
}

func (c replayCase) run(t *testing.T) {
	a := newReplayAPIWith(t, c.operation == "rollBackJob")
	headers := append([]string{rest.RequestIDHeader, "r"}, c.headers...)
	a.sendAll(c.before)
	first := a.sendLine(c.request, headers...)
	if first.status >= http.StatusMultipleChoices || first.header.Get(rest.ReplayedRequestHeader) != "" {
		t.Fatalf("first try: status %d, headers %v: %s", first.status, first.header, first.body)
	}
	a.sendAll(c.between)
	time.Sleep(time.Minute)
	lastEvent := a.machine.Feed().LastEvent()
	again := a.sendLine(c.request, headers...)
	if again.header.Get(rest.ReplayedRequestHeader) != "true" {
		t.Errorf("the response is not marked as replayed: status %d: %s", again.status, again.body)
	}
	if a.machine.Feed().LastEvent() != lastEvent {
		t.Error("the resent request changed the state")
	}
	if c.deleted {
		if body := string(again.wantStatus(http.StatusNotFound).body); !strings.Contains(body, "the request took effect") {
			t.Errorf("the error does not state that the request took effect: %s", body)
		}
		return
	}
	if got, want := again.wantStatus(first.status).header.Get("Location"), first.header.Get("Location"); got != want {
		t.Errorf("got Location %q, want %q", got, want)
	}
	if c.sameBody && string(again.body) != string(first.body) || !strings.Contains(string(first.body), c.contains) || !strings.Contains(string(again.body), c.contains) {
		t.Errorf("got body %s after %s", again.body, first.body)
	}
}

// A request with a request ID may be a retry of a request that has already succeeded. A node that
// cannot reach the leader has no way to check that. It must therefore respond with 503 instead of
// rejecting the invalid payload.
func TestResentRequestIsNotRejectedWithoutALeader(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/types/echo", `{"schema":{"type":"object","required":["missing"]}}`).wantStatus(201)
		a.node.failProposals(job.ErrNotLeader)
		a.post("/v1/jobs", `{"type":"echo","payload":{}}`, rest.RequestIDHeader, "r").wantProblem(503, "no_leader")
		a.post("/v1/jobs/batch", `[{"type":"echo","payload":{}}]`, rest.RequestIDHeader, "r").wantProblem(503, "no_leader")
		a.post("/v1/jobs", `{"type":"echo","payload":{}}`).wantProblem(400, "invalid_payload")
	})
}

// This test resends a request that labels agents. The first try fails after labeling only some of
// them. Those agents no longer match the selector, and the second try must still label all the
// others.
func TestResentBulkAgentActionReachesTheRemainingAgents(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		const count = 1001
		for i := range count {
			a.addOfflineAgent(fmt.Sprint("a", i))
		}
		send := func() *testResponse {
			return a.patch("/v1/agents?selector=env!=prod", `{"server_labels":{"env":"prod"}}`, rest.RequestIDHeader, "r")
		}
		a.node.failProposalsAfter(1, job.ErrNotLeader)
		send().wantProblem(504, "outcome_unknown")
		a.node.failProposals(nil)
		send().wantStatus(200)
		if slices.ContainsFunc(a.machine.Agents(), func(agent *model.Agent) bool { return len(agent.ServerLabels) == 0 }) {
			t.Error("the second try skipped an agent")
		}
	})
}

func TestResentBulkAgentActionRepeatsNoChunk(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		for i := range agentapi.MaxTwinsPerCommand + 1 {
			a.addOfflineAgent(fmt.Sprint("a", i))
		}
		send := func() *testResponse { return a.patch("/v1/twins?selector=id=*", `{"a":1}`, rest.RequestIDHeader, "r") }
		a.node.failProposalsAfter(1, job.ErrOutcomeUnknown)
		send().wantProblem(504, "outcome_unknown")
		a.node.failProposals(nil)
		a.put("/v1/agents/a0/twin/desired", `{"a":2}`).wantStatus(200)
		first := send().wantStatus(200)
		if again := send().wantStatus(200); string(again.body) != string(first.body) || !strings.Contains(string(first.body), `"changed":101`) {
			t.Errorf("got %s and %s, want 101 changed twins in both", first.body, again.body)
		}
		if body := a.get("/v1/agents/a0/twin").body; !strings.Contains(string(body), `{"a":2}`) {
			t.Errorf("a resent request reverted a later change: %s", body)
		}
	})
}

// conflictingNode simulates a concurrent write. Just before it proposes its first command, it
// changes the limit with the key "k".
type conflictingNode struct {
	*fakeNode
	once sync.Once
}

func (n *conflictingNode) Propose(ctx context.Context, items ...command.Item) (_ []command.Result, err error) {
	n.once.Do(func() {
		_, err = n.fakeNode.Propose(ctx, command.Item{Command: &command.SetLimit{Limit: model.Limit{Key: "k", Concurrency: 2}}})
	})
	if err != nil {
		return nil, err
	}
	return n.fakeNode.Propose(ctx, items...)
}

func TestPatchLimitWithRequestIDSurvivesAConflict(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/limits/k", `{"concurrency":1}`).wantStatus(201)
		a.setNode(&conflictingNode{fakeNode: a.node})
		for range 2 {
			a.patch("/v1/limits/k", `{"weight":3}`, rest.RequestIDHeader, "r").wantStatus(200)
		}
	})
}

// laggingNode commits commands at a log index that the state machine never reaches.
type laggingNode struct{ *fakeNode }

func (n laggingNode) Propose(ctx context.Context, items ...command.Item) ([]command.Result, error) {
	results, err := n.fakeNode.Propose(ctx, items...)
	for i := range results {
		results[i].Index += 1000
	}
	return results, err
}

// Once a request has committed a command, a later failure must be reported as outcome_unknown.
// Status 429 or 503 would be wrong, because clients treat them as proof that a request had no
// effect.
func TestCommittedRequestIsNotReportedAsRejected(t *testing.T) {
	t.Parallel()
	t.Run("the wait for the log entry fails", func(t *testing.T) {
		withAPI(t, func(t *testing.T, a *testAPI) {
			a.setNode(laggingNode{a.node})
			ctx, cancel := context.WithTimeoutCause(t.Context(), time.Second, job.ErrClosed)
			defer cancel()
			w := httptest.NewRecorder()
			a.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodPost, "http://127.0.0.1:7700/v1/queues/q/pause", http.NoBody))
			(&testResponse{t, w.Code, w.Header(), w.Body.Bytes()}).wantProblem(504, "outcome_unknown")
		})
	})
	t.Run("a later command is rejected", func(t *testing.T) {
		withAPI(t, func(t *testing.T, a *testAPI) {
			for range operationapi.MaxDeadLettersPerCommand + 1 {
				a.createDeadLetter()
			}
			a.node.failProposalsAfter(1, job.Errorf(job.Overloaded, "overloaded", "too many writes"))
			a.post("/v1/dead-letters/purge", `{"filter":{}}`).wantProblem(504, "outcome_unknown")
		})
	})
	t.Run("no more requests may wait", func(t *testing.T) {
		inVirtualTime(t, func(t *testing.T) {
			a, _ := newLowMemoryTestAPI(t)
			a.put("/v1/workflows/w", `{"workflow":"w","steps":[{"wait":"go"}]}`).wantStatus(201)
			_, stop, _ := a.Internals().REST.NewExchange(nil, new(http.Request)).RegisterLongRequest()
			defer stop()
			a.post("/v1/workflows/w/runs?wait=10m", "").wantStatus(201)
			a.post("/v1/runs/1/signals/go", "").wantStatus(200)
			a.post("/v1/jobs?wait=10m", `{"type":"echo"}`).wantStatus(201)
		})
	})
}
