package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/obs"
)

// demand is what decides who may have a job, and when. Jobs with the same demand are one
// group, and a group that has to wait never holds up another.
type demand struct {
	queue  job.Key
	typ    string
	claims job.ConstraintKey
}

func demandOf(j *job.Job) demand { return demand{j.QueueKey(), j.Type, j.ConstraintKey()} }

// gate stands between a group and its dispatch. All gates are asked before the group's
// first job is given to an agent, and by Explain.
type gate interface {
	// ask returns nil when the group's next job may be dispatched now, or what it waits for.
	// It is called for every dispatch, and changes nothing.
	ask(g *group) *refusal
}

// refusal is a gate's "not now". The gate lifts it when it may answer otherwise.
type refusal struct {
	// why says it to people. It is called under the term's mutex.
	why func() Reason
	// line has the groups that wait for it.
	line rota
	// limit is what the refusal belongs to when those that wait go on one by one, see
	// relieve; roomy means that it is to be looked at.
	limit limit
	roomy bool
}

func newRefusal(why func() Reason) *refusal { return &refusal{why: why} }

// admits asks the gates about a group. One that is refused is not asked about again until
// the refusal is lifted.
func (mt *matching) admits(g *group) bool {
	for i := 0; g.refused == nil; i++ {
		if i == len(mt.gates) {
			return true
		}
		g.refused = mt.gates[i].ask(g)
	}
	r := g.refused
	r.line.offer(&g.seat, g.first())
	if r.limit != nil {
		r.limit.wait(r.line.first().group.shares)
		mt.shared.overflow(g)
	}
	return false
}

// lift lets the groups that wait for a refusal to end ask again.
func (mt *matching) lift(r *refusal) {
	for _, g := range r.line.drain() {
		g.refused = nil
		mt.feedGroup(g)
	}
}

// pauses is the gate of paused queues.
type pauses map[job.Key]*refusal

func (p pauses) ask(g *group) *refusal {
	if len(p) == 0 {
		return nil
	}
	return p[g.key.queue]
}

// setPaused stops or resumes the groups of a queue.
func (t *term) setPaused(queue job.Key, paused bool) {
	r := t.pauses[queue]
	switch {
	case paused && r == nil:
		t.pauses[queue] = newRefusal(func() Reason { return t.whyPaused(queue) })
	case !paused && r != nil:
		delete(t.pauses, queue)
		t.lift(r)
	}
}

// restored holds back dispatch after a restore or recovery, until the leases of attempts from the
// discarded history have expired.
type restored struct{ *refusal }

func (r *restored) ask(*group) *refusal { return r.refusal }

// awaitLeases closes that gate for as long as the leases may last.
func (t *term) awaitLeases(row *job.SettingsRow) {
	left := row.RestoreHoldRemaining(wall())
	if left <= 0 {
		return
	}
	t.log.Info("dispatch is on hold until the leases from before the restore or recovery have expired", obs.Took(left.Duration()))
	t.restored.refusal = newRefusal(func() Reason {
		return Reason{Kind: Restored, Text: "the cluster was restored or recovered, and agents may still run earlier attempts for " + row.RestoreHold.String() + " after that"}
	})
	t.setTimer(&timer{owner: t.restored}, t.now()+left.Duration())
}

// expire implements expirer.
func (r *restored) expire(t *term, _ time.Duration, _ *effects) {
	was := r.refusal
	r.refusal = nil
	t.lift(was)
}
