package retention

import (
	"math"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
)

const (
	// maxFlushDelay is how long after its end a job is in the database for certain.
	maxFlushDelay = job.Minute
	// maxCachedBlocks bounds what is remembered, a few MiB; other blocks are read again with each
	// sweep.
	maxCachedBlocks = 1 << 16
)

// expiryBlockCache remembers until when nothing of a block of completed jobs is to be forgotten.
// Without it all jobs that somebody keeps for longer than others would be read with every
// sweep, more and more of them.
type expiryBlockCache struct {
	rules          *retentionRules
	sweepNumber    uint64 // incremented for each sweep
	sweepStartedAt job.Time
	// coversFinishedThrough is up to when jobs have ended of which all are read.
	coversFinishedThrough job.Time
	blocks                map[job.ID]jobBlockExpiry
}

// jobBlockExpiry is what a sweep has found of a block.
type jobBlockExpiry struct {
	sweepNumber uint64
	// coversFinishedThrough is up to when jobs that had ended were seen.
	coversFinishedThrough job.Time
	// earliestExpiry is when the first of them may be forgotten.
	earliestExpiry job.Time
}

// startSweep begins a sweep, and forgets what other rules were the reason for.
func (c *expiryBlockCache) startSweep(r *retentionRules, now job.Time) {
	if c.blocks == nil || !c.rules.equal(r) {
		c.blocks = make(map[job.ID]jobBlockExpiry)
	}
	for block, e := range c.blocks {
		if e.earliestExpiry <= now && e.sweepNumber < c.sweepNumber {
			delete(c.blocks, block) // the sweep before has found nothing of it any more
		}
	}
	// Of what ended later some may not be asked for.
	c.rules, c.sweepStartedAt, c.coversFinishedThrough = r, now, now.Add(-r.minCompletedRetention()-maxFlushDelay)
	c.sweepNumber++
}

// canSkipBlock reports whether nothing is to be forgotten of jobs of a block, by its first id, of
// which the newest has ended at a time.
func (c *expiryBlockCache) canSkipBlock(block job.ID, newest job.Time) bool {
	e, ok := c.blocks[block]
	return ok && e.sweepNumber != c.sweepNumber && newest <= e.coversFinishedThrough && e.earliestExpiry > c.sweepStartedAt
}

// recordJobExpiry takes in a job that was read.
func (c *expiryBlockCache) recordJobExpiry(row *query.FinishedJob, until job.Time) {
	if row.State != job.Completed {
		return // those are read with every sweep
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
