package outputapi

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// jobBlobRoute describes a route that returns the raw bytes of one part of a job.
type jobBlobRoute struct {
	pathSegment, operationID, doc string
	// contentOf returns the part of the job that this route serves, either as JSON or as raw bytes.
	// Both results are empty if the job does not have that part.
	contentOf func(j *model.Job) (job.JSON, []byte)
}

var jobBlobRoutes = []jobBlobRoute{
	{
		pathSegment: "payload",
		operationID: "getJobPayload",
		doc:         "the handler's input",
		contentOf:   func(j *model.Job) (job.JSON, []byte) { return j.Payload, j.PayloadBytes },
	},
	{
		pathSegment: "result",
		operationID: "getJobResult",
		doc:         "the handler's return value",
		contentOf:   func(j *model.Job) (job.JSON, []byte) { return j.Result, j.ResultBytes },
	},
	{
		pathSegment: "checkpoint",
		operationID: "getJobCheckpoint",
		doc:         "the data that an attempt saved for the next attempt",
		contentOf:   func(j *model.Job) (job.JSON, []byte) { return nil, j.CheckpointData() },
	},
}

func (h *Handler) blobRoutes() []rest.Route {
	var routes []rest.Route
	for _, route := range jobBlobRoutes {
		routes = append(routes, rest.Route{
			Pattern:     "GET /v1/jobs/{id}/" + route.pathSegment,
			OperationID: route.operationID,
			Permission:  access.View,
			Summary:     "Get a job's " + route.pathSegment,
			Description: "Returns " + route.doc +
				", either as the original JSON or as raw bytes without base64 encoding. Send a Range header to get part of it.",
			Params: []rest.Param{{
				Name:    "Range",
				In:      "header",
				Doc:     "The byte range to return.",
				Example: "bytes=0-1023",
			}},
			Cacheable: true,
			SuccessResponses: []rest.ResponseSpec{
				{
					Status:          http.StatusOK,
					Doc:             "The complete content.",
					DocsByMediaType: map[string]string{rest.MediaJSON: "JSON.", rest.MediaBinary: "Raw bytes."},
				},
				{
					Status:          http.StatusPartialContent,
					Doc:             "The requested range.",
					DocsByMediaType: map[string]string{rest.MediaJSON: "A fragment of the JSON.", rest.MediaBinary: "Raw bytes."},
				},
			},
			ErrorStatuses: []int{http.StatusPreconditionFailed, http.StatusRequestedRangeNotSatisfiable},
			CurlExample:   fmt.Sprintf("-r 0-1023 $ORRERY/v1/jobs/42/%s", route.pathSegment),
			Handler:       rest.Raw(func(x *rest.Exchange) error { return h.getBlob(x, &route) }),
		})
	}
	return routes
}

func (h *Handler) getBlob(x *rest.Exchange, route *jobBlobRoute) error {
	j, err := h.FindJob(x, x.ID)
	if err == nil {
		j, err = h.ReserveJobResponseMemory(x, j)
	}
	if err != nil {
		return err
	}

	if j.Trimmed {
		return errJobTrimmed(x.ID, route.pathSegment)
	}
	if j.ResultDiscarded && route.pathSegment == "result" {
		return job.Errorf(job.NotFound, job.ResultDiscardedCode, "job %d completed, but its result was discarded: %s",
			x.ID, j.Warning).
			WithHint("change the handler's return value; the job's work is done, so it needs no retry")
	}

	text, raw := route.contentOf(j)
	media, data := rest.MediaBinary, raw
	if len(text) > 0 {
		media, data = rest.MediaJSON, text
	}
	if _, err := x.Negotiate(media); err != nil {
		return err
	}
	if len(data) == 0 {
		return job.Errorf(job.NotFound, "no_"+route.pathSegment, "job %d has no %s", x.ID, route.pathSegment).
			WithHint("the job's state is %s", j.State)
	}

	x.RaiseIndexHeader(backend.JobLastChangeIndex(j))
	header := x.Header()
	header.Set("Content-Type", media)
	header.Set("ETag", fmt.Sprintf(`"%08x"`, crc32.Checksum(data, rest.ETagCRCTable)))

	rc := http.NewResponseController(x.ResponseWriter)
	_ = rc.SetWriteDeadline(time.Now().Add(rest.ResponseTimeout))
	defer func() { _ = rc.SetWriteDeadline(time.Time{}) }()
	return x.ServeContent(bytes.NewReader(data), fmt.Sprintf("the %s of job %d", route.pathSegment, x.ID), int64(len(data)))
}

func errJobTrimmed(id job.ID, part string) error {
	return job.Errorf(job.NotFound, "job_trimmed", "job %d completed, but its %s was removed to limit the size of the database", id, part).
		WithHint("to keep finished jobs longer, raise the retention_size setting")
}
