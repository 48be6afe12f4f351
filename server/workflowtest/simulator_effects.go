package workflowtest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

// applyEffects carries out a transition's requests to start, reopen or cancel jobs and child
// workflow runs.
func (r *simulatedRun) applyEffects(t *Transition) {
	for _, j := range t.JobsToSubmit {
		r.sim.lastRunOrJobID++
		id := r.sim.lastRunOrJobID
		r.recordStart(j.Step, j.Item, id, 0)
		r.executeWork(Work{
			Kind:    "job",
			Type:    j.Template.Type,
			Step:    j.Step,
			Item:    j.Item,
			Payload: j.Template.Payload,
		}, model.RunMessage{Step: j.Step, Item: j.Item, Job: id})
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
		r.setItem(step, item, &model.RunItem{
			StepRef: job.StepRef{Run: r.runRow.ID, Step: step, Item: item},
			State:   job.StepRunning,
			Job:     id,
			Child:   child,
		})
		return
	}
	s := r.runRow.Step(step)
	s.Job = id
	s.Run = child
}

func (r *simulatedRun) setItem(step string, n int64, it *model.RunItem) {
	if r.itemsByStep[step] == nil {
		r.itemsByStep[step] = make(map[int64]*model.RunItem)
	}
	r.itemsByStep[step][n] = it
	if it.Removed {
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
	end.Kind = model.RunStepEnded
	end.State = job.StepCompleted
	end.Payload = o.Output
	if o.Fail != "" {
		end.State = job.StepFailed
		end.Payload = nil
		end.Error = &job.RunError{
			Kind:       cmp.Or(o.Kind, "stub"),
			Message:    o.Fail,
			ExitCode:   o.ExitCode,
			HTTPStatus: o.HTTPStatus,
		}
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
	d, spec := r.definition.LoopBody(c.LoopBodyStepID), model.RunSpec{
		Workflow:    c.Workflow,
		Version:     max(c.Version, 1),
		LoopStep:    c.LoopBodyStepID,
		Input:       c.Input,
		Depth:       r.runRow.Depth,
		LoopIndex:   c.LoopIndex,
		EventCursor: c.EventCursor,
		Agent:       c.Agent,
	}
	spec.Parent = &job.StepRef{Run: r.runRow.ID, Step: c.Step, Item: c.Item}
	fail := ""
	if c.LoopBodyStepID == "" {
		spec.Depth++
		d = r.sim.Workflows[c.Workflow]
		if d == nil {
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
	r.sim.Send(r.runRow.ID, model.RunMessage{
		Kind:  model.RunStepEnded,
		Step:  c.Step,
		Item:  c.Item,
		State: job.StepFailed,
		Error: &job.RunError{Kind: "run", Message: fail},
	})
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
		r.sim.Send(c.Run, model.RunMessage{
			Kind:      c.MessageKind,
			Run:       r.runRow.ID,
			Text:      c.Reason,
			Terminate: c.Terminate,
		})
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
			Kind:  model.RunStepEnded,
			Step:  of.Step,
			Item:  of.Item,
			Job:   id,
			State: job.StepCancelled,
			Error: &job.RunError{Kind: "cancelled", Message: c.Reason},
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
func (r *simulatedRun) performActions(actions []workflow.LeaderAction) {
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
func (r *simulatedRun) sendRequest(a *workflow.LeaderAction) {
	r.performedActions[a.Attempt] = true
	w := Work{Step: a.Step}
	switch rendered := r.definition.RenderAction(r.runRow, r, a.Step, a.Attempt); {
	case rendered == nil:
		return
	case rendered.Error != nil:
		r.sim.Send(r.runRow.ID, model.RunMessage{
			Kind:      model.RunStepEnded,
			Step:      a.Step,
			AttemptID: a.Attempt,
			State:     job.StepFailed,
			Error:     rendered.Error,
		})
		return
	case rendered.Call != nil:
		w.Kind = "call"
		w.Type = rendered.Call.Type
		w.Payload = rendered.Call.Payload
	case rendered.Notify.Message != nil:
		m := rendered.Notify.Message
		w.Kind = "notify"
		w.Type = m.ChannelName
		w.Payload, _ = json.Marshal(map[string]any{"title": m.Title, "text": m.Text, "data": json.RawMessage(m.Data)})
	default:
		w.Kind = "notify"
		w.Type = rendered.Notify.URL
		w.Payload = rendered.Notify.Body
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
func (r *simulatedRun) findEvent(a *workflow.LeaderAction) (match eventMatch, ok bool) {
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
	e, _ = json.Marshal(fields) // the fields are valid JSON
	si.events = append(si.events, e)
	for _, id := range slices.Sorted(maps.Keys(si.runs)) {
		r := si.runs[id]
		r.performActions(r.definition.LeaderActions(r.runRow, r))
	}
}

// emit publishes the event of an "emit" step.
func (r *simulatedRun) emit(e *model.CustomEvent) {
	origin := r.runRow
	for origin.LoopStep != "" {
		origin = r.sim.runs[origin.Parent.Run].runRow
	}
	text, _ := json.Marshal(job.Event{ // an event can always be encoded
		Time:    r.sim.Now(),
		Type:    job.EventType(e.Type),
		Data:    e.Data,
		Run:     origin.ID,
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
		if selected := n > 0 && (state == 0 || items[n].State == state); selected && !f(items[n]) {
			return
		}
	}
}

// Item implements workflow.Env.
func (r *simulatedRun) Item(step string, item int64) *model.RunItem { return r.itemsByStep[step][item] }

// Agent implements workflow.Env. Every simulated agent is connected.
func (r *simulatedRun) Agent(id string) *model.Agent {
	return &model.Agent{ID: id, Status: job.AgentReady, Labels: job.LabelsOf(r.sim.AgentLabels[id])}
}

// MatchingAgentIDs implements workflow.Env.
func (r *simulatedRun) MatchingAgentIDs(selector string) (ids, undecided []string) {
	if r.sim.Agents == nil {
		return nil, nil
	}
	return r.sim.Agents(selector), nil
}
