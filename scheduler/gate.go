package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// groupKey is what decides who may have a job, and when. Jobs with the same demand are one
// group, and a group that has to wait never holds up another.
type groupKey struct {
	queue  job.Key
	typ    string
	claims job.ConstraintKey
}

func groupKeyOf(j *job.Job) groupKey { return groupKey{j.QueueKey(), j.Type, j.ConstraintKey()} }

// gate stands between a group and its dispatch. All gates are asked before the group's
// first job is given to an agent, and by Explain.
type gate interface {
	// check returns nil when the group's next job may be dispatched now, or what it waits for.
	// It is called for every dispatch, and changes nothing.
	check(g *readyGroup) *blocker
}

// blocker is a gate's "not now". The gate lifts it when it may answer otherwise.
type blocker struct {
	// explain says it to people. It is called under the term's mutex.
	explain func() Reason
	// waiters has the groups that wait for it.
	waiters fairQueue
	// limiter is what the refusal belongs to when those that wait go on one by one, see
	// relieve; roomy means that it is to be looked at.
	limiter       limiter
	recheckQueued bool
}

func newBlocker(why func() Reason) *blocker { return &blocker{explain: why} }

// passesGates asks the gates about a group. One that is refused is not asked about again until
// the refusal is lifted.
func (mt *matching) passesGates(g *readyGroup) bool {
	for i := 0; g.blockedBy == nil; i++ {
		if i == len(mt.gates) {
			return true
		}
		g.blockedBy = mt.gates[i].check(g)
	}
	r := g.blockedBy
	r.waiters.push(&g.waitLink, g.head())
	if r.limiter != nil {
		r.limiter.armWakeup(r.waiters.first().group.constraints)
		mt.limiters.queueOverflow(g)
	}
	return false
}

// unblock lets the groups that wait for a refusal to end ask again.
func (mt *matching) unblock(r *blocker) {
	for _, g := range r.waiters.drain() {
		g.blockedBy = nil
		mt.activateGroup(g)
	}
}

// queuePauseGate is the gate of paused queues.
type queuePauseGate map[job.Key]*blocker

func (p queuePauseGate) check(g *readyGroup) *blocker {
	if len(p) == 0 {
		return nil
	}
	return p[g.key.queue]
}

// setQueuePaused stops or resumes the groups of a queue.
func (t *term) setQueuePaused(queue job.Key, paused bool) {
	r := t.pauses[queue]
	switch {
	case paused && r == nil:
		t.pauses[queue] = newBlocker(func() Reason { return t.explainQueuePause(queue) })
	case !paused && r != nil:
		delete(t.pauses, queue)
		t.unblock(r)
	}
}

// restoreGate holds back dispatch after a restore or recovery, until the leases of attempts from the
// discarded history have expired.
type restoreGate struct{ *blocker }

func (r *restoreGate) check(*readyGroup) *blocker { return r.blocker }

// holdAfterRestore closes that gate for as long as the leases may last.
func (t *term) holdAfterRestore(row *job.SettingsRow) {
	left := row.RestoreHoldRemaining(wallNow())
	if left <= 0 {
		return
	}
	t.log.Info("dispatch is on hold until the leases from before the restore or recovery have expired", obs.Took(left.Duration()))
	t.restored.blocker = newBlocker(func() Reason {
		return Reason{Kind: Restored, Text: "the cluster was restored or recovered, and agents may still run earlier attempts for " + row.RestoreHold.String() + " after that"}
	})
	t.timers.Set(&timerq.Timer{Owner: t.restored}, t.now()+left.Duration())
}

// expire implements expirer.
func (r *restoreGate) expire(t *term, _ time.Duration, _ *effects) {
	was := r.blocker
	r.blocker = nil
	t.unblock(was)
}
