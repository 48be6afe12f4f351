package oncall

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sort"
	"strings"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/internal/due"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	slotsPerHost = 8
	agentLease   = 15 * time.Second
	rebootTime   = 90 * time.Second
	electionTime = 3 * time.Second
)

type host struct {
	name, session    string
	online           bool
	pending, running []*cronJob
}

type cronJob struct {
	*entry
	id                 job.ID
	rand               *rand.Rand
	readyAt, startedAt time.Duration
	lease              time.Duration
	fence              job.Fence // zero unless an attempt is active
}

type plannedAction struct {
	at time.Duration
	do func()
}

// fleet plays the dispatcher and the agents that run the crontab. Nobody retries or deletes its dead letters.
type fleet struct {
	*node
	pacer     pacer
	truth     groundTruth
	feed      *feed.Subscription
	hosts     []*host
	agenda    []plannedAction // ordered by time
	submitted int
}

func newFleet(n *node) *fleet {
	f := &fleet{
		node: n, pacer: pacer{wake: make(chan struct{}, 1)}, truth: groundTruth{successes: map[*entry][]time.Duration{}},
		feed: n.Machine.Feed().SubscribeTypes(n.Machine.Feed().LastEvent(), job.JobSubmitted),
	}
	n.MustApply(&command.SetWorkflow{Name: "ledger", Source: []byte(closeBooks)})
	now := n.Machine.Now()
	for _, e := range crontab {
		if f.host(e.host()) == nil {
			h := &host{name: e.host()}
			f.hosts = append(f.hosts, h)
			f.connect(h)
		}
		n.MustApply(&command.SetSchedule{Name: e.name, Spec: e.spec(), IntervalAnchor: now, TickCursor: now, NextTickAt: f.nextTick(e, now)})
	}
	return f
}

func (f *fleet) host(name string) *host {
	for _, h := range f.hosts {
		if h.name == name {
			return h
		}
	}
	return nil
}

func (f *fleet) nextTick(e *entry, after job.Time) job.Time {
	row := model.Schedule{Name: e.name, ScheduleSpec: e.spec()}
	rule, err := due.CompileRule(row.Public())
	f.must(err)
	return due.NextTick(rule, after)
}

func (f *fleet) row(id job.ID) *model.Job {
	row, err := f.Machine.Job(f.t.Context(), id)
	f.must(err)
	return row
}

// plan calls do at time t, unless t has passed.
func (f *fleet) plan(t time.Duration, do func()) {
	if t >= f.now() {
		i := sort.Search(len(f.agenda), func(i int) bool { return f.agenda[i].at > t })
		f.agenda = slices.Insert(f.agenda, i, plannedAction{t, do})
	}
}

func (f *fleet) runUntil(end time.Duration) {
	f.plan(end, func() {})
	for f.now() < end {
		next := f.agenda[0]
		if next.at <= f.now() {
			f.agenda = slices.Delete(f.agenda, 0, 1)
			next.do()
		} else {
			f.awaitJobs(next.at - f.now())
		}
		f.dispatch()
	}
}

func (f *fleet) awaitJobs(timeout time.Duration) {
	ctx, cancel := context.WithTimeout(f.t.Context(), timeout)
	defer cancel()
	events, err := f.feed.Next(ctx)
	if ctx.Err() == nil {
		f.must(err)
	}
	synctest.Wait()
	for _, event := range events {
		row := f.row(event.Job)
		i := slices.IndexFunc(crontab, func(e *entry) bool { return e.name == row.Schedule || e.style == asWorkflow && row.Schedule == "" })
		// Each tick has its own random numbers, so that it behaves the same in a partial replay.
		stream := uint64(f.now()/time.Minute)<<8 | uint64(i)
		f.submitted++
		f.enqueue(&cronJob{entry: crontab[i], id: row.ID, rand: rand.New(rand.NewPCG(*seed, stream))})
	}
}

// enqueue adds a pending job. It has missed its start if it is still pending after maxReportDelay,
// which is also when an imported job expires.
func (f *fleet) enqueue(j *cronJob) {
	h := f.host(j.host())
	j.readyAt = f.now()
	h.pending = append(h.pending, j)
	if h.online && len(h.running)+len(h.pending) <= slotsPerHost {
		return
	}
	f.pacer.watch(maxReportDelay + time.Minute)
	f.plan(j.readyAt+maxReportDelay, func() {
		i := slices.Index(h.pending, j)
		if i < 0 {
			return
		}
		f.record(hostIncident(h.name, j.readyAt), j.entry, missedStart, j.readyAt)
		if j.style == imported {
			h.pending = slices.Delete(h.pending, i, i+1)
			f.MustApply(&command.Expire{Job: j.id})
		}
	})
}

// record adds a fault to the ground truth.
func (f *fleet) record(in *cronIncident, e *entry, kind faultKind, t time.Duration) {
	if in == nil {
		f.t.Fatalf("%s: no incident explains the %s of %s", formatTime(t), kind, e.name)
	}
	x := fault{in, e, kind, t}
	if f.truth.add(x) {
		f.pacer.watch(x.deadline() - f.now())
	}
}

func (f *fleet) dispatch() {
	for _, h := range f.hosts {
		for h.online && len(h.pending) > 0 && len(h.running) < slotsPerHost {
			j := h.pending[0]
			h.pending = h.pending[1:]
			h.running = append(h.running, j)
			f.MustApply(&command.Dispatch{Job: j.id, Assign: command.Assignment{Agent: h.name, Session: h.session, Node: "n1"}})
			j.fence = f.row(j.id).Fence
			j.startedAt = f.now()
			j.lease = agentLease
			f.execute(h, j)
		}
	}
}

// execute plans the course of an attempt that has just been dispatched.
func (f *fleet) execute(h *host, j *cronJob) {
	fence := j.fence
	after := func(d time.Duration, do func()) {
		f.plan(j.startedAt+d, func() {
			if j.fence == fence && h.online {
				do()
			}
		})
	}
	// As with a real agent, a shorter attempt is never recorded as running.
	after(time.Second, func() { f.MustApply(&command.StartAttempt{Job: j.id, Fence: fence, Elapsed: job.Second}) })
	for _, seconds := range []time.Duration{30, 60, 120, 240, 300} {
		lease := seconds * time.Second
		after(lease, func() {
			j.lease = lease
			f.MustApply(&command.ExtendLease{Job: j.id, Fence: fence, Lease: job.DurationOf(lease)})
		})
	}
	took := j.duration(j.rand)
	switch in := scriptIncident(j.name, j.startedAt); {
	case in == nil:
		if took > max(j.usual*3/2, time.Minute) {
			after(took-time.Minute, func() { f.pacer.watch(time.Minute) })
		}
		after(took, func() { f.complete(j) })
	case in.hangs == j.name:
		f.record(in, j.entry, hang, j.startedAt)
		after(in.to-j.startedAt, func() { f.cancel(j) })
	default:
		if !in.failsLate {
			took = min(took, 800*time.Millisecond)
		}
		after(took, func() { f.fail(j, in) })
	}
}

func (f *fleet) complete(j *cronJob) {
	result := `{"exit_code":0,"stdout":"","stderr":""}`
	if j.style == asHTTP {
		result = `{"status":200}`
	}
	f.truth.successes[j.entry] = append(f.truth.successes[j.entry], f.now())
	f.finish(j, &command.FinishAttempt{Outcome: job.OutcomeCompleted, NextState: job.Completed, HandlerResult: job.HandlerResult{Result: job.JSON(result)}})
}

func (f *fleet) cancel(j *cronJob) {
	f.MustApply(&command.Cancel{Job: j.id})
	f.finish(j, &command.FinishAttempt{
		Outcome: job.OutcomeCancelled, NextState: job.Cancelled, Error: &job.Failure{Kind: "cancelled", Message: "the attempt was cancelled"},
	})
}

func (f *fleet) fail(j *cronJob, in *cronIncident) {
	c := &command.FinishAttempt{Outcome: job.OutcomeFailed, NextState: job.Failed}
	c.Error = &job.Failure{Kind: "exit", Message: strings.TrimSpace(in.errors[j.name] + "\nexit status 1"), ExitCode: new(1)}
	if j.style == asHTTP {
		c.Error = &job.Failure{Kind: "status", Message: in.errors[j.name], HTTPStatus: http.StatusServiceUnavailable}
	}
	if row := f.row(j.id); row.Failures+1 < row.MaxAttempts {
		delay := row.Retry.Delay(row.Failures + 1)
		c.NextState = job.Scheduled
		c.RunAt = f.Machine.Now().Add(delay)
		f.plan(f.now()+delay.Duration(), func() {
			f.MustApply(&command.MarkPending{Jobs: []job.ID{j.id}})
			f.enqueue(j)
		})
	} else {
		f.record(in, j.entry, failure, f.now())
	}
	f.finish(j, c)
}

// lose ends an attempt whose lease has expired.
func (f *fleet) lose(j *cronJob, in *cronIncident) {
	c := &command.FinishAttempt{Outcome: job.OutcomeLost, NextState: job.Failed}
	c.Error = &job.Failure{Kind: "lost", Message: "the lease expired because no heartbeat was received from agent " + j.host()}
	if f.row(j.id).MaxAttempts > 1 {
		c.NextState = job.Pending
		f.enqueue(j)
	} else {
		f.record(in, j.entry, failure, f.now())
	}
	f.finish(j, c)
}

func (f *fleet) finish(j *cronJob, c *command.FinishAttempt) {
	c.Job, c.Fence = j.id, j.fence
	if c.Outcome != job.OutcomeLost {
		c.RunMicros = (f.now() - j.startedAt).Microseconds()
	}
	if c.Error != nil {
		c.ErrorPattern = model.NormalizeErrorMessage(c.Error.Message)
	}
	f.MustApply(c)
	j.fence = 0
	h := f.host(j.host())
	h.running = slices.DeleteFunc(h.running, func(other *cronJob) bool { return other == j })
}

func (f *fleet) connect(h *host) {
	h.online = true
	h.session = fmt.Sprintf("%s-%d", h.name, f.now())
	f.MustApply(&command.SetAgent{Agent: model.Agent{
		ID: h.name, Name: h.name, Session: h.session, Node: "n1", Status: job.AgentReady, ConnectedAt: f.Machine.Now(),
		Labels: job.Labels{{Key: "host", Value: h.name}}, Queues: []string{"default"}, Slots: slotsPerHost,
		Capabilities: []job.Capability{{Type: "exec"}, {Type: "http"}},
	}})
	f.pacer.watch(maxReportDelay)
}

func (f *fleet) endSession(h *host, status job.AgentStatus) {
	h.online = false
	f.MustApply(&command.EndAgentSession{AgentKey: h.name, Session: h.session, Status: status})
	f.pacer.watch(maxReportDelay)
}

// reboot restarts a host as soon as it is idle.
func (f *fleet) reboot(h *host) {
	if len(h.running) > 0 {
		f.plan(f.now()+10*time.Second, func() { f.reboot(h) })
		return
	}
	f.endSession(h, job.AgentLeft)
	f.plan(f.now()+rebootTime, func() { f.connect(h) })
}

func (f *fleet) setPaused(h *host, paused bool) {
	for _, e := range crontab {
		if e.host() == h.name {
			f.MustApply(&command.PauseSchedule{Name: e.name, Paused: paused})
		}
	}
	f.pacer.watch(maxReportDelay)
}

// elect replaces the leader. Agents hold their results until the election is over.
func (f *fleet) elect() {
	f.stop()
	time.Sleep(electionTime)
	f.pacer.watch(maxReportDelay)
	f.start()
}

func (f *fleet) planIncident(in *cronIncident) {
	switch {
	case in.deadHost != "":
		f.plan(in.from, func() { f.cutPower(in) })
	case in.clusterDown:
		f.plan(in.from, func() { f.stopCluster(in) })
	}
}

func (f *fleet) cutPower(in *cronIncident) {
	h := f.host(in.deadHost)
	h.online = false
	f.plan(f.now()+agentLease, func() { f.endSession(h, job.AgentLost) })
	for _, j := range h.running {
		f.plan(f.now()+j.lease, func() { f.lose(j, in) })
	}
	f.plan(in.to, func() { f.connect(h) })
}

// stopCluster blocks until the incident is over, which postpones other planned actions. No alert can
// be sent before then, so the delay of the reports is measured from the restart.
func (f *fleet) stopCluster(in *cronIncident) {
	f.stop()
	stoppedAt := f.Machine.Now()
	time.Sleep(in.to - f.now())
	for _, e := range crontab {
		secondTick := f.nextTick(e, f.nextTick(e, stoppedAt)) // a single tick is caught up
		if secondTick < f.Machine.Now() {
			f.record(in, e, missedStart, f.now())
		}
	}
	f.start()
	synctest.Wait()
	for _, h := range f.hosts {
		f.connect(h)
		for _, j := range slices.Clone(h.running) {
			f.lose(j, in)
		}
	}
}
