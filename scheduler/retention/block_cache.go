package retention

import (
	"math"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
)

const (
	// maxFlushDelay is an upper bound on the time until a finished job is flushed to the database.
	maxFlushDelay = job.Minute
	// maxCachedBlocks is the maximum number of blocks in the cache, which keeps its size to a few
	// MiB. Blocks that do not fit are read again in every sweep.
	maxCachedBlocks = 1 << 16
)

// expiryBlockCache records the earliest expiry time in each block of completed jobs. A sweep uses
// it to skip blocks in which no job has expired.
//
// The sweep's query returns every completed job that is older than the shortest retention period.
// Many of those jobs may have a longer retention period. Without the cache, every sweep would read
// them all again.
type expiryBlockCache struct {
	rules          *retentionRules
	sweepNumber    uint64 // incremented for each sweep
	sweepStartedAt job.Time
	// coversFinishedThrough is the cutoff time of the current sweep. The sweep sees every job that
	// finished at or before this time, but may miss jobs that finished later.
	coversFinishedThrough job.Time
	blocks                map[job.ID]jobBlockExpiry
}

// jobBlockExpiry summarizes one block of jobs. sweepNumber identifies the sweep that read the
// block.
type jobBlockExpiry struct {
	sweepNumber uint64
	// coversFinishedThrough is the time up to which this summary is complete. The summary includes
	// every job in the block that had finished by this time.
	coversFinishedThrough job.Time
	// earliestExpiry is the earliest expiry time among the jobs in the summary.
	earliestExpiry job.Time
}

// startSweep prepares the cache for a new sweep. It clears the cache if the retention rules have
// changed.
func (c *expiryBlockCache) startSweep(r *retentionRules, now job.Time) {
	if c.blocks == nil || !c.rules.equal(r) {
		c.blocks = make(map[job.ID]jobBlockExpiry)
	}
	for block, e := range c.blocks {
		if e.earliestExpiry <= now && e.sweepNumber < c.sweepNumber {
			delete(c.blocks, block) // the previous sweep found no jobs left in this block
		}
	}
	// This sweep is sure to see only the jobs that finished by coversFinishedThrough. It may miss a
	// job that finished later, for two reasons:
	//   - The query omits jobs that are younger than the shortest retention period.
	//   - A recently finished job may not have been flushed to the database yet.
	c.rules, c.sweepStartedAt, c.coversFinishedThrough = r, now, now.Add(-r.minCompletedRetention()-maxFlushDelay)
	c.sweepNumber++
}

// canSkipBlock reports whether the retention sweep can skip a block of jobs. A block can be skipped
// if an earlier sweep has seen all of its jobs and none of them has expired yet. The arguments are
// the block's first job ID and the latest finish time among its jobs.
func (c *expiryBlockCache) canSkipBlock(block job.ID, newest job.Time) bool {
	e, ok := c.blocks[block]
	return ok && e.sweepNumber != c.sweepNumber && newest <= e.coversFinishedThrough && e.earliestExpiry > c.sweepStartedAt
}

// recordJobExpiry adds a job with the given expiry time to the summary of its block.
func (c *expiryBlockCache) recordJobExpiry(row *query.FinishedJob, until job.Time) {
	if row.State != job.Completed {
		return // the cache covers only completed jobs; every sweep reads the jobs in other states
	}
	block := row.IDRangeStart()
	e, ok := c.blocks[block]
	if !ok && len(c.blocks) >= maxCachedBlocks {
		return
	}
	if e.sweepNumber != c.sweepNumber {
		e = jobBlockExpiry{sweepNumber: c.sweepNumber, coversFinishedThrough: c.coversFinishedThrough, earliestExpiry: math.MaxInt64}
	}
	e.earliestExpiry = min(e.earliestExpiry, until)
	c.blocks[block] = e
}
