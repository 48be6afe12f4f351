package httpapi

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/access"
)

// jobBlob is what can be read of a job alone, as the bytes that it is.
type jobBlob struct {
	name, operation, doc string
	// extract returns JSON or raw bytes; both are empty when the job has no such part.
	extract func(j *job.Job) (job.JSON, []byte)
}

var jobBlobs = []jobBlob{
	{"payload", "getJobPayload", "what the handler gets", func(j *job.Job) (job.JSON, []byte) { return j.Payload, j.PayloadBytes }},
	{"result", "getJobResult", "what the handler returned", func(j *job.Job) (job.JSON, []byte) { return j.Result, j.ResultBytes }},
	{"checkpoint", "getJobCheckpoint", "what an attempt has stored for the next one", func(j *job.Job) (job.JSON, []byte) { return nil, j.CheckpointData() }},
}

func (h *outputHandler) blobRoutes() []route {
	var all []route
	for _, p := range jobBlobs {
		all = append(all, route{
			method: http.MethodGet, path: "/v1/jobs/{id}/" + p.name, operationID: p.operation, tag: "jobs", permission: access.View,
			summary: "Read the " + p.name + " of a job alone, all of it or a range",
			doc:     "The bytes are " + p.doc + ": JSON as it was written, or raw bytes without base64. Range has a part of them sent, with 206.",
			params: append([]param{
				{name: "Range", in: "header", kind: "string", doc: "Which bytes.", example: "bytes=0-1023"},
				ifNoneMatchParam(),
			}, consistencyParams()...),
			responses: []responseSpec{
				{status: http.StatusOK, doc: "All of it.", media: map[string]string{mediaJSON: "JSON.", mediaBinary: "Raw bytes."}},
				{status: http.StatusPartialContent, doc: "What Range names.", media: map[string]string{mediaJSON: "A part of JSON.", mediaBinary: "Raw bytes."}},
				notModifiedResponse(),
			},
			errorStatuses: []int{http.StatusNotFound, http.StatusRequestedRangeNotSatisfiable},
			curl:          fmt.Sprintf("-r 0-1023 $ORRERY/v1/jobs/42/%s", p.name),
			handle:        func(w *response, r *http.Request, q *query) error { return h.getBlob(w, r, q, &p) },
		})
	}
	return all
}

func (h *outputHandler) getBlob(w *response, r *http.Request, q *query, p *jobBlob) error {
	id, err := pathJobID(r)
	if err != nil {
		return err
	}
	if err := h.backend.ensureFresh(r.Context(), w, q); err != nil {
		return err
	}
	j, err := h.backend.findJob(r.Context(), w, id)
	if err == nil {
		j, err = h.backend.reserveJobResponse(r.Context(), w, j)
	}
	if err != nil {
		return wrapJobNotFound(id, err)
	}
	text, raw := p.extract(j)
	media, data := mediaBinary, raw
	if len(text) > 0 {
		media, data = mediaJSON, text
	}
	if _, err := negotiate(r, media); err != nil {
		return err
	}
	if len(data) == 0 {
		return job.Errorf(job.NotFound, "no_"+p.name, "job %d has no %s", id, p.name).WithHint("it is %s", j.State)
	}
	w.raiseIndex(lastChangeIndex(j))
	header := w.Header()
	header.Set("Content-Type", media)
	header.Set("ETag", fmt.Sprintf(`"%08x"`, crc32.Checksum(data, castagnoli)))
	rc := http.NewResponseController(w.ResponseWriter)
	_ = rc.SetWriteDeadline(time.Now().Add(responseTimeout))
	defer func() { _ = rc.SetWriteDeadline(time.Time{}) }()
	to := &rangeWriter{response: w}
	http.ServeContent(to, r, "", time.Time{}, bytes.NewReader(data))
	if to.unsatisfiable {
		return &httpError{
			cause:  job.Errorf(job.Invalid, "range_not_satisfiable", "the %s of job %d has %d bytes; Range names none of them", p.name, id, len(data)),
			status: http.StatusRequestedRangeNotSatisfiable,
		}
	}
	return nil
}

// rangeWriter keeps back the text with which a range is refused: it becomes a problem.
type rangeWriter struct {
	*response
	unsatisfiable bool
}

// WriteHeader implements http.ResponseWriter.
func (w *rangeWriter) WriteHeader(status int) {
	if w.unsatisfiable = status == http.StatusRequestedRangeNotSatisfiable; !w.unsatisfiable {
		w.response.WriteHeader(status)
	}
}

// Write implements http.ResponseWriter.
func (w *rangeWriter) Write(b []byte) (int, error) {
	if w.unsatisfiable {
		return len(b), nil
	}
	return w.response.Write(b)
}
