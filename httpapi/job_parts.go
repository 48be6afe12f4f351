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

// jobPart is what can be read of a job alone, as the bytes that it is.
type jobPart struct {
	name, operation, doc string
	// of returns JSON or raw bytes; both are empty when the job has no such part.
	of func(j *job.Job) (job.JSON, []byte)
}

var jobParts = []jobPart{
	{"payload", "getJobPayload", "what the handler gets", func(j *job.Job) (job.JSON, []byte) { return j.Payload, j.PayloadBytes }},
	{"result", "getJobResult", "what the handler returned", func(j *job.Job) (job.JSON, []byte) { return j.Result, j.ResultBytes }},
	{"checkpoint", "getJobCheckpoint", "what an attempt has stored for the next one", func(j *job.Job) (job.JSON, []byte) { return nil, j.CheckpointData() }},
}

func (a *API) partRoutes() []route {
	var all []route
	for _, p := range jobParts {
		all = append(all, route{
			method: http.MethodGet, path: "/v1/jobs/{id}/" + p.name, id: p.operation, tag: "jobs", permission: access.View,
			summary: "Read the " + p.name + " of a job alone, all of it or a range",
			doc:     "The bytes are " + p.doc + ": JSON as it was written, or raw bytes without base64. Range has a part of them sent, with 206.",
			params: append([]param{
				{name: "Range", in: "header", kind: "string", doc: "Which bytes.", example: "bytes=0-1023"},
				unlessParam(),
			}, readParams()...),
			answers: []answer{
				{status: http.StatusOK, doc: "All of it.", media: map[string]string{typeJSON: "JSON.", typeBinary: "Raw bytes."}},
				{status: http.StatusPartialContent, doc: "What Range names.", media: map[string]string{typeJSON: "A part of JSON.", typeBinary: "Raw bytes."}},
				notModified(),
			},
			refusals: []int{http.StatusNotFound, http.StatusRequestedRangeNotSatisfiable},
			curl:     fmt.Sprintf("-r 0-1023 $ORRERY/v1/jobs/42/%s", p.name),
			handle:   func(w *response, r *http.Request, q *query) error { return a.getPart(w, r, q, &p) },
		})
	}
	return all
}

func (a *API) getPart(w *response, r *http.Request, q *query, p *jobPart) error {
	id, err := pathID(r)
	if err != nil {
		return err
	}
	if err := a.fresh(r.Context(), w, q, false); err != nil {
		return err
	}
	j, err := a.jobNow(r.Context(), w, id)
	if err == nil {
		j, err = a.holdJob(r.Context(), w, j)
	}
	if err != nil {
		return unknownJob(id, err)
	}
	text, raw := p.of(j)
	media, data := typeBinary, raw
	if len(text) > 0 {
		media, data = typeJSON, text
	}
	if _, err := accept(r, media); err != nil {
		return err
	}
	if len(data) == 0 {
		return job.Errorf(job.NotFound, "no_"+p.name, "job %d has no %s", id, p.name).WithHint("it is %s", j.State)
	}
	w.coversAtLeast(lastChange(j))
	h := w.Header()
	h.Set("Content-Type", media)
	h.Set("ETag", fmt.Sprintf(`"%08x"`, crc32.Checksum(data, castagnoli)))
	rc := http.NewResponseController(w.ResponseWriter)
	_ = rc.SetWriteDeadline(time.Now().Add(answerTime))
	defer func() { _ = rc.SetWriteDeadline(time.Time{}) }()
	to := &ranged{response: w}
	http.ServeContent(to, r, "", time.Time{}, bytes.NewReader(data))
	if to.refused {
		return &fault{
			public: job.Errorf(job.Invalid, "range_not_satisfiable", "the %s of job %d has %d bytes; Range names none of them", p.name, id, len(data)),
			status: http.StatusRequestedRangeNotSatisfiable,
		}
	}
	return nil
}

// ranged keeps back the text with which a range is refused: it becomes a problem.
type ranged struct {
	*response
	refused bool
}

// WriteHeader implements http.ResponseWriter.
func (w *ranged) WriteHeader(status int) {
	if w.refused = status == http.StatusRequestedRangeNotSatisfiable; !w.refused {
		w.response.WriteHeader(status)
	}
}

// Write implements http.ResponseWriter.
func (w *ranged) Write(b []byte) (int, error) {
	if w.refused {
		return len(b), nil
	}
	return w.response.Write(b)
}
