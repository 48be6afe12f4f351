package httpapi

import (
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// pauseRequest is a decoded one.
type pauseRequest struct {
	reason string
	until  job.Time // zero is never
}

// readPause reads a body of that kind, which may be missing.
func (b *Backend) readPause(w *response, r *http.Request) (x pauseRequest, err error) {
	now, late := job.TimeOf(time.Now()), false
	err = w.decodeBody(r, maxSmallBody, true, []string{"reason", "until", "for"}, func(d *decoder, p fieldPath, name string, value []byte) {
		before := x.until
		switch name {
		case "reason":
			x.reason = decodeReason(d, p, value)
			return
		case "until":
			x.until = d.timestamp(p, value)
			late = x.until != 0 && x.until <= now
		case "for":
			x.until = now.Add(d.duration(p, value, false))
		}
		if before != 0 {
			d.fail("invalid_value", p, "can't stand beside the other: give until or for, not both")
		}
	})
	if err == nil && late && !b.alreadyRecorded(w, r, 0, "") {
		err = errInvalidFields("invalid_value", []job.FieldError{{Pointer: "/until", Detail: "is in the past"}})
	}
	return x, err
}
