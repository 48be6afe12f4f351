package fsm

import (
	"fmt"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
)

// pauseOrResumeQueue pauses or resumes a queue.
func (a *entryApplier) pauseOrResumeQueue(c *command.PauseQueue) *job.Error {
	key := a.namespacedKey(c.Queue)
	if _, ok := a.tables.Queues.Get(key); !ok && !c.Paused {
		return errNoQueue(c.Queue)
	}
	old := a.tables.Queues.EnsureQueue(key)
	if !c.Paused && isStaleResume(c.Until, old.PausedUntil) {
		return nil
	}
	next := tables.EmptyQueue(key)
	next.Paused, next.Retention = c.Paused, old.Retention
	if c.Paused {
		next.Reason, next.PausedAt, next.PausedBy, next.PausedUntil = c.Reason, a.now, a.actor, c.Until
		if old.Paused {
			next.PausedAt = old.PausedAt
		}
	}
	a.tables.Queues.Put(key, &next)
	if old.Paused == next.Paused && old.PausedUntil == next.PausedUntil {
		return nil
	}
	t := job.QueueResumed
	if c.Paused {
		t = job.QueuePaused
	}
	a.events.emit(t, key, c.Reason)
	return nil
}

// deleteQueue deletes an empty queue.
func (a *entryApplier) deleteQueue(c *command.DeleteQueue) *job.Error {
	key := a.namespacedKey(c.Queue)
	info, ok := a.tables.Queues.Get(key)
	if !ok {
		return errNoQueue(c.Queue)
	}
	if err := checkQueueEmpty(&info); err != nil {
		return err
	}
	a.tables.Queues.Remove(key)
	a.removeOwner("queue", a.namespace, c.Queue)
	a.events.emit(job.QueueDeleted, key, "")
	return nil
}

// checkQueueEmpty returns an error if a queue has jobs that prevent its deletion. Unfinished jobs
// prevent deletion. So do dead-letter jobs, because they may still be redriven.
func checkQueueEmpty(q *record.QueueInfo) *job.Error {
	var has []string
	open, dead := false, false
	for _, s := range job.States {
		if n := q.CountsByState[s]; n != 0 && (!s.Terminal() || s.DeadLetter()) {
			has = append(has, fmt.Sprintf("%d %s", n, s))
			open, dead = open || !s.Terminal(), dead || s.DeadLetter()
		}
	}
	if len(has) == 0 {
		return nil
	}
	var hints []string
	if open {
		hints = append(hints, "cancel its jobs or wait for them to finish")
	}
	if dead {
		hints = append(hints, "redrive or purge its dead-letter jobs")
	}
	return job.Errorf(job.Conflict, "queue_not_empty", "queue %q still has jobs (%s)", q.Name, strings.Join(has, ", ")).
		WithHint("%s, then delete the queue", strings.Join(hints, ", "))
}

func errNoQueue(name string) *job.Error {
	e := *job.ErrQueueNotFound
	e.Message = fmt.Sprintf("queue %q not found", name)
	return &e
}
