package featuretest

import (
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

type oneHourRules struct{}

func (oneHourRules) JobRetention(model.Key, string, job.State) job.Duration { return job.Hour }

func (oneHourRules) NamespaceRetention(string, job.State) job.Duration { return job.Hour }

func (oneHourRules) IdempotencyKeyLifetime() job.Duration { return job.Hour }

func completeWithResult(h *machinetest.Harness, id job.ID, result job.JSON) {
	h.T.Helper()
	h.MustApply(&command.FinishAttempt{
		Job:           id,
		Fence:         h.Dispatch(id),
		Outcome:       job.OutcomeCompleted,
		NextState:     job.Completed,
		HandlerResult: job.HandlerResult{Result: result},
	})
}

func TestRetentionIndexes(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	digest := func(i int) model.Key { return model.Key(fmt.Sprintf("sha256:%064d", i)) }
	artifacts := map[model.Key]bool{digest(0): true}
	refer := func() job.JSON {
		key := digest(len(artifacts))
		artifacts[key] = true
		return job.JSON(`"` + key + `"`)
	}
	var jobs []job.ID
	for _, n := range []int{40, 1} { // a segment and a row
		for range n {
			id := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.Payload = job.JSON(`"` + digest(0) + `"`) })).Job
			completeWithResult(h, id, refer())
			jobs = append(jobs, id)
		}
		h.Flush()
	}
	h.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("steps: []")})
	run := h.MustApply(&command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1, Depth: 1, Input: refer()}}).Job
	h.MustApply(&command.AdvanceRun{Run: run, Transition: model.RunTransition{
		Status: model.RunStatus{State: job.RunCompleted, FinishedAt: h.Now}, RunEnded: true,
		ChangedItems: []model.RunItem{{StepRef: job.StepRef{Run: run, Step: "a", Item: 1}, State: job.StepCompleted, Output: refer()}},
	}})
	batch := h.MustApply(&command.CreateBatch{}).Job
	h.Flush()
	h.VerifyAndHash()

	ctx, rd, sweep := t.Context(), h.Machine.Query(), &query.Sweep{Now: h.Now.Add(job.Day), Rules: oneHourRules{}}
	var got []job.ID
	add := func(ids ...job.ID) error {
		got = append(got, ids...)
		return nil
	}
	err := errors.Join(rd.EachExpiredJob(ctx, sweep, add),
		rd.EachExpiredRun(ctx, sweep, func(r *model.Run) error { return add(r.ID) }),
		rd.EachExpiredBatch(ctx, sweep, func(b *model.Batch) error { return add(b.ID) }))
	if slices.Sort(got); err != nil || !slices.Equal(got, slices.Concat(jobs, []job.ID{run, batch})) {
		t.Errorf("expired rows = %v, %v; want every job, the run and the batch", got, err)
	}
	if left, err := rd.UnreferencedArtifacts(ctx, artifacts); err != nil || !maps.Equal(left, map[model.Key]bool{digest(0): true}) {
		t.Errorf("unreferenced artifacts = %v, %v; want only %s", left, err, digest(0))
	}

	h.Apply(&command.Delete{Jobs: jobs}, &command.DeleteRuns{Runs: []job.ID{run}}, &command.DeleteBatches{Batches: []job.ID{batch}})
	h.Flush()
	var entries int
	err = h.Live().DB.ScanPool.QueryRowContext(ctx, "SELECT (SELECT count(*) FROM expiry) + (SELECT count(*) FROM artifact_refs)").Scan(&entries)
	if err != nil || entries != 0 {
		t.Errorf("%d index entries remain after everything was deleted; error: %v", entries, err)
	}
}

func TestArtifactReferencesDoNotAccumulate(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	check := func(when string, want int) {
		t.Helper()
		if got := h.SelectNumber("SELECT count(*) FROM artifact_refs"); got != want {
			t.Errorf("%s: got %d references, want %d", when, got, want)
		}
	}
	h.MustApply(&command.CreateBatch{Spec: model.BatchSpec{Description: "sha256:" + strings.Repeat("z", 64)}})
	check("after a malformed digest", 0)
	id := h.MustApply(machinetest.SubmitCommand(nil)).Job
	for i := range 3 {
		fence := h.Dispatch(id)
		h.MustApply(&command.SetProgress{Job: id, Fence: fence, Progress: job.Progress{Message: fmt.Sprintf("sha256:%064d", i)}})
		h.FinishAttempt(id, job.OutcomeFailed, job.Failed, nil)
		check("after a failure", 1)
		h.MustApply(&command.Retry{Job: id})
	}
	dispatchAndFinish(h, id, job.OutcomeCompleted, job.Completed)
	h.MustApply(&command.Delete{Jobs: []job.ID{id}, Trim: true})
	check("after trimming", 0)
	h.VerifyAndHash()
}

func TestWrongRetentionIndexesAreReported(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := machinetest.New(t, fsm.Config{})
	digest := fmt.Sprintf("sha256:%064d", 1)
	reference := job.JSON(`"` + digest + `"`)
	h.SubmitAndCompleteJobs(40)
	id := h.MustApply(machinetest.SubmitCommand(nil)).Job
	h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.DependsOn = &job.DependsOn{Jobs: []job.ID{id}} }))
	completeWithResult(h, id, reference)
	h.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("steps: []")})
	run := h.MustApply(&command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1, Depth: 1}}).Job
	h.MustApply(&command.AdvanceRun{Run: run, Transition: model.RunTransition{
		Status: model.RunStatus{State: job.RunCompleted, FinishedAt: h.Now}, RunEnded: true,
		ChangedItems: []model.RunItem{{StepRef: job.StepRef{Run: run, Step: "a", Item: 1}, State: job.StepCompleted, Output: reference}},
	}})
	h.MustApply(&command.CreateBatch{Spec: model.BatchSpec{Description: digest}})
	h.VerifyAndHash()
	content, err := os.ReadFile(h.WriteBackupFile())
	if err != nil {
		t.Fatal(err)
	}
	for statement, table := range map[string]string{
		"DELETE FROM artifact_refs WHERE kind = 0":             "artifact_refs",
		"UPDATE artifact_refs SET hash = 1 WHERE kind = 2":     "artifact_refs",
		"DELETE FROM artifact_refs WHERE kind = 3":             "artifact_refs",
		"UPDATE expiry SET at = at + 1 WHERE kind = 1":         "expiry",
		"UPDATE expiry SET held = 2 WHERE kind = 2":            "expiry",
		"DELETE FROM expiry WHERE kind = 3":                    "expiry",
		"DELETE FROM open_dependencies":                        "open_dependencies",
		"INSERT INTO deleted_parents (id) SELECT id FROM runs": "deleted_parents",
	} {
		info, err := machinetest.ValidateBackup(t, machinetest.AlteredBackup(t, content, func(db *sql.DB) { machinetest.MustExecSQL(t, db, statement) }))
		if found := info.Anomalies.List; err != nil || len(found) != 1 || found[0].Resource != "index "+table {
			t.Errorf("%s: got anomalies %+v, error %v; want one for %s", statement, found, err, table)
		}
	}
}

func TestRetentionKeepsProgressThatARetryOfTheRootNeeds(t *testing.T) {
	f := newStepsFixture(t)
	middle := f.child(f.spawn(f.childPage(job.StepInvoke, 1))[0])
	leaf := f.child(middle.spawn(middle.childPage(job.StepInvoke, 1))[0])
	wantExpired := func(want ...job.ID) {
		t.Helper()
		f.Flush()
		var got []job.ID
		err := f.Machine.Query().EachExpiredJob(t.Context(), &query.Sweep{Now: f.Now.Add(job.Day), Rules: oneHourRules{}}, func(ids ...job.ID) error {
			got = append(got, ids...)
			return nil
		})
		if slices.Sort(got); err != nil || !slices.Equal(got, want) {
			t.Errorf("expired jobs = %v, %v; want %v", got, err, want)
		}
	}
	leaf.complete("1")
	middle.fail()
	f.fail()
	wantExpired(f.id, leaf.id)
	needed := 0
	err := f.Machine.Query().EachFinished(t.Context(), &query.FinishedScan{Failed: true}, f.Now.Add(job.Day), func(work *query.Finished) bool {
		needed += work.NeededJobs
		return true
	})
	if err != nil || needed != 1 {
		t.Errorf("the size limit would keep %d jobs, want 1; error: %v", needed, err)
	}
	f.retry()
	f.complete("1")
	wantExpired(f.id, middle.id, leaf.id)
	f.MustApply(&command.Delete{Jobs: []job.ID{f.id}})
	wantExpired(middle.id, leaf.id)
}
