package query

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/expiry"
	"github.com/orrery-io/orrery/fsm/internal/plantest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestQueryPlans(t *testing.T) {
	t.Parallel()
	r := newTestReader(t, testJob(1, job.Pending, nil), testJob(2, job.Pending, func(s *model.Spec) { s.Queue = "b" }))
	// These additional filter fields must not affect the choice of index.
	others := model.JobFilter{Tags: []string{"x"}, Agents: []string{"g"}, FinishedAfter: 3, FinishedBefore: 4, ErrorKinds: []string{"e"}}
	// For a given filter, the list helper returns the two SQL queries that a search runs on its
	// first index. The first query reads the matching jobs. The second finds the ID at which the
	// next chunk of the scan ends.
	list := func(change func(*model.JobFilter), up bool) (list, part string) {
		f := others
		change(&f)
		search := &jobSearch{filter: &f, ascending: up, createdAfter: f.CreatedAfter, createdBefore: f.CreatedBefore}
		if err := r.withSearch(t.Context(), search, func() error { return nil }); err != nil {
			t.Fatal(err)
		}
		s := search.cursors[0]
		return "SELECT id, doc" + s.fromWhereSQL + s.residualWhereSQL + search.orderedIDRangeSQL(), "SELECT count(*), min(id) FROM (SELECT id" + s.fromWhereSQL + search.orderedIDRangeSQL() + " LIMIT ?)"
	}
	byState := func(states ...job.State) func(*model.JobFilter) {
		return func(f *model.JobFilter) { f.States = states }
	}
	all, allParts := list(byState(), false)
	open, openParts := list(byState(job.Pending), false)
	openUp, _ := list(byState(job.Failed), true)
	queueType, placeParts := list(func(f *model.JobFilter) {
		f.States, f.Queues, f.Types = []job.State{job.Pending}, []string{"b"}, []string{"email.send"}
	}, false)
	pinned, _ := list(func(f *model.JobFilter) { f.States, f.PinnedVersion = []job.State{job.Pending}, "1" }, false)
	schedule, _ := list(func(f *model.JobFilter) { f.Schedules = []string{"s"} }, false)
	batch, _ := list(func(f *model.JobFilter) { f.Batches = []job.ID{1} }, false)
	correlation, _ := list(func(f *model.JobFilter) { f.CorrelationID = "c" }, false)
	group, _ := list(func(f *model.JobFilter) { f.ErrorGroup = "g" }, false)
	retrying, _ := list(func(f *model.JobFilter) { f.Retrying, f.States = true, []job.State{job.Scheduled} }, false)
	history := historyScan{query: &HistoryQuery{Types: []string{"t"}, Queues: []string{"q"}}}
	history.buildSQL()
	plantest.CheckQueryPlans(t, []plantest.Query{
		{Name: "steps of a job", SQL: sqlJobSteps},
		{Name: "children of a step", SQL: sqlJobChildren},
		{Name: "notable children of a step", SQL: sqlNotableChildren},
		{Name: "history periods", SQL: sqlHistoryPeriods},
		{Name: "history of a type and queue", SQL: history.selectSQL + "doc" + history.whereSQL},
		{Name: "ready jobs, same ready time", SQL: sqlReadyAtSameTime},
		{Name: "ready jobs, same priority", SQL: sqlReadyAtLaterTime},
		{Name: "ready jobs, lower priorities", SQL: sqlReadyAtLowerPriority},
		{Name: "next constraint key of a type's ready jobs", SQL: sqlNextConstraintKey},
		{Name: "next queue or type of ready jobs", SQL: sqlNextReadyGroup},
		{Name: "oldest ready job of a lower priority", SQL: sqlOldestReady},
		{Name: "first pending jobs of a type", SQL: sqlFirstPendingJobs},
		{Name: "next pin of a queue", SQL: sqlNextPin},
		{Name: "waiting jobs with a pin", SQL: sqlWaitingPinnedJobs},
		{Name: "jobs by pinned version", SQL: pinned},
		{Name: "due jobs", SQL: sqlDueJobs},
		{Name: "artifacts of a namespace", SQL: sqlListArtifacts},
		{Name: "audit log", SQL: sqlAudit},
		{Name: "audit log of a namespace", SQL: sqlAuditOfNamespace},
		{Name: "due artifacts", SQL: sqlDueArtifacts},
		{Name: "expired watch tokens", SQL: sqlExpiredWatchTokens},
		{Name: "next row that refers to an artifact", SQL: sqlNextReferrer},
		{Name: "expiring jobs", SQL: sqlExpiringJobs},
		{Name: "active jobs", SQL: sqlActiveJobs},
		{Name: "lock holders", SQL: sqlLockHolders},
		{Name: "oldest running jobs", SQL: sqlOldestRunningJobs},
		{Name: "held jobs", SQL: sqlHeldJobs},
		{Name: "owed rollbacks", SQL: sqlOwedRollbacks},
		{Name: "leased jobs", SQL: sqlLeasedJobs},
		{Name: "finished work", SQL: sqlFinishedWork},
		{Name: "open dependencies", SQL: sqlOpenDependencies},
		{Name: "list of all jobs", SQL: all},
		{Name: "chunk boundary of all jobs", SQL: allParts},
		{Name: "list of pending jobs", SQL: open},
		{Name: "chunk boundary of pending jobs", SQL: openParts},
		{Name: "failed jobs, oldest first", SQL: openUp},
		{Name: "jobs by queue, type and state", SQL: queueType},
		{Name: "chunk boundary of jobs by queue, type and state", SQL: placeParts},
		{Name: "jobs by schedule", SQL: schedule},
		{Name: "retrying jobs", SQL: retrying},
		{Name: "jobs by batch", SQL: batch},
		{Name: "batches by state", SQL: sqlBatchesInState + sqlNewestFirst},
		{Name: "batches by parent", SQL: sqlBatchesOfParent + sqlNewestFirst},
		{Name: "batches that are being cancelled", SQL: sqlCancellingBatches},
		{Name: "next expiry class of job rows", SQL: expirySourceSQL(expiry.Job) + sqlNextExpiryClass},
		{Name: "next queue or type of finished job rows", SQL: expirySourceSQL(expiry.Job) + sqlNextExpiryPlace},
		{Name: "expired job rows", SQL: expirySourceSQL(expiry.Job) + sqlExpiredEntries},
		{Name: "next expiry class of segments", SQL: expirySourceSQL(expiry.Segment) + sqlNextExpiryClass},
		{Name: "next queue or type of finished segments", SQL: expirySourceSQL(expiry.Segment) + sqlNextExpiryPlace},
		{Name: "expired segments", SQL: expirySourceSQL(expiry.Segment) + sqlExpiredEntries},
		{Name: "runs of deleted namespaces, second column", SQL: runsByNamespace.nextMinor},
		{Name: "runs of deleted namespaces, first column", SQL: runsByNamespace.nextMajor},
		{Name: "runs of deleted namespaces, rows", SQL: runsByNamespace.rows},
		{Name: "batches of deleted namespaces, second column", SQL: batchesByNamespace.nextMinor},
		{Name: "batches of deleted namespaces, first column", SQL: batchesByNamespace.nextMajor},
		{Name: "batches of deleted namespaces, rows", SQL: batchesByNamespace.rows},
		{Name: "runs by parent", SQL: sqlRunsOfParent + sqlNewestFirst},
		{Name: "runs by workflow", SQL: sqlRunsOfWorkflow + sqlNewestFirst},
		{Name: "runs by state", SQL: sqlRunsInState + sqlNewestFirst},
		{Name: "list of all runs", SQL: sqlTopLevelRunIDs + sqlNewestFirst},
		{Name: "due runs", SQL: sqlDueRuns},
		{Name: "runs by concurrency key", SQL: sqlRunsByConcurrencyKey},
		{Name: "runs waiting for a concurrency key", SQL: sqlPendingRuns},
		{Name: "runs with leader actions", SQL: sqlRunsWithLeaderActions},
		{Name: "all runs", SQL: sqlRunsAfterID},
		{Name: "parents of runs", SQL: sqlRunParents},
		{Name: "child runs to delete", SQL: sqlChildRuns},
		{Name: "active runs of a workflow", SQL: sqlWorkflowRunsByState},
		{Name: "items of a step", SQL: sqlRunItemsOfStep + sqlItemsOrder},
		{Name: "jobs by correlation ID", SQL: correlation},
		{Name: "dead letters by group", SQL: group},
		{Name: "next state of a queue and type", SQL: sqlNextStateOfQueueType},
		{Name: "next queue or type", SQL: sqlNextQueueType},
		{Name: "job rows by creation time", SQL: sqlSearchByCreationTime},
		{Name: "segments by creation time", SQL: sqlSearchSegmentsByCreationTime},
		{Name: "history of a schedule", SQL: sqlTicks},
	})
}
