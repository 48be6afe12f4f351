package httpapi

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/schema"
)

// proposeTimeout bounds how long a request waits until its commands are recorded.
const proposeTimeout = 30 * time.Second

// propose records commands on behalf of a request and its sender.
func (a *API) propose(ctx context.Context, w *response, items ...command.Item) ([]command.Result, error) {
	for i := range items {
		items[i].Actor, items[i].Namespace = w.principal.Name, w.namespace
		if err := a.checkSupported(ctx, items[i].Command); err != nil {
			return nil, err
		}
	}
	if err := a.checkRelatedJobs(items...); err != nil {
		return nil, err
	}
	if size := a.startedRunBytes(items); size > unmeteredBodyBytes && !w.reserveBody(size) {
		return nil, errNoMemory
	}
	limit, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	results, err := a.node.Propose(limit, items...)
	if err != nil {
		if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			return nil, job.ErrOutcomeUnknown
		}
		return nil, err
	}
	return results, nil
}

// checkRelatedJobs applies the related_jobs limit to all submissions of a request together.
func (a *API) checkRelatedJobs(items ...command.Item) error {
	size := a.machine.RelatedBytes(items...)
	if size <= fsm.MaxRelatedBytes {
		return nil
	}
	return job.Errorf(job.TooLarge, "too_large", "the jobs that this request depends on, replaces or is collected into total %d bytes; the limit is %d", size, fsm.MaxRelatedBytes).
		WithHint("nothing was created, and only completed dependencies do not count; submit fewer jobs per request, or put the large jobs in a batch and use its callback instead of depends_on")
}

// checkSupported rejects a command that some nodes do not support yet, because an older leader would ignore
// its unknown fields.
func (a *API) checkSupported(ctx context.Context, c command.Command) error {
	supported := func() bool {
		version := a.machine.SchemaVersion()
		return version >= schema.Newest || command.Since(c) <= version
	}
	if supported() {
		return nil
	}
	// A new version takes effect with the next flush, which may follow the node's readiness.
	if err := a.machine.Flush(ctx); err != nil || supported() {
		return err
	}
	return command.ErrTooNew(c.Kind())
}

// proposeOne records one command, waits until this node has applied it, and says
// so in the answer's header.
func (a *API) proposeOne(ctx context.Context, w *response, item command.Item) (command.Result, error) {
	results, err := a.propose(ctx, w, item)
	if err != nil {
		return command.Result{}, err
	}
	res := results[0]
	if res.Replayed {
		w.markRepeated()
	}
	if err := res.Error(); err != nil {
		return res, err
	}
	if err := a.machine.WaitApplied(ctx, res.Index); err != nil {
		return res, err
	}
	w.setIndex(res.Index)
	return res, nil
}

func errInvalidHeader(name, detail string) error {
	return errInvalidFields("invalid_header", []job.FieldError{{Pointer: name, Detail: detail}})
}

// submitJob answers POST /v1/jobs: the hot path.
func (a *API) submitJob(w *response, r *http.Request, q *query) error {
	wait, prefer := preferredWait(r)
	if d := q.wait(); d > 0 {
		wait, prefer = d, false
	}
	if err := q.err(); err != nil {
		return err
	}
	s, err := a.readSubmission(w, r)
	if err != nil {
		return err
	}
	submit, err := a.admitSingle(r.Context(), w, s, job.TimeOf(time.Now()))
	if err != nil && (submit == nil || !a.alreadyRecorded(w, r, 0, submit.Spec.IdempotencyKey)) {
		return err
	}
	item, err := w.commandItem(r, submit)
	if err != nil {
		return err
	}
	res, err := a.proposeOne(r.Context(), w, item)
	if err != nil {
		return err
	}
	w.releaseBody()
	var j *job.Job
	if wait > 0 {
		j, err = a.awaitJobEnd(r.Context(), res.Job, wait)
	} else {
		j, err = a.machine.Job(r.Context(), res.Job)
	}
	if err != nil {
		return wrapDeletedSince(&res, err)
	}
	h := w.Header()
	if prefer {
		h.Set("Preference-Applied", "wait="+strconv.Itoa(int(wait/time.Second)))
	}
	location := w.namespacedURL("/v1/jobs/" + res.Job.String())
	code := http.StatusCreated
	if res.Existing {
		code = http.StatusOK
		h.Set("Content-Location", location)
		if res.Joined != 0 {
			h.Set(joinedHeader, res.Joined.String())
		}
	} else {
		h.Set("Location", location)
	}
	return a.writeJob(r.Context(), w, code, j)
}

// admitSingle makes the command of a submission that stands in no batch. With an error it
// may return the command as well, see API.knew.
func (a *API) admitSingle(ctx context.Context, w *response, s *submission, now job.Time) (*command.Submit, error) {
	c, err := a.admitSubmission(w, s, fieldPath{}, now)
	if err == nil {
		err = checkNoBatchItems(fieldPath{}, c)
	}
	if err == nil {
		err = a.resolveDependencies(ctx, w, fieldPath{}, c, nil)
	}
	return c, err
}

// readSubmission reads the body of POST /v1/jobs and the headers that belong to
// it. Nothing of what it returns is in the request's buffers.
func (a *API) readSubmission(w *response, r *http.Request) (*submission, error) {
	b, err := a.readSubmissionBody(w, r)
	if err != nil {
		return nil, err
	}
	defer a.buffers.put(b)
	return parseSubmission(r, b.Bytes())
}

// readSubmissionBody returns a buffer that is to be given back.
func (a *API) readSubmissionBody(w *response, r *http.Request) (*bytes.Buffer, error) {
	if _, err := negotiate(r, mediaJSON); err != nil {
		return nil, err
	}
	if _, err := checkContentType(r, mediaJSON); err != nil {
		return nil, err
	}
	return a.readBody(w, r, maxSubmissionBody)
}

// parseSubmission decodes a body, which it does not keep, with the headers that belong to it.
func parseSubmission(r *http.Request, body []byte) (*submission, error) {
	if f := checkJSON("the body", body); f != nil {
		return nil, f
	}
	s, err := decodeSubmission(fieldPath{}, body)
	if err != nil {
		return nil, err
	}
	if err := s.applyHeaders(r); err != nil {
		return nil, err
	}
	return s, nil
}

// applyHeaders takes over what may be given as a header instead of a field.
func (s *submission) applyHeaders(r *http.Request) error {
	if keys := r.Header.Values("Idempotency-Key"); len(keys) > 0 {
		// The draft standard wants quotes around the key; most leave them out.
		key := strings.TrimSpace(keys[0])
		if n := len(key); n >= 2 && key[0] == '"' && key[n-1] == '"' {
			key = key[1 : n-1]
		}
		switch {
		case len(keys) > 1 || key == "":
			return errInvalidHeader("Idempotency-Key", "must be there once, with one key")
		case s.spec.IdempotencyKey != "" && s.spec.IdempotencyKey != key:
			return errInvalidFields("idempotency_key_differs", []job.FieldError{
				{Pointer: "/idempotency_key", Detail: "differs from the header Idempotency-Key; give one of them, or the same"},
			})
		}
		s.spec.IdempotencyKey = key
	}
	if s.spec.Traceparent == "" {
		// One that is malformed is as if it were absent (W3C Trace Context 3.2.2).
		if tp := r.Header.Get("Traceparent"); validTraceparent(tp) {
			s.spec.Traceparent = tp
		}
	}
	return nil
}

// validTraceparent reports whether s is version-traceid-parentid-flags in
// hexadecimal.
func validTraceparent(s string) bool {
	if len(s) != 55 || s[2] != '-' || s[35] != '-' || s[52] != '-' {
		return false
	}
	for i, c := range []byte(s) {
		if i != 2 && i != 35 && i != 52 && (c < '0' || c > '9') && (c < 'a' || c > 'f') {
			return false
		}
	}
	return s[:2] != "ff"
}
