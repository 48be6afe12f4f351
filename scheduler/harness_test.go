package scheduler

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// harness runs a state machine, a single-node log, a scheduler that acts as the leader, and fake
// agents, all in a synctest bubble.
type harness struct {
	t         *testing.T
	machine   *fsm.Machine
	scheduler *Scheduler
	stopTerm  func()

	logMu        chanMutex // guards the log
	logSequencer fsmtest.Sequencer
	proposeHook  func(items []command.Item) error

	allowLeadError bool  // if set, an error from Lead does not fail the test
	leadErr        error // the error that Lead returned

	mu           sync.Mutex
	sessions     map[string]*fakeAgent
	sessionCount int
	agents       []*fakeAgent
}

// chanMutex is a mutex built on a channel. Unlike sync.Mutex, it lets synctest's clock advance
// while a goroutine is waiting to lock it.
type chanMutex chan struct{}

func (m chanMutex) Lock()   { m <- struct{}{} }
func (m chanMutex) Unlock() { <-m }

// runWithHarness runs f with a new harness whose scheduler is the leader.
func runWithHarness(t *testing.T, cfg Config, f func(h *harness)) {
	t.Helper()
	runWithWrappedMachine(t, cfg, func(m stateMachine) stateMachine { return m }, f)
}

// runWithWrappedMachine is like runWithHarness, but lets the test wrap the state machine, for
// example to inject faults.
func runWithWrappedMachine(t *testing.T, cfg Config, wrap func(stateMachine) stateMachine, f func(h *harness)) {
	t.Helper()
	runInDir(t, t.TempDir(), cfg, wrap, f)
}

// runAtVersion1 is like runWithHarness, but the cluster is at version 1.
func runAtVersion1(t *testing.T, f func(h *harness)) {
	t.Helper()
	dir := t.TempDir()
	m, err := fsm.Open(t.Context(), fsm.Config{Dir: dir}) // a new database starts at version 1
	testenv.NoError(t, err)
	testenv.NoError(t, m.Close())
	runInDir(t, dir, Config{}, func(m stateMachine) stateMachine { return m }, f)
}

// runInDir runs f with the database in dir. If there is none, it creates one at the newest version.
func runInDir(t *testing.T, dir string, cfg Config, wrap func(stateMachine) stateMachine, f func(h *harness)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		h := &harness{t: t, logMu: make(chanMutex, 1), sessions: make(map[string]*fakeAgent)}
		m, stopMachine := fsmtest.StartMachine(t, dir)
		h.machine = m
		cfg.Machine, cfg.Propose, cfg.SendToAgents = m, h.propose, h.deliverToAgents
		h.scheduler = newScheduler(cfg, wrap(newMachineAdapter(m)))
		defer func() { // runs even if f calls t.Fatal
			h.stopTerm()
			stopMachine()
		}()
		h.stopTerm = func() {}
		h.mustApply(&command.InitCluster{ClusterID: "test"})
		h.startTerm()
		f(h)
		h.checkCounters()
	})
}

func (h *harness) setSetting(name string, value int64) {
	h.t.Helper()
	h.mustApply(&command.SetSettings{Set: []model.SettingValue{{Name: name, Value: value}}})
}

func (h *harness) startTerm() {
	ctx, cancel := context.WithCancel(context.Background()) //nolint:usetesting // stopped before the machine
	done := make(chan struct{})
	h.logMu.Lock()
	h.logSequencer.Term++
	term := h.logSequencer.Term
	h.logMu.Unlock()
	go func() {
		defer close(done)
		if h.leadErr = h.scheduler.Lead(ctx, term); h.leadErr != nil && !h.allowLeadError {
			h.t.Errorf("Lead: %v", h.leadErr)
		}
	}()
	h.stopTerm = sync.OnceFunc(func() {
		cancel()
		<-done
	})
	synctest.Wait()
}

// restartTerm ends the term and starts the next one on the same node.
func (h *harness) restartTerm() {
	h.checkCounters()
	h.stopTerm()
	h.startTerm()
}

// setProposeHook installs a function that is called before each proposal and can make it fail. Nil
// removes the hook.
func (h *harness) setProposeHook(f func(items []command.Item) error) {
	h.logMu.Lock()
	defer h.logMu.Unlock()
	h.proposeHook = f
}

func (h *harness) propose(ctx context.Context, items ...command.Item) ([]command.Result, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	h.logMu.Lock()
	defer h.logMu.Unlock()
	if h.proposeHook != nil {
		if err := h.proposeHook(items); err != nil {
			return nil, err
		}
	}
	return h.logSequencer.Apply(h.t, h.machine, h.scheduler.PrepareEntry, items)
}

// mustApply applies the commands and waits until the scheduler is idle.
func (h *harness) mustApply(commands ...command.Command) []command.Result {
	h.t.Helper()
	results := fsmtest.MustPropose(h.t, h.propose, commands...)
	synctest.Wait()
	return results
}

// submitJob submits a job, using test defaults for the fields that spec omits.
func (h *harness) submitJob(spec model.Spec) job.ID {
	h.t.Helper()
	return h.mustApply(&command.Submit{Spec: specWithTestDefaults(spec)})[0].Job
}

func specWithTestDefaults(spec model.Spec) model.Spec {
	if spec.Type == "" {
		spec.Type = "work"
	}
	if spec.Priority == 0 {
		spec.Priority = job.DefaultPriority
	}
	model.NormalizeSpec(&spec)
	return spec
}

func (h *harness) getJob(id job.ID) *model.Job {
	h.t.Helper()
	j, err := h.machine.Job(h.t.Context(), id)
	if err != nil {
		h.t.Fatal(err)
	}
	return j
}

// wantJobState returns the job, and fails the test unless it is in the given state.
func (h *harness) wantJobState(id job.ID, want job.State) *model.Job {
	h.t.Helper()
	j := h.getJob(id)
	if j.State != want {
		h.t.Fatalf("job %d is %s, want %s (attempts %+v)", id, j.State, want, j.Attempts)
	}
	return j
}

func (h *harness) deliverToAgents(envelopes []wire.Envelope) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, env := range envelopes {
		a := h.sessions[env.Session]
		if a == nil {
			continue
		}
		if env.Agent != a.id || env.Node != "n1" {
			h.t.Errorf("envelope for session %s has the wrong agent %s or node %s", env.Session, env.Agent, env.Node)
		}
		for _, m := range env.Messages {
			a.receive(m)
		}
		if env.CloseSessionError != nil {
			if a.sessionID == env.Session {
				a.closeErr = env.CloseSessionError
			}
			delete(h.sessions, env.Session)
		}
	}
}

// fakeAgent is an agent that the test controls.
type fakeAgent struct {
	harness   *harness
	id        string
	sessionID string
	hello     wire.Hello
	// skipHeartbeats stops advanceClock from sending heartbeats for this agent.
	skipHeartbeats bool
	// ignoresSeqsAndInterval makes the agent ignore the sequence numbers and heartbeat intervals
	// that it receives.
	ignoresSeqsAndInterval bool
	// heartbeatIntervalMillis is the interval from the latest welcome.
	heartbeatIntervalMillis int64

	// These fields are guarded by harness.mu.
	inbox           []wire.Message
	dispatchInInbox bool // valid only while inbox is not empty
	assignedList    []wire.AssignedAttempt
	// unackedResults holds the results that the leader has not acknowledged.
	unackedResults []wire.AssignedAttempt
	// deliveredAttempts holds the unfinished attempts that the agent's node has delivered to the
	// agent in this session.
	deliveredAttempts []wire.AssignedAttempt
	welcomed          bool
	closeErr          *wire.Error
	heartbeatSeq      uint64
	// seenSeq is the highest sequence number that the agent has processed. If a dispatch is in the
	// inbox, seenSeq does not advance until the test takes the dispatch.
	seenSeq uint64
}

// connectAgent connects an agent that handles jobs of type "work" in the default queue, and waits
// for its welcome.
func (h *harness) connectAgent(id string, slots int) *fakeAgent {
	h.t.Helper()
	a := &fakeAgent{harness: h, id: id, hello: wire.Hello{
		ProtocolVersion: wire.ProtocolVersion, ID: id, Slots: slots, Queues: []string{"default"},
		Capabilities: []job.Capability{{Type: "work"}},
	}}
	h.agents = append(h.agents, a)
	a.connect()
	return a
}

// connect opens a new session, and returns the welcome.
func (f *fakeAgent) connect() *wire.Welcome {
	f.harness.t.Helper()
	f.newSession()
	return f.announceSession()
}

// newSession switches to a new session without announcing it.
func (f *fakeAgent) newSession() {
	f.harness.mu.Lock()
	f.harness.sessionCount++
	f.sessionID = fmt.Sprint("session-", f.harness.sessionCount)
	f.harness.sessions[f.sessionID] = f
	f.inbox, f.closeErr, f.skipHeartbeats = nil, nil, false
	f.deliveredAttempts, f.welcomed = nil, false
	f.harness.mu.Unlock()
}

// announceSession announces the session to the leader, as a node does.
func (f *fakeAgent) announceSession() *wire.Welcome {
	f.harness.t.Helper()
	f.harness.mu.Lock()
	h := f.hello
	h.AssignedAttempts, h.HighestDispatchSeq = slices.Clone(f.assignedList), f.seenSeq
	again := f.welcomed
	var sent []wire.AssignedAttempt
	for _, x := range f.deliveredAttempts {
		if !slices.Contains(f.assignedList, x) {
			sent = append(sent, x)
		}
	}
	f.harness.mu.Unlock()
	f.sendEnvelope(wire.Envelope{OpenSessionHello: &h, Reannounced: again, UnackedDispatches: sent})
	for _, m := range f.peekInbox() {
		if m.Welcome != nil {
			return m.Welcome
		}
	}
	f.harness.t.Fatalf("agent %s received no welcome; inbox: %+v, close error: %v", f.id, f.peekInbox(), f.closeErr)
	return nil
}

// partitionFromLeader cuts the agent off from the network without closing its session.
func (f *fakeAgent) partitionFromLeader() {
	f.harness.mu.Lock()
	defer f.harness.mu.Unlock()
	delete(f.harness.sessions, f.sessionID)
	f.skipHeartbeats = true
}

// takeWelcome empties the inbox and returns the last welcome, or nil if there was none.
func (f *fakeAgent) takeWelcome() (w *wire.Welcome) {
	for _, m := range f.takeInbox() {
		if m.Welcome != nil {
			w = m.Welcome
		}
	}
	return w
}

func (f *fakeAgent) heartbeatIntervalSeconds() int64 {
	f.harness.mu.Lock()
	defer f.harness.mu.Unlock()
	return max(1, f.heartbeatIntervalMillis/1000)
}

// disconnect closes the agent's connection.
func (f *fakeAgent) disconnect() {
	f.harness.mu.Lock()
	delete(f.harness.sessions, f.sessionID)
	f.skipHeartbeats = true
	sent := slices.Concat(f.deliveredAttempts, f.assignedList)
	f.harness.mu.Unlock()
	f.sendEnvelope(wire.Envelope{CloseSessionError: &wire.Error{Code: "gone"}, UnackedDispatches: sent})
}

func (f *fakeAgent) sendEnvelope(env wire.Envelope) {
	env.Session, env.Node, env.Agent = f.sessionID, "n1", f.id
	f.harness.scheduler.Deliver([]wire.Envelope{env})
	synctest.Wait()
}

func (f *fakeAgent) sendMessages(messages ...wire.Message) {
	f.harness.mu.Lock()
	for _, m := range messages {
		if m.Reject != nil {
			f.deliveredAttempts = slices.DeleteFunc(f.deliveredAttempts, func(h wire.AssignedAttempt) bool { return h.Job == m.Reject.Job && h.Fence == m.Reject.Fence })
		}
	}
	f.harness.mu.Unlock()
	f.sendEnvelope(wire.Envelope{Messages: messages})
}

func (f *fakeAgent) receive(m wire.Message) {
	f.dispatchInInbox = m.Dispatch != nil || f.dispatchInInbox && len(f.inbox) > 0
	f.inbox = append(f.inbox, m)
	if !f.dispatchInInbox {
		f.observeSeq(m)
	}
	drop := func(x wire.AssignedAttempt) {
		is := func(h wire.AssignedAttempt) bool { return h.Job == x.Job && h.Fence == x.Fence }
		f.assignedList = slices.DeleteFunc(f.assignedList, is)
		f.deliveredAttempts = slices.DeleteFunc(f.deliveredAttempts, is)
	}
	switch {
	case m.Dispatch != nil:
		f.deliveredAttempts = append(f.deliveredAttempts, wire.AssignedAttempt{Job: m.Dispatch.Job, Fence: m.Dispatch.Fence})
	case m.ResultAck != nil:
		drop(wire.AssignedAttempt{Job: m.ResultAck.Job, Fence: m.ResultAck.Fence})
	case m.Cancel != nil && m.Cancel.Revoked:
		drop(wire.AssignedAttempt{Job: m.Cancel.Job, Fence: m.Cancel.Fence})
	case m.HeartbeatAck != nil:
		for _, x := range m.HeartbeatAck.RevokedAttempts {
			drop(x)
		}
	case m.Welcome != nil:
		f.welcomed = true
		if !f.ignoresSeqsAndInterval {
			f.heartbeatIntervalMillis = m.Welcome.HeartbeatIntervalMillis
		}
		for _, x := range m.Welcome.RevokedAttempts {
			drop(x)
		}
	}
}

// observeSeq records the sequence number of m.
func (f *fakeAgent) observeSeq(m wire.Message) {
	switch {
	case f.ignoresSeqsAndInterval:
	case m.Dispatch != nil:
		f.seenSeq = max(f.seenSeq, m.Dispatch.DispatchSeq)
	case m.Welcome != nil:
		f.seenSeq = max(f.seenSeq, m.Welcome.DispatchSeq)
	case m.HeartbeatAck != nil:
		f.seenSeq = max(f.seenSeq, m.HeartbeatAck.DispatchSeq)
	}
}

func (f *fakeAgent) peekInbox() []wire.Message {
	f.harness.mu.Lock()
	defer f.harness.mu.Unlock()
	return slices.Clone(f.inbox)
}

// takeInbox returns the messages received since the last call.
func (f *fakeAgent) takeInbox() []wire.Message {
	f.harness.mu.Lock()
	defer f.harness.mu.Unlock()
	inbox := f.inbox
	f.inbox = nil
	for _, m := range inbox {
		f.observeSeq(m)
	}
	return inbox
}

// takeDispatches empties the inbox and returns its dispatches without acknowledging them.
func (f *fakeAgent) takeDispatches() (ds []*wire.Dispatch) {
	for _, m := range f.takeInbox() {
		if m.Dispatch != nil {
			ds = append(ds, m.Dispatch)
		}
	}
	return ds
}

// acceptOnlyDispatch expects exactly one new dispatch, which it acknowledges and returns. The
// agent's later heartbeats list the attempt as assigned.
func (f *fakeAgent) acceptOnlyDispatch() *wire.Dispatch {
	f.harness.t.Helper()
	ds := f.takeDispatches()
	if len(ds) != 1 {
		f.harness.t.Fatalf("agent %s got %d dispatches, want 1", f.id, len(ds))
	}
	f.holdAttempt(ds[0])
	f.sendMessages(wire.Message{Ack: &wire.Ack{Job: ds[0].Job, Fence: ds[0].Fence}})
	return ds[0]
}

// holdAllWithoutAck adds all new dispatches to the attempts that the agent holds, but does not
// acknowledge them.
func (f *fakeAgent) holdAllWithoutAck() {
	for _, d := range f.takeDispatches() {
		f.holdAttempt(d)
	}
}

func (f *fakeAgent) holdAttempt(d *wire.Dispatch) {
	f.harness.mu.Lock()
	defer f.harness.mu.Unlock()
	f.assignedList = append(f.assignedList, wire.AssignedAttempt{Job: d.Job, Fence: d.Fence})
}

// holdsJob reports whether the agent holds an attempt of the given job with the given fencing
// token. Pass a zero token to match any attempt of the job.
func (f *fakeAgent) holdsJob(id job.ID, fence job.Fence) bool {
	f.harness.mu.Lock()
	defer f.harness.mu.Unlock()
	return slices.ContainsFunc(f.assignedList, func(h wire.AssignedAttempt) bool { return h.Job == id && (fence == 0 || h.Fence == fence) })
}

// dropAllAttempts drops the agent's attempts without notifying the leader.
func (f *fakeAgent) dropAllAttempts() {
	f.harness.mu.Lock()
	defer f.harness.mu.Unlock()
	f.assignedList = nil
}

// sessionClosed reports whether the leader has closed the session.
func (f *fakeAgent) sessionClosed() bool {
	f.harness.mu.Lock()
	defer f.harness.mu.Unlock()
	return f.closeErr != nil
}

func (f *fakeAgent) releaseAttempt(id job.ID) {
	f.harness.mu.Lock()
	defer f.harness.mu.Unlock()
	f.assignedList = slices.DeleteFunc(f.assignedList, func(h wire.AssignedAttempt) bool { return h.Job == id })
}

// sendResult sends an attempt's result and returns the acknowledgment, or nil if there is none.
func (f *fakeAgent) sendResult(d *wire.Dispatch, outcome string, failure *wire.Failure) *wire.ResultAck {
	f.harness.t.Helper()
	f.releaseAttempt(d.Job)
	f.takeInbox()
	f.sendMessages(wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: outcome, Error: failure, RunMicros: 1}})
	for _, m := range f.peekInbox() {
		if m.ResultAck != nil && m.ResultAck.Job == d.Job && m.ResultAck.Fence == d.Fence {
			return m.ResultAck
		}
	}
	return nil
}

// completeAttempt reports success and fails the test unless the result is accepted.
func (f *fakeAgent) completeAttempt(d *wire.Dispatch) {
	f.harness.t.Helper()
	if a := f.sendResult(d, "completed", nil); a == nil || !a.Accepted {
		f.harness.t.Fatalf("result of job %d: got acknowledgment %+v, want it accepted", d.Job, a)
	}
}

func (f *fakeAgent) sendHeartbeat() *wire.HeartbeatAck {
	f.harness.mu.Lock()
	f.heartbeatSeq++
	hb := &wire.Heartbeat{Seq: f.heartbeatSeq, AssignedAttempts: slices.Clone(f.assignedList), UnackedResults: slices.Clone(f.unackedResults), HighestDispatchSeq: f.seenSeq, Handlers: f.hello.Handlers}
	f.harness.mu.Unlock()
	f.sendMessages(wire.Message{Heartbeat: hb})
	f.harness.mu.Lock()
	defer f.harness.mu.Unlock()
	for _, m := range slices.Backward(f.inbox) { // search backward, because the inbox may hold hours of messages
		if m.HeartbeatAck != nil && m.HeartbeatAck.HeartbeatSeq == hb.Seq {
			return m.HeartbeatAck
		}
	}
	return nil
}

// advanceClock advances the clock by d. Agents send heartbeats during that time, unless
// skipHeartbeats is set.
func (h *harness) advanceClock(d time.Duration) {
	for d > 0 {
		step := min(d, time.Second)
		time.Sleep(step)
		synctest.Wait()
		d -= step
		for _, a := range h.agents {
			if !a.skipHeartbeats && !a.sessionClosed() && time.Now().Unix()%a.heartbeatIntervalSeconds() == 0 {
				a.sendHeartbeat()
			}
		}
	}
	synctest.Wait()
}
