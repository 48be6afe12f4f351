package builtin

import (
	"context"
	"fmt"
	"net/http"
	"time"
)

// maxSuspectedRuns is the number of probes that may appear to run as jobs before timed probes stop.
const maxSuspectedRuns = 3

// pushWatch withholds probes from an endpoint that may be running them as jobs. The same responses can
// come from a maintenance page or a broken deployment, so it watches a sibling path for a change.
type pushWatch struct {
	// cause is nil unless the last probe may have run.
	cause         error
	suspectedRuns int
	errorPause    time.Duration
	nextProbeAt   time.Time // zero once timed probes have stopped

	// baseline predates the last probe, so that a change during that probe is noticed. The first probe
	// has none, which spares healthy endpoints the request.
	baseline *responseShape
	// changePause doubles with each change, because a response may flap.
	changePause  time.Duration
	nextChangeAt time.Time
}

// responseShape is the part of a response that is stable while the application does not change.
type responseShape struct {
	status    int // zero without a response
	mediaType string
	isPage    bool
}

// isCatchAll reports whether the handler appears to serve the sibling path too.
func (s *responseShape) isCatchAll() bool { return s != nil && s.status/100 == 2 && !s.isPage }

// admit returns nil if a probe may be sent.
func (w *pushWatch) admit(ctx context.Context, c *pushClient) error {
	if w.nextProbeAt.IsZero() && w.suspectedRuns == 0 { // no response has been ambiguous
		return nil
	}
	current := w.baseline
	isDue := w.cause == nil || !w.nextProbeAt.IsZero() && !time.Now().Before(w.nextProbeAt)
	acceptsChange := w.baseline != nil && !time.Now().Before(w.nextChangeAt)
	if (isDue || acceptsChange) && !w.baseline.isCatchAll() {
		current = siblingShape(ctx, c)
	}
	if !isDue {
		if !acceptsChange || *current == *w.baseline {
			return w.cause
		}
		w.changePause = max(w.changePause*2, time.Second)
		w.nextChangeAt = time.Now().Add(w.changePause)
	}
	w.baseline = current
	w.cause = nil
	return nil
}

func siblingShape(ctx context.Context, c *pushClient) *responseShape {
	ctx, cancel := context.WithTimeout(ctx, probeOverlapInterval)
	defer cancel()
	r := c.sibling().options(ctx)
	return &responseShape{status: r.status, mediaType: r.mediaType, isPage: r.isPage}
}

// record notes the response to an unrecognized probe. It returns an error if a handler may have sent r.
func (w *pushWatch) record(r *pushResponse) error {
	var plan string
	switch {
	case r.isUnreachable():
		return nil
	case r.isSuccess(), r.status == http.StatusFound, r.status == http.StatusSeeOther:
		w.suspectedRuns++
		w.nextProbeAt = time.Time{}
		plan = "probes have stopped"
		if w.suspectedRuns < maxSuspectedRuns {
			w.nextProbeAt = time.Now().Add(time.Duration(w.suspectedRuns*w.suspectedRuns) * 5 * time.Second)
			plan = fmt.Sprintf("probes stop after %d such responses", maxSuspectedRuns)
		}
	case r.status == http.StatusInternalServerError: // more likely an outage, or a crash before any work
		w.errorPause = min(max(w.errorPause*5/4, time.Second), 5*time.Minute)
		w.nextProbeAt = time.Now().Add(w.errorPause)
		plan = fmt.Sprintf("probes pause for %s", w.errorPause.Round(time.Second))
	default:
		return nil
	}
	if !w.baseline.isCatchAll() {
		plan += " unless the agent detects a change in the application"
	}
	w.cause = fmt.Errorf("%s, and may have treated the probe as a job, so %s; exempt the route from any login or maintenance page, %s, and restart the agent",
		r.describe(), plan, probeHint)
	return w.cause
}
