package rest

import (
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// ServeContent writes content of the given size, and handles range and conditional requests. The
// caller must set the Content-Type header. If the range is not satisfiable or a precondition fails,
// ServeContent returns an error that contains the description.
//
// A request for several ranges gets the whole content, because each of many small ranges could load
// a whole chunk of an artifact.
func (x *Exchange) ServeContent(content io.ReadSeeker, description string, size int64) error {
	if err := x.CheckNotRevoked(); err != nil {
		return err
	}
	if strings.Contains(x.Request.Header.Get("Range"), ",") {
		x.Request.Header.Del("Range")
	}

	interceptor := &errorInterceptor{Exchange: x}
	http.ServeContent(interceptor, x.Request, "", time.Time{}, content)

	switch interceptor.errorStatus {
	case http.StatusPreconditionFailed:
		cause := job.Errorf(job.Conflict, "precondition_failed", "%s does not match the ETag in If-Match", description)
		return PreconditionFailed(cause, 0)
	case http.StatusRequestedRangeNotSatisfiable:
		cause := job.Errorf(job.Invalid, "range_not_satisfiable", "the requested range is outside %s, which is %d bytes long",
			description, size)
		return WithStatus(interceptor.errorStatus, cause)
	}
	return nil
}

// errorInterceptor suppresses the 412 and 416 responses of http.ServeContent, so that the handler
// can send a problem response instead.
type errorInterceptor struct {
	*Exchange
	errorStatus int
}

// WriteHeader implements http.ResponseWriter.
func (w *errorInterceptor) WriteHeader(status int) {
	if status == http.StatusPreconditionFailed || status == http.StatusRequestedRangeNotSatisfiable {
		w.errorStatus = status
		return
	}
	w.Exchange.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (w *errorInterceptor) Write(b []byte) (int, error) {
	if w.errorStatus != 0 {
		return len(b), nil
	}
	return w.Exchange.Write(b)
}
