package builtin

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
)

const (
	probeBody = `{"probe":true}`
	probeHint = `respond to the request ` + probeBody + ` with {"ready":true}`
	// probeOverlapInterval is the time after which a hanging probe is joined by another one.
	probeOverlapInterval = 3 * time.Second
	// The pause after a probe that may have run as a job quadruples within these bounds.
	minProbePause = 5 * time.Second
	maxProbePause = time.Hour
)

// pushProber checks the health of an endpoint without sending a job. It is safe for concurrent use,
// except that calls of probe must not overlap.
type pushProber struct {
	client *pushClient
	// openJobs counts the jobs and calls in flight.
	openJobs atomic.Int64
	liveness pushLiveness

	// Only probe uses the remaining fields.
	wasReady    bool
	pause       time.Duration
	pausedUntil time.Time
	pauseCause  error
}

// probe returns nil if the endpoint can receive jobs.
//
// Once an endpoint has been ready, it is known to recognize probes, so they can be sent freely. Until
// then, its route may ignore the body and do a job's work for every probe. After a probe that may have
// caused such work, probing pauses for increasingly long periods.
func (p *pushProber) probe(ctx context.Context) error {
	if p.wasReady {
		return probeError(p.postOverlapping(ctx))
	}
	if time.Now().Before(p.pausedUntil) {
		return p.pauseCause
	}

	resp := p.post(ctx)
	p.wasReady = resp.isReady()
	ignoredProbe := resp.isSuccess() && resp.object["ready"] == nil
	mayHaveRunAsJob := ignoredProbe || errors.Is(ctx.Err(), context.DeadlineExceeded)
	if p.wasReady || !mayHaveRunAsJob {
		return probeError(resp)
	}

	p.pause = min(max(4*p.pause, minProbePause), maxProbePause)
	p.pausedUntil = time.Now().Add(p.pause)
	p.pauseCause = fmt.Errorf("%w; the next probe is due at %s, or when you restart the agent",
		probeError(resp), p.pausedUntil.UTC().Format(time.RFC3339))
	return p.pauseCause
}

// postOverlapping sends a probe, and more at intervals until one gets a response. Earlier requests stay
// open, because a cold start looks the same as a lost request.
func (p *pushProber) postOverlapping(ctx context.Context) *pushResponse {
	var requests sync.WaitGroup
	defer requests.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	first := make(chan *pushResponse, 1)
	var once sync.Once
	for {
		requests.Go(func() {
			resp := p.post(ctx)
			once.Do(func() { first <- resp })
		})
		select {
		case resp := <-first:
			return resp
		case <-time.After(probeOverlapInterval):
		}
	}
}

// probeError returns nil if the response to a probe allows jobs to be sent.
func probeError(resp *pushResponse) error {
	switch {
	case resp.isReady():
		return nil
	case resp.isUnreachable():
		return errors.New(resp.describe())
	}
	return fmt.Errorf("%s; %s", resp.describe(), probeAdvice(resp.status))
}

func probeAdvice(status int) string {
	switch status {
	case http.StatusUnauthorized, http.StatusForbidden:
		return "check the signing key, the headers and any CSRF protection"
	case http.StatusNotFound, http.StatusMethodNotAllowed:
		return "check that the URL has a POST route"
	case 419, http.StatusUnprocessableEntity: // the CSRF errors of Laravel and Rails
		return "exempt the route from CSRF protection, and " + probeHint
	}
	if status/100 == 3 {
		return "redirects are not followed, so use the final URL and exempt it from any login"
	}
	return "the endpoint must " + probeHint
}

// post sends a probe, and records whether the endpoint is ready.
func (p *pushProber) post(ctx context.Context) *pushResponse {
	sentAt := time.Now()
	resp := p.client.post(ctx, "probe_"+rand.Text(), []byte(probeBody), nil)
	if ctx.Err() == nil { // an abandoned probe shows nothing
		p.liveness.record(sentAt, resp.isReady())
	}
	return resp
}

// postJob sends a job or call, and records what its response shows about the endpoint.
func (p *pushProber) postJob(ctx context.Context, id string, body []byte, j *agent.RawJob) *pushResponse {
	p.openJobs.Add(1)
	defer p.openJobs.Add(-1)

	sentAt := time.Now()
	resp := p.client.post(ctx, id, body, j)
	resp.acceptLooseResult()
	p.liveness.record(sentAt, resp.hasResult())
	return resp
}

// confirmsRejection reports whether a job was rejected before it reached its handler. The status alone
// cannot show that, because a handler may also return 404. confirmsRejection therefore sends a probe. If
// the probe is rejected in the same way, the rejection does not depend on the job.
func (p *pushProber) confirmsRejection(ctx context.Context, resp *pushResponse) bool {
	isRejection := resp.status/100 == 3 || resp.status/100 == 4
	return isRejection && p.post(ctx).describe() == resp.describe()
}
