package rest

import (
	"io"
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// ServeContent writes content of the given size, and handles range and conditional requests. The
// caller must set the Content-Type header. If the range is not satisfiable, ServeContent returns an
// error that contains the description.
func (re *Response) ServeContent(r *http.Request, content io.ReadSeeker, description string, size int64) error {
	if err := re.CheckNotRevoked(); err != nil {
		return err
	}
	to := &rangeErrorInterceptor{Response: re}
	http.ServeContent(to, r, "", time.Time{}, content)
	if to.rangeUnsatisfiable {
		return &HTTPError{
			Cause:          job.Errorf(job.Invalid, "range_not_satisfiable", "the requested range is outside %s, which is %d bytes long", description, size),
			StatusOverride: http.StatusRequestedRangeNotSatisfiable,
		}
	}
	return nil
}

// rangeErrorInterceptor suppresses the plain-text 416 response of http.ServeContent, so that the
// handler can send a problem response instead.
type rangeErrorInterceptor struct {
	*Response
	rangeUnsatisfiable bool
}

// WriteHeader implements http.ResponseWriter.
func (w *rangeErrorInterceptor) WriteHeader(status int) {
	if w.rangeUnsatisfiable = status == http.StatusRequestedRangeNotSatisfiable; !w.rangeUnsatisfiable {
		w.Response.WriteHeader(status)
	}
}

// Write implements http.ResponseWriter.
func (w *rangeErrorInterceptor) Write(b []byte) (int, error) {
	if w.rangeUnsatisfiable {
		return len(b), nil
	}
	return w.Response.Write(b)
}
