package backend

import (
	"net/http"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// PauseRequest is a decoded pause or resume request.
type PauseRequest struct {
	Paused bool
	Reason string
	Until  job.Time // zero means indefinitely
}

// PauseHandler returns the handler for a pause route (paused is true) or a resume route (paused is
// false). The handler decodes the request and passes it to the serve callback.
func (b *Backend) PauseHandler(paused bool, serve func(*rest.Response, *http.Request, PauseRequest) error) rest.HandlerFunc {
	return func(response *rest.Response, r *http.Request, _ *rest.Query) error {
		p, err := b.ReadPauseRequest(response, r, paused)
		if err != nil {
			return err
		}
		return serve(response, r, p)
	}
}

// ReadPauseRequest decodes the body of a pause or resume request. If paused is false, the request
// is a resume request, and the body must be empty. For a pause request, the body is optional.
//
// A pause whose end time is in the past is rejected, unless the request is a retry of one that the
// cluster has already recorded. Such a retry is accepted so that the client gets the original
// result.
func (b *Backend) ReadPauseRequest(response *rest.Response, r *http.Request, paused bool) (request PauseRequest, err error) {
	if !paused {
		return request, response.RequireEmptyBody(r)
	}
	request.Paused = true
	now, inPast := b.machine.Now(), false
	setUntil := func(d *rest.Decoder, p rest.FieldPath, until job.Time) {
		if request.Until != 0 {
			d.AddErrorf("invalid_value", p, "is ambiguous; specify either until or for, not both")
		}
		request.Until = until
	}
	err = response.DecodeBody(r, rest.MaxSmallBodyBytes, true, rest.Fields{
		rest.ReasonField(&request.Reason),
		rest.FuncField("until", func(d *rest.Decoder, p rest.FieldPath, value []byte) {
			setUntil(d, p, d.Timestamp(p, value))
			inPast = request.Until != 0 && request.Until <= now
		}),
		rest.FuncField("for", func(d *rest.Decoder, p rest.FieldPath, value []byte) {
			setUntil(d, p, now.Add(d.Duration(p, value, false)))
		}),
	})
	if err != nil || !inPast {
		return request, err
	}
	_, resent, err := b.RecordedResult(response, r, 0)
	if err == nil && !resent {
		err = rest.InvalidField("invalid_value", "/until", "is in the past")
	}
	return request, err
}
