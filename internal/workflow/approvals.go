package workflow

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/schema"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// handleVote records a vote on an approval step. It ends the step on a rejection, or once the step
// has enough approvals.
func (ev *evaluator) handleVote(m *model.RunMessage) {
	s := ev.waitingStepFor(m)
	if s == nil {
		return
	}
	approval, ok := s.handler.(*approvalStep)
	if !ok || approval.checkVote(ev.stepState(s), m, ev.validate) != nil {
		return
	}

	form := m.Payload
	if approval.formSchema != nil && m.Approve {
		form = approval.formWithDefaults(m.Payload)
	}
	// RouteVote checked each vote alone, so concurrent votes can still exceed the size limit together.
	if !ev.fitsInRow(form) {
		ev.failWait(s, job.StepFailed, "output_too_large", formTooLargeMessage)
		return
	}

	st := ev.mutableStep(s)
	st.Votes = append(slices.Clip(st.Votes), job.Vote{
		By:      m.By,
		At:      m.At,
		Approve: m.Approve,
		Reason:  m.Text,
		Form:    form,
	})

	if !m.Approve {
		ev.failWait(s, job.StepFailed, "rejected", "the approval was rejected"+describeActor(m.By, m.Text))
	} else if len(st.Votes) >= approval.Count {
		approval.grant(ev, s)
	}
}

// grant completes the approval step s.
func (a *approvalStep) grant(ev *evaluator, s *step) {
	ev.markApproved(s)
	ev.completeStep(s, a.outputJSON(ev.stepState(s).Votes))
}

func (ev *evaluator) markApproved(s *step) {
	ev.mutableStep(s).Approved = true
	ev.status.Flags |= model.ContainsApproval
}

// asksForApproval reports whether s is an approval step, or a loop that contains one.
func (s *step) asksForApproval() bool {
	if s.kind == "approval" {
		return true
	}
	body := s.loopBody()
	return body != nil && slices.ContainsFunc(body.steps, (*step).asksForApproval)
}

// requestID identifies the current request of the approval step s. It includes the start time, because
// a run that is restored from a backup repeats its attempt IDs.
func (v *runView) requestID(s *step) string {
	st := v.stepState(s)
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %d %d", v.run.ID, st.AttemptID, st.StartedAt))
	return hex.EncodeToString(sum[:6])
}

// approveAction returns the action that approves the current request of the approval step s.
func (v *runView) approveAction(s *step) job.Action {
	return job.ActionApproveRequest.On(v.run.ID).With("step", s.id).With("request", v.requestID(s))
}

// mayHaveAskedBefore reports whether an approval step of v may have made a request other than its current one.
// A vote that names no request could then be meant for the wrong one.
//
// The voter addressed the run "within", which is v or a run whose loop contains v. Each loop in between can
// cause another request, through another item, another attempt or a retry of its run.
func (v *runView) mayHaveAskedBefore(within job.ID) bool {
	if v.status.ApprovalReset || v.run.ID == within {
		return v.status.ApprovalReset
	}

	parent := v.parentView()
	if parent == nil || parent.status.Retries > 0 {
		return true
	}
	st := parent.stepState(v.def.enclosingLoopStep)
	hasOtherItems := st.Loop != nil && st.Loop.Total-st.Loop.UnstartedCount() > 1
	return hasOtherItems || st.StartCount > 1 || parent.mayHaveAskedBefore(within)
}

const formTooLargeMessage = "the form is larger than 256 KiB, or storing it would make the run exceed its size limit of 4 MiB"

// outputJSON returns the output of the step. The output has the names of all approvers, the most
// recent reason, and the most recently submitted form data. Without votes, the form has its defaults.
func (a *approvalStep) outputJSON(votes []job.Vote) job.JSON {
	var output struct {
		By     []string `json:"by"`
		Reason string   `json:"reason"`
		Form   job.JSON `json:"form"`
	}
	output.By = []string{}
	if a.formSchema != nil {
		output.Form = a.formWithDefaults(nil)
	}

	for i := range votes {
		output.By = append(output.By, votes[i].By)
		output.Reason = cmp.Or(votes[i].Reason, output.Reason)
		if votes[i].Form != nil {
			output.Form = votes[i].Form
		}
	}

	raw, _ := json.Marshal(output) // the form is valid JSON
	return orNull(raw)
}

func (a *approvalStep) formWithDefaults(form job.JSON) job.JSON {
	if len(form) == 0 {
		form = job.JSON("{}")
	}
	return a.formSchema.applyDefaults(form)
}

// checkVote returns an error if the voter is not an approver, has already voted or has sent an
// invalid form.
func (a *approvalStep) checkVote(
	st *model.RunStep, m *model.RunMessage, validate func(*schema.Schema, []byte) []schema.FieldError,
) *job.Error {
	if !sliceutil.Allows(a.By, m.By) {
		return job.Errorf(job.Forbidden, "not_an_approver", "%s is not an approver for this step", cmp.Or(m.By, "an anonymous user"))
	}
	if slices.ContainsFunc(st.Votes, func(v job.Vote) bool { return v.By == m.By }) {
		return job.Errorf(job.Conflict, "already_voted", "%s has already voted on this step", cmp.Or(m.By, "an anonymous user"))
	}

	if a.formSchema == nil || !m.Approve {
		return nil
	}
	problems := validate(a.formSchema.schema, a.formWithDefaults(m.Payload))
	if len(problems) == 0 {
		return nil
	}
	return job.Errorf(job.Invalid, "invalid_form", "%s%s", formatJSONPointer(problems[0].Pointer, "the form "), problems[0].Detail)
}

// maxListedIterations limits the number of iterations in the error for an ambiguous vote.
const maxListedIterations = 10

// RouteVote validates the vote m and returns the ID of the run that must receive it. That run is r
// itself, or the loop iteration of r in which the step m.Step is waiting. RouteVote also sets
// m.AttemptID, so that the vote cannot apply to a later request for approval.
//
// It returns an error if the vote is invalid, or if its request is no longer waiting. A vote may omit
// the ID of its request only if the step has made just one.
func (d *Definition) RouteVote(r *model.Run, env Env, m *model.RunMessage) (job.ID, *job.Error) {
	s := d.stepsByID[m.Step]
	var waiting []*runView
	if d.ApprovalSettings(m.Step) != nil {
		newRunView(d, r, env).eachRunOf(s.definition, func(v *runView) bool {
			// m.Name is the ID of the request that the voter saw, or "".
			if v.isWaiting(s) && (m.Name == "" || m.Name == v.requestID(s)) {
				waiting = append(waiting, v)
			}
			return len(waiting) <= maxListedIterations
		})
	}

	switch {
	case len(waiting) == 0 && m.Name != "":
		return 0, job.Errorf(job.Conflict, "no_pending_approval", "request %.40q is not waiting for approval; it may have been decided or replaced", m.Name).
			WithHint("review the current request with %s", job.ActionShowRun.On(r.ID).AsCommand())
	case len(waiting) == 0:
		return 0, job.Errorf(job.Conflict, "no_pending_approval", "the run has no matching step that is waiting for approval").
			WithHint("use %s to list the waiting steps", job.ActionExplainRun.On(r.ID).AsCommand())
	case len(waiting) > 1:
		return 0, ambiguousVoteError(s, waiting)
	case m.Name == "" && waiting[0].mayHaveAskedBefore(r.ID):
		return 0, job.Errorf(job.Conflict, "ambiguous_approval", "step %s may have asked for approval before, so the vote must name its request", s.id).
			WithHint("review the run again, and then approve %q with %s, or reject it with the same flags",
				waiting[0].stepState(s).Reason, waiting[0].approveAction(s).AsCommand())
	case !waiting[0].fitsInRow(m.Payload):
		return 0, job.Errorf(job.TooLarge, "run_too_large", formTooLargeMessage).
			WithHint("send a smaller form; store large data elsewhere and pass a reference")
	}

	st := waiting[0].stepState(s)
	m.AttemptID = st.AttemptID
	return waiting[0].run.ID, s.handler.(*approvalStep).checkVote(st, m, (*schema.Schema).Check) // checked by ApprovalSettings
}

func ambiguousVoteError(s *step, waiting []*runView) *job.Error {
	var choices []string
	for _, v := range sliceutil.First(waiting, maxListedIterations) {
		choices = append(choices, fmt.Sprintf("run %d (%s)", v.run.ID, sanitizeAndTruncate(v.stepState(s).Reason, 80)))
	}
	if len(waiting) > maxListedIterations {
		choices = append(choices, "and more")
	}
	return job.Errorf(job.Conflict, "ambiguous_approval", "step %s is waiting in several iterations of a loop: %s",
		s.id, strings.Join(choices, ", ")).
		WithHint("send the vote to one of them, as in %s", job.ActionApproveStep.On(waiting[0].run.ID).With("step", s.id).AsCommand())
}

// eachRunOf calls visit for each run that executes the definition d. If d is v's own definition, it
// calls visit for v. If d is a loop body, it calls visit for each running iteration of that loop under v.
// If visit returns false, eachRunOf stops and returns false.
func (v *runView) eachRunOf(d *Definition, visit func(*runView) bool) bool {
	if v.def == d {
		return visit(v)
	}
	loop := d.enclosingLoopStep
	return loop == nil || v.eachRunOf(loop.definition, func(parent *runView) bool {
		return parent.eachIteration(loop, visit)
	})
}

// ApprovalSettings returns the settings of an approval step, or nil if step is not the ID of an approval
// step.
func (d *Definition) ApprovalSettings(step string) *api.Approval {
	if s := d.stepsByID[step]; s != nil {
		if a, ok := s.handler.(*approvalStep); ok {
			return &a.Approval
		}
	}
	return nil
}
