package workflowtest

import (
	"cmp"
	"container/heap"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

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
	// Kind is "job", "call" or "notify". Type is the job type, the call type or the request URL.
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
	// performedActions is the set of workflow.Action.Attempt values that the simulator has already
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
func (e *eventHeap) Push(x any)   { *e = append(*e, x.(timedEvent)) }
func (e *eventHeap) Pop() any {
	old := *e
	event := old[len(old)-1]
	*e = old[:len(old)-1]
	return event
}

// Now returns the simulated time.
func (si *Simulator) Now() job.Time { return cmp.Or(si.now, StartTime) }

// ScheduleAt schedules a function to be called at the given simulated time. If that time has
// passed, the function is scheduled for the current time. Functions that are due at the same time
// are called in the order in which they were scheduled.
func (si *Simulator) ScheduleAt(at job.Time, do func()) {
	si.lastEventSeq++
	heap.Push(&si.eventQueue, timedEvent{max(at, si.Now()), si.lastEventSeq, do})
}

// Start creates a run and returns its ID. The input must be a value returned by
// Definition.ValidateInput. Call [Simulator.RunEvents] or [Simulator.RunUntil] to execute the run.
func (si *Simulator) Start(d *Definition, input job.JSON) job.ID {
	return si.StartScheduled(d, input, "", 0)
}

// StartScheduled is like [Simulator.Start], but simulates a run that the named schedule started for
// the tick with the given planned time.
func (si *Simulator) StartScheduled(d *Definition, input job.JSON, schedule string, tick job.Time) job.ID {
	return si.start(d, model.RunSpec{Workflow: d.Name, Version: 1, Input: input, Depth: 1, Schedule: schedule, Tick: tick})
}

func (si *Simulator) start(d *Definition, spec model.RunSpec) job.ID {
	if si.runs == nil {
		si.runs = make(map[job.ID]*simulatedRun)
	}
	si.lastRunOrJobID++
	r := &model.Run{ID: si.lastRunOrJobID, RunSpec: spec, CreatedAt: si.Now()}
	r.State = job.RunRunning
	si.runs[r.ID] = &simulatedRun{
		sim: si, definition: d, runRow: r, itemsByStep: make(map[string]map[int64]*model.RunItem), attemptCounts: make(map[string]int),
		stepsByUnfinishedJob: make(map[job.ID]job.StepRef), performedActions: make(map[int]bool),
	}
	si.scheduleAdvance(r.ID)
	return r.ID
}

// Run returns the current state of a run, or nil if there is no such run.
func (si *Simulator) Run(id job.ID) *job.Run { return si.StoredRun(id).Public() }

// StoredRun is like Run, but includes the engine's internal state.
func (si *Simulator) StoredRun(id job.ID) *StoredRun {
	if r := si.runs[id]; r != nil {
		return r.runRow
	}
	return nil
}

// Item returns an item of a loop step by its 1-based number, or nil if the item has not started.
func (si *Simulator) Item(id job.ID, step string, item int64) *job.RunItem {
	if r := si.runs[id]; r != nil {
		return r.itemsByStep[step][item].Public()
	}
	return nil
}

// Started returns the steps and loop items that have started a job, child run, call or HTTP
// request, oldest first. The list covers all runs in the simulator, and has one entry per start.
func (si *Simulator) Started() []StartedStep { return si.startedSteps }

// Transitions returns the number of transitions computed so far, including those that
// LoseTransition discarded.
func (si *Simulator) Transitions() int { return si.transitionCount }

// Explain returns sentences that describe the status of a run, such as why it is waiting. The run
// must exist.
func (si *Simulator) Explain(id job.ID) []string {
	r := si.runs[id]
	return workflow.Explain(r.definition, r.runRow, r)
}

// Send adds a message to a run's inbox and schedules the run to process it at the current time. A
// vote for an approval step inside a loop is forwarded to the iteration that is waiting for the
// vote. Send does nothing if the run does not exist, or if the message is a vote that the API would
// reject.
func (si *Simulator) Send(id job.ID, msg Message) {
	r := si.runs[id]
	if r == nil {
		return
	}
	if msg.Kind == model.RunVote {
		target, err := r.definition.RouteVote(r.runRow, r, &msg)
		if err != nil {
			return
		}
		r = si.runs[target]
	}
	if msg.Kind == model.RunStepEnded && si.DuplicateMessage != nil && si.DuplicateMessage() {
		si.ScheduleAt(si.Now().Add(job.Second), func() { si.appendToInbox(r, msg) })
	}
	si.appendToInbox(r, msg)
}

func (si *Simulator) appendToInbox(r *simulatedRun, msg model.RunMessage) {
	msg.At = cmp.Or(msg.At, si.Now())
	row := new(*r.runRow)
	row.Inbox = append(slices.Clip(row.Inbox), msg)
	r.runRow = row
	si.scheduleAdvance(row.ID)
}

func (si *Simulator) scheduleAdvance(id job.ID) {
	si.ScheduleAt(si.Now(), func() { si.advance(si.runs[id]) })
}

// RunUntil processes all events that are due at or before the given time, and advances the clock to
// that time.
func (si *Simulator) RunUntil(end job.Time) {
	for si.eventQueue.Len() > 0 && si.eventQueue[0].dueAt <= end {
		si.RunEvents(1)
	}
	si.now = max(si.Now(), end)
}

// RunEvents processes scheduled events in time order and advances the clock. It stops when no
// events remain or when the given limit on the number of events is reached. It returns the number
// of events processed.
func (si *Simulator) RunEvents(limit int) (n int) {
	for ; si.eventQueue.Len() > 0 && n < limit; n++ {
		e := heap.Pop(&si.eventQueue).(timedEvent)
		si.now = max(si.Now(), e.dueAt)
		e.callback()
	}
	return n
}

// advance computes and applies one transition if the run needs one. A run needs a transition when
// it is new, when it has messages, or when one of its timers is due.
func (si *Simulator) advance(r *simulatedRun) {
	row := r.runRow
	due := row.WakeAt > 0 && row.WakeAt <= si.Now()
	if len(row.Inbox) == 0 && !due && (row.StartedAt != 0 || row.State != job.RunRunning) {
		return
	}
	si.transitionCount++
	t := workflow.Advance(r.definition, row, r)
	if si.LoseTransition != nil && si.LoseTransition() {
		si.scheduleAdvance(row.ID)
		return
	}
	next := model.ApplyTransition(row, &t.RunTransition)
	r.runRow = next
	for i := range t.ChangedItems {
		r.setItem(t.ChangedItems[i].Step, t.ChangedItems[i].Item, &t.ChangedItems[i])
	}
	for _, s := range t.ChangedSteps {
		// Each simulated event has its own log index, so a wait starts at the index of the last
		// event up to and including this transition. That index can be zero.
		if old := row.Step(s.ID); s.State == job.StepWaiting && (old == nil || old.AttemptID != s.AttemptID) {
			next.Step(s.ID).WaitStartLogIndex = uint64(len(si.events) + len(t.Events))
		}
	}
	r.applyEffects(t)
	if si.OnTransition != nil {
		si.OnTransition(r.definition, row, r.runRow, t)
	}
	if t.RunEnded {
		r.notifyParent()
	}
	if w := r.runRow.WakeAt; w > 0 {
		si.ScheduleAt(w, func() { si.advance(r) })
	}
	for i := range t.Events {
		r.emit(&t.Events[i])
	}
	r.performActions(t.Actions)
}

// applyEffects carries out a transition's requests to start, reopen or cancel jobs and child
// workflow runs.
func (r *simulatedRun) applyEffects(t *Transition) {
	for _, j := range t.JobsToSubmit {
		r.sim.lastRunOrJobID++
		id := r.sim.lastRunOrJobID
		r.recordStart(j.Step, j.Item, id, 0)
		r.executeWork(Work{Kind: "job", Type: j.Template.Type, Step: j.Step, Item: j.Item, Payload: j.Template.Payload}, model.RunMessage{Step: j.Step, Item: j.Item, Job: id})
	}
	for _, c := range t.RunsToStart {
		r.startChild(c)
	}
	for _, run := range t.RunsToReopen {
		r.recordStart(run.Step, run.Item, 0, run.Run)
		child := r.sim.runs[run.Run]
		child.runRow = new(*child.runRow)
		child.runRow.Parent = &job.StepRef{Run: r.runRow.ID, Step: run.Step, Item: run.Item}
		r.sim.Send(run.Run, model.RunMessage{Kind: run.MessageKind})
	}
	for i := range t.Messages {
		r.sim.appendToInbox(r.sim.runs[t.Messages[i].Run], t.Messages[i].Message)
	}
	for _, s := range t.Cancellations {
		r.applyCancellation(s)
	}
	if t.MessageForChildRuns != 0 {
		for _, id := range r.runningChildren() {
			r.sim.Send(id, model.RunMessage{Kind: t.MessageForChildRuns, Run: r.runRow.ID})
		}
	}
}

// recordStart stores the ID of the job or child run that was started for a step or item.
func (r *simulatedRun) recordStart(step string, item int64, id, child job.ID) {
	r.sim.startedSteps = append(r.sim.startedSteps, StartedStep{r.sim.Now(), r.runRow.ID, step, item})
	if item > 0 {
		r.setItem(step, item, &model.RunItem{StepRef: job.StepRef{Run: r.runRow.ID, Step: step, Item: item}, State: job.StepRunning, Job: id, Child: child})
		return
	}
	s := r.runRow.Step(step)
	s.Job, s.Run = id, child
}

func (r *simulatedRun) setItem(step string, n int64, it *model.RunItem) {
	if r.itemsByStep[step] == nil {
		r.itemsByStep[step] = make(map[int64]*model.RunItem)
	}
	if r.itemsByStep[step][n] = it; it.Removed {
		delete(r.itemsByStep[step], n)
	}
}

// executeWork simulates a job, call or HTTP request. It gets the outcome from Simulator.Execute and
// stores it in the message "end". The run receives that message once Outcome.Duration has passed.
// If Outcome.Hangs is set, the message is not sent.
func (r *simulatedRun) executeWork(w Work, end model.RunMessage) {
	w.Run = r.runRow.ID
	key := fmt.Sprint(w.Step, w.Item)
	r.attemptCounts[key]++
	w.Attempt = r.attemptCounts[key]
	var o Outcome
	if r.sim.Execute != nil {
		o = r.sim.Execute(w)
	}
	end.Kind, end.State, end.Payload = model.RunStepEnded, job.StepCompleted, o.Output
	if o.Fail != "" {
		end.State, end.Payload, end.Error = job.StepFailed, nil, &job.RunError{Kind: cmp.Or(o.Kind, "stub"), Message: o.Fail, ExitCode: o.ExitCode, HTTPStatus: o.HTTPStatus}
	}
	if end.Job != 0 {
		r.stepsByUnfinishedJob[end.Job] = job.StepRef{Step: end.Step, Item: end.Item}
	}
	if o.Hangs {
		return
	}
	r.sim.ScheduleAt(r.sim.Now().Add(o.Duration), func() {
		if end.Job != 0 {
			if _, open := r.stepsByUnfinishedJob[end.Job]; !open {
				return // the job was cancelled
			}
			delete(r.stepsByUnfinishedJob, end.Job)
		}
		r.sim.Send(r.runRow.ID, end)
	})
}

// startChild starts a child run. If the child's workflow is unknown or its input is invalid,
// startChild fails the step instead.
func (r *simulatedRun) startChild(c workflow.ChildRun) {
	d, spec := r.definition.LoopBody(c.LoopBodyStepID), model.RunSpec{Workflow: c.Workflow, Version: max(c.Version, 1), LoopStep: c.LoopBodyStepID, Input: c.Input, Depth: r.runRow.Depth, LoopIndex: c.LoopIndex, EventCursor: c.EventCursor}
	spec.Parent = &job.StepRef{Run: r.runRow.ID, Step: c.Step, Item: c.Item}
	fail := ""
	if c.LoopBodyStepID == "" {
		spec.Depth++
		if d = r.sim.Workflows[c.Workflow]; d == nil {
			fail = "unknown workflow " + c.Workflow
		} else if in, fieldErrs := d.ValidateInput(c.Input); len(fieldErrs) > 0 {
			fail = "the input is invalid: " + fieldErrs[0].Error()
		} else {
			spec.Input = in
		}
	}
	if c.Detached {
		spec.Parent = nil
	}
	if fail == "" {
		spec.InheritSchedule(r.runRow)
		id := r.sim.start(d, spec)
		if c.Detached {
			r.sim.Send(r.runRow.ID, model.RunMessage{Kind: model.RunStepEnded, Step: c.Step, State: job.StepCompleted})
		} else {
			r.recordStart(c.Step, c.Item, 0, id)
		}
		return
	}
	r.recordStart(c.Step, c.Item, 0, 0)
	r.sim.Send(r.runRow.ID, model.RunMessage{Kind: model.RunStepEnded, Step: c.Step, Item: c.Item, State: job.StepFailed, Error: &job.RunError{Kind: "run", Message: fail}})
}

// runningChildren returns the sorted IDs of the child runs that this run is waiting for.
func (r *simulatedRun) runningChildren() (all []job.ID) {
	for i := range r.runRow.Steps {
		s := &r.runRow.Steps[i]
		if s.State == job.StepRunning && s.Run != 0 && !s.InHandler() {
			all = append(all, s.Run)
		}
		for _, it := range r.itemsByStep[s.ID] {
			if it.State == job.StepRunning && it.Child != 0 {
				all = append(all, it.Child)
			}
		}
	}
	slices.Sort(all)
	return all
}

// applyCancellation cancels the jobs and child runs of a step. Simulated jobs stop immediately.
func (r *simulatedRun) applyCancellation(c workflow.Cancellation) {
	if c.Run != 0 {
		r.sim.Send(c.Run, model.RunMessage{Kind: c.MessageKind, Run: r.runRow.ID, Text: c.Reason})
		return
	}
	var ids []job.ID
	for id, of := range r.stepsByUnfinishedJob {
		if id == c.Job || c.Job == 0 && of.Step == c.Step {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	for _, id := range ids {
		of := r.stepsByUnfinishedJob[id]
		delete(r.stepsByUnfinishedJob, id)
		r.sim.Send(r.runRow.ID, model.RunMessage{
			Kind: model.RunStepEnded, Step: of.Step, Item: of.Item, Job: id, State: job.StepCancelled, Error: &job.RunError{Kind: "cancelled", Message: c.Reason},
		})
	}
	if c.Job != 0 {
		return
	}
	r.EachItem(c.Step, job.StepRunning, func(it *model.RunItem) bool {
		r.sim.Send(it.Child, model.RunMessage{Kind: c.MessageKind, Run: r.runRow.ID, Text: c.Reason})
		return true
	})
}

// notifyParent sends the result of a finished run to its parent, if it has one.
func (r *simulatedRun) notifyParent() {
	if ref := r.runRow.Parent; ref != nil {
		r.sim.appendToInbox(r.sim.runs[ref.Run], *model.ResultMessage(r.runRow))
	}
}

// performActions simulates the calls and HTTP requests that the leader would send, and delivers the
// events that steps are waiting for.
func (r *simulatedRun) performActions(actions []workflow.Action) {
	var matches []eventMatch
	for i := range actions {
		a := &actions[i]
		switch {
		case r.performedActions[a.Attempt], a.Kind == workflow.WatchAction:
		case a.Kind == workflow.EventAction:
			if match, ok := r.findEvent(a); ok {
				r.performedActions[a.Attempt] = true
				matches = append(matches, match)
			}
		default:
			r.sendRequest(a)
		}
	}
	// Like the leader, deliver the events in the order of the feed.
	slices.SortStableFunc(matches, func(a, b eventMatch) int { return a.position - b.position })
	for _, match := range matches {
		r.sim.Send(r.runRow.ID, match.message)
	}
}

// sendRequest simulates the call or HTTP request of a step.
func (r *simulatedRun) sendRequest(a *workflow.Action) {
	r.performedActions[a.Attempt] = true
	w := Work{Step: a.Step}
	switch rendered := r.definition.RenderAction(r.runRow, r, a.Step, a.Attempt); {
	case rendered == nil:
		return
	case rendered.Error != nil:
		r.sim.Send(r.runRow.ID, model.RunMessage{Kind: model.RunStepEnded, Step: a.Step, AttemptID: a.Attempt, State: job.StepFailed, Error: rendered.Error})
		return
	case rendered.Call != nil:
		w.Kind, w.Type, w.Payload = "call", rendered.Call.Type, rendered.Call.Payload
	default:
		w.Kind, w.Type, w.Payload = "notify", rendered.Notify.URL, rendered.Notify.Body
	}
	r.sim.startedSteps = append(r.sim.startedSteps, StartedStep{At: r.sim.Now(), Run: r.runRow.ID, Step: a.Step})
	r.executeWork(w, model.RunMessage{Step: a.Step, AttemptID: a.Attempt})
}

// eventMatch is the message for a waiting step, and the position of its event in the feed.
type eventMatch struct {
	position int
	message  model.RunMessage
}

// findEvent returns the first event in the feed that a waiting step matches, if there is one.
func (r *simulatedRun) findEvent(a *workflow.Action) (match eventMatch, ok bool) {
	unread := r.sim.events[r.runRow.Step(a.Step).EventCursor.Index:]
	for i, e := range unread {
		if matched, matchErr := a.Event.Matches(e, nil); matched || matchErr != nil {
			m := model.RunMessage{Kind: model.RunEvent, Step: a.Step, AttemptID: a.Attempt, Payload: e, Error: matchErr}
			return eventMatch{len(r.sim.events) - len(unread) + i, m}, true
		}
	}
	return match, false
}

// PublishEvent adds an event to the simulated feed, and delivers it to the steps that wait for it.
// The argument e is the event's JSON object, in the format that the API uses. PublishEvent sets its
// "id" field.
func (si *Simulator) PublishEvent(e job.JSON) {
	var fields map[string]json.RawMessage
	if json.Unmarshal(e, &fields) != nil || fields == nil {
		return // an event that is not an object has no type, and matches no step
	}
	fields["id"] = fmt.Appendf(nil, `"%d.0"`, len(si.events)+1)
	e, _ = json.Marshal(fields) //nolint:errchkjson // the fields are valid JSON
	si.events = append(si.events, e)
	for _, id := range slices.Sorted(maps.Keys(si.runs)) {
		r := si.runs[id]
		r.performActions(r.definition.EngineActions(r.runRow, r))
	}
}

// emit publishes the event of an "emit" step.
func (r *simulatedRun) emit(e *model.CustomEvent) {
	origin := r.runRow
	for origin.LoopStep != "" {
		origin = r.sim.runs[origin.Parent.Run].runRow
	}
	text, _ := json.Marshal(job.Event{ //nolint:errchkjson // nothing in an event can fail
		Time: r.sim.Now(), Type: job.EventType(e.Type), Data: e.Data, Run: origin.ID,
		Subject: job.Subject{Kind: job.KindCustom, Namespace: job.DefaultNamespace, Name: e.Subject},
	})
	r.sim.PublishEvent(text)
}

// Now implements workflow.Env.
func (r *simulatedRun) Now() job.Time { return r.sim.Now() }

// LoopCache implements workflow.Env.
func (r *simulatedRun) LoopCache() *workflow.LoopCache { return &r.loopCache }

// LastEvent implements workflow.Env.
func (r *simulatedRun) LastEvent() job.EventID { return job.EventID{Index: uint64(len(r.sim.events))} }

// NewSeed implements workflow.Env. The seed is not random, so that tests are repeatable.
func (r *simulatedRun) NewSeed() []byte { return fmt.Appendf(nil, "%016d", r.runRow.ID) }

// Run implements workflow.Env.
func (r *simulatedRun) Run(id job.ID) (*model.Run, workflow.Env) {
	if other := r.sim.runs[id]; other != nil {
		return other.runRow, other
	}
	return nil, nil
}

// EachItem implements workflow.Env.
func (r *simulatedRun) EachItem(step string, state job.RunStepState, f func(*model.RunItem) bool) {
	items := r.itemsByStep[step]
	for _, n := range slices.Sorted(maps.Keys(items)) {
		if n > 0 && (state == 0 || items[n].State == state) && !f(items[n]) {
			return
		}
	}
}

// Item implements workflow.Env.
func (r *simulatedRun) Item(step string, item int64) *model.RunItem { return r.itemsByStep[step][item] }

// ConnectedAgentIDs implements workflow.Env.
func (r *simulatedRun) ConnectedAgentIDs(selector string) []string {
	if r.sim.Agents == nil {
		return nil
	}
	return r.sim.Agents(selector)
}
