package runs

import (
	"math"
	"slices"

	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/job"
)

// Size limits of transitions, in encoded bytes.
const (
	// maxTransitionBytes is the hard limit. A run whose transition cannot be split to fit is aborted.
	maxTransitionBytes = 32 << 20
	// startBytes limits the jobs and runs that one transition starts, and inboxBytes the messages
	// that it consumes. The rest is left to the next transition.
	startBytes = 4 << 20
	inboxBytes = 4 << 20
	// preparedBytes limits a transition that Prepare adds to an entry that has already been sized.
	preparedBytes = 1 << 20
	// batchBytes is the size at which a shard proposes the transitions that it has computed.
	batchBytes = 4 << 20
	// lowDiskBytes is the largest transition that is proposed while disk space is low.
	lowDiskBytes = 32 << 10
)

// messageOverhead estimates what consuming a message adds to a transition, apart from its payload.
const messageOverhead = 512

// admissionSteps is the work on schemas, keys and selectors after which a transition is split.
const admissionSteps = 1_000_000

// sizeLimit tracks the size of one transition.
type sizeLimit struct {
	total   int // limit of the whole command
	left    int // bytes left for jobs and runs
	started int
	// work measures the admission of jobs and runs, which may take up to maxWork steps.
	work    *budget.Budget
	maxWork int
}

func sizeLimitFor(w *world, starts int) sizeLimit {
	limit := sizeLimit{total: maxTransitionBytes, left: startBytes, work: budget.Meter(), maxWork: admissionSteps}
	switch {
	case w.quick:
		limit.total, limit.left = preparedBytes, preparedBytes
	case starts == 1: // it cannot be split further
		limit.left, limit.maxWork = maxTransitionBytes, math.MaxInt
	}
	return limit
}

// spend accounts for one job or run.
func (b *sizeLimit) spend(size int) error {
	if b.left -= size; b.left < 0 {
		return &overBudget{fit: b.started}
	}
	b.started++
	return nil
}

// checkWork returns an error if the first n jobs and runs have left no work for another.
func (b *sizeLimit) checkWork(n int) error {
	if b.work.Used() > b.maxWork {
		return &overBudget{fit: n}
	}
	return nil
}

// overBudget reports that a transition exceeded its budget after fit jobs and runs.
type overBudget struct{ fit int }

// Error implements error.
func (*overBudget) Error() string { return "the transition exceeds its size budget" }

// withInboxPrefix returns r with only the messages that fit into one transition. A run that waits
// for admission keeps all of them, because the last one may admit it.
func withInboxPrefix(r *job.Run) *job.Run {
	if r.State == job.RunPending || r.State.Ended() {
		return r
	}
	size := 0
	for i := range r.Inbox {
		if size > inboxBytes {
			prefix := *r
			prefix.Inbox = r.Inbox[:i]
			return &prefix
		}
		size += len(r.Inbox[i].Payload) + messageOverhead
	}
	return r
}

// waitsForDisk reports whether x must wait until the cluster has disk space again. Large
// transitions wait at the low level and all others at the critical level, because one run can
// write any amount of data. Transitions that only wind a run down never wait.
func (t *term) waitsForDisk(x *turn) bool {
	if t.DiskLevel == nil {
		return false
	}
	level, c := t.DiskLevel(), x.command
	if level == disk.OK || level == disk.Low && c.Msgsize() <= lowDiskBytes {
		return false
	}
	cancels := slices.ContainsFunc(x.run.Inbox, func(m job.RunMessage) bool { return m.Word == job.RunCancel })
	windsDown := x.run.State == job.RunStopping && len(c.Jobs)+len(c.Runs)+len(c.Change.Lists) == 0
	return !x.aborts && !cancels && !windsDown
}
