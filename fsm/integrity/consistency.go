package integrity

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/internal/tally"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// checker checks that the tables of a database are consistent with each other. For example, it
// detects that a row needed by the state machine is missing. Such a missing row would stop every
// node.
//
// Checksums are not enough, for two reasons. Row checksums cover only documents, not keys or other
// columns. Also, anyone can edit a backup and then recompute its checksum.
type checker struct {
	lastLogIndex uint64 // the newest log index that rows may refer to
	lastID       job.ID

	jobCountsByQueue   map[model.Key]*job.StateCounts // each queue's number of jobs in each state
	openJobsBySchedule map[model.Key]*scheduleOpenJobs
	scheduleByListedID map[job.ID]model.Key

	// These start as the stored totals. The check subtracts each row that it finds.
	unmatchedBatchCounts map[job.ID]*job.StateCounts      // each batch's job counts
	workflowsToReconcile map[model.Key]*model.Workflow    // each workflow's run counts
	unmatchedBytes       map[string]record.StoredBytesRow // each namespace's usage of the stored_bytes quota
	counterCheck

	balance         tally.Balance // compares the jobs with their rows in other tables
	logChunkBalance multisetHash  // compares the chunks listed in log heads with the log_chunks table
	retention       retentionIndexCheck

	Findings
}

// multisetHash compares two multisets without storing them. Add the elements of the first multiset,
// and subtract the elements of the second. If the multisets are equal, the result is zero. The hash
// seed is random.
type multisetHash struct {
	count int64
	sum   uint64
}

var multisetSeed = maphash.MakeSeed()

func addToHash[T comparable](h *multisetHash, x T) {
	h.count++
	h.sum += maphash.Comparable(multisetSeed, x)
}

func subtractFromHash[T comparable](h *multisetHash, x T) {
	h.count--
	h.sum -= maphash.Comparable(multisetSeed, x)
}

// inspect checks the rows as of the given log index. It returns the anomalies found, or an error if
// the rows are corrupt.
func (v *dbView) inspect(ctx context.Context, index uint64) (*Findings, error) {
	c := &checker{
		lastLogIndex:         index,
		jobCountsByQueue:     make(map[model.Key]*job.StateCounts),
		openJobsBySchedule:   make(map[model.Key]*scheduleOpenJobs),
		unmatchedBatchCounts: make(map[job.ID]*job.StateCounts),
	}
	c.retention.skipSegments = v.trustTallies
	if !v.trustTallies { // a stored tally was computed without this process's random salt, and could not be combined with it
		c.balance.Salt = maphash.String(multisetSeed, "salt")
	}

	if err := c.runAllChecks(ctx, v); err != nil {
		return nil, err
	}
	return new(c.Findings), nil
}

func (c *checker) runAllChecks(ctx context.Context, v *dbView) error {
	if err := v.QueryRowContext(ctx, "SELECT last_id FROM meta").Scan(&c.lastID); err != nil {
		return err
	}
	if model.RaftGroupOf(c.lastID) != 0 {
		return fmt.Errorf("the last issued ID, %d, belongs to a different Raft group", c.lastID)
	}

	if err := v.checkKeyColumnsAreText(ctx); err != nil {
		return err
	}
	if err := tables.CheckResident(ctx, v, v.schemaVersion); err != nil {
		return err
	}

	// A stored total is loaded before the rows that are subtracted from it. The order within a line does
	// not matter.
	checks := []func(context.Context, *dbView) error{
		c.loadStoredBytes, // before batches, jobs, logs, workflows and runs
		c.checkNamespaces, c.checkTypes, c.checkDeclarations,
		c.checkSchedules, c.checkTicks, c.checkBatches, c.loadCounters, // load the counts that include jobs
		c.checkJobs,
		c.checkStepRows, c.checkQueues, // compare their rows with the totals from checkJobs
		c.checkIdempotencyKeys, c.checkLogHeads, c.checkLogChunks, c.checkAgents, c.checkTwins,
		c.checkWorkflows, // loads the counts that include runs
		c.checkRuns,
		c.checkLimits, c.checkStickyKeys, c.checkSettings, c.checkOperations, c.checkAlerts, c.checkRequests,
		c.checkArtifacts,
		c.checkRetentionIndexes, // after batches, jobs and runs
	}
	for _, check := range checks {
		if err := check(ctx, v); err != nil {
			return err
		}
	}
	return c.reconcileAll()
}

// checkKeyColumnsAreText returns an error if a row has a non-text value in a TEXT key column. Go
// would read such a key as an ordinary string. However, SQLite would not find the row by that
// string, so the row could never be replaced or deleted.
func (v *dbView) checkKeyColumnsAreText(ctx context.Context) error {
	for _, table := range tables.Specs(v.schemaVersion) {
		for column := range strings.SplitSeq(table.KeyColumns, ", ") {
			query := fmt.Sprintf(`SELECT count(*) FROM pragma_table_info('%s') AS c WHERE c.name = '%s' AND c.type = 'TEXT'
				AND EXISTS (SELECT 1 FROM %[1]s WHERE typeof(%[2]s) <> 'text')`, table.Name, column)
			var wrong int
			if err := v.QueryRowContext(ctx, query).Scan(&wrong); err != nil {
				return err
			}
			if wrong > 0 {
				return fmt.Errorf("table %s has a row whose %s column is not text", table.Name, column)
			}
		}
	}
	return nil
}

// reconcileAll runs after all tables have been read. It reports two kinds of mismatch:
//   - A row refers to a row of another table that has no match. The checker's balances
//     detect this.
//   - A stored counter disagrees with the rows.
func (c *checker) reconcileAll() error {
	switch {
	case c.balance.Keys != 0:
		return errors.New("the stored idempotency keys do not match the jobs")
	case c.balance.LogHeads != 0:
		return errors.New("the stored logs do not match the attempts")
	case c.logChunkBalance != multisetHash{}:
		return errors.New("the stored log chunks do not match the chunks that the logs reference")
	case c.balance.Dependencies != 0:
		c.reportAnomaly("job dependencies", "are recorded on only one of the two jobs involved, so a job may wait forever",
			"find waiting jobs with `orrery job ls --state scheduled`, and promote or cancel those whose dependencies have finished")
	}

	c.reconcileCounters()
	c.reconcileSchedules()
	c.reconcileRuns()
	c.reconcileBatches()
	c.reconcileStoredBytes()
	return nil
}
