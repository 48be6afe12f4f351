package featuretest

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/agentapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/runapi"
	"github.com/orrery-io/orrery/httpapi/internal/submitapi"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func repeatedJSONArray(item string, n int) string {
	return "[" + strings.Repeat(item+",", n-1) + item + "]"
}

// putWorkflowWithLargeDefault saves the workflow w, whose input has a default of 250 KB.
func putWorkflowWithLargeDefault(a *testAPI) {
	a.put("/v1/workflows/w", `{"workflow":"w","input":{"a":{"default":"`+strings.Repeat("a", 250_000)+`"}},"steps":[{"log":"x"}]}`).wantStatus(201)
}

func wantExpansionError(a *testAPI, target, body, limit string) *api.Problem {
	a.t.Helper()
	before := a.node.proposedCount()
	p := a.post(target, body).wantProblem(413, "too_large")
	if !strings.Contains(p.Detail, limit) || !strings.Contains(p.Hint, "send at most") {
		a.t.Errorf("%s: %+v", target, p)
	}
	if a.node.proposedCount() != before {
		a.t.Errorf("%s: a rejected request was proposed", target)
	}
	return p
}

func TestRunBatchLimitsExpandedSize(t *testing.T) {
	testenv.SkipIfShort(t)
	withAPI(t, func(t *testing.T, a *testAPI) {
		putWorkflowWithLargeDefault(a)
		p := wantExpansionError(a, "/v1/workflows/w/runs/batch", repeatedJSONArray("{}", runapi.MaxRunsPerRequest), "8 MiB")
		if !strings.Contains(p.Hint, "at most 33 of these runs") {
			t.Errorf("got hint %q, want a limit of 33 runs", p.Hint)
		}
		var got api.StartRunsResult
		a.post("/v1/workflows/w/runs/batch", repeatedJSONArray("{}", 33)).wantStatus(200).decode(&got)
		if len(got.Runs) != 33 || got.Runs[32].ID == 0 {
			t.Errorf("%+v", got)
		}
	})
}

func TestRunBatchChargesDefaultsToRequestMemory(t *testing.T) {
	testenv.SkipIfShort(t)
	inVirtualTime(t, func(t *testing.T) {
		a, budget := newLowMemoryTestAPI(t)
		putWorkflowWithLargeDefault(a)
		defer fill(budget, memory.Input)()
		a.post("/v1/workflows/w/runs/batch", repeatedJSONArray("{}", 20)).wantProblem(429, "memory_full")
	})
}

func TestTinyJobsAreChargedToRequestMemory(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, budget := newLowMemoryTestAPI(t)
		defer fill(budget, memory.Input)()
		jobs := repeatedJSONArray(`{"type":"a"}`, 20)
		a.post("/v1/jobs/batch", jobs).wantProblem(429, "memory_full")
		a.post("/v1/batches", `{"jobs":`+jobs+`}`).wantProblem(429, "memory_full")
	})
}

func TestBatchesStopWhenTheClientDisconnects(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/workflows/w", `{"workflow":"w","steps":[{"log":"x"}]}`).wantStatus(201)
		before := a.node.proposedCount()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		for path, body := range map[string]string{"/v1/workflows/w/runs/batch": "[{}]", "/v1/batches": `{"jobs":[{"type":"x"}]}`} {
			r := httptest.NewRequestWithContext(ctx, http.MethodPost, "http://127.0.0.1:7700"+path, strings.NewReader(body))
			r.Header.Set("Content-Type", rest.MediaJSON)
			a.ServeHTTP(httptest.NewRecorder(), r)
			if a.node.proposedCount() != before {
				t.Fatalf("%s: the batch was proposed", path)
			}
		}
	})
}

func TestJobBatchesLimitExpandedSize(t *testing.T) {
	testenv.SkipIfShort(t)
	withAPI(t, func(t *testing.T, a *testAPI) {
		tags := make([]string, job.MaxTags)
		for i := range tags {
			tags[i] = fmt.Sprintf(`"%0*d"`, job.MaxTagBytes, i)
		}
		a.put("/v1/types/x", `{"defaults":{"tags":[`+strings.Join(tags, ",")+`],"requires":"a=`+strings.Repeat("b", 100)+`"}}`).wantStatus(201)
		jobs := repeatedJSONArray(`{"type":"x"}`, job.MaxBatchJobs)
		wantExpansionError(a, "/v1/jobs/batch", jobs, "32 MiB")
		wantExpansionError(a, "/v1/jobs/batch?atomic=true", jobs, "8 MiB")
		wantExpansionError(a, "/v1/batches", `{"jobs":`+jobs+`}`, "8 MiB")
	})
}

func TestBackfillCountsWorkflowInput(t *testing.T) {
	testenv.SkipIfShort(t)
	withAPI(t, func(t *testing.T, a *testAPI) {
		putWorkflowWithLargeDefault(a)
		a.put("/v1/schedules/s", `{"expressions":"@daily","workflow":"w"}`).wantStatus(201)
		a.post("/v1/schedules/s/backfill", `{"from":"2020-01-01T00:00:00Z","to":"2021-01-01T00:00:00Z","dry_run":true}`).wantProblem(422, "too_many_ticks")
	})
}

func TestDeadLetterRetryWithLargeNewPayloadSplitsCommands(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		const n = rest.MaxPageBytes/job.MaxPayloadBytes + 1
		for range n {
			a.createDeadLetter()
		}
		before := a.node.proposedCount()
		var got api.DeadLetterResult
		a.post("/v1/dead-letters/retry", `{"filter":{},"payload":"`+strings.Repeat("x", job.MaxPayloadBytes-2)+`"}`).wantStatus(200).decode(&got)
		if commands := a.node.proposedCount() - before; got.Changed != n || commands != 2 {
			t.Errorf("changed %d jobs in %d commands, want %d in 2", got.Changed, commands, n)
		}
	})
}

func TestDeadLetterRetryWithManyDependenciesSplitsCommands(t *testing.T) {
	testenv.SkipIfShort(t)
	withAPI(t, func(t *testing.T, a *testAPI) {
		const n = 11
		failed := a.createDeadLetter()
		var dependents []string
		for last := failed; len(dependents) < n; {
			a.post("/v1/jobs/batch", repeatedJSONArray(`{"type":"x"}`, job.MaxDependencies-1))
			ids := []string{failed.String()}
			for i := range job.ID(job.MaxDependencies - 1) {
				ids = append(ids, (last + 1 + i).String())
			}
			last = a.post("/v1/jobs", `{"type":"x","depends_on":[`+strings.Join(ids, ",")+`]}`).job().ID
			dependents = append(dependents, last.String())
		}
		before := a.node.proposedCount()
		var got api.DeadLetterResult
		a.post("/v1/dead-letters/retry", `{"ids":[`+strings.Join(dependents, ",")+`]}`).wantStatus(200).decode(&got)
		if commands := a.node.proposedCount() - before; got.Changed != n || commands != 2 {
			t.Errorf("changed %d jobs in %d commands, want %d in 2", got.Changed, commands, n)
		}
	})
}

func TestBulkRequestsHaveWorkBudget(t *testing.T) {
	testenv.SkipIfShort(t)
	withAPI(t, func(t *testing.T, a *testAPI) {
		// Validating this text against this pattern exhausts the work budget. The test is still fast,
		// because the validator charges the cost of a regular expression before trying to match it.
		const schema = `{"type":"string","pattern":"a{1000}b{1000}"}`
		text := `"` + strings.Repeat("a", 3500) + `"`
		a.put("/v1/types/x", `{"schema":`+schema+`}`).wantStatus(201)
		jobs := repeatedJSONArray(`{"type":"x","payload":`+text+`}`, 1000)
		wantExpansionError(a, "/v1/jobs/batch", jobs, "work units")
		wantExpansionError(a, "/v1/batches", `{"jobs":`+jobs+`}`, "work units")
		a.put("/v1/workflows/w", `{"workflow":"w","input":{"a":`+schema+`},"steps":[{"log":"x"}]}`).wantStatus(201)
		wantExpansionError(a, "/v1/workflows/w/runs/batch", repeatedJSONArray(`{"input":{"a":`+text+`}}`, 1000), "work units")
	})
}

// addAgents registers n agents whose IDs are a0, a1 and so on.
func addAgents(a *testAPI, n int) {
	var fleet []command.Command
	for i := range n {
		fleet = append(fleet, &command.SetAgent{Agent: model.Agent{ID: fmt.Sprint("a", i), Slots: 1, Status: job.AgentReady, Session: "s"}})
	}
	a.propose(fleet...)
}

func TestBatchLimitsSelectorMatches(t *testing.T) {
	testenv.SkipIfShort(t)
	withAPI(t, func(t *testing.T, a *testAPI) {
		const agents = 500
		addAgents(a, agents)
		batch := func(selector string) string {
			jobs := make([]string, submitapi.MaxSelectorMatches/agents+2)
			for i := range jobs {
				jobs[i] = fmt.Sprintf(`{"type":"x","requires":"%s%d"}`, selector, i)
			}
			return "[" + strings.Join(jobs, ",") + "]"
		}
		wantExpansionError(a, "/v1/jobs/batch", batch("id!=a"), "distinct selectors")
		a.post("/v1/jobs/batch", batch("id=a")).wantStatus(200)
	})
}

func TestTwinPatchIsSplit(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		addAgents(a, agentapi.MaxTwinsPerCommand+1)
		before := a.node.proposedCount()
		var got api.AgentActionResult
		a.sendRequest("PATCH", "/v1/twins?selector=id=*", `{"fan":3}`).wantStatus(200).decode(&got)
		if commands := a.node.proposedCount() - before; got.Changed != agentapi.MaxTwinsPerCommand+1 || commands != 2 {
			t.Errorf("changed %d twins in %d commands", got.Changed, commands)
		}
	})
}

func TestSubmissionLimitsRelatedJobs(t *testing.T) {
	testenv.SkipIfShort(t)
	withAPI(t, func(t *testing.T, a *testAPI) {
		large := job.JSON(`"` + strings.Repeat("x", job.MaxPayloadBytes-2) + `"`)
		var ids, dependents []string
		for range fsm.MaxRelatedBytes/job.MaxPayloadBytes + 1 {
			id := a.submitJob(func(s *model.Spec) { s.Payload = large }).String()
			ids, dependents = append(ids, id), append(dependents, `{"type":"b","depends_on":[`+id+`]}`)
		}
		batch := "[" + strings.Join(dependents, ",") + "]"
		a.post("/v1/jobs", `{"type":"b","depends_on":[`+strings.Join(ids, ",")+`]}`).wantProblem(413, "too_large")
		a.post("/v1/jobs/batch?atomic=true", batch).wantProblem(413, "too_large")
		a.post("/v1/batches", `{"jobs":`+batch+`}`).wantProblem(413, "too_large")
		a.post("/v1/jobs/batch", batch).wantProblem(413, "too_large")
		shared := "[" + strings.Repeat(dependents[0]+",", len(ids)) + dependents[0] + "]"
		a.post("/v1/jobs/batch", shared).wantStatus(200)

		var explained api.SubmissionDryRun
		a.post("/v1/explain", `{"type":"b","depends_on":[`+strings.Join(ids, ",")+`]}`).wantStatus(200).decode(&explained)
		if explained.Outcome != "reject" || explained.Problem.Code != "too_large" {
			t.Errorf("explain returned %+v, want a rejection with too_large", explained)
		}
	})
}

func TestNewBatchLimitsDependencies(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		var ids []string
		for range job.MaxDependencies {
			ids = append(ids, a.post("/v1/jobs", `{"type":"a"}`).wantStatus(201).job().ID.String())
		}
		dependent := `{"type":"b","depends_on":[` + strings.Join(ids, ",") + `]}`
		a.post("/v1/batches", `{"jobs":[`+strings.Repeat(dependent+",", job.MaxBatchJobs/len(ids))+dependent+`]}`).wantStatus(413)
	})
}
