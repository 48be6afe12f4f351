package submitapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
)

// submitJob answers POST /v1/jobs: the hot path.
func (h *Handler) submitJob(w *rest.Response, r *http.Request, q *rest.Query) error {
	wait, prefer := rest.RequestedWait(r, q)
	if err := q.Err(); err != nil {
		return err
	}
	s, err := h.readSubmission(w, r)
	if err != nil {
		return err
	}
	submit, err := h.admitSingle(r.Context(), w, s, job.TimeOf(time.Now()))
	if err != nil && (submit == nil || !h.Backend.AlreadyRecorded(w, r, 0, submit.Spec.IdempotencyKey)) {
		return err
	}
	res, err := h.Backend.ProposeCommand(w, r, submit)
	if err != nil {
		return err
	}
	w.ReleaseBody()
	var j *job.Job
	if wait > 0 {
		j, err = h.Backend.AwaitJobEnd(r.Context(), w, res.Job, wait)
	} else {
		j, err = h.Machine.Job(r.Context(), res.Job)
	}
	if err != nil {
		return backend.WrapDeletedSince(&res, err)
	}
	header := w.Header()
	if prefer {
		w.ConfirmWait(wait)
	}
	location := w.NamespacedURL("/v1/jobs/" + res.Job.String())
	code := http.StatusCreated
	if res.Existing {
		code = http.StatusOK
		header.Set("Content-Location", location)
		if res.Joined != 0 {
			header.Set(JoinedHeader, res.Joined.String())
		}
	} else {
		header.Set("Location", location)
	}
	return h.Backend.WriteJob(r.Context(), w, code, j)
}

// readSubmission reads the body of POST /v1/jobs and the headers that belong to
// it. Nothing of what it returns is in the request's buffers.
func (h *Handler) readSubmission(w *rest.Response, r *http.Request) (*submission.Submission, error) {
	b, err := h.readSubmissionBody(w, r)
	if err != nil {
		return nil, err
	}
	defer rest.PutBuffer(b)
	return submission.FromRequest(r, b.Bytes())
}

// readSubmissionBody returns a buffer that is to be given back.
func (h *Handler) readSubmissionBody(w *rest.Response, r *http.Request) (*bytes.Buffer, error) {
	if _, err := rest.Negotiate(r, rest.MediaJSON); err != nil {
		return nil, err
	}
	if _, err := rest.CheckContentType(r, rest.MediaJSON); err != nil {
		return nil, err
	}
	return w.ReadBody(r, rest.MaxSubmissionBody)
}

// admitSingle makes the command of a submission that stands in no batch. With an error it
// may return the command as well, see API.knew.
func (h *Handler) admitSingle(ctx context.Context, w *rest.Response, s *submission.Submission, now job.Time) (*command.Submit, error) {
	c, err := h.AdmitSubmission(w, s, rest.FieldPath{}, now)
	if err == nil {
		err = checkNoBatchItems(rest.FieldPath{}, c)
	}
	if err == nil {
		err = h.ResolveDependencies(ctx, w, rest.FieldPath{}, c, nil)
	}
	return c, err
}

// AdmitSubmission admits the submission at p. It may return a command together with an error; see
// admission.Admitter.Job and API.knew.
func (h *Handler) AdmitSubmission(w *rest.Response, s *submission.Submission, p rest.FieldPath, now job.Time) (*command.Submit, error) {
	t := s.Template()
	c, rejection := h.Admitter.WithBudget(w.WorkBudget).Job(w.Namespace, &t, now)
	if c != nil && s.Spec.IdempotencyKey != "" {
		c.BodyHash = s.Hash()
	}
	return c, submission.RejectionError(p, rejection)
}

// ResolveDependencies looks for the jobs that a submission at p depends on. Those that have
// completed are noted in the command: that is final. states, if not nil, caches the lookups of
// one request, so that a large job is read once however many submissions depend on it.
func (h *Handler) ResolveDependencies(ctx context.Context, w *rest.Response, p rest.FieldPath, c *command.Submit, states map[job.ID]job.State) error {
	if c.Spec.DependsOn == nil {
		return nil
	}
	var wrong []job.FieldError
	for i, id := range c.Spec.DependsOn.Jobs {
		state, ok := states[id]
		if !ok {
			j, err := h.Backend.FindJob(ctx, w, id)
			if errors.Is(err, job.ErrJobNotFound) {
				pointer := p.String() + "/depends_on/jobs/" + strconv.Itoa(i)
				wrong = append(wrong, job.FieldError{Pointer: pointer, Detail: fmt.Sprintf("is %d, and there is no such job", id)})
				continue
			}
			if err != nil {
				return err
			}
			if state = j.State; states != nil {
				states[id] = state
			}
		}
		if state == job.Completed {
			c.CompletedDeps = append(c.CompletedDeps, id)
		}
	}
	if len(wrong) > 0 {
		return rest.InvalidFields("unknown_dependency", wrong[:min(len(wrong), rest.MaxFieldErrors)])
	}
	return nil
}

// checkNoBatchItems refuses places in a batch where there is no atomic one.
func checkNoBatchItems(p rest.FieldPath, c *command.Submit) error {
	if d := c.Spec.DependsOn; d == nil || len(d.Items) == 0 {
		return nil
	}
	return rest.InvalidFields("invalid_value", []job.FieldError{{Pointer: p.String() + "/depends_on/items", Detail: "names places in an atomic batch, and this is none; give the ids of jobs that are there"}})
}
