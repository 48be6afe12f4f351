package retention

import (
	"math"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
)

const (
	// flushMargin is how long after its end a job is in the database for certain.
	flushMargin = job.Minute
	// maxCachedBlocks bounds what is remembered, a few MiB; other blocks are read again with each
	// sweep.
	maxCachedBlocks = 1 << 16
)

// blockCache remembers until when nothing of a block of completed jobs is to be forgotten.
// Without it all jobs that somebody keeps for longer than others would be read with every
// sweep, more and more of them.
type blockCache struct {
	rules     *rules
	sweep     uint64 // counts them
	startedAt job.Time
	// through is up to when jobs have ended of which all are read.
	through job.Time
	blocks  map[job.ID]blockSummary
}

// blockSummary is what a sweep has found of a block.
type blockSummary struct {
	sweep uint64
	// through is up to when jobs that had ended were seen.
	through job.Time
	// expiresAt is when the first of them may be forgotten.
	expiresAt job.Time
}

// startSweep begins a sweep, and forgets what other rules were the reason for.
func (l *blockCache) startSweep(r *rules, now job.Time) {
	if l.blocks == nil || !l.rules.equal(r) {
		l.blocks = make(map[job.ID]blockSummary)
	}
	for block, x := range l.blocks {
		if x.expiresAt <= now && x.sweep < l.sweep {
			delete(l.blocks, block) // the sweep before has found nothing of it any more
		}
	}
	// Of what ended later some may not be asked for.
	l.rules, l.startedAt, l.through = r, now, now.Add(-r.shortest()-flushMargin)
	l.sweep++
}

// canSkip reports whether nothing is to be forgotten of jobs of a block, by its first id, of
// which the newest has ended at a time.
func (l *blockCache) canSkip(block job.ID, newest job.Time) bool {
	x, ok := l.blocks[block]
	return ok && x.sweep != l.sweep && newest <= x.through && x.expiresAt > l.startedAt
}

// observe takes in a job that was read.
func (l *blockCache) observe(row *query.FinishedJob, until job.Time) {
	if row.State != job.Completed {
		return // those are read with every sweep
	}
	block := row.IDRange()
	x, ok := l.blocks[block]
	if !ok && len(l.blocks) >= maxCachedBlocks {
		return
	}
	if x.sweep != l.sweep {
		x = blockSummary{sweep: l.sweep, through: l.through, expiresAt: math.MaxInt64}
	}
	x.expiresAt = min(x.expiresAt, until)
	l.blocks[block] = x
}
