package httpapi

import (
	"net/http"
	"strconv"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/textutil"
)

// pathID parses the path parameter id. In the error message, what describes the expected value,
// such as "a job's id".
func pathID(r *http.Request, what string) (job.ID, error) {
	text := r.PathValue("id")
	id, err := strconv.ParseInt(text, 10, 64)
	if err != nil || id <= 0 || text[0] == '+' {
		return 0, errInvalid("invalid_id", "%q is not %s; ids are whole numbers such as 42", textutil.Excerpt(text), what)
	}
	return job.ID(id), nil
}

// pathJobID parses the job ID in the path.
func pathJobID(r *http.Request) (job.ID, error) { return pathID(r, "a job's id") }

// pathName reads a name from the path.
func pathName(r *http.Request, param, what string) (string, error) {
	name := r.PathValue(param)
	if detail := job.ValidateName(name); detail != "" {
		return "", errInvalid("invalid_name", "%q is not the name of %s: it %s", textutil.Excerpt(name), what, detail)
	}
	return name, nil
}
