package fsm

import (
	"context"
	"math"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// A command of a few bytes can change a row of a megabyte, and changed rows stay in memory until the
// next flush. The methods in this file cap the rows that one request, command or log entry refers to.
// They are called before a proposal, never by Apply.

const (
	// maxSharedRowsPerCommand caps the dependencies, batches and runs of a bulk command's jobs, because
	// loading a dependency may require decompressing a segment.
	maxSharedRowsPerCommand = 10 * job.MaxDependencies
	// largeRowBytes is the row size up to which the cap on an entry's commands is sufficient.
	largeRowBytes = 64 << 10
)

// ItemsFittingInEntry returns how many of the first items fit into one log entry, and the size of the
// rows that they refer to. The limit applies to the items' own rows. The first item always fits.
func (m *Machine) ItemsFittingInEntry(items []command.Item, limit int) (n, bytes int) {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()

	// Looking up every row is unnecessary unless some row is large; see largeRowBytes.
	set := m.liveStore.Tables
	largestRow := max(set.Jobs.Stats.LargestRowBytes(), set.Runs.Stats.LargestRowBytes(), set.Batches.Stats.LargestRowBytes())
	hasLargeRows := largestRow > largeRowBytes

	totals := rowTotals{tables: set}
	return totals.fit(len(items), limit, math.MaxInt, func(i int) {
		totals.own += copiedBytes(set, &items[i])
		if hasLargeRows {
			totals.addItem(&items[i])
		}
	})
}

// JobsFittingInCommand is like ItemsFittingInEntry for the jobs of one bulk command, which adds
// growth bytes to each job.
func (m *Machine) JobsFittingInCommand(ids []job.ID, growth, limit int) int {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()

	totals := rowTotals{tables: m.liveStore.Tables}
	n, _ := totals.fit(len(ids), limit, maxSharedRowsPerCommand, func(i int) {
		totals.own += growth
		totals.addJob(ids[i])
	})
	return n
}

// RelatedJobsFit reports whether the existing jobs that the submissions in items depend on, replace
// or merge into are within MaxRelatedBytes.
func (m *Machine) RelatedJobsFit(items ...command.Item) bool {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()

	totals := rowTotals{tables: m.liveStore.Tables}
	for i := range items {
		totals.addSubmissions(&items[i])
	}
	return totals.related <= jobs.MaxRelatedBytes
}

// rowTotals adds up the sizes of rows. It ignores read errors, which Apply will report.
type rowTotals struct {
	tables *tables.Set
	// own is the size of the jobs that the commands change, of their batches and of the copies that the
	// commands make. related is the size of the other jobs and the runs that the commands refer to.
	own, related int
	// shared holds the jobs, batches and runs that several commands may refer to, so that each is
	// counted once. One map is enough, because their IDs come from one sequence.
	shared map[job.ID]bool
}

// fit calls add for each of count elements, until the totals exceed a cap. It returns how many
// elements fit, and the size of their rows. The first element always fits.
func (r *rowTotals) fit(count, maxOwnBytes, maxShared int, add func(int)) (n, bytes int) {
	for ; n < count; n++ {
		add(n)
		full := r.own > maxOwnBytes || r.related > jobs.MaxRelatedBytes || len(r.shared) > maxShared
		if full && n > 0 {
			break
		}
		bytes = r.own + r.related
	}
	return n, bytes
}

// needsCounting reports whether the caller should add the size of a shared row, and marks the row as
// counted. It returns false once MaxRelatedBytes is exceeded, since more rows cannot change the outcome.
func (r *rowTotals) needsCounting(id job.ID) bool {
	if id == 0 || r.shared[id] || r.related > jobs.MaxRelatedBytes {
		return false
	}
	if r.shared == nil {
		r.shared = map[job.ID]bool{}
	}
	r.shared[id] = true
	return true
}

func (r *rowTotals) addItem(item *command.Item) {
	r.addSubmissions(item)
	for _, id := range command.ChangedJobs(item.Command) {
		r.addJob(id)
	}

	switch c := item.Command.(type) {
	case *command.AdvanceRun:
		r.addRun(c.Run)
		for i := range c.MessagesToRuns {
			r.addRun(c.MessagesToRuns[i].Run)
		}
	case *command.SendRunMessage:
		r.addRun(c.Run)
	case *command.ClaimRequest:
		r.addRun(c.Run)
	}
}

// addJob counts a job and the rows that may change when it finishes.
func (r *rowTotals) addJob(id job.ID) {
	j, _ := r.tables.Jobs.Get(context.Background(), id)
	if j == nil {
		return
	}

	r.own += record.JobSize(j)
	r.addRelatedJobs(j.WaitingFor...)
	r.addRelatedJobs(j.JobAhead, j.JobBehind)
	if j.State.Terminal() { // a retry puts it at the back
		r.addLastOrderedJob(j.Namespace, j.Spec)
	}
	if j.Parent != nil {
		r.addRelatedJobs(j.Parent.Job)
	}
	if j.RunStep != nil {
		r.addRun(j.RunStep.Run)
	}

	// Walk up the job's batches. The loop ends at the top or at a batch that is already counted, which
	// includes one that could not be read.
	for batch := j.Batch; r.needsCounting(batch); {
		if b, _ := r.tables.Batches.Get(context.Background(), batch); b != nil {
			r.own += record.BatchSize(b)
			batch = b.Parent
		}
	}
}

func (r *rowTotals) addRun(id job.ID) {
	if !r.needsCounting(id) {
		return
	}
	if run, _ := r.tables.Runs.Get(context.Background(), id); run != nil {
		r.related += record.RunSize(run)
	}
}

func (r *rowTotals) addRelatedJobs(ids ...job.ID) {
	for _, id := range ids {
		if r.needsCounting(id) {
			r.related += r.tables.Jobs.JobBytesWithoutLoading(id)
		}
	}
}

// addSubmissions counts the existing jobs that the item's submissions depend on, replace or merge into.
func (r *rowTotals) addSubmissions(item *command.Item) {
	command.EachSubmission(item.Command, func(c *command.Submit) {
		spec := &c.Spec
		r.addLastOrderedJob(item.Namespace, spec)
		if spec.DependsOn != nil {
			r.addRelatedJobs(record.JobsToWaitFor(spec, 0, c.CompletedDeps)...)
		}

		mayChangeDuplicate := spec.Deduplicates() && (spec.Unique == nil || spec.Unique.OnConflict == job.ConflictReplace)
		if !mayChangeDuplicate {
			return
		}
		r.addKeyOwner(model.KeyOf(item.Namespace, record.DedupKey(spec)))
	})
}

// addLastOrderedJob counts the job that a new job with the given spec would follow.
func (r *rowTotals) addLastOrderedJob(namespace string, spec *model.Spec) {
	if spec.OrderingKey != "" {
		r.addKeyOwner(record.OrderingKey(namespace, spec))
	}
}

func (r *rowTotals) addKeyOwner(key model.Key) {
	if owner, err := r.tables.IdempotencyAndDedupKeys.Get(context.Background(), key); err == nil {
		r.addRelatedJobs(owner.ID)
	}
}

// copiedBytes returns the size of the copies that an item makes of a schedule's template or a payload.
func copiedBytes(set *tables.Set, item *command.Item) int {
	scheduleBytes := func(name string) int {
		key := model.KeyOf(item.Namespace, name)
		rowBytes, _ := set.Schedules.CachedRowBytes(key)
		if s := set.Schedules.Row(key); s != nil && len(s.Waiting) > 0 {
			// The row's size includes its list of waiting jobs, which can be long and is not copied.
			return s.ScheduleSpec.Msgsize()
		}
		return rowBytes
	}

	switch c := item.Command.(type) {
	case *command.RecordTick:
		return scheduleBytes(c.Schedule)
	case *command.TriggerSchedule:
		size := scheduleBytes(c.Schedule)
		if c.RunSpec != nil {
			size = c.RunSpec.Msgsize()
		}
		return max(1, len(c.BackfillTimes)) * size
	case *command.RetryDeadLetters:
		return len(c.Jobs) * len(c.NewPayload)
	}
	return 0
}
