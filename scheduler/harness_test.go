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
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wire"
)

// harness is a state machine with a log of one node, a scheduler that leads, and
// agents that are played by the test. It lives in a bubble of virtual time.
type harness struct {
	t         *testing.T
	machine   *fsm.Machine
	scheduler *Scheduler
	stop      func()

	logMu       chanMutex // the log
	entries     fsmtest.Sequencer
	proposeHook func(items []command.Item) error

	allowLeadError bool // Lead may return an error
	repairs        []string
	// allowRepairs has differences that the leader finds in its own counts recorded in
	// repairs; otherwise they fail the test.
	allowRepairs bool
	leadErr      error // what it returned

	mu           sync.Mutex
	sessions     map[string]*fakeAgent
	sessionCount int
	agents       []*fakeAgent
}

// chanMutex lets the time of a bubble pass while somebody waits for it; with sync.Mutex it stands.
type chanMutex chan struct{}

func (m chanMutex) Lock()   { m <- struct{}{} }
func (m chanMutex) Unlock() { <-m }

// runTest runs a test in a bubble, with a scheduler that leads.
func runTest(t *testing.T, cfg Config, f func(b *harness)) {
	t.Helper()
	runTestWithMachine(t, cfg, func(m machine) machine { return m }, f)
}

// runTestWithMachine does the same on a state machine with faults.
func runTestWithMachine(t *testing.T, cfg Config, wrap func(machine) machine, f func(b *harness)) {
	t.Helper()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		b := &harness{t: t, logMu: make(chanMutex, 1), sessions: make(map[string]*fakeAgent)}
		m, stopMachine := fsmtest.StartMachine(t, dir)
		b.machine = m
		cfg.Machine, cfg.Propose, cfg.Send = m, b.propose, b.deliverToAgents
		cfg.OnRepair = b.recordRepair
		b.scheduler = newScheduler(cfg, wrap(newMachineAdapter(m)))
		defer func() { // also when f ends the test
			b.stop()
			stopMachine()
		}()
		b.stop = func() {}
		b.mustApply(&command.Migrate{To: schema.NewestVersion}, &command.Init{ClusterID: "test"})
		b.startTerm()
		f(b)
	})
}

func (b *harness) recordRepair(detail string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.repairs = append(b.repairs, detail)
	if !b.allowRepairs {
		b.t.Errorf("the leader had counted wrong: %s", detail)
	}
}

// setSetting sets a setting of the cluster.
func (b *harness) setSetting(name string, value int64) {
	b.t.Helper()
	b.mustApply(&command.SetSettings{Set: []model.SettingValue{{Name: name, Value: value}}})
}

// startTerm begins a term.
func (b *harness) startTerm() {
	ctx, cancel := context.WithCancel(context.Background()) //nolint:usetesting // stopped before the machine
	done := make(chan struct{})
	b.logMu.Lock()
	b.entries.Term++
	term := b.entries.Term
	b.logMu.Unlock()
	go func() {
		defer close(done)
		if b.leadErr = b.scheduler.Lead(ctx, term); b.leadErr != nil && !b.allowLeadError {
			b.t.Errorf("lead: %v", b.leadErr)
		}
	}()
	b.stop = sync.OnceFunc(func() {
		cancel()
		<-done
	})
	synctest.Wait()
}

// lead again ends the term and begins the next, on the same node.
func (b *harness) restartTerm() {
	b.stop()
	b.startTerm()
}

// setProposeHook has f asked before anything is recorded; nil ends that.
func (b *harness) setProposeHook(f func(items []command.Item) error) {
	b.logMu.Lock()
	defer b.logMu.Unlock()
	b.proposeHook = f
}

func (b *harness) propose(ctx context.Context, items ...command.Item) ([]command.Result, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	b.logMu.Lock()
	defer b.logMu.Unlock()
	if b.proposeHook != nil {
		if err := b.proposeHook(items); err != nil {
			return nil, err
		}
	}
	return b.entries.Apply(b.t, b.machine, b.scheduler.Prepare, items)
}

// mustApply has commands recorded, as one of the node's other parts would.
func (b *harness) mustApply(commands ...command.Command) []command.Result {
	b.t.Helper()
	results := fsmtest.MustPropose(b.t, b.propose, commands...)
	synctest.Wait()
	return results
}

// submit records a job; spec may leave out what does not matter.
func (b *harness) submit(spec job.Spec) job.ID {
	b.t.Helper()
	return b.mustApply(&command.Submit{Spec: normalizedSpec(spec)})[0].Job
}

func normalizedSpec(spec job.Spec) job.Spec {
	if spec.Type == "" {
		spec.Type = "work"
	}
	if spec.Priority == 0 {
		spec.Priority = job.DefaultPriority
	}
	model.NormalizeSpec(&spec)
	return spec
}

// job returns the row as it is now.
func (b *harness) job(id job.ID) *job.Job {
	b.t.Helper()
	j, err := b.machine.Job(b.t.Context(), id)
	if err != nil {
		b.t.Fatal(err)
	}
	return j
}

// wantState fails the test unless the job is in this state.
func (b *harness) wantState(id job.ID, want job.State) *job.Job {
	b.t.Helper()
	j := b.job(id)
	if j.State != want {
		b.t.Fatalf("job %d is %s, want %s (attempts %+v)", id, j.State, want, j.Attempts)
	}
	return j
}

func (b *harness) deliverToAgents(envelopes []wire.Envelope) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, env := range envelopes {
		p := b.sessions[env.Session]
		if p == nil {
			continue
		}
		if env.Agent != p.id || env.Node != "n1" {
			b.t.Errorf("envelope to session %s is for agent %s on %s", env.Session, env.Agent, env.Node)
		}
		for _, m := range env.Messages {
			p.receive(m)
		}
		if env.SessionDown != nil {
			if p.session == env.Session {
				p.closeErr = env.SessionDown
			}
			delete(b.sessions, env.Session)
		}
	}
}

// fakeAgent is an agent in the hands of the test.
type fakeAgent struct {
	harness *harness
	id      string
	session string
	hello   wire.Hello
	// skipHeartbeats agents send no heartbeats while time passes.
	skipHeartbeats bool
	// ignoresInput agents don't take in what comes.
	ignoresInput bool
	// heartbeatMillis is what it was told last, in milliseconds.
	heartbeatMillis int64

	// Guarded by the bundle's mutex.
	inbox []wire.Message
	held  []wire.HeldAttempt
	// outbox are results without an answer.
	outbox []wire.HeldAttempt
	// deliveredAttempts are the attempts that its node has given to it in this session, and that
	// neither side has ended.
	deliveredAttempts []wire.HeldAttempt
	welcomed          bool
	closeErr          *wire.Error
	heartbeatSeq      uint64
	// seenSeq is the greatest number of what it has taken in: a dispatch that lies in the
	// inbox is not, and nothing that came after it.
	seenSeq uint64
}

// connectAgent connects one that handles "work" in the default queue, and is welcomed.
func (b *harness) connectAgent(id string, slots int) *fakeAgent {
	b.t.Helper()
	p := &fakeAgent{harness: b, id: id, hello: wire.Hello{
		Protocol: wire.ProtocolVersion, ID: id, Slots: slots, Queues: []string{"default"},
		Capabilities: []job.Capability{{Type: "work"}},
	}}
	b.agents = append(b.agents, p)
	p.connect()
	return p
}

// connect opens a new session, and returns the welcome.
func (p *fakeAgent) connect() *wire.Welcome {
	p.harness.t.Helper()
	p.newSession()
	return p.announce()
}

// newSession switches to a new session without announcing it.
func (p *fakeAgent) newSession() {
	p.harness.mu.Lock()
	p.harness.sessionCount++
	p.session = fmt.Sprint("session-", p.harness.sessionCount)
	p.harness.sessions[p.session] = p
	p.inbox, p.closeErr, p.skipHeartbeats = nil, nil, false
	p.deliveredAttempts, p.welcomed = nil, false
	p.harness.mu.Unlock()
}

// announce announces the session to the leader, as a node does.
func (p *fakeAgent) announce() *wire.Welcome {
	p.harness.t.Helper()
	p.harness.mu.Lock()
	h := p.hello
	h.Held, h.Seen = slices.Clone(p.held), p.seenSeq
	again := p.welcomed
	var sent []wire.HeldAttempt
	for _, x := range p.deliveredAttempts {
		if !slices.Contains(p.held, x) {
			sent = append(sent, x)
		}
	}
	p.harness.mu.Unlock()
	p.sendEnvelope(wire.Envelope{SessionUp: &h, Reannounced: again, UnackedDispatches: sent})
	for _, m := range p.peekInbox() {
		if m.Welcome != nil {
			return m.Welcome
		}
	}
	p.harness.t.Fatalf("agent %s is not welcomed: %+v, closed %v", p.id, p.peekInbox(), p.closeErr)
	return nil
}

// partition takes the agent off the network, of which nobody is told.
func (p *fakeAgent) partition() {
	p.harness.mu.Lock()
	defer p.harness.mu.Unlock()
	delete(p.harness.sessions, p.session)
	p.skipHeartbeats = true
}

// takeWelcome returns the newest that came, nil when there was none.
func (p *fakeAgent) takeWelcome() (w *wire.Welcome) {
	for _, m := range p.takeInbox() {
		if m.Welcome != nil {
			w = m.Welcome
		}
	}
	return w
}

// heartbeatSeconds is the time between its heartbeats, in seconds.
func (p *fakeAgent) heartbeatSeconds() int64 {
	p.harness.mu.Lock()
	defer p.harness.mu.Unlock()
	return max(1, p.heartbeatMillis/1000)
}

// disconnect is the connection going away.
func (p *fakeAgent) disconnect() {
	p.harness.mu.Lock()
	delete(p.harness.sessions, p.session)
	p.skipHeartbeats = true
	sent := slices.Concat(p.deliveredAttempts, p.held)
	p.harness.mu.Unlock()
	p.sendEnvelope(wire.Envelope{SessionDown: &wire.Error{Code: "gone"}, UnackedDispatches: sent})
}

func (p *fakeAgent) sendEnvelope(env wire.Envelope) {
	env.Session, env.Node, env.Agent = p.session, "n1", p.id
	p.harness.scheduler.Deliver([]wire.Envelope{env})
	synctest.Wait()
}

// sendMessages sends messages.
func (p *fakeAgent) sendMessages(messages ...wire.Message) {
	p.harness.mu.Lock()
	for _, m := range messages {
		if m.Reject != nil {
			p.deliveredAttempts = slices.DeleteFunc(p.deliveredAttempts, func(h wire.HeldAttempt) bool { return h.Job == m.Reject.Job && h.Fence == m.Reject.Fence })
		}
	}
	p.harness.mu.Unlock()
	p.sendEnvelope(wire.Envelope{Messages: messages})
}

func (p *fakeAgent) receive(m wire.Message) {
	p.inbox = append(p.inbox, m)
	if !slices.ContainsFunc(p.inbox, func(m wire.Message) bool { return m.Dispatch != nil }) {
		p.observeSeq(m)
	}
	drop := func(x wire.HeldAttempt) {
		is := func(h wire.HeldAttempt) bool { return h.Job == x.Job && h.Fence == x.Fence }
		p.held = slices.DeleteFunc(p.held, is)
		p.deliveredAttempts = slices.DeleteFunc(p.deliveredAttempts, is)
	}
	switch {
	case m.Dispatch != nil:
		p.deliveredAttempts = append(p.deliveredAttempts, wire.HeldAttempt{Job: m.Dispatch.Job, Fence: m.Dispatch.Fence})
	case m.ResultAck != nil:
		drop(wire.HeldAttempt{Job: m.ResultAck.Job, Fence: m.ResultAck.Fence})
	case m.Cancel != nil && m.Cancel.Drop:
		drop(wire.HeldAttempt{Job: m.Cancel.Job, Fence: m.Cancel.Fence})
	case m.Beat != nil:
		for _, x := range m.Beat.Drop {
			drop(x)
		}
	case m.Welcome != nil:
		p.welcomed = true
		if !p.ignoresInput {
			p.heartbeatMillis = m.Welcome.Heartbeat
		}
		for _, x := range m.Welcome.Drop {
			drop(x)
		}
	}
}

// observeSeq takes note of the number of a message.
func (p *fakeAgent) observeSeq(m wire.Message) {
	switch {
	case p.ignoresInput:
	case m.Dispatch != nil:
		p.seenSeq = max(p.seenSeq, m.Dispatch.Number)
	case m.Welcome != nil:
		p.seenSeq = max(p.seenSeq, m.Welcome.Number)
	case m.Beat != nil:
		p.seenSeq = max(p.seenSeq, m.Beat.Number)
	}
}

func (p *fakeAgent) peekInbox() []wire.Message {
	p.harness.mu.Lock()
	defer p.harness.mu.Unlock()
	return slices.Clone(p.inbox)
}

// takeInbox returns what came since it was called last.
func (p *fakeAgent) takeInbox() []wire.Message {
	p.harness.mu.Lock()
	defer p.harness.mu.Unlock()
	inbox := p.inbox
	p.inbox = nil
	for _, m := range inbox {
		p.observeSeq(m)
	}
	return inbox
}

// takeDispatches returns the dispatches that came since, and leaves them unacknowledged.
func (p *fakeAgent) takeDispatches() (ds []*wire.Dispatch) {
	for _, m := range p.takeInbox() {
		if m.Dispatch != nil {
			ds = append(ds, m.Dispatch)
		}
	}
	return ds
}

// acceptOne returns the only new dispatch, acknowledged and from now on in the agent's
// heartbeats.
func (p *fakeAgent) acceptOne() *wire.Dispatch {
	p.harness.t.Helper()
	ds := p.takeDispatches()
	if len(ds) != 1 {
		p.harness.t.Fatalf("agent %s got %d dispatches, want 1", p.id, len(ds))
	}
	p.hold(ds[0])
	p.sendMessages(wire.Message{Ack: &wire.Ack{Job: ds[0].Job, Fence: ds[0].Fence}})
	return ds[0]
}

// holdAll takes in everything that has come, without a word.
func (p *fakeAgent) holdAll() {
	for _, d := range p.takeDispatches() {
		p.hold(d)
	}
}

func (p *fakeAgent) hold(d *wire.Dispatch) {
	p.harness.mu.Lock()
	defer p.harness.mu.Unlock()
	p.held = append(p.held, wire.HeldAttempt{Job: d.Job, Fence: d.Fence})
}

// holdsJob reports whether the agent has a job, by a fence or, when that is 0, any.
func (p *fakeAgent) holdsJob(id job.ID, fence job.Fence) bool {
	p.harness.mu.Lock()
	defer p.harness.mu.Unlock()
	return slices.ContainsFunc(p.held, func(h wire.HeldAttempt) bool { return h.Job == id && (fence == 0 || h.Fence == fence) })
}

// dropAllAttempts makes the agent give up all that it has, without a word.
func (p *fakeAgent) dropAllAttempts() {
	p.harness.mu.Lock()
	defer p.harness.mu.Unlock()
	p.held = nil
}

// sessionClosed reports whether the leader has closed the session.
func (p *fakeAgent) sessionClosed() bool {
	p.harness.mu.Lock()
	defer p.harness.mu.Unlock()
	return p.closeErr != nil
}

func (p *fakeAgent) release(id job.ID) {
	p.harness.mu.Lock()
	defer p.harness.mu.Unlock()
	p.held = slices.DeleteFunc(p.held, func(h wire.HeldAttempt) bool { return h.Job == id })
}

// sendResult sends the end of an attempt, and returns the answer, nil when there is
// none.
func (p *fakeAgent) sendResult(d *wire.Dispatch, outcome string, failure *wire.Failure) *wire.ResultAck {
	p.harness.t.Helper()
	p.release(d.Job)
	p.takeInbox()
	p.sendMessages(wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: outcome, Error: failure}})
	for _, m := range p.peekInbox() {
		if m.ResultAck != nil && m.ResultAck.Job == d.Job && m.ResultAck.Fence == d.Fence {
			return m.ResultAck
		}
	}
	return nil
}

// complete ends an attempt well.
func (p *fakeAgent) complete(d *wire.Dispatch) {
	p.harness.t.Helper()
	if a := p.sendResult(d, "completed", nil); a == nil || !a.Accepted {
		p.harness.t.Fatalf("result of job %d was answered with %+v", d.Job, a)
	}
}

func (p *fakeAgent) sendHeartbeat() *wire.Beat {
	p.harness.mu.Lock()
	p.heartbeatSeq++
	hb := &wire.Heartbeat{Seq: p.heartbeatSeq, Held: slices.Clone(p.held), Outbox: slices.Clone(p.outbox), Seen: p.seenSeq}
	p.harness.mu.Unlock()
	p.sendMessages(wire.Message{Heartbeat: hb})
	p.harness.mu.Lock()
	defer p.harness.mu.Unlock()
	for _, m := range slices.Backward(p.inbox) { // which may hold those of hours
		if m.Beat != nil && m.Beat.Seq == hb.Seq {
			return m.Beat
		}
	}
	return nil
}

// advance lets time go by; agents that are not silent send their heartbeats.
func (b *harness) advance(d time.Duration) {
	for d > 0 {
		step := min(d, time.Second)
		time.Sleep(step)
		synctest.Wait()
		d -= step
		for _, p := range b.agents {
			if !p.skipHeartbeats && !p.sessionClosed() && time.Now().Unix()%p.heartbeatSeconds() == 0 {
				p.sendHeartbeat()
			}
		}
	}
	synctest.Wait()
}
