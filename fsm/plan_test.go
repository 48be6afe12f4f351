package fsm

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/schema"
)

var updatePlans = flag.Bool("update", false, "rewrite the golden files")

// TestQueryPlans pins how SQLite executes every hot query. A plan that changes is a
// decision: look at it, then run the test with -update.
func TestQueryPlans(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	b.mustApply(submission(nil))
	b.mustApply(&command.Migrate{To: schema.Newest})
	b.mustApply(submission(func(x *job.Spec) { x.Queue = "b" }))
	b.flush()
	// The rest of a filter never changes which index is walked.
	others := JobFilter{Tags: []string{"x"}, Agents: []string{"g"}, FinishedAfter: 3, FinishedBefore: 4, ErrorKinds: []string{"e"}}
	// list is the query of the first source of a filter, and part the one that finds where a
	// chunk of it ends.
	list := func(change func(*JobFilter), up bool) (list, part string) {
		f := others
		change(&f)
		x := &jobSearch{filter: &f, ascending: up}
		if err := b.m.withSearch(t.Context(), x, func() error { return nil }); err != nil {
			t.Fatal(err)
		}
		s := x.streams[0]
		return "SELECT id, doc" + s.sql + s.where + x.orderedRangeSQL(), "SELECT count(*), min(id) FROM (SELECT id" + s.sql + x.orderedRangeSQL() + " LIMIT ?)"
	}
	byState := func(states ...job.State) func(*JobFilter) { return func(f *JobFilter) { f.States = states } }
	all, allParts := list(byState(), false)
	open, openParts := list(byState(job.Pending), false)
	openUp, _ := list(byState(job.Failed), true)
	place, placeParts := list(func(f *JobFilter) {
		f.States, f.Queues, f.Types = []job.State{job.Pending}, []string{"b"}, []string{"email.send"}
	}, false)
	schedule, _ := list(func(f *JobFilter) { f.Schedules = []string{"s"} }, false)
	batch, _ := list(func(f *JobFilter) { f.Batches = []job.ID{1} }, false)
	correlation, _ := list(func(f *JobFilter) { f.CorrelationID = "c" }, false)
	group, _ := list(func(f *JobFilter) { f.ErrorGroup = "g" }, false)
	queries := []struct{ name, sql string }{
		{"a job by id", sqlGetJob},
		{"an idempotency key", sqlGetKey},
		{"the head of a log", sqlGetHead},
		{"a chunk of a log", sqlGetChunk},
		{"ready jobs, same moment", sqlReadySame},
		{"ready jobs, same priority", sqlReadyLater},
		{"ready jobs, lower priorities", sqlReadyBelow},
		{"next claims of ready jobs of a type", sqlNextClaims},
		{"next queue or type of ready jobs", sqlNextReady},
		{"oldest ready job of a lower priority", sqlOldestReady},
		{"due jobs", sqlDueJobs},
		{"expiring jobs", sqlExpiringJobs},
		{"active jobs", sqlActiveJobs + "3" + sqlActiveOrder},
		{"ended jobs", sqlFinishedJobs},
		{"list of all jobs", all},
		{"a part of all jobs", allParts},
		{"list of pending jobs", open},
		{"a part of the pending jobs", openParts},
		{"failed jobs, oldest first", openUp},
		{"list of the jobs of a queue, type and state", place},
		{"a part of the jobs of a queue, type and state", placeParts},
		{"list of the jobs of a schedule", schedule},
		{"list of the jobs of a batch", batch},
		{"list of batches in a state", sqlBatchesInState + sqlBatchesOrder},
		{"list of the batches of a parent", sqlBatchesOfParent + sqlBatchesOrder},
		{"a batch by id", sqlGetBatch},
		{"batches that are being cancelled", sqlCancellingBatches},
		{"batches, for retention", sqlBatchRows},
		{"a run by id", sqlGetRun},
		{"list of the runs of a parent", sqlRunsOfParent + sqlRunsOrder},
		{"list of the runs of a workflow", sqlRunsOfWorkflow + sqlRunsOrder},
		{"list of the runs in a state", sqlRunsInState + sqlRunsOrder},
		{"list of all runs", sqlAllRuns + sqlRunsOrder},
		{"runs to look at", sqlDueRuns},
		{"runs with a key", sqlRunsOfKey},
		{"runs that wait for their key", sqlPendingRuns},
		{"runs for which the leader acts", sqlActingRuns},
		{"runs, for retention", sqlRunsFrom},
		{"parents of runs", sqlRunParents},
		{"child runs to delete", sqlChildRuns},
		{"open runs of a workflow", sqlWorkflowRunsByState},
		{"an item of a run", sqlGetItem},
		{"items of a step", sqlRunItems + sqlItemsUp},
		{"items of a step, backwards", sqlRunItems + sqlItemsDown},
		{"list of the jobs with a correlation id", correlation},
		{"list of the dead letters of a group", group},
		{"next state of a queue and type", sqlNextPlaceState},
		{"next queue or type", sqlNextPlace},
		{"rows that were created about a time", sqlCreated},
		{"segments that were created about a time", sqlSegmentCreated},
		{"the segments that may have a job", sqlFindSegments},
		{"segments to look at, newest first", sqlSegmentsDown + " AND created_from < ? AND types = ? AND instr(words, ?) > 0 ORDER BY id DESC"},
		{"segments to look at, oldest first", sqlSegmentsUp + " ORDER BY id"},
		{"events", sqlReadFeed},
		{"size of the feed", sqlFeedSize},
		{"size of what a trim drops", sqlFeedSum},
		{"trim of the feed", sqlTrimFeed},
		{"trim of request ids", sqlTrimRequests},
		{"delete of jobs", sqlDropJobs},
		{"delete of the head of a log", tableNamed(t, "log_heads").deleteSQL()},
		{"history of a schedule", sqlTicks},
		{"delete of an entry of a history", tableNamed(t, "ticks").deleteSQL()},
	}
	var out strings.Builder
	for _, q := range queries {
		fmt.Fprintf(&out, "%s\n", q.name)
		args := make([]any, strings.Count(q.sql, "?"))
		for i := range args {
			args[i] = 1
		}
		for _, step := range queryPlan(t, b.m.store, q.sql, args) {
			fmt.Fprintf(&out, "\t%s\n", step)
			if strings.Contains(step, "TEMP B-TREE") {
				t.Errorf("%s sorts: %s", q.name, step)
			}
		}
	}
	const golden = "testdata/plans.txt"
	if *updatePlans {
		if err := os.MkdirAll("testdata", 0o755); err != nil {
			t.Fatal(err)
		}
		writeFile(t, golden, out.String())
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if out.String() != string(want) {
		t.Errorf("the plans have changed; they are now\n%s", out.String())
	}
}

// queryPlan asks SQLite how it would execute a query.
func queryPlan(t *testing.T, s *store, query string, args []any) (steps []string) {
	t.Helper()
	rows, err := s.listPool.QueryContext(t.Context(), "EXPLAIN QUERY PLAN "+query, args...)
	if err != nil {
		t.Fatalf("%s: %v", query, err)
	}
	defer rows.Close()
	for rows.Next() {
		var id, parent, unused int
		var detail string
		if err := rows.Scan(&id, &parent, &unused, &detail); err != nil {
			t.Fatal(err)
		}
		steps = append(steps, detail)
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	return steps
}
