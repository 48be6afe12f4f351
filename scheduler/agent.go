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
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// agent is what the leader knows of one agent. It outlives the agent's sessions:
// as long as its lease runs, it keeps its attempts.
type agent struct {
	key job.Key
	id  string // in its namespace
	// row is what was last recorded or proposed of it.
	row       job.Agent
	classCost classCost
	// session and node are those of the newest session.
	session     string
	node        string
	connectedAt time.Time

	// connected means that the session is up; welcomed that its row is recorded
	// and it has been told so, which comes before any dispatch.
	connected bool
	welcomed  bool
	// unrecorded means that the row of the newest session was rejected.
	unrecorded bool
	// leaseExpired means that its absence past the lease is recorded; left that it said
	// goodbye.
	leaseExpired, left bool
	// sentOrder is the order that the session was told, by its index.
	sentOrder uint64
	// drainTimer ends when the agent is to go whether or not its jobs have ended.
	drainTimer timerq.Timer

	// class is nil while it gets no jobs. home is its place there, and pools are those in the
	// pools that it belongs to; facts are those by which these find it.
	class      *agentClass
	classEntry agentEntry
	pools      []*agentEntry
	facts      []selector.IndexKey
	// profile is an immutable copy of row as of the last enlistment, for use without the mutex.
	profile *job.Agent
	// lastDispatch is when it got its last job, in decisions: the longest idle of the
	// equally loaded goes first.
	lastDispatch uint64

	agentWorkload
	breaker circuitBreaker
	agentLease
	sequenceState
	replacementStats
	twin   twinSync
	local  localScheduleSync
	gauges map[string]float64
}

// agentWorkload is what an agent has, and what it is being given.
type agentWorkload struct {
	attempts []*attempt
	// finishing counts the held attempts whose result has come in and is being
	// recorded: their slots are free already.
	finishing int
	// reserved counts the decisions of which the feed has not told yet; open those of
	// them that are being recorded, and promised is the last entry that has recorded one.
	reserved, proposing int
	lastDispatchIndex   uint64
	// running counts the held attempts whose handler is known to run.
	running int
	// reservedKiB is how large the reserved ones are, unackedKiB how large what was sent
	// and is not acknowledged.
	reservedKiB, unackedKiB int
	// avgDuration is the moving average of how long one job occupies a slot; 0 is not
	// known yet.
	avgDuration time.Duration
}

// agentLease is until when an agent may keep what it has.
type agentLease struct {
	// renewedAt is when the lease was renewed, by the term's clock; renewedAtWall by the
	// wall clock, for people.
	renewedAt time.Duration
	// lastBeatAck is when a heartbeat of the newest session was answered, 0 before the first.
	lastBeatAck   time.Duration
	renewedAtWall time.Time
	// grantedLease is the longest lease by which the agent may count from renewedAt on, and
	// leaseEnd when all are over that it may have had. offered is the one that it was told
	// last, in the welcome with number offer.
	grantedLease, leaseEnd, offeredLease time.Duration
	offerSeq                             uint64
	leaseTimer                           timerq.Timer
}

// sequenceState is what an agent has seen of what it was sent.
type sequenceState struct {
	// welcomeSeq is the number of the first welcome over its session; 0 when that came from
	// another leader.
	welcomeSeq uint64
	// lastListID is the mark of its newest list of what it has, and seen the number up to
	// which its newest heartbeat had seen dispatches.
	lastListID, seenSeq uint64
	// ownSeq is the highest number issued to an agent whose numbers are ahead of the term's: see skipSeqPast.
	ownSeq uint64
	// unseenSeq is the first number over its session that no heartbeat has seen, 0 when there is
	// none; it was sent at unseenSince.
	unseenSeq   uint64
	unseenSince time.Duration
}

// replacementStats is about two processes with one id.
type replacementStats struct {
	// replacements counts how often the agent's open session was replaced, the last time at
	// replacedAt, with no long time between.
	replacements int
	replacedAt   time.Duration
}

// Prefetch: an agent whose jobs are short gets some more than it has slots, so that
// it need not wait for a round trip between two of them; as many as keep it busy
// for prefetchDuration, and none when they take longer than shortJobDuration. Only jobs of types that
// are short wait at an agent: behind a few long ones everything would wait for minutes that
// came in the moment after many short ones.
const (
	shortJobDuration = 50 * time.Millisecond
	prefetchDuration = 25 * time.Millisecond
)

// noteLongJob notes that a job is not short: nothing more shall wait behind it.
func (a *agent) noteLongJob() { a.avgDuration = max(a.avgDuration, shortJobDuration) }

// inflight is how many jobs the agent has, or is being given.
func (a *agent) inflight() int { return len(a.attempts) - a.finishing + a.reserved }

// maxInflight is how many jobs the agent may have at once.
func (a *agent) maxInflight(maxPrefetch int) int {
	if a.avgDuration <= 0 || a.avgDuration >= shortJobDuration {
		return a.row.Slots
	}
	slots, depth := a.row.Slots, max(1, int(prefetchDuration/a.avgDuration))
	if maxPrefetch == 0 {
		maxPrefetch = max(64, 4*slots)
	}
	return slots + max(0, min(maxPrefetch, slots*min(depth, maxPrefetch)))
}

// lessLoaded orders agents for placement: least loaded for its size first.
func (a *agent) lessLoaded(b *agent) bool {
	x, y := a.inflight()*b.row.Slots, b.inflight()*a.row.Slots
	return x < y || x == y && a.lastDispatch < b.lastDispatch
}

// envelope addresses the newest session.
func (a *agent) envelope() wire.Envelope {
	return wire.Envelope{Session: a.session, Node: a.node, Agent: string(a.key)}
}

// maxDurationSample bounds what one long job does to the average.
const maxDurationSample = time.Second

// typeDurations are how long jobs of each type occupy a slot, as moving averages over all agents. One
// that isn't there is not known yet.
type typeDurations map[string]time.Duration

// maxTrackedTypes bounds how many types are remembered; beyond it all are learned anew.
const maxTrackedTypes = 10_000

func (p typeDurations) observe(typ string, took time.Duration) {
	p.set(typ, movingAverage(p[typ], took))
}

// set stores the pace of a type, within maxTrackedTypes.
func (p typeDurations) set(typ string, pace time.Duration) {
	if _, known := p[typ]; !known && len(p) >= maxTrackedTypes {
		clear(p)
	}
	p[typ] = pace
}

// isShort reports whether jobs of a type may wait at an agent.
func (p typeDurations) isShort(typ string) bool {
	took, known := p[typ]
	return known && took < shortJobDuration
}

// movingAverage moves a moving average; zero is none yet.
func movingAverage(old, took time.Duration) time.Duration {
	if old == 0 {
		return took
	}
	return old + (took-old)/8
}

// acceptsType reports whether a job of a type may go to the agent, which has credit: into a free slot,
// or to wait there for one.
func (t *term) acceptsType(a *agent, typ string) bool {
	return a.inflight() < a.row.Slots || t.durations.isShort(typ)
}

// observeDuration takes into account how long a job took that had come when the agent had this
// many in all: with more than it has slots, part of the time was waiting. It returns the rest.
func (a *agent) observeDuration(sojourn time.Duration, inflight int) time.Duration {
	took := sojourn
	if inflight > a.row.Slots {
		took = sojourn * time.Duration(a.row.Slots) / time.Duration(inflight)
	}
	took = min(max(took, time.Microsecond), maxDurationSample)
	a.avgDuration = movingAverage(a.avgDuration, took)
	return took
}

// getOrAddAgent returns the agent with this key, one without a session when nothing is
// known of it: its lease starts now.
func (t *term) getOrAddAgent(key job.Key) *agent {
	if a := t.agents[key]; a != nil {
		return a
	}
	t.dispatchCount++
	namespace, id := key.Split()
	a := &agent{key: key, id: id, row: job.Agent{Namespace: namespace, ID: id, Slots: 1}, lastDispatch: t.dispatchCount}
	a.renewedAt, a.grantedLease = t.now(), t.settings.LongestLease.Duration()
	a.leaseEnd = a.renewedAt + a.grantedLease
	a.leaseTimer.Owner, a.breaker.timer.Owner = a, &a.breaker
	a.breaker.agent, a.breaker.window, a.classEntry.agent = a, initialWindow, a
	t.agents[key] = a
	t.timers.Set(&a.leaseTimer, a.leaseEnd)
	return a
}

// updateCredit puts a where it belongs after its load or standing has changed, and wakes
// its class when it can take work.
func (t *term) updateCredit(a *agent) {
	c := a.class
	if c == nil {
		return
	}
	if a.inflight() >= a.maxInflight(t.s.cfg.MaxPrefetch) || !t.breakerAllows(a) || t.agentSendLimitReached(a) {
		c.available.remove(&a.classEntry)
		for _, p := range a.pools {
			p.class.markUnavailable(p)
		}
		return
	}
	c.available.fix(&a.classEntry)
	t.wakeClass(c)
	for _, p := range a.pools {
		p.class.markAvailable(p)
		t.wakeClass(p.class)
	}
}

// enableAgent makes a eligible for work; withdraw ends that.
func (t *term) enableAgent(a *agent) {
	t.disableAgent(a)
	a.class = t.getOrAddClass(&a.row)
	t.addClassMember(a.class)
	t.joinPools(a)
	t.recheckSticky(a) // it may offer something else than before
	t.updateCredit(a)
}

func (t *term) disableAgent(a *agent) {
	if a.class == nil {
		return
	}
	a.class.available.remove(&a.classEntry)
	t.leavePools(a)
	c := a.class
	a.class = nil
	t.removeClassMember(c)
}

// isNewAgent reports whether no agent of this id was ever here, so that none can count by a lease
// that was longer than it is now.
func (t *term) isNewAgent(key job.Key) bool {
	_, err := t.s.machine.Agent(key)
	return errors.Is(err, job.ErrAgentNotFound)
}

// openSession opens a session: of an agent that has just connected, or again because the
// leader has changed. The agent is welcomed as soon as its row is recorded.
func (t *term) openSession(env wire.Envelope, now time.Duration, fx *effects) {
	row := agentRowFromHello(env)
	breadth := classCostOf(&row)
	if err := t.checkClassCost(job.Key(env.Agent), breadth); err != nil {
		fx.closeSession(env, err)
		return
	}
	_, met := t.agents[job.Key(env.Agent)]
	a := t.getOrAddAgent(job.Key(env.Agent))
	if !met && !env.Reannounced && env.SessionUp.Seen == 0 && t.isNewAgent(a.key) {
		a.grantedLease = t.settings.Lease.Duration()
		a.leaseEnd = now + a.grantedLease
	}
	if env.Reannounced && a.session != "" && a.session != env.Session {
		// The node tells of a connection that the agent has left for a newer one, and
		// what it says of the agent's attempts is out of date.
		fx.closeSession(env, sessionReplacedError())
		return
	}
	if a.connected && a.session != env.Session {
		t.replaceSession(a, &env, now, fx)
	}
	t.disableAgent(a)
	known := a.welcomed && !a.unrecorded && a.session == env.Session
	was := a.row
	if a.session != env.Session {
		a.connectedAt = time.Now()
	}
	a.session, a.node, a.connected, a.welcomed, a.leaseExpired, a.left = env.Session, env.Node, true, false, false, false
	a.welcomeSeq, a.unseenSeq, a.lastBeatAck, a.sentOrder = 0, 0, 0, 0
	t.skipSeqPast(a, env.SessionUp.Seen)
	a.twin = newTwinSync(env.SessionUp)
	a.local.subscribed = false // it asks after each welcome
	lastBeat, leaseEnd := a.renewedAt, a.leaseEnd
	t.renewLease(a, now)
	first := a.row.FirstSeenAt
	draining := a.row.Session == env.Session && a.row.Status == job.AgentDraining
	a.row, a.classCost = row, breadth
	if draining {
		a.row.Status = job.AgentDraining // said on this connection, after its hello
	}
	a.row.FirstSeenAt, a.row.ConnectedAt = first, job.TimeOf(a.connectedAt)
	t.applyOperatorState(a, &env, fx)

	drop := t.rebindAttempts(a, env, now, fx)
	session := env.Session
	if stored := t.storedAgents[a.key]; known && sameRegistration(&was, &a.row) || stored != nil && sameRegistration(stored, &a.row) {
		// The leader has changed, or a link was lost, but the agent is as it was: its
		// row stands.
		delete(t.storedAgents, a.key)
		t.whenConfirmed(func(_ time.Duration, fx *effects) {
			if a.connected && a.session == session {
				t.welcome(a, env.Reannounced, drop, fx)
			}
		})
		return
	}
	delete(t.storedAgents, a.key)
	t.recordSession(a, fx, func(err error, fx *effects) {
		if err == nil || leader.NoDiskSpace(err) && len(a.attempts) > 0 {
			// On a full disk the agent may deliver its results and learn of cancellations, but
			// nothing is written: an agent can reconnect any number of times.
			t.welcome(a, env.Reannounced, drop, fx)
			return
		}
		if a.renewedAt == now {
			// The agent was not welcomed, so it must not keep its attempts by trying again.
			a.renewedAt, a.leaseEnd = lastBeat, leaseEnd
			t.timers.Set(&a.leaseTimer, leaseEnd)
		}
		fx.closeSession(a.envelope(), registrationError(err))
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
			fx.closeSession(a.envelope(), registrationError(err))
		}
	})
}

// recordGone records the end of the agent's newest session.
func (a *agent) recordGone(status job.AgentStatus, fx *effects) {
	if !a.unrecorded {
		fx.propose(&command.AgentGone{ID: string(a.key), Session: a.session, Status: status}, nil)
	}
}

// registrationError tells an agent why its row was not recorded. It tries again, unless what it
// says of itself is refused.
func registrationError(err error) *wire.Error {
	e, ok := errors.AsType[*job.Error](err)
	if !ok || e.Kind == job.Unknown || e.Kind == job.Unavailable {
		return &wire.Error{Code: "unavailable", Message: "the registration could not be recorded; connect again"}
	}
	return &wire.Error{Code: e.Code, Message: e.Message, Fatal: e.Kind != job.TooLarge && e.Kind != job.Overloaded && e.Kind != job.NotFound}
}

// duplicateIDWindow is how soon after each other an agent's open connection must be replaced
// for two processes to be at it. One that lost its connection without the node having
// noticed does so once.
const duplicateIDWindow = 2 * time.Minute

// replaceSession ends the session of an agent that has opened another one.
func (t *term) replaceSession(a *agent, env *wire.Envelope, now time.Duration, fx *effects) {
	fx.closeSession(a.envelope(), sessionReplacedError())
	if a.replacements++; a.replacements == 1 || now-a.replacedAt > duplicateIDWindow {
		a.replacements = 1
		t.log.Info("session replaced", obs.Agent(a.id), obs.Session(a.session), obs.Node(a.node))
	} else {
		t.log.Warn("two processes connect with one agent id, and each ends the other's connection; give every process an id of its own",
			obs.Agent(a.id), obs.Count(a.replacements), slog.String("sessions", a.session+", "+env.Session), slog.String("nodes", a.node+", "+env.Node))
	}
	a.replacedAt = now
}

// sessionReplacedError is said to a connection that is not the agent's newest.
func sessionReplacedError() *wire.Error {
	return &wire.Error{Code: "replaced", Message: "the agent has connected again; this connection is no longer used. If that was another process, give each an id of its own"}
}

// agentRowFromHello makes the agent's row from its hello.
func agentRowFromHello(env wire.Envelope) job.Agent {
	h := env.SessionUp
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

// sameRegistration reports whether there is nothing new to record.
func sameRegistration(a, b *job.Agent) bool {
	return a.Session == b.Session && a.Node == b.Node && a.Status == b.Status && a.Name == b.Name && a.Group == b.Group &&
		a.Slots == b.Slots && a.Version == b.Version && slices.Equal(a.Labels, b.Labels) &&
		slices.Equal(a.Queues, b.Queues) && slices.Equal(a.Capabilities, b.Capabilities)
}

// welcome tells the agent that it is registered, and lets work go to it.
func (t *term) welcome(a *agent, again bool, drop []wire.HeldAttempt, fx *effects) {
	a.welcomed = true
	number := t.grantLease(a, drop, fx)
	if !again {
		a.welcomeSeq = number
	}
	now := t.now()
	for _, att := range a.attempts {
		if att.seq == 0 && att.phase != phaseUnsent {
			att.seq = t.lastSeq(a) // of another leader, and ahead of this welcome
		}
		switch {
		case att.phase == phaseUnsent:
			t.sendDispatch(att, att.unsentJob, now, fx)
		case att.phase == phaseLostInTransit:
			t.resendDispatch(att, fx)
		case att.cancelled:
			t.sendCancel(att, now, fx)
		}
	}
	t.sendTwin(a, fx)
	if a.unrecorded || a.row.Status != job.AgentReady || !a.row.AcceptsJobs() {
		t.executeOrder(a, fx)
		return
	}
	// Not before the welcome is on its way: the other loops send for themselves.
	fx.afterUnlock = append(fx.afterUnlock, func(ctx context.Context) {
		t.withLock(ctx, func(*effects) {
			if a.connected && a.welcomed && a.row.Status == job.AgentReady && a.row.AcceptsJobs() && a.class == nil {
				t.enableAgent(a)
			}
		})
	})
}

// nextSeq returns a number greater than all that the agent was sent before.
func (t *term) nextSeq(a *agent) uint64 {
	t.seq++
	if a.ownSeq < t.seq {
		return t.seq
	}
	a.ownSeq++
	return a.ownSeq
}

// lastSeq returns a number that is at least as high as any that the agent was sent.
func (t *term) lastSeq(a *agent) uint64 { return max(t.seq, a.ownSeq) }

// skipSeqPast handles an agent that has seen a number that this leader has not issued. Numbers derive
// from the Raft term, which can be lower after a recovery or a restore into a new cluster. Such a
// number proves nothing, so the agent's attempts and later messages are renumbered above it.
func (t *term) skipSeqPast(a *agent, seen uint64) {
	if seen <= t.lastSeq(a) {
		return
	}
	a.ownSeq = seen
	n := t.nextSeq(a)
	for _, att := range a.attempts {
		if att.seq != 0 {
			att.seq = n
		}
	}
	a.offerSeq = n
}

// seqBits is how many bits of a number count within one term.
const seqBits = 40

// closeSession notes that a session has ended. The lease goes on.
func (t *term) closeSession(a *agent, status job.AgentStatus, fx *effects) {
	t.disconnect(a, fx)
	a.recordGone(status, fx)
}

// handleBye notes that an agent has left in order. Right before it has listed what it
// still has: whatever else it had been given by then it no longer executes, so there is
// no lease to wait for. The end of the session tells of what came later.
func (t *term) handleBye(a *agent, fx *effects) {
	for _, att := range a.attempts {
		switch {
		case att.lastListID == a.lastListID && att.lastListID != 0, att.phase.finishing(), att.phase == phaseUnsent:
		case att.seq == 0, att.seq > a.seenSeq:
		case att.phase.acknowledged():
			t.markLost(att, "the agent left without finishing it", fx)
		default:
			t.revoke(att, "the agent left before it received the dispatch", fx)
		}
	}
	a.left = true
	t.recheckSticky(a)
	t.closeSession(a, job.AgentLeft, fx)
}

// disconnect stops giving work to a. What was never sent to it is taken back at
// once; for all else the lease decides, or the agent when it comes again.
func (t *term) disconnect(a *agent, fx *effects) {
	t.disableAgent(a)
	a.connected, a.welcomed = false, false
	for _, att := range a.attempts {
		t.releaseDispatch(att)
		if att.phase == phaseUnsent {
			t.revoke(att, "the agent disconnected before it could be sent", fx)
		}
	}
}

// handleDrain stops giving new work to an agent that asked for it.
func (t *term) handleDrain(a *agent, fx *effects) {
	if a.row.Status == job.AgentDraining {
		return
	}
	t.disableAgent(a)
	a.row.Status = job.AgentDraining
	t.recheckSticky(a)
	fx.propose(&command.SetAgent{Agent: a.row}, nil)
}
