package scheduler

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/selector"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// agent is what the leader knows of one agent. It outlives the agent's sessions:
// as long as its lease runs, it keeps its attempts.
type agent struct {
	key job.Key
	id  string // in its namespace
	// row is what was last recorded or proposed of it.
	row     job.Agent
	breadth breadth
	// session and node are those of the newest session.
	session string
	node    string
	since   time.Time

	// connected means that the session is up; welcomed that its row is recorded
	// and it has been told so, which comes before any dispatch.
	connected bool
	welcomed  bool
	// unrecorded means that the row of the newest session was rejected.
	unrecorded bool
	// gone means that its absence past the lease is recorded; left that it said
	// goodbye.
	gone, left bool
	// ordered is the order that the session was told, by its index.
	ordered uint64
	// patience ends when the agent is to go whether or not its jobs have ended.
	patience timer

	// class is nil while it gets no jobs. home is its place there, and pools are those in the
	// pools that it belongs to; facts are those by which these find it.
	class *class
	home  post
	pools []*post
	facts []selector.IndexKey
	// profile is an immutable copy of row as of the last enlistment, for use without the mutex.
	profile *job.Agent
	// turn is when it got its last job, in decisions: the longest idle of the
	// equally loaded goes first.
	turn uint64

	workload
	trust trust
	tenure
	sight
	rivals
	twin   twinSight
	local  localSight
	gauges map[string]float64
}

// workload is what an agent has, and what it is being given.
type workload struct {
	held []*attempt
	// freed counts the held attempts whose result has come in and is being
	// recorded: their slots are free already.
	freed int
	// reserved counts the decisions of which the feed has not told yet; open those of
	// them that are being recorded, and promised is the last entry that has recorded one.
	reserved, open int
	promised       uint64
	// running counts the held attempts whose handler is known to run.
	running int
	// reservedKiB is how large the reserved ones are, unackedKiB how large what was sent
	// and is not acknowledged.
	reservedKiB, unackedKiB int
	// took is the moving average of how long one job occupies a slot; 0 is not
	// known yet.
	took time.Duration
}

// tenure is until when an agent may keep what it has.
type tenure struct {
	// lastBeat is when the lease was renewed, by the term's clock; beatAt by the
	// wall clock, for people.
	lastBeat time.Duration
	// heard is when a heartbeat of the newest session was answered, 0 before the first.
	heard  time.Duration
	beatAt time.Time
	// granted is the longest lease by which the agent may count from lastBeat on, and
	// leaseEnd when all are over that it may have had. offered is the one that it was told
	// last, in the welcome with number offer.
	granted, leaseEnd, offered time.Duration
	offer                      uint64
	lease                      timer
}

// sight is what an agent has seen of what it was sent.
type sight struct {
	// greeted is the number of the first welcome over its session; 0 when that came from
	// another leader.
	greeted uint64
	// listed is the mark of its newest list of what it has, and seen the number up to
	// which its newest heartbeat had seen dispatches.
	listed, seen uint64
	// ahead is the highest number issued to an agent whose numbers are ahead of the term's: see skipPast.
	ahead uint64
	// due is the first number over its session that no heartbeat has seen, 0 when there is
	// none; it was sent at dueAt.
	due   uint64
	dueAt time.Duration
}

// rivals is about two processes with one id.
type rivals struct {
	// replaced counts how often the agent's open session was replaced, the last time at
	// replacedAt, with no long time between.
	replaced   int
	replacedAt time.Duration
}

// Prefetch: an agent whose jobs are short gets some more than it has slots, so that
// it need not wait for a round trip between two of them; as many as keep it busy
// for prefetchSpan, and none when they take longer than prefetchBelow. Only jobs of types that
// are short wait at an agent: behind a few long ones everything would wait for minutes that
// came in the moment after many short ones.
const (
	prefetchBelow = 50 * time.Millisecond
	prefetchSpan  = 25 * time.Millisecond
)

// runsLong notes that a job is not short: nothing more shall wait behind it.
func (a *agent) runsLong() { a.took = max(a.took, prefetchBelow) }

// inflight is how many jobs the agent has, or is being given.
func (a *agent) inflight() int { return len(a.held) - a.freed + a.reserved }

// limit is how many jobs the agent may have at once.
func (a *agent) limit(maxPrefetch int) int {
	if a.took <= 0 || a.took >= prefetchBelow {
		return a.row.Slots
	}
	slots, depth := a.row.Slots, max(1, int(prefetchSpan/a.took))
	if maxPrefetch == 0 {
		maxPrefetch = max(64, 4*slots)
	}
	return slots + max(0, min(maxPrefetch, slots*min(depth, maxPrefetch)))
}

// less orders agents for placement: least loaded for its size first.
func (a *agent) less(b *agent) bool {
	x, y := a.inflight()*b.row.Slots, b.inflight()*a.row.Slots
	return x < y || x == y && a.turn < b.turn
}

// envelope addresses the newest session.
func (a *agent) envelope() wire.Envelope {
	return wire.Envelope{Session: a.session, Node: a.node, Agent: string(a.key)}
}

// tookMost bounds what one long job does to the average.
const tookMost = time.Second

// paces are how long jobs of each type occupy a slot, as moving averages over all agents. One
// that isn't there is not known yet.
type paces map[string]time.Duration

// maxPaces bounds how many types are remembered; beyond it all are learned anew.
const maxPaces = 10_000

func (p paces) add(typ string, took time.Duration) { p.set(typ, average(p[typ], took)) }

// set stores the pace of a type, within maxPaces.
func (p paces) set(typ string, pace time.Duration) {
	if _, known := p[typ]; !known && len(p) >= maxPaces {
		clear(p)
	}
	p[typ] = pace
}

// short reports whether jobs of a type may wait at an agent.
func (p paces) short(typ string) bool {
	took, known := p[typ]
	return known && took < prefetchBelow
}

// average moves a moving average; zero is none yet.
func average(old, took time.Duration) time.Duration {
	if old == 0 {
		return took
	}
	return old + (took-old)/8
}

// takes reports whether a job of a type may go to the agent, which has credit: into a free slot,
// or to wait there for one.
func (t *term) takes(a *agent, typ string) bool {
	return a.inflight() < a.row.Slots || t.paces.short(typ)
}

// ran takes into account how long a job took that had come when the agent had this
// many in all: with more than it has slots, part of the time was waiting. It returns the rest.
func (a *agent) ran(sojourn time.Duration, inflight int) time.Duration {
	took := sojourn
	if inflight > a.row.Slots {
		took = sojourn * time.Duration(a.row.Slots) / time.Duration(inflight)
	}
	took = min(max(took, time.Microsecond), tookMost)
	a.took = average(a.took, took)
	return took
}

// agentOf returns the agent with this key, one without a session when nothing is
// known of it: its lease starts now.
func (t *term) agentOf(key job.Key) *agent {
	if a := t.agents[key]; a != nil {
		return a
	}
	t.turns++
	namespace, id := key.Split()
	a := &agent{key: key, id: id, row: job.Agent{Namespace: namespace, ID: id, Slots: 1}, turn: t.turns}
	a.lastBeat, a.granted = t.now(), t.settings.LongestLease.Duration()
	a.leaseEnd = a.lastBeat + a.granted
	a.lease.owner, a.trust.timer.owner = a, &a.trust
	a.trust.agent, a.trust.window, a.home.agent = a, newcomerWindow, a
	t.agents[key] = a
	t.setTimer(&a.lease, a.leaseEnd)
	return a
}

// update puts a where it belongs after its load or standing has changed, and wakes
// its class when it can take work.
func (t *term) update(a *agent) {
	c := a.class
	if c == nil {
		return
	}
	if a.inflight() >= a.limit(t.s.cfg.MaxPrefetch) || !t.trusted(a) || t.laden(a) {
		c.free.remove(&a.home)
		for _, p := range a.pools {
			p.class.unready(p)
		}
		return
	}
	c.free.fix(&a.home)
	t.wake(c)
	for _, p := range a.pools {
		p.class.ready(p)
		t.wake(p.class)
	}
}

// enlist makes a eligible for work; withdraw ends that.
func (t *term) enlist(a *agent) {
	t.withdraw(a)
	a.class = t.classOf(&a.row)
	t.join(a.class)
	t.enterPools(a)
	t.restick(a) // it may offer something else than before
	t.update(a)
}

func (t *term) withdraw(a *agent) {
	if a.class == nil {
		return
	}
	a.class.free.remove(&a.home)
	t.leavePools(a)
	c := a.class
	a.class = nil
	t.leave(c)
}

// newcomer reports whether no agent of this id was ever here, so that none can count by a lease
// that was longer than it is now.
func (t *term) newcomer(key job.Key) bool {
	_, err := t.s.machine.Agent(key)
	return errors.Is(err, job.ErrAgentNotFound)
}

// up opens a session: of an agent that has just connected, or again because the
// leader has changed. The agent is welcomed as soon as its row is recorded.
func (t *term) up(env wire.Envelope, now time.Duration, fx *effects) {
	row := rowOf(env)
	breadth := breadthOf(&row)
	if err := t.checkBreadth(job.Key(env.Agent), breadth); err != nil {
		fx.down(env, err)
		return
	}
	_, met := t.agents[job.Key(env.Agent)]
	a := t.agentOf(job.Key(env.Agent))
	if !met && !env.Again && env.Up.Seen == 0 && t.newcomer(a.key) {
		a.granted = t.settings.Lease.Duration()
		a.leaseEnd = now + a.granted
	}
	if env.Again && a.session != "" && a.session != env.Session {
		// The node tells of a connection that the agent has left for a newer one, and
		// what it says of the agent's attempts is out of date.
		fx.down(env, replaced())
		return
	}
	if a.connected && a.session != env.Session {
		t.replace(a, &env, now, fx)
	}
	t.withdraw(a)
	known := a.welcomed && !a.unrecorded && a.session == env.Session
	was := a.row
	if a.session != env.Session {
		a.since = time.Now()
	}
	a.session, a.node, a.connected, a.welcomed, a.gone, a.left = env.Session, env.Node, true, false, false, false
	a.greeted, a.due, a.heard, a.ordered = 0, 0, 0, 0
	t.skipPast(a, env.Up.Seen)
	a.twin = twinSightOf(env.Up)
	a.local.wants = false // it asks after each welcome
	lastBeat, leaseEnd := a.lastBeat, a.leaseEnd
	t.renew(a, now)
	first := a.row.FirstSeenAt
	draining := a.row.Session == env.Session && a.row.Status == job.AgentDraining
	a.row, a.breadth = row, breadth
	if draining {
		a.row.Status = job.AgentDraining // said on this connection, after its hello
	}
	a.row.FirstSeenAt, a.row.ConnectedAt = first, job.TimeOf(a.since)
	t.greets(a, &env, fx)

	drop := t.rebind(a, env, now, fx)
	session := env.Session
	if stored := t.stored[a.key]; known && sameAgent(&was, &a.row) || stored != nil && sameAgent(stored, &a.row) {
		// The leader has changed, or a link was lost, but the agent is as it was: its
		// row stands.
		delete(t.stored, a.key)
		t.whenConfirmed(func(_ time.Duration, fx *effects) {
			if a.connected && a.session == session {
				t.welcome(a, env.Again, drop, fx)
			}
		})
		return
	}
	delete(t.stored, a.key)
	t.recordSession(a, fx, func(err error, fx *effects) {
		if err == nil || leader.NoDiskSpace(err) && len(a.held) > 0 {
			// On a full disk the agent may deliver its results and learn of cancellations, but
			// nothing is written: an agent can reconnect any number of times.
			t.welcome(a, env.Again, drop, fx)
			return
		}
		if a.lastBeat == now {
			// The agent was not welcomed, so it must not keep its attempts by trying again.
			a.lastBeat, a.leaseEnd = lastBeat, leaseEnd
			t.setTimer(&a.lease, leaseEnd)
		}
		fx.down(a.envelope(), notRecorded(err))
	})
}

// recordSession proposes the agent's row. It calls done with the outcome, unless the session has
// ended by then.
func (t *term) recordSession(a *agent, fx *effects, done func(error, *effects)) {
	session := a.session
	a.unrecorded = false
	fx.propose(&command.SetAgent{Agent: a.row}, func(r command.Result, err error, fx *effects) {
		if err == nil && r.Err != nil {
			err = r.Err
		}
		if e, ok := errors.AsType[*job.Error](err); ok && e.Kind != job.Unknown && a.session == session {
			a.unrecorded = true
			// The stored row describes an earlier session, whose end nothing else would record.
			if row, err := t.s.machine.Agent(a.key); err == nil && !row.Status.Offline() {
				fx.propose(&command.AgentGone{ID: string(a.key), Session: row.Session, Status: job.AgentDisconnected}, nil)
			}
		}
		if a.session == session && a.connected {
			done(err, fx)
		}
	})
}

// retryRecording records a session that was welcomed on a full disk. The agent gets new jobs
// only after that has succeeded.
func (t *term) retryRecording(a *agent, fx *effects) {
	if !a.unrecorded || !a.welcomed {
		return
	}
	t.recordSession(a, fx, func(err error, fx *effects) {
		switch {
		case err == nil:
			t.welcome(a, true, nil, fx)
		case !leader.NoDiskSpace(err):
			fx.down(a.envelope(), notRecorded(err))
		}
	})
}

// recordGone records the end of the agent's newest session.
func (a *agent) recordGone(status job.AgentStatus, fx *effects) {
	if !a.unrecorded {
		fx.propose(&command.AgentGone{ID: string(a.key), Session: a.session, Status: status}, nil)
	}
}

// notRecorded tells an agent why its row was not recorded. It tries again, unless what it
// says of itself is refused.
func notRecorded(err error) *wire.Error {
	e, ok := errors.AsType[*job.Error](err)
	if !ok || e.Kind == job.Unknown || e.Kind == job.Unavailable {
		return &wire.Error{Code: "unavailable", Message: "the registration could not be recorded; connect again"}
	}
	return &wire.Error{Code: e.Code, Message: e.Message, Fatal: e.Kind != job.TooLarge && e.Kind != job.Overloaded && e.Kind != job.NotFound}
}

// rivalsWithin is how soon after each other an agent's open connection must be replaced
// for two processes to be at it. One that lost its connection without the node having
// noticed does so once.
const rivalsWithin = 2 * time.Minute

// replace ends the session of an agent that has opened another one.
func (t *term) replace(a *agent, env *wire.Envelope, now time.Duration, fx *effects) {
	fx.down(a.envelope(), replaced())
	if a.replaced++; a.replaced == 1 || now-a.replacedAt > rivalsWithin {
		a.replaced = 1
		t.log.Info("session replaced", obs.Agent(a.id), obs.Session(a.session), obs.Node(a.node))
	} else {
		t.log.Warn("two processes connect with one agent id, and each ends the other's connection; give every process an id of its own",
			obs.Agent(a.id), obs.Count(a.replaced), slog.String("sessions", a.session+", "+env.Session), slog.String("nodes", a.node+", "+env.Node))
	}
	a.replacedAt = now
}

// replaced is said to a connection that is not the agent's newest.
func replaced() *wire.Error {
	return &wire.Error{Code: "replaced", Message: "the agent has connected again; this connection is no longer used. If that was another process, give each an id of its own"}
}

// rowOf makes the agent's row from its hello.
func rowOf(env wire.Envelope) job.Agent {
	h := env.Up
	queues := h.Queues
	if len(queues) == 0 {
		queues = []string{job.DefaultQueue}
	}
	status := job.AgentReady
	if h.Draining {
		status = job.AgentDraining
	}
	namespace, id := job.Key(env.Agent).Split()
	return job.Agent{
		Namespace: namespace, ID: id, Name: cmp.Or(h.Name, id), Group: h.Group, Labels: job.LabelsOf(h.Labels),
		Capabilities: h.Capabilities, Queues: queues, Slots: max(1, h.Slots), Version: h.Version,
		Status: status, Session: env.Session, Node: env.Node,
	}
}

// sameAgent reports whether there is nothing new to record.
func sameAgent(a, b *job.Agent) bool {
	return a.Session == b.Session && a.Node == b.Node && a.Status == b.Status && a.Name == b.Name && a.Group == b.Group &&
		a.Slots == b.Slots && a.Version == b.Version && slices.Equal(a.Labels, b.Labels) &&
		slices.Equal(a.Queues, b.Queues) && slices.Equal(a.Capabilities, b.Capabilities)
}

// welcome tells the agent that it is registered, and lets work go to it.
func (t *term) welcome(a *agent, again bool, drop []wire.Held, fx *effects) {
	a.welcomed = true
	number := t.grant(a, drop, fx)
	if !again {
		a.greeted = number
	}
	now := t.now()
	for _, att := range a.held {
		if att.number == 0 && att.phase != unsent {
			att.number = t.lastNumber(a) // of another leader, and ahead of this welcome
		}
		switch {
		case att.phase == unsent:
			t.dispatchTo(att, att.unsent, now, fx)
		case att.phase == strayed:
			t.resend(att, fx)
		case att.cancelled:
			t.askToStop(att, now, fx)
		}
	}
	t.tellTwin(a, fx)
	if a.unrecorded || a.row.Status != job.AgentReady || !a.row.AcceptsJobs() {
		t.carryOut(a, fx)
		return
	}
	// Not before the welcome is on its way: the other loops send for themselves.
	fx.after = append(fx.after, func(ctx context.Context) {
		t.do(ctx, func(*effects) {
			if a.connected && a.welcomed && a.row.Status == job.AgentReady && a.row.AcceptsJobs() && a.class == nil {
				t.enlist(a)
			}
		})
	})
}

// nextNumber returns a number greater than all that the agent was sent before.
func (t *term) nextNumber(a *agent) uint64 {
	t.number++
	if a.ahead < t.number {
		return t.number
	}
	a.ahead++
	return a.ahead
}

// lastNumber returns a number that is at least as high as any that the agent was sent.
func (t *term) lastNumber(a *agent) uint64 { return max(t.number, a.ahead) }

// skipPast handles an agent that has seen a number that this leader has not issued. Numbers derive
// from the Raft term, which can be lower after a recovery or a restore into a new cluster. Such a
// number proves nothing, so the agent's attempts and later messages are renumbered above it.
func (t *term) skipPast(a *agent, seen uint64) {
	if seen <= t.lastNumber(a) {
		return
	}
	a.ahead = seen
	n := t.nextNumber(a)
	for _, att := range a.held {
		if att.number != 0 {
			att.number = n
		}
	}
	a.offer = n
}

// numberBits is how many bits of a number count within one term.
const numberBits = 40

// down notes that a session has ended. The lease goes on.
func (t *term) down(a *agent, status job.AgentStatus, fx *effects) {
	t.disconnect(a, fx)
	a.recordGone(status, fx)
}

// bye notes that an agent has left in order. Right before it has listed what it
// still has: whatever else it had been given by then it no longer executes, so there is
// no lease to wait for. The end of the session tells of what came later.
func (t *term) bye(a *agent, fx *effects) {
	for _, att := range a.held {
		switch {
		case att.mark == a.listed && att.mark != 0, att.phase.over(), att.phase == unsent:
		case att.number == 0, att.number > a.seen:
		case att.phase.acknowledged():
			t.lose(att, "the agent left without finishing it", fx)
		default:
			t.revoke(att, "the agent left before it received the dispatch", fx)
		}
	}
	a.left = true
	t.restick(a)
	t.down(a, job.AgentLeft, fx)
}

// disconnect stops giving work to a. What was never sent to it is taken back at
// once; for all else the lease decides, or the agent when it comes again.
func (t *term) disconnect(a *agent, fx *effects) {
	t.withdraw(a)
	a.connected, a.welcomed = false, false
	for _, att := range a.held {
		t.uncharge(att)
		if att.phase == unsent {
			t.revoke(att, "the agent disconnected before it could be sent", fx)
		}
	}
}

// drain stops giving new work to an agent that asked for it.
func (t *term) drain(a *agent, fx *effects) {
	if a.row.Status == job.AgentDraining {
		return
	}
	t.withdraw(a)
	a.row.Status = job.AgentDraining
	t.restick(a)
	fx.propose(&command.SetAgent{Agent: a.row}, nil)
}
