package retention

import (
	"math"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
)

const (
	// settle is how long after its end a job is in the database for certain.
	settle = job.Minute
	// mostBlocks bounds what is remembered, a few MiB; other blocks are read again with each
	// sweep.
	mostBlocks = 1 << 16
)

// looked remembers until when nothing of a block of completed jobs is to be forgotten.
// Without it all jobs that somebody keeps for longer than others would be read with every
// sweep, more and more of them.
type looked struct {
	rules *rules
	sweep uint64 // counts them
	began job.Time
	// through is up to when jobs have ended of which all are read.
	through job.Time
	blocks  map[job.ID]look
}

// look is what a sweep has found of a block.
type look struct {
	sweep uint64
	// through is up to when jobs that had ended were seen.
	through job.Time
	// due is when the first of them may be forgotten.
	due job.Time
}

// begin begins a sweep, and forgets what other rules were the reason for.
func (l *looked) begin(r *rules, now job.Time) {
	if l.blocks == nil || !l.rules.same(r) {
		l.blocks = make(map[job.ID]look)
	}
	for block, x := range l.blocks {
		if x.due <= now && x.sweep < l.sweep {
			delete(l.blocks, block) // the sweep before has found nothing of it any more
		}
	}
	// Of what ended later some may not be asked for.
	l.rules, l.began, l.through = r, now, now.Add(-r.shortest()-settle)
	l.sweep++
}

// skip reports whether nothing is to be forgotten of jobs of a block, by its first id, of
// which the newest has ended at a time.
func (l *looked) skip(block job.ID, newest job.Time) bool {
	x, ok := l.blocks[block]
	return ok && x.sweep != l.sweep && newest <= x.through && x.due > l.began
}

// note takes in a job that was read.
func (l *looked) note(row *fsm.Ended, until job.Time) {
	if row.State != job.Completed {
		return // those are read with every sweep
	}
	block := row.Block()
	x, ok := l.blocks[block]
	if !ok && len(l.blocks) >= mostBlocks {
		return
	}
	if x.sweep != l.sweep {
		x = look{sweep: l.sweep, through: l.through, due: math.MaxInt64}
	}
	x.due = min(x.due, until)
	l.blocks[block] = x
}
