package scheduler

import (
	"context"
	"sync"
	"time"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// record is a command on its way into the log.
type record struct {
	item command.Item
	done func(r command.Result, err error, fx *effects)
}

// maxRecords bounds one proposal; the proposer makes entries of it as it likes.
const maxRecords = 2000

// pause is how long to wait before something that was refused for a passing reason
// is tried again.
const pause = 50 * time.Millisecond

// recorder is the queue of commands that the record loop proposes, in the order in
// which they were pushed. It is not bounded by itself: of results the nodes take only a
// little more while Scheduler.Backlog is large, logs are bounded by Config.LogBytes, and
// the rest by the agents' number.
type recorder struct {
	mu      sync.Mutex
	pending []record
	wake    chan struct{} // capacity 1
}

func (r *recorder) push(records []record) {
	if len(records) == 0 {
		return
	}
	r.mu.Lock()
	r.pending = append(r.pending, records...)
	r.mu.Unlock()
	kick(r.wake)
}

// take returns what waits, and keeps the emptied slice free for the next.
func (r *recorder) take(free []record) []record {
	clear(free)
	r.mu.Lock()
	defer r.mu.Unlock()
	taken := r.pending
	r.pending = free[:0]
	return taken
}

// recordLoop proposes what has been pushed, all of it at once, as soon as the
// proposal before has returned.
func (t *term) recordLoop(ctx context.Context) error {
	var batch []record
	// Waiting for disk space would also hold up small results and agent registrations.
	propose := leader.RetryingExceptDisk(t.s.cfg.Propose, t.s.cfg.Log)
	items := make([]command.Item, 0, maxRecords)
	for {
		batch = t.records.take(batch)
		if len(batch) == 0 {
			select {
			case <-ctx.Done():
				return nil
			case <-t.records.wake:
				continue
			}
		}
		for rest := batch; len(rest) > 0; {
			part := rest[:min(len(rest), maxRecords)]
			rest = rest[len(part):]
			items = items[:0]
			for i := range part {
				items = append(items, part[i].item)
			}
			results, err := propose(ctx, items...)
			if ctx.Err() != nil {
				return nil //nolint:nilerr // the term is over; agents report again to the next leader
			}
			t.settle(ctx, part, results, err)
		}
	}
}

// settle tells each record its outcome.
func (t *term) settle(ctx context.Context, part []record, results []command.Result, err error) {
	t.do(ctx, func(fx *effects) {
		for i := range part {
			var r command.Result
			if err == nil {
				r = results[i]
			}
			err := err
			if leader.NoDiskSpace(r.Error()) {
				r, err = command.Result{}, r.Err // the agent sends the report again
			}
			if part[i].done != nil {
				part[i].done(r, err, fx)
			}
		}
	})
}
