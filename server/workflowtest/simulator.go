package workflowtest

import (
	"cmp"
	"container/heap"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

// StartTime is the initial time of a [Simulator]'s clock.
const StartTime = job.Time(1_800_000_000_000)

// Simulator executes workflow runs in memory. It uses the same engine as a node, but with a
// simulated clock. The clock advances only in [Simulator.RunEvents] and [Simulator.RunUntil]. The
// zero value is ready for use. A Simulator is not safe for concurrent use.
type Simulator struct {
	// Workflows holds the workflows that steps can start as child runs, by name.
	Workflows map[string]*Definition
	// Execute returns the outcome of a job, call or HTTP request. If it is nil, all work completes
	// immediately with no output.
	Execute func(Work) Outcome
	// Agents returns the IDs of the agents that match a selector. If it is nil, no agents are
	// connected.
	Agents func(selector string) []string
	// AgentLabels holds the labels of agents by ID, for `agent.labels` and the `spread` option.
	AgentLabels map[string]map[string]string
	// DuplicateMessage, if set, is called for each step result. If it returns true, the result is
	// delivered again one second later. This simulates the duplicates that can occur after a leader
	// change.
	DuplicateMessage func() bool
	// LoseTransition, if set, is called for each transition (state change of a run) before it is
	// applied. If it returns true, the transition is discarded and computed again. This simulates a
	// real node, which recomputes a transition if the run changed before the transition was
	// committed.
	LoseTransition func() bool
	// OnTransition, if set, is called after each transition is applied.
	OnTransition func(d *Definition, before, after *StoredRun, t *Transition)

	now             job.Time
	lastRunOrJobID  job.ID
	runs            map[job.ID]*simulatedRun
	eventQueue      eventHeap
	lastEventSeq    int
	startedSteps    []StartedStep
	transitionCount int
	// events is the simulated event feed. An event's ID is its position, starting at 1.
	events []job.JSON
}

// Work describes a job, call or HTTP request that [Simulator.Execute] simulates.
type Work struct {
	Run  job.ID
	Step string
	// Item is the 1-based item number, or zero if the step is not a loop.
	Item int64
	// Kind is "job", "call" or "notify". Type is the job type, the call type, the request URL or the channel.
	Kind, Type string
	Payload    job.JSON
	// Attempt is the number of this execution of the step or item, starting at 1.
	Attempt int
}

// Outcome is the simulated result of a [Work].
type Outcome struct {
	Output job.JSON
	// Fail is the error message if the work fails, and "" if it completes.
	Fail string
	// Kind, ExitCode and HTTPStatus describe the failure for retry and catch. Kind defaults to
	// "stub".
	Kind                 string
	ExitCode, HTTPStatus int
	// Duration is the simulated execution time. A job.Duration counts milliseconds, whereas a
	// time.Duration counts nanoseconds, so set this field with [job.DurationOf] or with constants
	// such as [job.Minute]. If Hangs is set, the work continues until it is cancelled.
	Duration job.Duration
	Hangs    bool
}

// StartedStep records that a step or loop item started a job, child run, call or HTTP request.
type StartedStep struct {
	At   job.Time
	Run  job.ID
	Step string
	Item int64
}

// String returns the step ID, followed by the item number in brackets for a loop item, as in
// install[2].
func (s StartedStep) String() string {
	if s.Item > 0 {
		return fmt.Sprintf("%s[%d]", s.Step, s.Item)
	}
	return s.Step
}

// simulatedRun holds a run, its definition and its items. It implements workflow.Env.
type simulatedRun struct {
	sim           *Simulator
	definition    *Definition
	runRow        *model.Run
	itemsByStep   map[string]map[int64]*model.RunItem
	loopCache     workflow.LoopCache
	attemptCounts map[string]int
	// stepsByUnfinishedJob maps each job that can still be cancelled to its step.
	stepsByUnfinishedJob map[job.ID]job.StepRef
	// performedActions is the set of workflow.LeaderAction.Attempt values that the simulator has already
	// handled. It prevents a call, HTTP request or event delivery from being repeated.
	performedActions map[int]bool
}

// timedEvent is a callback that is scheduled on the simulated clock.
type timedEvent struct {
	dueAt        job.Time
	insertionSeq int
	callback     func()
}

type eventHeap []timedEvent

func (e eventHeap) Len() int { return len(e) }

func (e eventHeap) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(e[i].dueAt, e[j].dueAt), e[i].insertionSeq-e[j].insertionSeq) < 0
}

func (e eventHeap) Swap(i, j int) { e[i], e[j] = e[j], e[i] }

func (e *eventHeap) Push(x any) { *e = append(*e, x.(timedEvent)) }

func (e *eventHeap) Pop() any {
	old := *e
	event := old[len(old)-1]
	*e = old[:len(old)-1]
	return event
}

// Now returns the simulated time.
func (sim *Simulator) Now() job.Time { return cmp.Or(sim.now, StartTime) }

// ScheduleAt schedules a function to be called at the given simulated time. If that time has
// passed, the function is scheduled for the current time. Functions that are due at the same time
// are called in the order in which they were scheduled.
func (sim *Simulator) ScheduleAt(at job.Time, callback func()) {
	sim.lastEventSeq++
	heap.Push(&sim.eventQueue, timedEvent{
		dueAt:        max(at, sim.Now()),
		insertionSeq: sim.lastEventSeq,
		callback:     callback,
	})
}

// Start creates a run and returns its ID. The input must be a value returned by
// Definition.ValidateInput. Call [Simulator.RunEvents] or [Simulator.RunUntil] to execute the run.
func (sim *Simulator) Start(d *Definition, input job.JSON) job.ID {
	return sim.StartScheduled(d, input, "", 0)
}

// StartScheduled is like [Simulator.Start], but simulates a run that the named schedule started for
// the tick with the given planned time.
func (sim *Simulator) StartScheduled(d *Definition, input job.JSON, schedule string, tick job.Time) job.ID {
	return sim.start(d, model.RunSpec{
		Workflow: d.Name,
		Version:  1,
		Input:    input,
		Depth:    1,
		Schedule: schedule,
		Tick:     tick,
	})
}

func (sim *Simulator) start(definition *Definition, spec model.RunSpec) job.ID {
	if sim.runs == nil {
		sim.runs = make(map[job.ID]*simulatedRun)
	}

	sim.lastRunOrJobID++
	row := &model.Run{ID: sim.lastRunOrJobID, RunSpec: spec, CreatedAt: sim.Now()}
	row.State = job.RunRunning
	sim.runs[row.ID] = &simulatedRun{
		sim:                  sim,
		definition:           definition,
		runRow:               row,
		itemsByStep:          make(map[string]map[int64]*model.RunItem),
		attemptCounts:        make(map[string]int),
		stepsByUnfinishedJob: make(map[job.ID]job.StepRef),
		performedActions:     make(map[int]bool),
	}
	sim.scheduleAdvance(row.ID)
	return row.ID
}

// Run returns the current state of a run, or nil if there is no such run.
func (sim *Simulator) Run(id job.ID) *job.Run { return sim.StoredRun(id).Public() }

// StoredRun is like Run, but includes the engine's internal state.
func (sim *Simulator) StoredRun(id job.ID) *StoredRun {
	if r := sim.runs[id]; r != nil {
		return r.runRow
	}
	return nil
}

// Item returns an item of a loop step by its 1-based number, or nil if the item has not started.
func (sim *Simulator) Item(id job.ID, step string, item int64) *job.RunItem {
	if r := sim.runs[id]; r != nil {
		return r.itemsByStep[step][item].Public()
	}
	return nil
}

// Started returns the steps and loop items that have started a job, child run, call or HTTP
// request, oldest first. The list covers all runs in the simulator, and has one entry per start.
func (sim *Simulator) Started() []StartedStep { return sim.startedSteps }

// Transitions returns the number of transitions computed so far, including those that
// LoseTransition discarded.
func (sim *Simulator) Transitions() int { return sim.transitionCount }

// Explain returns sentences that describe the status of a run, such as why it is waiting. The run
// must exist.
func (sim *Simulator) Explain(id job.ID) []string {
	r := sim.runs[id]
	var lines []string
	for _, reason := range workflow.Explain(r.definition, r.runRow, r) {
		lines = append(lines, reason.Text)
	}
	return lines
}

// Send adds a message to a run's inbox and schedules the run to process it at the current time. A
// vote for an approval step inside a loop is forwarded to the iteration that is waiting for the
// vote. Send does nothing if the run does not exist, or if the message is a vote that the API would
// reject.
func (sim *Simulator) Send(id job.ID, msg Message) {
	r := sim.runs[id]
	if r == nil {
		return
	}

	if msg.Kind == model.RunVote {
		msg.Name = cmp.Or(msg.Name, r.currentRequest(msg.Step))
		target, err := r.definition.RouteVote(r.runRow, r, &msg)
		if err != nil {
			return
		}
		r = sim.runs[target]
	}

	if msg.Kind == model.RunStepEnded && sim.DuplicateMessage != nil && sim.DuplicateMessage() {
		sim.ScheduleAt(sim.Now().Add(job.Second), func() { sim.appendToInbox(r, msg) })
	}
	sim.appendToInbox(r, msg)
}

// currentRequest returns the ID of a step's request for approval, or "" unless exactly one is waiting.
func (r *simulatedRun) currentRequest(step string) string {
	waiting := r.definition.WaitingSteps(r.runRow, r)
	waiting = slices.DeleteFunc(waiting, func(w api.WaitingStep) bool { return w.Step != step })
	if len(waiting) != 1 {
		return ""
	}
	return waiting[0].Request
}

func (sim *Simulator) appendToInbox(r *simulatedRun, msg model.RunMessage) {
	msg.At = cmp.Or(msg.At, sim.Now())
	// Change a copy of the row, because StoredRun and OnTransition may have handed out the current one.
	row := new(*r.runRow)
	row.Inbox = append(slices.Clip(row.Inbox), msg)
	r.runRow = row
	sim.scheduleAdvance(row.ID)
}

func (sim *Simulator) scheduleAdvance(id job.ID) {
	sim.ScheduleAt(sim.Now(), func() { sim.advance(sim.runs[id]) })
}

// RunUntil processes all events that are due at or before the given time, and advances the clock to
// that time.
func (sim *Simulator) RunUntil(end job.Time) {
	for sim.eventQueue.Len() > 0 && sim.eventQueue[0].dueAt <= end {
		sim.RunEvents(1)
	}
	sim.now = max(sim.Now(), end)
}

// RunEvents processes scheduled events in time order and advances the clock. It stops when no
// events remain or when the given limit on the number of events is reached. It returns the number
// of events processed.
func (sim *Simulator) RunEvents(limit int) (n int) {
	for ; sim.eventQueue.Len() > 0 && n < limit; n++ {
		e := heap.Pop(&sim.eventQueue).(timedEvent)
		sim.now = max(sim.Now(), e.dueAt)
		e.callback()
	}
	return n
}

// advance computes and applies one transition if the run needs one. A run needs a transition when
// it is new, when it has messages, or when one of its timers is due.
func (sim *Simulator) advance(r *simulatedRun) {
	row := r.runRow
	isDue := row.WakeAt > 0 && row.WakeAt <= sim.Now()
	isNew := row.StartedAt == 0 && row.State == job.RunRunning
	if len(row.Inbox) == 0 && !isDue && !isNew {
		return
	}

	sim.transitionCount++
	// A request to terminate takes precedence over the run's steps. Terminate returns nil if there is none.
	transition := workflow.Terminate(row, r)
	if transition == nil {
		transition = workflow.Advance(r.definition, row, r)
	}
	if sim.LoseTransition != nil && sim.LoseTransition() {
		sim.scheduleAdvance(row.ID)
		return
	}

	next := model.ApplyTransition(row, &transition.RunTransition)
	r.runRow = next
	for i := range transition.ChangedItems {
		item := &transition.ChangedItems[i]
		r.setItem(item.Step, item.Item, item)
	}
	for _, step := range transition.ChangedSteps {
		old := row.Step(step.ID)
		startsWaiting := step.State == job.StepWaiting && (old == nil || old.AttemptID != step.AttemptID)
		if startsWaiting {
			// Each simulated event has its own log index, so a wait starts at the index of the last
			// event up to and including this transition. That index can be zero.
			next.Step(step.ID).WaitStartLogIndex = uint64(len(sim.events) + len(transition.Events))
		}
	}

	r.applyEffects(transition)
	if sim.OnTransition != nil {
		sim.OnTransition(r.definition, row, r.runRow, transition)
	}
	if transition.RunEnded {
		r.notifyParent()
	}
	if wakeAt := r.runRow.WakeAt; wakeAt > 0 {
		sim.ScheduleAt(wakeAt, func() { sim.advance(r) })
	}
	for i := range transition.Events {
		r.emit(&transition.Events[i])
	}
	r.performActions(transition.Actions)
}
