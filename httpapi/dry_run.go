package httpapi

import (
	"context"
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
)

func (a *API) dryRunRoutes() []route {
	return []route{{
		method: http.MethodPost, path: "/v1/explain", operationID: "explainSubmission", tag: "jobs", permission: access.View,
		summary: "Say what would become of a submission",
		doc: "The body is that of POST /v1/jobs, and nothing is recorded. Any node answers, by what the leader knows at the moment. " +
			"A submission that would be refused is a success here: problem has all its faults.",
		params: append([]param{
			{name: "Idempotency-Key", in: "header", kind: "string", doc: "The same as the field idempotency_key."},
		}, consistencyParams()...),
		body:          typeOf[api.Submission](),
		responses:     []responseSpec{{status: http.StatusOK, doc: "In sentences.", body: typeOf[api.SubmissionDryRun]()}},
		errorStatuses: []int{http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType},
		curl:          `$ORRERY/v1/explain --json '{"type":"echo","payload":{"hello":"world"}}'`,
		handle:        a.explainSubmission,
	}}
}

func (a *API) explainSubmission(w *response, r *http.Request, q *query) error {
	if err := a.ensureFresh(r.Context(), w, q, false); err != nil {
		return err
	}
	b, err := a.readSubmissionBody(w, r)
	if err != nil {
		return err
	}
	defer a.buffers.put(b)
	now := job.TimeOf(time.Now())
	x, err := a.dryRunSubmission(r, w, b.Bytes(), now)
	if err != nil {
		p, ok := publicProblem(err)
		if !ok || p.Status >= http.StatusInternalServerError {
			return err
		}
		x = &api.SubmissionDryRun{Outcome: "refused", Reasons: []string{p.Detail}, Next: []string{}, Job: p.Job, Problem: p}
		if p.Hint != "" {
			x.Next = append(x.Next, p.Hint)
		}
	}
	return a.writeJSON(w, http.StatusOK, x)
}

// dryRunSubmission says what would become of a submission. The error is what it would be refused with.
func (a *API) dryRunSubmission(r *http.Request, w *response, body []byte, now job.Time) (*api.SubmissionDryRun, error) {
	s, err := parseSubmission(r, body)
	if err != nil {
		return nil, err
	}
	c, err := a.admitSingle(r.Context(), w, s, now)
	if err == nil {
		err = a.checkSupported(r.Context(), c)
	}
	if err == nil {
		err = a.checkRelatedJobs(command.Item{Namespace: w.namespace, Command: c})
	}
	if err != nil {
		return nil, err
	}
	p, err := a.machine.DryRunSubmit(r.Context(), w.namespace, c, now)
	if err != nil {
		return nil, err
	}
	x := &api.SubmissionDryRun{Outcome: "joins", Reasons: []string{}, Next: []string{}, Job: p.Existing}
	if p.Job != nil {
		a.dryRunNewJob(r.Context(), x, p.Job, now)
		return x, nil
	}
	if p.Joined != 0 {
		x.Joined = p.Joined
	}
	x.Reasons = append(x.Reasons, describeJoin(p.Existing, p.Joined))
	x.Next = append(x.Next, "GET /v1/jobs/"+p.Existing.String()+"/explain says where that one stands")
	return x, nil
}

// describeJoin says how a submission becomes a part of a job.
func describeJoin(id job.ID, how job.DedupOutcome) string {
	it := "job " + id.String()
	switch how {
	case job.DedupReturned:
		return it + " is the same, and would be the answer"
	case job.DedupReplaced:
		return it + " is the same, and would get what this submission says"
	case job.DedupDebounced:
		return it + " has the same key: it would get what this submission says, and be put off"
	case job.DedupCollected:
		return it + " collects submissions with the same key, and would get this payload, too"
	}
	return "the idempotency key was used before, with the same body: " + it + " would be the answer"
}

// dryRunNewJob is about a submission that would make a job of its own. It is explained as that
// job would be.
func (a *API) dryRunNewJob(ctx context.Context, x *api.SubmissionDryRun, j *job.Job, now job.Time) {
	spec := *j.Spec
	spec.Payload, spec.PayloadBytes = nil, nil
	x.Submission = &spec
	if j.State == job.Failed {
		x.Outcome = "fails"
		x.Reasons = append(x.Reasons, j.Error.Message)
		x.Next = append(x.Next, "depends_on.on_failure says what becomes of the job then: wait and go_on keep it from failing")
		return
	}
	why := &jobExplainer{Reasons: x.Reasons, Next: x.Next}
	outlook, err := a.scheduler.Foresee(ctx, j.Namespace, &spec)
	if x.Outcome = "waits"; j.State == job.Pending {
		why.explainWaiting(j, outlook.Reasons, err)
		if x.Agent = outlook.Agent; x.Agent != "" {
			x.Outcome, why.Reasons = "starts", []string{"agent " + x.Agent + " is free"}
			if outlook.Placed != "" {
				why.Reasons[0] += ", and " + outlook.Placed
			}
		}
	} else {
		a.explainJobState(ctx, why, j, now)
		for _, r := range outlook.Reasons {
			if r.IsPersistent() {
				why.addReason("as things are, it would not begin then either: %s", r.Text)
			}
		}
	}
	x.Stuck, x.Reasons, x.Next = why.Stuck, why.Reasons, why.Next
}
