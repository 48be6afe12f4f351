package cost

import (
	"context"
	"math"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// largeRowBytes is the size above which a job's row is considered large. The estimator ignores the
// sizes of job rows unless at least one row is large.
const largeRowBytes = 64 << 10

// minCallbackBytesToCount determines when a job's cost includes the callbacks of its batch. The
// estimator ignores callbacks as long as all pending callbacks together are no larger than this
// size.
const minCallbackBytesToCount = 8 << 20

// EntryCost estimates the bytes that the commands of one log entry load into memory. The zero value is
// the cost of no commands.
type EntryCost struct {
	// DirectBytes is the size of the rows that the commands refer to directly.
	DirectBytes int
	// RelatedBytes is the size of the jobs that are rewritten as a side effect, such as
	// dependencies. Each job counts only once, because it is rewritten only once per entry. It also
	// includes the runs that the commands read, such as ancestors, which count once too.
	RelatedBytes int

	countedRelatedJobs map[job.ID]struct{} // also holds runs, whose IDs come from the same sequence
	dependencyCount    int                 // dependencies of Submit commands only
}

// markCountedIfNew marks a related job as counted. It returns false if the job was already marked.
func (c *EntryCost) markCountedIfNew(id job.ID) bool {
	if _, ok := c.countedRelatedJobs[id]; ok {
		return false
	}
	if c.countedRelatedJobs == nil {
		c.countedRelatedJobs = map[job.ID]struct{}{}
	}
	c.countedRelatedJobs[id] = struct{}{}
	return true
}

// JobCost estimates how many bytes must be loaded into memory to change a job. It returns 0 if the
// job does not exist, or if no stored rows are large enough to matter.
func (e *Estimator) JobCost(id job.ID) int {
	var c EntryCost
	e.AddJobCost(&c, id)
	return c.DirectBytes + c.RelatedBytes
}

// AddJobCost adds the cost of changing the given jobs to c. The cost includes each job's
// dependencies, because their rows are rewritten when the job stops waiting for them.
//
// The dependencies of a large job that is not cached are left out, because finding them would
// require loading the large job.
func (e *Estimator) AddJobCost(c *EntryCost, ids ...job.ID) {
	for _, id := range ids {
		e.addOneJobCost(c, id)
	}
}

func (e *Estimator) addOneJobCost(c *EntryCost, id job.ID) {
	e.liveStore.SwapMu.RLock()
	defer e.liveStore.SwapMu.RUnlock()
	c.DirectBytes += e.batchCostShare(id)
	if e.liveStore.Tables.Jobs.Stats.LargestRowBytes() <= largeRowBytes {
		return
	}
	n := e.liveStore.Tables.Jobs.JobBytesWithoutLoading(id)
	c.DirectBytes += n
	j, _ := e.liveStore.Tables.Jobs.Peek(id)
	if j == nil && n <= largeRowBytes {
		j, _ = e.liveStore.Tables.Jobs.Get(context.Background(), id) // a read error will be reported when the entry is applied
	}
	if j != nil {
		for _, other := range j.WaitingFor {
			if c.markCountedIfNew(other) {
				c.RelatedBytes += e.liveStore.Tables.Jobs.JobBytesWithoutLoading(other)
			}
		}
	}
}

// maxDependenciesPerCommand bounds the time that a bulk command spends loading dependencies. Each
// one may have been packed, and then requires decompressing a block.
const maxDependenciesPerCommand = 10 * job.MaxDependencies

// DependencyBudget holds the distinct dependencies of the jobs in one bulk command.
type DependencyBudget map[job.ID]struct{}

// DependenciesFit adds to b the dependencies that a retry of the job would load, and reports whether
// the job fits into the command. The first job always fits.
func (e *Estimator) DependenciesFit(b DependencyBudget, id job.ID) bool {
	e.liveStore.SwapMu.RLock()
	defer e.liveStore.SwapMu.RUnlock()
	j, _ := e.liveStore.Tables.Jobs.Get(context.Background(), id) // a read error will be reported when the entry is applied
	if j != nil {
		for _, other := range j.WaitingFor {
			b[other] = struct{}{}
		}
	}
	return len(b) <= maxDependenciesPerCommand
}

// batchCostShare returns the part of a batch's completion cost that is charged to the given job.
//
// When the job finishes, its batch and the enclosing batches may finish too. Finishing a batch
// rewrites its row and creates its callback jobs. This cost is divided evenly among the batch's
// unfinished members. For example, each of 10 unfinished jobs is charged a tenth.
func (e *Estimator) batchCostShare(id job.ID) (n int) {
	if e.liveStore.Tables.Batches.PendingCallbackBytes.Load() <= minCallbackBytesToCount {
		return 0
	}
	j, _ := e.liveStore.Tables.Jobs.Peek(id)
	if j == nil {
		return 0
	}
	for batch, share := j.Batch, int64(1); batch != 0; {
		b, err := e.liveStore.Tables.Batches.Get(context.Background(), batch)
		if err != nil || b == nil {
			break
		}
		share = min(share*max(b.Unfinished(), 1), math.MaxInt32)
		n += 2 * record.BatchSize(b) / int(share)
		batch = b.Parent
	}
	return n
}

// ItemsFittingInEntry returns how many items from the start of the slice fit into one log entry.
// The limit is the entry's maximum cost, in bytes. The first item always fits.
//
// The second result is the approximate size of the rows that those items load or copy (see
// WriteAmplificationBytes). Those rows stay in memory until the entry is flushed.
//
// Related jobs, such as dependencies, do not count toward the limit. They have a separate budget,
// MaxRelatedBytes. This helps items that share related jobs to stay in one entry. If the items were
// split up, every entry would rewrite the same related jobs.
func (e *Estimator) ItemsFittingInEntry(items []command.Item, limit int) (n, bytes int) {
	if e == nil {
		return len(items), 0
	}
	var c EntryCost
	for ; n < len(items); n++ {
		related := c.RelatedBytes
		e.addCommandCost(&c, items[n].Namespace, items[n].Command)
		c.DirectBytes += e.WriteAmplificationBytes(&items[n])
		work := c.DirectBytes + max(0, c.dependencyCount*costBytesPerDependency-entrySplitCostFactor*c.RelatedBytes)
		if n > 0 && (work > limit || c.RelatedBytes > max(MaxRelatedBytes, related)) {
			break
		}
		bytes = c.DirectBytes + c.RelatedBytes + c.dependencyCount*costBytesPerDependency
	}
	return n, bytes
}

// entrySplitCostFactor helps to keep a request in one log entry if its dependencies have large
// rows. Splitting such a request is expensive, because each entry rewrites the shared rows again.
//
// ItemsFittingInEntry therefore reduces the cost of an entry's dependencies by
// entrySplitCostFactor*RelatedBytes. The factor is chosen so that the repeated rewrites total at
// most MaxRelatedBytes.
const entrySplitCostFactor = job.MaxBatchJobs*costBytesPerDependency/MaxRelatedBytes + 1

func (e *Estimator) addCommandCost(cost *EntryCost, namespace string, c command.Command) {
	switch c := c.(type) {
	case *command.Dispatch:
		e.addOneJobCost(cost, c.Job)
		e.addEnclosingRunsCost(cost, c.Job)
	case *command.StartAttempt:
		e.addOneJobCost(cost, c.Job)
	case *command.SetProgress:
		e.addOneJobCost(cost, c.Job)
	case *command.SaveCheckpoint:
		e.addOneJobCost(cost, c.Job)
	case *command.SaveStep:
		e.addOneJobCost(cost, c.Job)
	case *command.SignalJob:
		e.addOneJobCost(cost, c.Job)
	case *command.FinishAttempt:
		e.addOneJobCost(cost, c.Job)
		e.addOwningRunCost(cost, c.Job)
		if c.NextTransition != nil && len(c.NextTransition.JobsToSubmit) > 0 {
			e.addEnclosingRunsCost(cost, c.Job)
		}
	case *command.Cancel:
		e.addOneJobCost(cost, c.Job)
		e.addOwningRunCost(cost, c.Job)
	case *command.Expire:
		e.addOneJobCost(cost, c.Job)
		e.addOwningRunCost(cost, c.Job)
	case *command.Retry:
		e.addOneJobCost(cost, c.Job)
	case *command.Promote:
		e.addOneJobCost(cost, c.Job)
	case *command.PauseJob:
		e.addOneJobCost(cost, c.Job)
	case *command.NotifyDependents:
		e.addOneJobCost(cost, c.Job)
	case *command.MarkPending:
		e.AddJobCost(cost, c.Jobs...)
	case *command.Redrive:
		e.AddJobCost(cost, c.Jobs...)
	case *command.Submit:
		cost.dependencyCount += dependencyCount(&c.Spec)
		e.addRelatedCost(cost, namespace, c)
	case *command.SubmitAll:
		for i := range c.Jobs {
			e.addRelatedCost(cost, namespace, &c.Jobs[i])
		}
	case *command.CreateBatch:
		for i := range c.Jobs {
			e.addRelatedCost(cost, namespace, &c.Jobs[i])
		}
	case *command.EditJob:
		e.addOneJobCost(cost, c.Job)
	case *command.StartRun:
		e.addRelatedRunCost(cost, c.TriggeringRunID)
	case *command.AdvanceRun:
		e.addChangedRunCost(cost, c.Run)
		for i := range c.MessagesToRuns {
			e.addRelatedRunCost(cost, c.MessagesToRuns[i].Run)
		}
	case *command.SendRunMessage:
		e.addChangedRunCost(cost, c.Run)
	case *command.ClaimRequest:
		e.addChangedRunCost(cost, c.Run)
	case *command.DeleteRuns:
		for _, id := range c.Runs {
			e.addRelatedRunCost(cost, id)
		}
	case *command.AdvanceOperation:
		e.AddJobCost(cost, c.Jobs...)
	}
}

// MaxRelatedBytes limits the total size of the existing jobs that one API request may rewrite (see
// Estimator.RelatedBytes). Within this limit, all jobs of the request can share one log entry.
// Sharing an entry bounds both the memory use and the number of rewritten bytes.
const MaxRelatedBytes = 32 << 20

// RelatedBytes returns the total size of the existing jobs that the submissions in items would
// rewrite. A submission rewrites its dependencies. If it replaces a duplicate job or is merged into
// one, it also rewrites the duplicate. Each job counts once.
func (e *Estimator) RelatedBytes(items ...command.Item) int {
	var cost EntryCost
	for i := range items {
		switch c := items[i].Command; c.(type) {
		case *command.Submit, *command.SubmitAll, *command.CreateBatch:
			e.addCommandCost(&cost, items[i].Namespace, c)
		}
	}
	return cost.RelatedBytes
}

// addRelatedCost adds the size of the existing jobs that the submission c would rewrite. These are
// the jobs that c depends on, and any job that c would be merged into or replace.
func (e *Estimator) addRelatedCost(cost *EntryCost, namespace string, c *command.Submit) {
	s := &c.Spec
	merges := s.Deduplicates() && (s.Unique == nil || s.Unique.OnConflict == job.ConflictReplace)
	if !merges && s.DependsOn == nil {
		return
	}
	e.liveStore.SwapMu.RLock()
	defer e.liveStore.SwapMu.RUnlock()
	ids := record.JobsToWaitFor(s, 0, c.CompletedDeps)
	if merges {
		if owner, err := e.liveStore.Tables.IdempotencyAndDedupKeys.Get(context.Background(), model.KeyOf(namespace, record.DedupKey(s))); err == nil && owner.ID != 0 {
			ids = append(ids, owner.ID)
		}
	}
	for _, id := range ids {
		if cost.markCountedIfNew(id) {
			cost.RelatedBytes += e.liveStore.Tables.Jobs.JobBytesWithoutLoading(id)
		}
	}
}

// costBytesPerDependency is how many bytes one dependency counts toward the size limit of a log
// entry. A dependency uses much less memory than this, but it takes as long to apply as a whole
// submission. The high value therefore limits the number of dependencies in an entry.
const costBytesPerDependency = 32 << 10

func dependencyCount(s *model.Spec) int {
	if s.DependsOn == nil {
		return 0
	}
	return len(s.DependsOn.Jobs)
}
