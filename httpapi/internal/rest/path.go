package rest

import (
	"net/http"
	"strconv"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/textutil"
)

// ParsePathID parses the "id" path parameter. Pass a description such as "a job ID", which appears in
// the error message: "abc" is not a job ID.
func ParsePathID(r *http.Request, description string) (job.ID, error) {
	text := r.PathValue("id")
	id, err := strconv.ParseInt(text, 10, 64)
	if err != nil || id <= 0 || text[0] == '+' {
		return 0, BadRequest("invalid_id", "%q is not %s; IDs are positive integers such as 42", textutil.Excerpt(text), description)
	}
	return job.ID(id), nil
}

// PathJobID parses the job ID in the path.
func PathJobID(r *http.Request) (job.ID, error) { return ParsePathID(r, "a job ID") }

// ParsePathName returns the value of a path parameter, or an error if the value is not a valid name.
// Pass a description such as "a queue", which appears in the error message: "a b" is not a valid
// name for a queue.
func ParsePathName(r *http.Request, param, description string) (string, error) {
	name := r.PathValue(param)
	if detail := job.ValidateName(name); detail != "" {
		return "", BadRequest("invalid_name", "%q is not a valid name for %s: it %s", textutil.Excerpt(name), description, detail)
	}
	return name, nil
}

// WithPathParam returns a handler that parses a path parameter and passes its value to handle. If
// the parameter is invalid, the handler returns that error without calling handle.
func WithPathParam[T any](parse func(*http.Request) (T, error), handle func(*Response, *http.Request, *Query, T) error) HandlerFunc {
	return func(w *Response, r *http.Request, q *Query) error {
		v, err := parse(r)
		if err != nil {
			return err
		}
		return handle(w, r, q, v)
	}
}
