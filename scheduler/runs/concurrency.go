package runs

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// A workflow run with a concurrency key stays pending until it receives a RunAdmit message. The
// leader rechecks a key whenever a run with that key is created, is reopened or finishes. Each check
// counts the key's active runs in the database. The leader keeps no separate counter, because a
// counter could drift from the stored state.

// runConcurrencyKey identifies a concurrency key within a workflow.
type runConcurrencyKey struct {
	workflow model.Key
	key      string
}

// concurrencyRecheckQueue holds the concurrency keys whose waiting runs may have become admissible.
type concurrencyRecheckQueue struct {
	mu          sync.Mutex
	pendingKeys map[runConcurrencyKey]struct{}
	recheckAll  atomic.Bool // recheck the keys of all waiting runs
	// needsFlush is set if the state must be flushed before the recheck, because a waiting run may
	// not be in the database yet.
	needsFlush bool
	wakeup     chan struct{}
}

func newConcurrencyRecheckQueue() *concurrencyRecheckQueue {
	return &concurrencyRecheckQueue{pendingKeys: make(map[runConcurrencyKey]struct{}), wakeup: make(chan struct{}, 1)}
}

func concurrencyKeyOf(r *model.Run) runConcurrencyKey {
	return runConcurrencyKey{r.ConcurrencyScope(), r.ConcurrencyKey}
}

func (q *concurrencyRecheckQueue) add(needsFlush bool, keys ...runConcurrencyKey) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, k := range keys {
		q.pendingKeys[k] = struct{}{}
	}
	q.needsFlush = q.needsFlush || needsFlush
	chanutil.Notify(q.wakeup)
}

// requestRecheckAll schedules a recheck of every key that has waiting runs.
func (q *concurrencyRecheckQueue) requestRecheckAll() {
	q.recheckAll.Store(true)
	chanutil.Notify(q.wakeup)
}

func (q *concurrencyRecheckQueue) take() (keys []runConcurrencyKey, needsFlush bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	keys = slices.Collect(maps.Keys(q.pendingKeys))
	needsFlush = q.needsFlush
	q.needsFlush = false
	clear(q.pendingKeys)
	return keys, needsFlush
}

// awaitsConcurrencySlot reports whether r is still waiting for a concurrency slot, to start, to be
// retried or to be rolled back. Once the inbox holds a RunAdmit message, the slot has been granted.
func awaitsConcurrencySlot(r *model.Run) bool {
	return r.State == job.RunPending && !r.HasMessage(model.RunAdmit)
}

func awaitsFirstStart(r *model.Run) bool {
	return r.State == job.RunPending && !isReopenedAndPending(r) && len(r.Inbox) == 0
}

// isReopenedAndPending reports whether r had finished, and is now pending because of a retry or a
// rollback.
func isReopenedAndPending(r *model.Run) bool {
	return r.Phase == model.RunPhaseRetryQueued || r.Phase == model.RunPhaseRollbackQueued
}

// checkKeyNotHeldByAncestor prevents a deadlock when env.run is about to start a child run and wait
// for it. It returns an error if the child needs a concurrency key that env.run or one of its
// ancestors holds.
//
// The check applies even if the key's limit is above one, because all slots could be held by runs
// that are waiting for their children.
func checkKeyNotHeldByAncestor(env *runEnv, child *model.RunSpec) *job.RunError {
	if child.Parent == nil || child.ConcurrencyKey == "" {
		return nil
	}

	for run := env.run; run != nil; run, _ = env.Run(run.Parent.Run) {
		// Any two locks can deadlock, because another target can take them in the opposite order.
		if run.HasRolloutLock() && child.LoopStep != "" {
			return &job.RunError{
				Kind:    "run",
				Message: fmt.Sprintf("locks cannot be nested, and run %d already holds the lock %s; remove the inner lock", run.ID, run.ConcurrencyKey),
			}
		}

		sameKey := run.Workflow == child.Workflow && run.ConcurrencyKey == child.ConcurrencyKey
		if sameKey && run.LoopStep == "" && child.LoopStep == "" {
			return &job.RunError{
				Kind: "run",
				Message: fmt.Sprintf(
					`the child run of workflow %s could deadlock, because its ancestor, run %d, holds the same concurrency key %q; give the child a different key, or use "wait: false"`,
					child.Workflow, run.ID, child.ConcurrencyKey),
			}
		}
		if run.Parent == nil {
			break
		}
	}
	return nil
}

// checkStaysWithinLock returns an error if a detached child of e.run could work on a rollout's target after the
// target has released its lock.
func checkStaysWithinLock(e *runEnv, child *model.RunSpec) *job.RunError {
	if child.Parent != nil || child.Agent == nil {
		return nil
	}
	for r := e.run; r != nil && r.Parent != nil; r, _ = e.Run(r.Parent.Run) {
		if r.HasRolloutLock() {
			return &job.RunError{
				Kind:    "run",
				Message: fmt.Sprintf(`the child run would outlast the lock %s; remove "wait: false", or add "pin: false"`, r.ConcurrencyKey),
			}
		}
	}
	return nil
}

// recheckConcurrencyKey schedules a check for waiting runs that can start under the given run's
// concurrency key. It is called when that run is created or finishes. If the run cannot be read,
// for example because it was deleted, all keys are checked.
func (t *leaderTerm) recheckConcurrencyKey(ctx context.Context, id job.ID) {
	run, err := t.Machine.WorkflowRun(ctx, id)
	if err != nil {
		t.concurrencyRechecks.requestRecheckAll()
		return
	}
	if run.ConcurrencyKey != "" && !run.AwaitsTurn {
		t.concurrencyRechecks.add(awaitsConcurrencySlot(run), concurrencyKeyOf(run))
	}
}

// admitWaitingRunsLoop admits workflow runs that are waiting on a concurrency key, as slots for
// that key become free.
func (t *leaderTerm) admitWaitingRunsLoop(ctx context.Context, _ uint64) error {
	rechecks := t.concurrencyRechecks
	rechecks.requestRecheckAll()
	var retry <-chan time.Time
	heldByJobs := map[runConcurrencyKey]bool{} // polled, because the end of a job causes no recheck

	for {
		select {
		case <-retry:
			retry = nil
			rechecks.add(false, slices.Collect(maps.Keys(heldByJobs))...)
			clear(heldByJobs)
		case <-ctx.Done():
			return nil
		case <-rechecks.wakeup:
		}

		if rechecks.recheckAll.Swap(false) {
			waiting, err := t.Machine.Query().RunsAwaitingConcurrencyKey(ctx)
			if err != nil {
				return err
			}
			for _, r := range waiting {
				rechecks.add(false, concurrencyKeyOf(r))
			}
		}

		keys, needsFlush := rechecks.take()
		held, err := t.admitRunsForKeys(ctx, keys, needsFlush)
		maps.Copy(heldByJobs, held)
		if len(held) > 0 && retry == nil {
			retry = time.After(time.Second)
		}
		if err != nil && ctx.Err() == nil {
			t.log.ErrorContext(ctx, "failed to admit runs waiting for a concurrency key", obs.Err(err))
			rechecks.add(true, keys...)
			ctxutil.Sleep(ctx, time.Second)
		}
	}
}

// admitRunsForKeys admits the runs that can start under the given keys. It skips and returns the keys
// whose lock a job still holds; see withoutHeldLocks.
func (t *leaderTerm) admitRunsForKeys(
	ctx context.Context, keys []runConcurrencyKey, needsFlush bool,
) (heldByJob map[runConcurrencyKey]bool, err error) {
	if needsFlush {
		if err := t.Machine.Flush(ctx); err != nil {
			return nil, err
		}
	}

	free, heldByJob, err := t.withoutHeldLocks(ctx, keys)
	if err != nil {
		return nil, err
	}
	for _, key := range free {
		err = cmp.Or(t.admitRunsForKey(ctx, key), err) // continue with the other keys after an error
	}
	return heldByJob, err
}

// These constants limit how many workflow runs openRunsForKey reads for one concurrency key. The
// first query reads as many runs as the key's limit allows, plus waitingRunsPageSize. If more runs
// are needed to decide which ones to admit, a second query reads up to maxRunsReadPerKey.
const (
	waitingRunsPageSize = 128
	maxRunsReadPerKey   = 20_000
)

// openRunsForKey returns the unfinished workflow runs of a concurrency key, oldest first.
//
// If many runs are waiting, the result may omit the newest runs. It still contains enough waiting
// runs to fill every free slot. It also contains all active runs: runs are admitted in order, so
// an active run is older than every run that is waiting for its first start. It can be newer than a
// queued retry or rollback, and than a run that first waited for its schedule's turn.
func (t *leaderTerm) openRunsForKey(ctx context.Context, key runConcurrencyKey) ([]*model.Run, error) {
	read := func(limit int) ([]*model.Run, error) {
		open, err := t.Machine.Query().RunsByConcurrencyKey(ctx, key.workflow, key.key, limit)
		// A run may have finished since the last flush.
		return slices.DeleteFunc(open, func(r *model.Run) bool { return r.State.Ended() || r.AwaitsTurn }), err
	}

	row := t.Machine.Workflow(key.workflow)
	if row == nil {
		return read(maxRunsReadPerKey)
	}
	def, err := t.Definitions.Get(ctx, key.workflow, row.Version)
	if err != nil || def.Concurrency == nil || def.Concurrency.WhenFull != job.QueueWhenFull {
		return read(maxRunsReadPerKey)
	}

	head, err := read(waitingRunsPageSize + def.Concurrency.Limit)
	if err != nil {
		return head, err
	}
	if len(head) > def.Concurrency.Limit {
		last := head[len(head)-1]
		includesAllActiveRuns := awaitsFirstStart(last) && !last.WaitedForTurn
		if includesAllActiveRuns {
			return head, nil
		}
	}
	return read(maxRunsReadPerKey)
}

// admitRunsForKey admits the waiting runs of a concurrency key until the key reaches its limit. The
// workflow's when_full policy determines what happens to the excess runs.
//
// The policy ignores a child run that its parent is rolling back. Such a run waits for a slot, is
// never cancelled and replaces no other run.
func (t *leaderTerm) admitRunsForKey(ctx context.Context, key runConcurrencyKey) error {
	open, err := t.openRunsForKey(ctx, key)
	if err != nil || len(open) == 0 {
		return err
	}

	messages, err := t.decideAdmissions(ctx, open)
	if err != nil {
		return err
	}
	for chunk := range slices.Chunk(messages, maxRunsPerBatch) {
		if _, err := t.Propose(ctx, chunk...); err != nil {
			return err
		}
	}
	return nil
}

// decideAdmissions returns the messages that admit or cancel the open runs of one key, which are ordered oldest first.
func (t *leaderTerm) decideAdmissions(ctx context.Context, open []*model.Run) ([]command.Item, error) {
	var items []command.Item
	send := func(run *model.Run, kind model.RunMessageKind, text string) {
		items = append(items, messageTo(run.Namespace, run.ID, model.RunMessage{Kind: kind, Text: text}))
	}

	running, olderRunWaits := 0, false
	var slotHolder job.ID // a run that holds a slot; open[0] may be a queued retry or rollback
	var newest job.ID     // the newest run to which the policy applies
	newerRuns := 0        // the number of such runs that the second loop has not reached
	for _, run := range open {
		if !run.CompensationRequested {
			newerRuns++
			newest = run.ID
		}
		if !awaitsConcurrencySlot(run) {
			running++
			slotHolder = cmp.Or(slotHolder, run.ID)
		}
	}

	for _, run := range open {
		def, err := t.Definitions.ForRun(ctx, run)
		if leader.IsReadError(err) {
			return nil, err
		}
		limit, whenFull := 1, job.QueueWhenFull
		if err == nil && def.Concurrency != nil {
			limit, whenFull = def.Concurrency.Limit, def.Concurrency.WhenFull
		}

		if run.CompensationRequested {
			whenFull = job.QueueWhenFull
		} else {
			newerRuns--
		}

		switch {
		case whenFull == job.CancelOldest && newerRuns >= limit:
			if run.State != job.RunStopping && !run.HasMessage(model.RunCancel) {
				send(run, model.RunCancel, fmt.Sprintf("replaced by run %d, which is newer and has the same concurrency key", newest))
			}
		case !awaitsConcurrencySlot(run): // it already has a slot
		case running < limit && !olderRunWaits:
			send(run, model.RunAdmit, "")
			running++
			slotHolder = cmp.Or(slotHolder, run.ID)
		case whenFull == job.KeepNewest && newerRuns > 0:
			send(run, model.RunCancel, fmt.Sprintf("replaced by run %d, which is newer and has the same concurrency key", newest))
		case whenFull == job.DropWhenFull:
			send(run, model.RunCancel, fmt.Sprintf("dropped because run %d is active with the same concurrency key", cmp.Or(slotHolder, open[0].ID)))
		default:
			olderRunWaits = true // this run has to wait, so later runs must wait too, even if their workflow version has a higher limit
		}
	}
	return items, nil
}
