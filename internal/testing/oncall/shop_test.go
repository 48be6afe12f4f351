package oncall

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	// Flushes dominate the cost, so work arrives and completes only once per round. Failures and
	// retries happen at any tick.
	tick, round    = 5 * time.Second, 30 * time.Second
	deploymentTime = 11 * time.Hour
	agentsPerQueue = 3
	failureRate    = 0.01
	checkout       = `
workflow: checkout
steps:
  - {id: reserve, job: order.reserve}
  - {id: ship, job: order.ship, with: {cents: "${{ steps.reserve.output.total * 100 }}"}}
`
)

// outcome is how an attempt ends. It is a failure if it has a message, in which {id} and {n} vary.
type outcome struct {
	message, result string
	permanent       bool
	took            time.Duration
}

var (
	reset     = outcome{message: "read tcp 10.0.3.{n}:5432: connection reset by peer"}
	deadlock  = outcome{message: "deadlock detected: process {id} waits for a lock on transaction {id}"}
	throttled = outcome{message: "429 Too Many Requests: retry in {n}ms"}
	timedOut  = outcome{message: "the attempt exceeded its timeout", took: time.Minute}
	bounced   = outcome{message: "550 mailbox user{id}@example.com does not exist", permanent: true}
	declined  = outcome{message: "card declined for customer {id}", permanent: true}
	corrupt   = outcome{message: "decode /uploads/{id}.jpg: unexpected EOF", permanent: true}
	soldOut   = outcome{message: "item {id} is out of stock", permanent: true}
)

type jobType struct {
	model.Spec
	peakPerMinute float64
	// A background failure is any one of knownErrors.
	knownErrors []outcome
}

var jobTypes = []jobType{
	{model.Spec{Type: "email.send", Queue: "default"}, 20, []outcome{reset, throttled, throttled, bounced}},
	{model.Spec{Type: "search.index", Queue: "indexing"}, 9, []outcome{throttled, throttled, reset}},
	{model.Spec{Type: "image.resize", Queue: "media"}, 7, []outcome{reset, corrupt}},
	{model.Spec{Type: "payment.charge", Queue: "default", MaxAttempts: 20}, 5, []outcome{deadlock, reset, declined}},
	{model.Spec{Type: "webhook.deliver", Queue: "default", Timeout: job.Minute}, 4, []outcome{timedOut, throttled}},
	{model.Spec{Type: "report.build", Queue: "default", MaxAttempts: 1}, 0.3, []outcome{deadlock}},
	{model.Spec{Type: "order.reserve", Queue: "default"}, 0, []outcome{deadlock, soldOut}},
	{model.Spec{Type: "order.ship", Queue: "default"}, 0, []outcome{reset}},
	{model.Spec{Type: "db.dump", Queue: "default"}, 0, []outcome{reset}},
}

func typeNamed(name string) *jobType {
	return &jobTypes[slices.IndexFunc(jobTypes, func(t jobType) bool { return t.Type == name })]
}

func specOf(name string) model.Spec {
	spec := typeNamed(name).Spec
	spec.MaxAttempts = cmp.Or(spec.MaxAttempts, job.DefaultMaxAttempts)
	model.NormalizeSpec(&spec)
	return spec
}

type agent struct {
	id, queue       string
	slots, busy     int
	offline, killed bool
}

// shop plays the clients, the agents and the dispatcher of an online shop. Nobody empties its
// dead-letter queue.
type shop struct {
	*node
	incidents  []incident
	rand       *rand.Rand
	feed       *feed.Subscription
	events     map[job.EventType]int
	agents     []*agent
	unfinished []job.ID
	outcomes   map[job.ID]outcome // of the active attempts
	entry      []command.Command  // the commands of the current tick
}

func newShop(n *node, list []incident) *shop {
	s := &shop{
		node: n, incidents: list, rand: rand.New(rand.NewPCG(*seed, 0)), feed: n.Machine.Feed().Subscribe(job.EventID{}),
		events: map[job.EventType]int{}, outcomes: map[job.ID]outcome{},
	}
	for range agentsPerQueue {
		s.agents = append(s.agents, &agent{queue: "default", slots: 32}, &agent{queue: "indexing", slots: 4}, &agent{queue: "media", slots: 4})
	}
	for _, a := range s.agents {
		s.connect(a)
	}
	backup := model.ScheduleSpec{Expressions: []string{"0 * * * *"}, Template: model.Template{Spec: specOf("db.dump")}}
	model.NormalizeScheduleSpec(&backup)
	now := n.Machine.Now()
	n.MustApply(&command.SetWorkflow{Name: "checkout", Source: []byte(checkout)},
		&command.SetSchedule{Name: "hourly-backup", Spec: backup, IntervalAnchor: now, TickCursor: now, NextTickAt: now.Add(job.Hour)})
	return s
}

func (s *shop) add(c command.Command) { s.entry = append(s.entry, c) }

func (s *shop) runUntil(end time.Duration) {
	for ; s.now() < end; time.Sleep(tick) {
		synctest.Wait()
		s.readFeed()
		s.updateAgents()
		s.unfinished = slices.DeleteFunc(s.unfinished, s.advance)
		if s.now()%round == 0 {
			s.submitWork()
		}
		if len(s.entry) > 0 {
			s.MustApply(s.entry...)
			s.entry = nil
		}
	}
}

func (s *shop) readFeed() {
	for {
		events, err := s.feed.Poll(s.t.Context())
		s.must(err)
		if len(events) == 0 {
			return
		}
		for i := range events {
			s.events[events[i].Type]++
			if events[i].Type == job.JobSubmitted {
				s.unfinished = append(s.unfinished, events[i].Job)
			}
		}
	}
}

// incident returns the current incident, or the zero incident.
func (s *shop) incident() incident {
	now := s.now()
	for _, in := range s.incidents {
		if in.start <= now && now < in.end() {
			return in
		}
	}
	return incident{}
}

// updateAgents replaces every agent once a day. The default queue's agents take turns. The others
// stop together and are gone for 45 seconds, and one of them is killed.
func (s *shop) updateAgents() {
	deadQueue := s.incident().deadQueue
	for i, a := range s.agents {
		sinceStop := s.now()%day - deploymentTime
		if a.queue == "default" {
			sinceStop -= time.Duration(i) * 20 * time.Second
		}
		down := a.queue == deadQueue || sinceStop >= 0 && sinceStop < 45*time.Second
		switch {
		case down && !a.offline:
			status := job.AgentLeft
			if a.killed = a.queue == deadQueue || i == len(s.agents)-1; a.killed {
				status = job.AgentLost
			}
			a.offline = true
			s.add(&command.EndAgentSession{AgentKey: a.id, Session: a.id, Status: status})
		case !down && a.offline:
			s.connect(a)
		}
	}
}

// connect starts an agent under a new ID, as a container platform does.
func (s *shop) connect(a *agent) {
	a.id, a.offline, a.busy = fmt.Sprintf("worker-%08x", s.rand.Uint32()), false, 0
	row := model.Agent{
		ID: a.id, Name: a.id, Session: a.id, Node: "n1", Queues: []string{a.queue}, Slots: a.slots,
		Status: job.AgentReady, ConnectedAt: s.Machine.Now(),
	}
	for i := range jobTypes {
		if jobTypes[i].Queue == a.queue {
			row.Capabilities = append(row.Capabilities, job.Capability{Type: jobTypes[i].Type})
		}
	}
	s.add(&command.SetAgent{Agent: row})
}

// assign takes a slot of the queue's least busy agent. It returns nil if there is none.
func (s *shop) assign(queue string) *command.Assignment {
	best := &agent{busy: math.MaxInt}
	for _, a := range s.agents {
		if a.queue == queue && !a.offline && a.busy < min(a.slots, best.busy) {
			best = a
		}
	}
	if best.id == "" {
		return nil
	}
	best.busy++
	return &command.Assignment{Agent: best.id, Session: best.id, Node: "n1"}
}

// arrivals draws a round's number of arrivals. Traffic peaks at 14:00, and is a fifth of that at 02:00.
func (s *shop) arrivals(peakPerMinute float64) (n int) {
	mean := peakPerMinute * round.Minutes() * (0.6 + 0.4*math.Cos((s.now().Hours()-14)*math.Pi/12))
	for sum := s.rand.ExpFloat64(); sum < mean; sum += s.rand.ExpFloat64() {
		n++
	}
	return n
}

func (s *shop) submitWork() {
	for i := range jobTypes {
		t := &jobTypes[i]
		rate := t.peakPerMinute
		if t.Type == "email.send" && (s.now()%day).Truncate(10*time.Minute) == 16*time.Hour {
			rate *= 7 // the daily newsletter
		}
		for range s.arrivals(rate) {
			s.add(&command.Submit{Spec: specOf(t.Type), Assign: s.assign(t.Queue)})
		}
	}
	for range s.arrivals(2) {
		spec, err := s.definitions.NewRunSpec(s.t.Context(), "", "checkout", 0, nil)
		s.must(err)
		s.add(&command.StartRun{Spec: *spec})
	}
}

// advance moves a job to its next state, if that is due.
func (s *shop) advance(id job.ID) (finished bool) {
	j, err := s.Machine.Job(s.t.Context(), id)
	s.must(err)
	switch {
	case j.State == job.Dispatched || j.State == job.Running:
		return s.execute(j)
	case j.State == job.Scheduled && j.ReadyAt <= s.Machine.Now():
		s.add(&command.MarkPending{Jobs: []job.ID{id}})
		s.dispatch(j)
	case j.State == job.Pending && s.now()%round == 0:
		s.dispatch(j)
	}
	return false
}

func (s *shop) dispatch(j *model.Job) {
	if to := s.assign(j.Queue); to != nil {
		s.add(&command.Dispatch{Job: j.ID, Assign: *to, ExpectedQueue: j.Queue})
	}
}

func (s *shop) drawOutcome(name string) outcome {
	if in := s.incident(); in.jobType == name && s.rand.Float64() < in.share {
		return in.effect
	}
	if known := typeNamed(name).knownErrors; s.rand.Float64() < failureRate {
		return known[s.rand.IntN(len(known))]
	}
	return outcome{}
}

// execute runs a job's attempt for one tick.
func (s *shop) execute(j *model.Job) (finished bool) {
	o, ok := s.outcomes[j.ID]
	if !ok {
		if o = s.drawOutcome(j.Type); o.took > 0 {
			s.add(&command.StartAttempt{Job: j.ID, Fence: j.Fence})
		}
		s.outcomes[j.ID] = o
	}
	c := &command.FinishAttempt{Job: j.ID, Fence: j.Fence}
	a := s.agents[slices.IndexFunc(s.agents, func(a *agent) bool { return a.id == j.Agent })]
	busy := o.took > 0 && (!ok || s.Machine.Now() < j.StartedAt.Add(job.DurationOf(o.took)))
	awaitsRound := o.message == "" && s.now()%round != 0
	switch {
	case a.offline && a.killed:
		c.Outcome, c.NextState = job.OutcomeLost, job.Pending
		c.Error = &job.Failure{Kind: "lost", Message: "the agent's lease expired"}
	case (busy || awaitsRound) && !a.offline: // an agent that leaves finishes its jobs first
		return false
	case o.message == "":
		c.Outcome, c.NextState, c.Result = job.OutcomeCompleted, job.Completed, job.JSON(cmp.Or(o.result, `{"total":12}`))
	default:
		s.fail(c, j, o)
	}
	a.busy--
	delete(s.outcomes, j.ID)
	s.add(c)
	return c.NextState == job.Completed || c.NextState.DeadLetter()
}

// fail fills in c as the scheduler does for a failed attempt.
func (s *shop) fail(c *command.FinishAttempt, j *model.Job, o outcome) {
	text := strings.NewReplacer("{id}", strconv.Itoa(1000+s.rand.IntN(1e6)), "{n}", strconv.Itoa(1+s.rand.IntN(250))).Replace(o.message)
	c.Outcome, c.NextState = job.OutcomeFailed, job.Failed
	c.Error, c.ErrorPattern = &job.Failure{Kind: "error", Message: text, Permanent: o.permanent}, model.NormalizeErrorMessage(text)
	if o == timedOut {
		c.Outcome, c.NextState, c.Error.Kind = job.OutcomeTimedOut, job.TimedOut, "timeout"
	}
	if !o.permanent && j.Failures+1 < j.MaxAttempts {
		c.NextState, c.RunAt = job.Scheduled, s.Machine.Now().Add(j.Retry.Delay(j.Failures+1))
	}
}
