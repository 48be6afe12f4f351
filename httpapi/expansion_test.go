package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
)

func arrayOf(item string, n int) string {
	return "[" + strings.Repeat(item+",", n-1) + item + "]"
}

// putLargeDefault saves the workflow w, whose input has a default of 250 KB.
func putLargeDefault(b *testBundle) {
	b.put("/v1/workflows/w", `{"workflow":"w","input":{"a":{"default":"`+strings.Repeat("a", 250_000)+`"}},"steps":[{"log":"x"}]}`).want(201)
}

func wantExpansionError(b *testBundle, target, body, limit string) *Problem {
	b.t.Helper()
	before := b.node.proposed()
	p := b.post(target, body).problem(413, "too_large")
	if !strings.Contains(p.Detail, limit) || !strings.Contains(p.Hint, "send at most") {
		b.t.Errorf("%s: %+v", target, p)
	}
	if b.node.proposed() != before {
		b.t.Errorf("%s: a rejected request was proposed", target)
	}
	return p
}

func TestRunBatchLimitsExpandedSize(t *testing.T) {
	t.Parallel()
	b := setup(t)
	putLargeDefault(b)
	p := wantExpansionError(b, "/v1/workflows/w/runs/batch", arrayOf("{}", maxRuns), "8 MiB")
	if !strings.Contains(p.Hint, "at most 33 of these runs") {
		t.Errorf("hint: %s", p.Hint)
	}
	var got RunsAnswer
	b.post("/v1/workflows/w/runs/batch", arrayOf("{}", 33)).want(200).into(&got)
	if len(got.Runs) != 33 || got.Runs[32].ID == 0 {
		t.Errorf("%+v", got)
	}
}

func TestRunBatchChargesDefaultsToRequestMemory(t *testing.T) {
	t.Parallel()
	b, _ := roomy(t)
	putLargeDefault(b)
	b.post("/v1/workflows/w/runs/batch", arrayOf("{}", 20)).problem(429, "memory_full")
}

func TestRunBatchStopsWhenTheClientDisconnects(t *testing.T) {
	t.Parallel()
	b := setup(t)
	putLargeDefault(b)
	before := b.node.proposed()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "http://127.0.0.1:7700/v1/workflows/w/runs/batch", strings.NewReader("[{}]"))
	r.Header.Set("Content-Type", typeJSON)
	b.ServeHTTP(httptest.NewRecorder(), r)
	if b.node.proposed() != before {
		t.Error("the runs were proposed")
	}
}

func TestJobBatchesLimitExpandedSize(t *testing.T) {
	t.Parallel()
	b := setup(t)
	tags := make([]string, job.MaxTags)
	for i := range tags {
		tags[i] = fmt.Sprintf(`"%0*d"`, job.MaxTag, i)
	}
	b.put("/v1/types/x", `{"defaults":{"tags":[`+strings.Join(tags, ",")+`],"requires":"a=`+strings.Repeat("b", 100)+`"}}`).want(201)
	jobs := arrayOf(`{"type":"x"}`, job.MaxBatch)
	wantExpansionError(b, "/v1/jobs/batch", jobs, "32 MiB")
	wantExpansionError(b, "/v1/jobs/batch?atomic=true", jobs, "8 MiB")
	wantExpansionError(b, "/v1/batches", `{"jobs":`+jobs+`}`, "8 MiB")
}

func TestBackfillCountsWorkflowInput(t *testing.T) {
	t.Parallel()
	b := setup(t)
	putLargeDefault(b)
	b.put("/v1/schedules/s", `{"expressions":"@daily","workflow":"w"}`).want(201)
	b.post("/v1/schedules/s/backfill", `{"from":"2020-01-01T00:00:00Z","to":"2021-01-01T00:00:00Z","dry_run":true}`).problem(422, "too_many_ticks")
}

func TestRedriveSplitsCopiesOfALargePayload(t *testing.T) {
	t.Parallel()
	b := setup(t)
	const n = maxPageBytes/job.MaxPayload + 1
	for range n {
		b.die()
	}
	before := b.node.proposed()
	var got DeadAnswer
	b.post("/v1/dead-letters/redrive", `{"filter":{},"payload":"`+strings.Repeat("x", job.MaxPayload-2)+`"}`).want(200).into(&got)
	if commands := b.node.proposed() - before; got.Changed != n || commands != 2 {
		t.Errorf("changed %d jobs in %d commands, want %d in 2", got.Changed, commands, n)
	}
}

func TestBatchesLimitWork(t *testing.T) {
	t.Parallel()
	b := setup(t)
	// Each check uses up its own limit without taking the time, because patterns are charged in advance.
	const schema = `{"type":"string","pattern":"a{1000}b{1000}"}`
	text := `"` + strings.Repeat("a", 3500) + `"`
	b.put("/v1/types/x", `{"schema":`+schema+`}`).want(201)
	jobs := arrayOf(`{"type":"x","payload":`+text+`}`, 1000)
	wantExpansionError(b, "/v1/jobs/batch", jobs, "work units")
	wantExpansionError(b, "/v1/batches", `{"jobs":`+jobs+`}`, "work units")
	b.put("/v1/workflows/w", `{"workflow":"w","input":{"a":`+schema+`},"steps":[{"log":"x"}]}`).want(201)
	wantExpansionError(b, "/v1/workflows/w/runs/batch", arrayOf(`{"input":{"a":`+text+`}}`, 1000), "work units")
}

// addAgents registers n agents whose IDs are a0, a1 and so on.
func addAgents(b *testBundle, n int) {
	var fleet []command.Command
	for i := range n {
		fleet = append(fleet, &command.SetAgent{Agent: job.Agent{ID: fmt.Sprint("a", i), Slots: 1, Status: job.AgentReady, Session: "s"}})
	}
	b.propose(fleet...)
}

func TestBatchLimitsSelectorMatches(t *testing.T) {
	t.Parallel()
	b := setup(t)
	const agents = 500
	addAgents(b, agents)
	batch := func(selector string) string {
		jobs := make([]string, maxPoolMembers/agents+2)
		for i := range jobs {
			jobs[i] = fmt.Sprintf(`{"type":"x","requires":"%s%d"}`, selector, i)
		}
		return "[" + strings.Join(jobs, ",") + "]"
	}
	wantExpansionError(b, "/v1/jobs/batch", batch("id!=a"), "distinct selectors")
	b.post("/v1/jobs/batch", batch("id=a")).want(200)
}

func TestTwinPatchIsSplit(t *testing.T) {
	t.Parallel()
	b := setup(t)
	addAgents(b, twinsPerCommand+1)
	before := b.node.proposed()
	var got InstructedAgents
	b.send("PATCH", "/v1/twins?selector=id=*", `{"fan":3}`).want(200).into(&got)
	if commands := b.node.proposed() - before; got.Changed != twinsPerCommand+1 || commands != 2 {
		t.Errorf("changed %d twins in %d commands", got.Changed, commands)
	}
}

func TestSubmissionLimitsRelatedJobs(t *testing.T) {
	t.Parallel()
	b := setup(t)
	large := `{"type":"a","payload":"` + strings.Repeat("x", job.MaxPayload-2) + `"}`
	var ids, dependents []string
	for range fsm.MaxRelatedBytes/job.MaxPayload + 1 {
		id := b.post("/v1/jobs", large).want(201).job().ID.String()
		ids, dependents = append(ids, id), append(dependents, `{"type":"b","depends_on":[`+id+`]}`)
	}
	batch := "[" + strings.Join(dependents, ",") + "]"
	b.post("/v1/jobs", `{"type":"b","depends_on":[`+strings.Join(ids, ",")+`]}`).problem(413, "too_large")
	b.post("/v1/jobs/batch?atomic=true", batch).problem(413, "too_large")
	b.post("/v1/batches", `{"jobs":`+batch+`}`).problem(413, "too_large")
	b.post("/v1/jobs/batch", batch).problem(413, "too_large")
	shared := "[" + strings.Repeat(dependents[0]+",", len(ids)) + dependents[0] + "]"
	b.post("/v1/jobs/batch", shared).want(200)

	var explained Foreseen
	b.post("/v1/explain", `{"type":"b","depends_on":[`+strings.Join(ids, ",")+`]}`).want(200).into(&explained)
	if explained.Outcome != "refused" || explained.Problem.Code != "too_large" {
		t.Errorf("explain returned %+v, want a rejection with too_large", explained)
	}
}

func TestNewBatchLimitsDependencies(t *testing.T) {
	t.Parallel()
	b := setup(t)
	var ids []string
	for range job.MaxDependencies {
		ids = append(ids, b.post("/v1/jobs", `{"type":"a"}`).want(201).job().ID.String())
	}
	dependent := `{"type":"b","depends_on":[` + strings.Join(ids, ",") + `]}`
	b.post("/v1/batches", `{"jobs":[`+strings.Repeat(dependent+",", job.MaxBatch/len(ids))+dependent+`]}`).want(413)
}

func TestBackfillIsChargedAtExpandedSize(t *testing.T) {
	t.Parallel()
	b, room := roomy(t)
	room.Bodies.Acquire(1) // an empty pool admits a request of any size
	defer room.Bodies.Release(1)
	putLargeDefault(b)
	b.put("/v1/schedules/s", `{"expressions":"0 0 * * *","workflow":"w"}`).want(201)
	b.post("/v1/schedules/s/backfill", `{"from":"1999-01-01T00:00:00Z","to":"1999-01-21T00:00:00Z"}`).problem(429, "memory_full")
	b.post("/v1/schedules/s/backfill", `{"from":"1999-01-01T00:00:00Z","to":"1999-01-02T00:00:00Z"}`).want(200)
}
