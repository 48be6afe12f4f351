package httpapi

import (
	"bytes"
	"errors"
	"net/http"
	"reflect"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/scheduler/runs"
)

// runMessageTimeout is how long a request waits until the leader has decided what follows from what it told a
// run. That takes milliseconds; when nobody leads the answer is the run as it was.
const runMessageTimeout = 2 * time.Second

func (h *runHandler) runControlRoutes() []route {
	refusals := []int{http.StatusNotFound, http.StatusConflict, http.StatusUnsupportedMediaType}
	one := func(word job.RunMessageKind, path, id, summary, doc, curl string) route {
		return route{
			method: http.MethodPost, path: "/v1/runs/{id}/" + path, operationID: id, tag: "runs", permission: access.Submit,
			summary: summary, doc: doc, params: []param{requestIDParam()}, body: reflect.TypeFor[api.ReasonRequest](), bodyOptional: true,
			responses: runResponses(), errorStatuses: refusals, curl: curl,
			handle: func(w *response, r *http.Request, _ *query) error {
				reason, err := w.readReason(r)
				if err != nil {
					return err
				}
				return h.sendRunMessage(w, r, &job.RunMessage{Kind: word, Text: reason})
			},
		}
	}
	return []route{
		one(job.RunPause, "pause", "pauseRun", "Pause a run", "It begins no steps until it is resumed; what runs goes on. Times that pass meanwhile count from then.",
			`$ORRERY/v1/runs/42/pause --json '{"reason":"wrong night"}'`),
		one(job.RunResume, "resume", "resumeRun", "Resume a run that is paused", "", `-X POST $ORRERY/v1/runs/42/resume`),
		one(job.RunCancel, "cancel", "cancelRun", "Cancel a run", "What it has begun is asked to stop. Then it undoes what it did, if its definition says so, and does what is to be done finally.",
			`$ORRERY/v1/runs/42/cancel --json '{"reason":"wrong version"}'`),
		{
			method: http.MethodPost, path: "/v1/runs/{id}/retry", operationID: "retryRun", tag: "runs", permission: access.Submit,
			summary: "Have a run go on where it failed",
			doc:     "Steps and items that have completed keep their results; only the others are done again. A descendant of a deleted run returns 404 parent_deleted.",
			params:  []param{requestIDParam()}, body: reflect.TypeFor[api.RetryRunRequest](), bodyOptional: true,
			responses: runResponses(), errorStatuses: refusals,
			curl:   `-X POST $ORRERY/v1/runs/42/retry`,
			handle: h.retryRun,
		},
		{
			method: http.MethodPost, path: "/v1/runs/{id}/signals/{name}", operationID: "signalRun", tag: "runs", permission: access.Submit,
			summary: "Send a signal to a run",
			doc:     "The first step that waits for a signal of this name gets the body, also when it begins to wait later.",
			params:  []param{requestIDParam()}, body: reflect.TypeFor[signalPayloadSchema](), bodyOptional: true,
			responses: runResponses(), errorStatuses: refusals,
			curl:   `-X POST $ORRERY/v1/runs/42/signals/ready --json '{"by":"ann"}'`,
			handle: h.signalRun,
		},
		h.voteRoute("approve", true, "Approve a step that waits for that"),
		h.voteRoute("reject", false, "Reject a step that waits for an approval"),
	}
}

func (h *runHandler) voteRoute(word string, yes bool, summary string) route {
	return route{
		method: http.MethodPost, path: "/v1/runs/{id}/steps/{step}/" + word, operationID: word + "Step", tag: "runs", permission: access.Submit,
		summary: summary, params: []param{requestIDParam()}, body: reflect.TypeFor[api.VoteRequest](), bodyOptional: true,
		responses: runResponses(), errorStatuses: []int{http.StatusForbidden, http.StatusNotFound, http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType},
		curl: `$ORRERY/v1/runs/42/steps/verify/` + word + ` --json '{"reason":"looks good"}'`,
		handle: func(w *response, r *http.Request, _ *query) error {
			m := &job.RunMessage{Kind: job.RunVote, Step: r.PathValue("step"), Approve: yes, By: w.principal.Name}
			err := w.decodeBody(r, maxSmallBody, true, []string{"reason", "form"}, func(d *decoder, p fieldPath, name string, value []byte) {
				if name == "reason" {
					m.Text = d.string(p, value)
				} else {
					m.Payload = bytes.Clone(value)
				}
			})
			if err != nil {
				return err
			}
			if m.Payload.Depth() > job.MaxDepth {
				return errInvalid("too_deep", "the form is nested more than %d levels deep", job.MaxDepth)
			}
			return h.sendRunMessage(w, r, m)
		},
	}
}

func (h *runHandler) retryRun(w *response, r *http.Request, _ *query) error {
	m := &job.RunMessage{Kind: job.RunRetry}
	err := w.decodeBody(r, maxSubmissionBody, true, []string{"input"}, func(_ *decoder, _ fieldPath, _ string, value []byte) { m.Payload = bytes.Clone(value) })
	if err != nil {
		return err
	}
	if m.Payload.Depth() > job.MaxDepth {
		return errInvalid("too_deep", "the input is nested more than %d levels deep", job.MaxDepth)
	}
	err = h.sendRunMessage(w, r, m)
	if wrong, ok := errors.AsType[*runs.InputError](err); ok {
		return errInvalidFields("invalid_input", prefixPointers(fieldAt("", "input"), wrong.Fields))
	}
	return err
}

func (h *runHandler) signalRun(w *response, r *http.Request, _ *query) error {
	name, err := pathName(r, "name", "a signal")
	if err != nil {
		return err
	}
	payload, err := w.readSignal(r)
	if err != nil {
		return err
	}
	return h.sendRunMessage(w, r, &job.RunMessage{Kind: job.RunSignal, Name: name, Payload: payload})
}

// sendRunMessage tells a run something that it can hear as it stands now, and answers with it once that was
// heard.
func (h *runHandler) sendRunMessage(w *response, r *http.Request, m *job.RunMessage) error {
	id, err := pathRunID(r)
	if err != nil {
		return err
	}
	run, err := h.findRun(r.Context(), w, id)
	if err != nil {
		return err
	}
	if h.definitions.CheckMessage(r.Context(), run, m) != nil {
		// This node may know less than whoever asks.
		if err := h.backend.catchUp(r.Context()); err != nil {
			return err
		}
		if run, err = h.findRun(r.Context(), w, id); err != nil {
			return err
		}
		if err := h.definitions.CheckMessage(r.Context(), run, m); err != nil {
			return err
		}
	}
	if _, err := h.backend.proposeCommand(w, r, &command.TellRun{Run: id, Message: *m}); err != nil {
		return err
	}
	run, err = awaitRow(r.Context(), h.backend, w, id, runMessageTimeout, false, h.machine.WorkflowRun, func(r *job.Run) (bool, error) { return len(r.Inbox) == 0, nil })
	if err != nil {
		return err
	}
	applied, _ := h.machine.Applied()
	w.raiseIndex(applied)
	return h.writeRun(w, r, http.StatusOK, run, false)
}
