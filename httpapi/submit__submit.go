package httpapi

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
)

// submitJob answers POST /v1/jobs: the hot path.
func (h *submitHandler) submitJob(w *response, r *http.Request, q *query) error {
	wait, prefer := requestedWait(r, q)
	if err := q.err(); err != nil {
		return err
	}
	s, err := h.readSubmission(w, r)
	if err != nil {
		return err
	}
	submit, err := h.admitSingle(r.Context(), w, s, job.TimeOf(time.Now()))
	if err != nil && (submit == nil || !h.backend.alreadyRecorded(w, r, 0, submit.Spec.IdempotencyKey)) {
		return err
	}
	res, err := h.backend.proposeCommand(w, r, submit)
	if err != nil {
		return err
	}
	w.releaseBody()
	var j *job.Job
	if wait > 0 {
		j, err = h.backend.awaitJobEnd(r.Context(), w, res.Job, wait)
	} else {
		j, err = h.machine.Job(r.Context(), res.Job)
	}
	if err != nil {
		return wrapDeletedSince(&res, err)
	}
	header := w.Header()
	if prefer {
		w.confirmWait(wait)
	}
	location := w.namespacedURL("/v1/jobs/" + res.Job.String())
	code := http.StatusCreated
	if res.Existing {
		code = http.StatusOK
		header.Set("Content-Location", location)
		if res.Joined != 0 {
			header.Set(joinedHeader, res.Joined.String())
		}
	} else {
		header.Set("Location", location)
	}
	return h.backend.writeJob(r.Context(), w, code, j)
}

// readSubmission reads the body of POST /v1/jobs and the headers that belong to
// it. Nothing of what it returns is in the request's buffers.
func (h *submitHandler) readSubmission(w *response, r *http.Request) (*submission, error) {
	b, err := h.readSubmissionBody(w, r)
	if err != nil {
		return nil, err
	}
	defer putBuffer(b)
	return parseSubmission(r, b.Bytes())
}

// readSubmissionBody returns a buffer that is to be given back.
func (h *submitHandler) readSubmissionBody(w *response, r *http.Request) (*bytes.Buffer, error) {
	if _, err := negotiate(r, mediaJSON); err != nil {
		return nil, err
	}
	if _, err := checkContentType(r, mediaJSON); err != nil {
		return nil, err
	}
	return w.readBody(r, maxSubmissionBody)
}

// admitSingle makes the command of a submission that stands in no batch. With an error it
// may return the command as well, see API.knew.
func (h *submitHandler) admitSingle(ctx context.Context, w *response, s *submission, now job.Time) (*command.Submit, error) {
	c, err := h.admitSubmission(w, s, fieldPath{}, now)
	if err == nil {
		err = checkNoBatchItems(fieldPath{}, c)
	}
	if err == nil {
		err = h.resolveDependencies(ctx, w, fieldPath{}, c, nil)
	}
	return c, err
}

// admitSubmission admits the submission at p. It may return a command together with an error; see
// admission.Admitter.Job and API.knew.
func (h *submitHandler) admitSubmission(w *response, s *submission, p fieldPath, now job.Time) (*command.Submit, error) {
	t := s.template()
	c, rejection := h.admitter.WithBudget(w.workBudget).Job(w.namespace, &t, now)
	if c != nil && s.spec.IdempotencyKey != "" {
		c.BodyHash = s.hash()
	}
	return c, rejectionError(p, rejection)
}

// resolveDependencies looks for the jobs that a submission at p depends on. Those that have
// completed are noted in the command: that is final. states, if not nil, caches the lookups of
// one request, so that a large job is read once however many submissions depend on it.
func (h *submitHandler) resolveDependencies(ctx context.Context, w *response, p fieldPath, c *command.Submit, states map[job.ID]job.State) error {
	if c.Spec.DependsOn == nil {
		return nil
	}
	var wrong []job.FieldError
	for i, id := range c.Spec.DependsOn.Jobs {
		state, ok := states[id]
		if !ok {
			j, err := h.backend.findJob(ctx, w, id)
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
		return errInvalidFields("unknown_dependency", wrong[:min(len(wrong), maxFieldErrors)])
	}
	return nil
}

// checkNoBatchItems refuses places in a batch where there is no atomic one.
func checkNoBatchItems(p fieldPath, c *command.Submit) error {
	if d := c.Spec.DependsOn; d == nil || len(d.Items) == 0 {
		return nil
	}
	return errInvalidFields("invalid_value", []job.FieldError{{Pointer: p.String() + "/depends_on/items", Detail: "names places in an atomic batch, and this is none; give the ids of jobs that are there"}})
}
