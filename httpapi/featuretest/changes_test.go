package featuretest

import (
	"bufio"
	"encoding/json"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
)

// openChangesStream opens the change stream and returns a function that reads its next message.
func openChangesStream(a *testAPI, target string) func() api.ChangeSummary {
	a.t.Helper()
	lines := bufio.NewScanner(a.openStream(a.startServer()+target, "Accept", rest.MediaNDJSON).r)
	return func() (c api.ChangeSummary) {
		a.t.Helper()
		if !lines.Scan() {
			a.t.Fatalf("the stream ended: %v", lines.Err())
		}
		if err := json.Unmarshal(lines.Bytes(), &c); err != nil {
			a.t.Fatalf("%v in %s", err, lines.Bytes())
		}
		return c
	}
}

// mergeChangesUntil merges change messages until the done callback returns true. Tests check the
// merged result because the way that changes are split into messages depends on timing.
func mergeChangesUntil(next func() api.ChangeSummary, done func(sum *api.ChangeSummary) bool) *api.ChangeSummary {
	sum := &api.ChangeSummary{Events: map[string]int64{}, Changed: map[string][]string{}}
	for !done(sum) {
		c := next()
		for name, n := range c.Events {
			sum.Events[name] += n
		}
		for kind, names := range c.Changed {
			sum.Changed[kind] = append(sum.Changed[kind], names...)
		}
		sum.TruncatedKinds, sum.Leader, sum.Index = append(sum.TruncatedKinds, c.TruncatedKinds...), c.Leader, c.Index
	}
	return sum
}

func TestChanges(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.propose(&command.SetNamespace{Name: "team-a"})
		next := openChangesStream(a, "/v1/changes?interval=100ms&namespace=default")
		id := a.submitJob()
		a.post("/v1/jobs?namespace=team-a", `{"type":"echo"}`).wantStatus(201)
		a.finishJob(id, a.dispatchJob(id), job.Completed)
		sum := mergeChangesUntil(next, func(sum *api.ChangeSummary) bool { return sum.Events["job.completed"] > 0 })
		if sum.Events["job.submitted"] != 1 || sum.Leader != "n1" || sum.Index == 0 {
			t.Errorf("got changes %+v, want one submission, leader n1 and an index", sum)
		}
		if !slices.Contains(sum.Changed["job"], strconv.FormatInt(int64(id), 10)) || !slices.Contains(sum.Changed["agent"], "a1") {
			t.Errorf("got changed resources %v, want the job and agent a1", sum.Changed)
		}
	})
}

// Queue ages are read from SQLite, which shows an applied command only after the next flush. The
// dashboard reloads a page once for each change message. If a message were sent before the flush,
// the page would stay out of date indefinitely.
func TestChangesAreReportedOnlyWhenFlushed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newTestAPIWithMachine(t, fsm.Config{FlushInterval: time.Hour})
		expectListed := func(when string, id job.ID) {
			t.Helper()
			jobs, _, err := a.node.machine.Query().ListJobsWithoutTimeout(t.Context(), model.JobFilter{}, 0, 1)
			if err != nil || len(jobs) == 0 || jobs[0].ID != id {
				t.Errorf("%s, the list does not start with job %d: %v, %v", when, id, jobs, err)
			}
		}
		a.submitJob()
		id := a.submitJob()
		next := openChangesStream(a, "/v1/changes?interval=100ms")
		expectListed("when the stream opened", id)
		id = a.submitJob()
		mergeChangesUntil(next, func(sum *api.ChangeSummary) bool { return sum.Events["job.submitted"] > 0 })
		expectListed("after the message", id)
	})
}

func TestChangesRejectsBadParameters(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.get("/v1/changes", "Accept", "text/csv").wantProblem(406, "not_acceptable")
		a.get("/v1/changes").wantStatus(200)
		a.get("/v1/changes?interval=1ms", "Accept", rest.MediaSSE).wantProblem(400, "invalid_value")
	})
}

func TestChangesAreTruncated(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/workflows/w", `{"workflow":"w","steps":[{"log":"x"}]}`).wantStatus(201)
		next := openChangesStream(a, "/v1/changes")
		a.post("/v1/workflows/w/runs", "").wantStatus(201)
		a.post("/v1/jobs/batch", repeatedJSONArray(`{"type":"x"}`, 300)).wantStatus(200)
		a.propose(&command.PauseQueue{Queue: "mail", Paused: true})
		sum := mergeChangesUntil(next, func(sum *api.ChangeSummary) bool { return sum.Events["queue.paused"] > 0 })
		if !slices.Contains(sum.Changed["queue"], "mail") || !slices.Equal(sum.Changed["run"], []string{"1"}) {
			t.Errorf("got changed queues %v and runs %v, want mail and 1", sum.Changed["queue"], sum.Changed["run"])
		}
		if len(sum.Changed["job"]) != 200 || !slices.Equal(sum.TruncatedKinds, []string{"job"}) || sum.Events["job.submitted"] != 300 {
			t.Errorf("got %d changed jobs, truncated kinds %v and event counts %v; want the jobs truncated and all events counted", len(sum.Changed["job"]), sum.TruncatedKinds, sum.Events)
		}
	})
}
