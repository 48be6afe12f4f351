package httpapi

import (
	"net/http"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/jsonscan"
)

var jobPatchFields = []string{"priority", "queue", "run_at", "delay", "payload", "payload_bytes"}

func (h *jobHandler) jobEditRoutes() []route {
	return []route{
		{
			method: http.MethodPatch, path: "/v1/jobs/{id}", operationID: "patchJob", tag: "jobs", permission: access.Submit,
			summary: "Change a job that waits",
			doc: "What is named is changed, at once: priority, queue, time, payload. A job that an agent has, or that has ended, is refused (409, wrong_state); " +
				"a dead letter gets another payload or queue when it is redriven. A job that was put into another queue keeps its age. " +
				"A new payload must match the schema of the job's type (400, invalid_payload). " +
				"An edit must not change a value by which the job is unique, or a key that was computed from an expression (400, key_changed).",
			params: []param{jobIfMatchParam(), requestIDParam()},
			body:   reflect.TypeFor[api.JobPatch](), bodyTypes: []string{mediaMergePatch, mediaJSON},
			responses:     []responseSpec{{status: http.StatusOK, doc: "The job as it is now.", body: reflect.TypeFor[job.Job]()}},
			errorStatuses: []int{http.StatusBadRequest, http.StatusNotFound, http.StatusConflict, http.StatusPreconditionFailed, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType},
			curl:          `-X PATCH $ORRERY/v1/jobs/42 --json '{"priority":9,"run_at":null}'`,
			handle:        h.patchJob,
		},
		{
			method: http.MethodDelete, path: "/v1/jobs/{id}", operationID: "deleteJob", tag: "jobs", permission: access.Operate,
			summary:   "Remove a job that has ended",
			doc:       "With its attempts, its log and its idempotency key.",
			params:    []param{requestIDParam()},
			responses: []responseSpec{{status: http.StatusNoContent, doc: "It is gone."}}, errorStatuses: []int{http.StatusNotFound, http.StatusConflict},
			curl:   `-X DELETE $ORRERY/v1/jobs/42`,
			handle: h.deleteJob,
		},
	}
}

// decodeJobPatch reads the object at p. null for the time means at once; the others have none.
func decodeJobPatch(d *decoder, p fieldPath, raw []byte) (c job.Change) {
	faults := len(d.fieldErrors)
	d.object(p, raw, jobPatchFields, func(n int, value []byte) {
		at := fieldAt(p.String(), jobPatchFields[n])
		switch jobPatchFields[n] {
		case "priority":
			c.Priority = new(int(d.integer(at, value, 0, job.MaxPriority)))
		case "queue":
			if c.Queue = d.string(at, value); c.Queue == "" && value[0] == '"' {
				d.fail("invalid_value", at, "is empty")
			}
		case "run_at":
			c.RunAt = d.timestamp(at, value)
		case "delay":
			if c.Delay = d.duration(at, value, true); c.Delay == 0 {
				c.RunAt = distantPast
			}
		case "payload":
			c.Payload = append(job.JSON(nil), value...)
		case "payload_bytes":
			c.PayloadBytes = d.base64(at, value)
		}
	})
	if len(d.fieldErrors) > faults {
		return c
	}
	for key, value := range jsonscan.Members(jsonscan.Trim(raw)) {
		name, _ := jsonscan.Unquote(key)
		switch {
		case !isNull(value):
		case name == "run_at" || name == "delay":
			c.RunAt = distantPast
		default:
			d.fail("invalid_value", fieldAt(p.String(), name), "can't be taken away: give another value")
		}
	}
	for _, e := range c.Validate() {
		d.addError("invalid_value", job.FieldError{Pointer: p.String() + e.Pointer, Detail: e.Detail})
	}
	return c
}

// distantPast is a time that has passed by every clock.
const distantPast job.Time = 1

func (h *jobHandler) patchJob(w *response, r *http.Request, _ *query) error {
	b, err := w.readJSON(r, maxSubmissionBody, mediaMergePatch, mediaJSON)
	if err != nil {
		return err
	}
	defer putBuffer(b)
	var d decoder
	c := decodeJobPatch(&d, fieldPath{}, b.Bytes())
	if err := d.err(); err != nil {
		return err
	}
	id, err := pathJobID(r)
	if err != nil {
		return err
	}
	// A job's type never changes, so the result still holds when the command is applied.
	j, err := h.backend.findJob(r.Context(), w, id)
	if err == nil {
		err = admitEdit(h.admitter.Edit(&c), j)
	}
	if err != nil && !h.backend.alreadyRecorded(w, r, 0, "") {
		return wrapJobNotFound(id, err)
	}
	return h.proposeJobAction(w, r, func(id job.ID, rev uint64) command.Command { return &command.SetJob{Job: id, Rev: rev, Set: c} })
}

func (h *jobHandler) deleteJob(w *response, r *http.Request, _ *query) error {
	id, err := pathJobID(r)
	if err != nil {
		return err
	}
	if err := w.requireEmptyBody(r); err != nil {
		return err
	}
	item, err := w.commandItem(r, &command.Delete{Jobs: []job.ID{id}})
	if err != nil {
		return err
	}
	// The command itself is for jobs of all namespaces. Whoever repeats the request finds
	// none any more, and gets the first answer.
	if _, err := h.backend.findJob(r.Context(), w, id); err != nil && !h.backend.alreadyRecorded(w, r, 0, "") {
		return wrapJobNotFound(id, err)
	}
	res, err := h.backend.proposeOne(r.Context(), w, item)
	if err != nil {
		return err
	}
	if res.Count == 0 {
		j, err := h.machine.Job(r.Context(), id)
		if err != nil {
			return wrapJobNotFound(id, err)
		}
		if j.State.Terminal() {
			return job.Errorf(job.Conflict, "awaited", "jobs wait for job %d to be run again, so it can't be deleted", id).
				WithHint("retry it, or cancel those that wait: GET /v1/jobs?state=scheduled lists them")
		}
		return job.WrongStateError(id, j.State, job.ActDelete).WithHint("cancel it first: POST /v1/jobs/%d/cancel", id)
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}
