package backend

import (
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// RepeatedPauseDoc describes a pause of something that is already paused.
const RepeatedPauseDoc = "If a pause is already in effect, the one that ends later remains. To shorten a pause, end it first."

// PauseRequest is a decoded pause or resume request.
type PauseRequest struct {
	Paused bool
	Reason string
	Until  job.Time // zero means indefinitely
}

// Pause returns the handler of a pause route.
func Pause[View any](b *Backend, set func(*rest.Exchange, PauseRequest) (*View, error)) rest.Handler {
	return rest.InOut(func(x *rest.Exchange, body rest.Body[api.PauseRequest]) (*View, error) {
		p, err := b.DecodePause(x, body.RawJSON)
		if err != nil {
			return nil, err
		}
		return set(x, p)
	})
}

// Resume returns the handler of a resume route.
func Resume[View any](set func(*rest.Exchange, PauseRequest) (*View, error)) rest.Handler {
	return rest.Out(func(x *rest.Exchange) (*View, error) { return set(x, PauseRequest{}) })
}

// DecodePause decodes the body of a pause request. It rejects an end time in the past, unless the cluster
// has already recorded the request, so that a retry gets the original result.
func (b *Backend) DecodePause(x *rest.Exchange, body rest.RawJSON, extra ...rest.Field) (PauseRequest, error) {
	pause := PauseRequest{Paused: true}
	now := b.Machine.Now()
	var length job.Duration
	fields := rest.Fields{rest.ReasonField(&pause.Reason), rest.TimeField("until", &pause.Until), rest.DurationField("for", &length)}
	err := body.Decode(append(fields, extra...))
	if err != nil {
		return pause, err
	}

	switch {
	case length != 0 && pause.Until != 0:
		err = rest.InvalidField("invalid_value", "/for", "is ambiguous; specify either until or for, not both")
	case length != 0:
		pause.Until = now.Add(length)
	case pause.Until != 0 && pause.Until <= now:
		_, err = b.ProposeChecked(x, 0, nil, rest.InvalidField("invalid_value", "/until", "is in the past"))
	}
	return pause, err
}
