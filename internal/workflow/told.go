package workflow

import (
	"encoding/json"
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// told takes one message.
func (t *turn) told(m *job.RunMessage) {
	switch m.Kind {
	case job.RunStepEnded:
		t.stepEnded(m)
	case job.RunSignal:
		t.signalled(m)
	case job.RunVote:
		t.voted(m)
	case job.RunEvent:
		t.eventReceived(m)
	case job.RunPause:
		t.pause(m)
	case job.RunResume:
		t.resume(m)
	case job.RunCancel:
		t.cancel(m)
	case job.RunRetry:
		t.retry(m)
	case job.RunCompensate:
		if t.head.State.Ended() {
			t.head.State, t.head.Outcome, t.head.RollingBack, t.head.EndedAt = job.RunCompensating, job.RunCancelled, true, 0
			t.head.Reason, t.head.Output = "undone by the run that began it", nil
			t.redoUndoing()
		}
	case job.RunAdmit:
		if t.head.State == job.RunPending {
			t.begin()
		}
	}
}

func (v *view) waiting(s *step) bool {
	st := v.stands[s.index]
	return st != nil && st.State == job.StepWaiting
}

// stepEnded takes the end of what did a step. What comes twice, or from something that doesn't do it any more,
// is ignored.
func (t *turn) stepEnded(m *job.RunMessage) {
	s := t.d.own(m.Step)
	if s == nil {
		return
	}
	if u := s.undo; u != nil && m.Run != 0 { // a run undoes what it did, and still names its own step
		if _, ok := u.do.(*undoes); ok && t.stands[u.index] != nil {
			s = u
		}
	}
	st := t.stands[s.index]
	if st == nil || st.State != job.StepRunning {
		return
	}
	if m.Item > 0 {
		t.itemEnded(s, st, m)
		return
	}
	if st.Job != m.Job || st.Run != m.Run || m.StartCount != 0 && m.StartCount != st.StartCount || st.Loop != nil {
		return
	}
	st = t.edit(s)
	if st.JobSteps = m.JobSteps; st.JobSteps != nil && t.size() > job.MaxRunSize/2 {
		st.JobSteps = nil // it is only displayed, so it must not take the space of outputs
	}
	switch {
	case m.State == job.StepCompleted, s.undoes != nil && m.Run != 0 && m.State == job.StepCancelled:
		t.completed(s, st, m.Payload)
	case m.Error != nil && m.Error.Kind == undoneKind && t.begins(s):
		t.start(s)
	default:
		t.failed(s, st, m.State, m.Error)
	}
}

// eventReceived ends a waiting step with the first event that matched, or with the matcher's error.
func (t *turn) eventReceived(m *job.RunMessage) {
	s := t.d.own(m.Step)
	if s == nil || !s.waitsForEvent() || !t.waiting(s) {
		return
	}
	switch st := t.stands[s.index]; {
	case m.StartCount != 0 && m.StartCount != st.StartCount:
	case m.Error != nil:
		t.end(s, t.edit(s), job.StepFailed, &job.RunError{Step: s.id, Kind: m.Error.Kind, Message: m.Error.Message})
	case t.head.State != job.RunPaused && st.Until > 0 && st.Until <= t.clock && eventTime(m.Payload) > st.Until:
		t.due(s, st)
	default:
		t.completed(s, t.edit(s), m.Payload)
	}
}

// eventTime returns the timestamp of an event, or zero if it has none.
func eventTime(event job.JSON) (at job.Time) {
	raw, _ := fieldOf(event, "time")
	text, _ := textOf(raw)
	if at.UnmarshalText([]byte(text)) != nil {
		return 0
	}
	return at
}

// signalled delivers a signal to the first step that waits for it, or stores it. The API enforces
// job.MaxRunSignals. Signals that were already in the inbox have been acknowledged, so they are
// stored even beyond that limit.
func (t *turn) signalled(m *job.RunMessage) {
	if t.head.State.Ended() {
		return
	}
	for _, s := range t.d.steps {
		if a, ok := s.do.(*waits); ok && a.signal == m.Name && t.waiting(s) && (m.Step == "" || m.Step == s.id) {
			t.completed(s, t.edit(s), orNull(m.Payload))
			return
		}
	}
	t.head.Signals = append(slices.Clip(t.head.Signals), job.Signal{Name: m.Name, Payload: m.Payload, At: m.At, By: m.By})
}

// voted takes an answer to an approval.
func (t *turn) voted(m *job.RunMessage) {
	s := t.asked(m.Step)
	if s == nil {
		return
	}
	a := s.do.(*approves)
	st := t.stands[s.index]
	if a.refuses(st, m) != nil {
		return
	}
	if a.form != nil && m.Approve {
		m = new(*m)
		m.Payload = a.form.fill(a.filled(m))
	}
	st = t.edit(s)
	if why := t.tooLarge(s, m.Payload, len(m.Payload)); why != nil { // Definition.Vote misses concurrent answers
		t.end(s, st, job.StepFailed, why)
		return
	}
	st.Votes = append(slices.Clip(st.Votes), job.Vote{By: m.By, At: m.At, Approve: m.Approve, Reason: m.Text, Form: m.Payload})
	if !m.Approve {
		t.end(s, st, job.StepFailed, &job.RunError{Step: s.id, Kind: "rejected", Message: "it was rejected" + by(m.By, m.Text)})
		return
	}
	if len(st.Votes) >= a.Count {
		t.completed(s, st, answers(st.Votes))
	}
}

func by(name, reason string) (text string) {
	if name != "" {
		text = " by " + name
	}
	if reason != "" {
		text += ": " + clipped(reason)
	}
	return text
}

// answers is the output of an approval: who has approved, and what the last one has filled in.
func answers(votes []job.Vote) job.JSON {
	var out struct {
		By     []string `json:"by"`
		Reason string   `json:"reason"`
		Form   job.JSON `json:"form"`
	}
	out.By = []string{}
	for i := range votes {
		out.By = append(out.By, votes[i].By)
		out.Reason = orWords(votes[i].Reason, out.Reason)
		if votes[i].Form != nil {
			out.Form = votes[i].Form
		}
	}
	raw, err := json.Marshal(out)
	if err != nil {
		return job.JSON("null")
	}
	return raw
}

// asked returns the approval that waits: the named one, or the only one.
func (v *view) asked(id string) (found *step) {
	for _, s := range v.d.steps {
		st := v.stands[s.index]
		if _, ok := s.do.(*approves); !ok || st == nil || st.State != job.StepWaiting || id != "" && s.id != id {
			continue
		}
		if found != nil {
			return nil
		}
		found = s
	}
	return found
}

// refuses says why an answer doesn't count; nil means that it does.
func (a *approves) refuses(st *job.RunStep, m *job.RunMessage) *job.Error {
	if len(a.By) > 0 && !slices.Contains(a.By, m.By) {
		return job.Errorf(job.Forbidden, "not_asked", "%s is not among those who are asked", orWords(m.By, "somebody without a name"))
	}
	if slices.ContainsFunc(st.Votes, func(v job.Vote) bool { return v.By == m.By }) {
		return job.Errorf(job.Conflict, "already_answered", "%s has answered already", orWords(m.By, "somebody without a name"))
	}
	if a.form != nil && m.Approve {
		if faults := a.form.schema.Check(a.form.fill(a.filled(m))); len(faults) > 0 {
			return job.Errorf(job.Invalid, "invalid_form", "%s%s", describe(faults[0].Pointer, "the form "), faults[0].Detail)
		}
	}
	return nil
}

// filled is what was filled in; nothing is an empty form.
func (*approves) filled(m *job.RunMessage) job.JSON {
	if len(m.Payload) == 0 {
		return job.JSON("{}")
	}
	return m.Payload
}

// Vote returns why an answer to an approval can't be taken, nil when it can. The step may be left open when only one
// waits.
func (d *Definition) Vote(r *job.Run, m *job.RunMessage) *job.Error {
	v := viewOf(d, r, nil)
	s := v.asked(m.Step)
	if s == nil {
		return job.Errorf(job.Conflict, "not_waiting", "no such step of the run waits for an approval").WithHint("orrery run explain %d says for what it waits; name the step when it is more than one", r.ID)
	}
	// The form is stored twice: with the answer and in the step's output.
	if v.tooLarge(s, m.Payload, 2*len(m.Payload)) != nil {
		return job.Errorf(job.TooLarge, "run_too_large", "with this form the run would exceed its limit of %d MiB", job.MaxRunSize>>20).
			WithHint("send a smaller form; store large data elsewhere and pass a reference")
	}
	return s.do.(*approves).refuses(v.stands[s.index], m)
}

// Approval returns what a step asks for, nil when it is no approval.
func (d *Definition) Approval(step string) *Approval {
	if s := d.ids[step]; s != nil {
		if a, ok := s.do.(*approves); ok {
			return &a.Approval
		}
	}
	return nil
}
