package backend

import (
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// PauseRequest is the decoded body of a pause request.
type PauseRequest struct {
	Reason string
	Until  job.Time // zero is never
}

// ReadPause decodes the optional body of a pause request. It rejects an end time in the past, unless
// the request is a repetition of one that was recorded.
func (b *Backend) ReadPause(w *rest.Response, r *http.Request) (x PauseRequest, err error) {
	now, late := job.TimeOf(time.Now()), false
	err = w.DecodeBody(r, rest.MaxSmallBody, true, []string{"reason", "until", "for"}, func(d *rest.Decoder, p rest.FieldPath, name string, value []byte) {
		before := x.Until
		switch name {
		case "reason":
			x.Reason = rest.DecodeReason(d, p, value)
			return
		case "until":
			x.Until = d.Timestamp(p, value)
			late = x.Until != 0 && x.Until <= now
		case "for":
			x.Until = now.Add(d.Duration(p, value, false))
		}
		if before != 0 {
			d.Fail("invalid_value", p, "can't stand beside the other: give until or for, not both")
		}
	})
	if err == nil && late && !b.AlreadyRecorded(w, r, 0, "") {
		err = rest.InvalidField("invalid_value", "/until", "is in the past")
	}
	return x, err
}
