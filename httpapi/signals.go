package httpapi

import (
	"bytes"
	"net/http"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/jsonscan"
)

// signalPayloadSchema is what the OpenAPI document says of the body of a signal.
type signalPayloadSchema struct{}

// Schema implements huma.SchemaProvider.
func (signalPayloadSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Description: "Any JSON value, which the handler gets; null without a body.", Examples: []any{map[string]any{"by": "ann"}}}
}

func (a *API) signalRoutes() []route {
	return []route{{
		method: http.MethodPost, path: "/v1/jobs/{id}/signals/{name}", operationID: "signalJob", tag: "jobs", permission: access.Submit,
		summary: "Send a signal to a job",
		doc:     "The first step of the job that waits for a signal of this name gets the body, also when it begins to wait later.",
		params:  []param{jobIfMatchParam(), requestIDParam()},
		body:    typeOf[signalPayloadSchema](), bodyOptional: true,
		responses:     []responseSpec{{status: http.StatusOK, doc: "The job as it is now.", body: typeOf[job.Job]()}},
		errorStatuses: []int{http.StatusNotFound, http.StatusConflict, http.StatusPreconditionFailed, http.StatusUnsupportedMediaType},
		curl:          `-X POST $ORRERY/v1/jobs/42/signals/approved --json '{"by":"ann"}'`,
		handle:        a.signalJob,
	}}
}

func (a *API) signalJob(w *response, r *http.Request, _ *query) error {
	name, err := pathName(r, "name", "a signal")
	if err != nil {
		return err
	}
	payload, err := a.readSignal(w, r)
	if err != nil {
		return err
	}
	return a.proposeJobAction(w, r, func(id job.ID, rev uint64) command.Command {
		return &command.SignalJob{Job: id, Name: name, Payload: payload, Rev: rev}
	})
}

// readSignal reads a body that is what a signal says, null for none.
func (a *API) readSignal(w *response, r *http.Request) (job.JSON, error) {
	if r.ContentLength == 0 {
		return job.JSON("null"), nil
	}
	if _, err := checkContentType(r, mediaJSON); err != nil {
		return nil, err
	}
	b, err := a.readBody(w, r, job.MaxStepsSize)
	if err != nil {
		return nil, err
	}
	defer a.buffers.put(b)
	if f := checkJSON("the body", b.Bytes()); f != nil {
		return nil, f
	}
	payload := job.JSON(bytes.Clone(jsonscan.Trim(b.Bytes())))
	if payload.Depth() > job.MaxDepth {
		return nil, errInvalid("too_deep", "the body is nested more than %d levels deep", job.MaxDepth)
	}
	return payload, nil
}
