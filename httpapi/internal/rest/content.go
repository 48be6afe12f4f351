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
func (x *Exchange) ServeContent(content io.ReadSeeker, description string, size int64) error {
	if err := x.CheckNotRevoked(); err != nil {
		return err
	}
	to := &rangeErrorInterceptor{Exchange: x}
	http.ServeContent(to, x.Request, "", time.Time{}, content)
	if to.rangeUnsatisfiable {
		return WithStatus(http.StatusRequestedRangeNotSatisfiable, job.Errorf(job.Invalid, "range_not_satisfiable", "the requested range is outside %s, which is %d bytes long", description, size))
	}
	return nil
}

// rangeErrorInterceptor suppresses the plain-text 416 response of http.ServeContent, so that the
// handler can send a problem response instead.
type rangeErrorInterceptor struct {
	*Exchange
	rangeUnsatisfiable bool
}

// WriteHeader implements http.ResponseWriter.
func (w *rangeErrorInterceptor) WriteHeader(status int) {
	w.rangeUnsatisfiable = status == http.StatusRequestedRangeNotSatisfiable
	if !w.rangeUnsatisfiable {
		w.Exchange.WriteHeader(status)
	}
}

// Write implements http.ResponseWriter.
func (w *rangeErrorInterceptor) Write(b []byte) (int, error) {
	if w.rangeUnsatisfiable {
		return len(b), nil
	}
	return w.Exchange.Write(b)
}
