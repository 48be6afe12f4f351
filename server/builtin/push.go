package builtin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/url"
	"regexp"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// PushConfig configures [RegisterPush].
type PushConfig struct {
	// URLs maps each job type, or pattern such as "email.*", to the HTTP or HTTPS URL of its endpoint.
	// A user name and password in a URL are sent with basic authentication.
	URLs map[string]string
	// KeyFile holds one signing key per line: "whsec_" followed by at least 24 bytes in base64. Every
	// key signs each request. A change to the file takes effect within a second.
	KeyFile string
	// HeaderFile holds one "Name: value" header per line, which every request carries. All URLs must
	// then have the same origin. A change to the file takes effect within a second.
	HeaderFile string
	// AllowUnsigned makes KeyFile optional. It is always optional for loopback URLs.
	AllowUnsigned bool
	// Log receives warnings about the configuration. It defaults to slog.Default().
	Log *slog.Logger
}

// defaultPushTimeout applies to a job without a timeout.
const defaultPushTimeout = time.Minute

// RegisterPush adds a handler for each type in cfg.URLs. The handler posts jobs and calls to the type's
// endpoint, signed in the Standard Webhooks format. See docs/guides/push.md for the request and responses.
//
// RegisterPush returns an error if a type, URL, key or header is invalid, if a required key is missing, or if a
// type already has a handler.
func RegisterPush(a *agent.Agent, cfg PushConfig) (err error) {
	cfg.Log = cmp.Or(cfg.Log, slog.Default())
	routes, err := cfg.routes()
	if err != nil {
		return err
	}
	credentials, err := newPushCredentials(&cfg)
	if err != nil {
		return err
	}
	if len(routes) > 0 && cfg.KeyFile == "" && !cfg.AllowUnsigned {
		cfg.Log.Warn("push requests are unsigned, so anyone who can reach the application's route can run jobs; set --push-key-file")
	}

	transport := newPushTransport()
	defer recoverDuplicateHandler(&err)
	for _, route := range routes {
		endpoint := &pushEndpoint{
			agent:  a,
			client: &pushClient{url: route.url, transport: transport, credentials: credentials},
		}
		endpoint.prober = &pushProber{client: endpoint.client}
		for _, jobType := range route.types {
			agent.Handle(a, jobType, endpoint.handleJob)
			a.MarkRemote(jobType, defaultPushTimeout)
		}
		endpoint.readiness = a.NewReadiness(endpoint.prober.probe, route.types...)
	}
	return nil
}

// pushRoute is a URL and the job types that share it.
type pushRoute struct {
	url   *url.URL
	types []string
}

// routes validates cfg.URLs and groups the types by URL.
func (cfg *PushConfig) routes() ([]pushRoute, error) {
	var routes []pushRoute
	for _, jobType := range slices.Sorted(maps.Keys(cfg.URLs)) {
		target, err := cfg.parseURL(jobType)
		if err != nil {
			return nil, err
		}

		i := slices.IndexFunc(routes, func(r pushRoute) bool { return r.url.String() == target.String() })
		if i >= 0 {
			routes[i].types = append(routes[i].types, jobType)
			continue
		}

		routes = append(routes, pushRoute{url: target, types: []string{jobType}})
		first := routes[0].url
		isSameOrigin := first.Host == target.Host && first.Scheme == target.Scheme
		if cfg.HeaderFile != "" && !isSameOrigin {
			return nil, fmt.Errorf("the header file would be sent to both %s://%s and %s://%s; run one agent for each",
				first.Scheme, first.Host, target.Scheme, target.Host)
		}
	}
	return routes, nil
}

// secondEndpoint matches a URL that is followed by another TYPE=URL pair.
var secondEndpoint = regexp.MustCompile(`,[^=&]+=https?://`)

// parseURL validates an entry of cfg.URLs. Its errors omit whatever may contain credentials.
func (cfg *PushConfig) parseURL(jobType string) (*url.URL, error) {
	if detail := job.ValidateTypePattern(jobType); detail != "" {
		return nil, fmt.Errorf("the job type before a URL %s", detail)
	}

	target, err := url.Parse(cfg.URLs[jobType])
	if err != nil || target.Hostname() == "" || !slices.Contains([]string{"http", "https"}, target.Scheme) {
		return nil, fmt.Errorf("the URL for %s must look like https://app.example.com/jobs", jobType)
	}
	if secondEndpoint.MatchString(cfg.URLs[jobType]) {
		return nil, fmt.Errorf("the URL for %s contains a second TYPE=URL after a comma; specify each type separately", jobType)
	}

	isLoopback := target.Hostname() == "localhost" || net.ParseIP(target.Hostname()).IsLoopback()
	if cfg.KeyFile == "" && !cfg.AllowUnsigned && !isLoopback {
		return nil, fmt.Errorf("requests to %s must be signed, but there is no key file", target.Host)
	}
	return target, nil
}

// pushEndpoint is the handler for the job types of one URL.
type pushEndpoint struct {
	agent     *agent.Agent
	client    *pushClient
	prober    *pushProber
	readiness *agent.Readiness
}

// handleJob posts a job to the endpoint. If the handler's result or error does not come back, the
// returned error distinguishes three cases:
//   - The handler certainly did not start (NotStarted). The job goes back without using an attempt.
//   - The handler may still be running (MayStillRun). The next attempt waits until the deadline.
//   - Otherwise, the attempt fails normally.
func (e *pushEndpoint) handleJob(ctx context.Context, j *agent.Job[[]byte]) (any, error) {
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(defaultPushTimeout)
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}

	body, err := encodeJob(ctx, j.RawJob, j.ID)
	if err != nil {
		return nil, err
	}

	err = e.prober.preflight(ctx, time.Until(deadline), j.IsCall())
	if ctx.Err() != nil {
		return nil, e.unsent(ctx)
	}
	if err != nil {
		return nil, e.readiness.NotStarted(err)
	}

	resp := e.prober.postJob(ctx, pushMessageID(e.agent, j.RawJob), body, j.RawJob)
	switch {
	case resp.final != nil:
		return resp.outcome()
	case resp.err != nil && ctx.Err() != nil:
		return nil, e.interrupted(ctx, resp, deadline)
	}
	return nil, e.unanswered(ctx, resp, deadline)
}

// unsent returns the error for a job whose context ended before its request was sent.
func (e *pushEndpoint) unsent(ctx context.Context) error {
	err := context.Cause(ctx)
	// If the agent is stopping, say that the job has not started. Otherwise the leader would get no result,
	// so it would count the attempt and hold the job.
	if errors.Is(err, agent.ErrStopped) {
		return e.readiness.NotStarted(err)
	}
	return err
}

// interrupted returns the error for a request whose connection the agent closed. The handler may not notice
// the closed connection, so it is assumed to run until the deadline.
func (e *pushEndpoint) interrupted(ctx context.Context, resp *pushResponse, deadline time.Time) error {
	if !resp.connected {
		return e.unsent(ctx)
	}

	err := context.Cause(ctx)
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, agent.ErrTimeout) {
		err = newHandlerError("timeout", "%s did not finish by the deadline; if the job needs longer, increase its timeout", resp.host)
		e.readiness.Doubt(err)
	}
	return agent.MayStillRun(err, deadline)
}

// unanswered returns the error for a request that ended without the handler's result or error.
func (e *pushEndpoint) unanswered(ctx context.Context, resp *pushResponse, deadline time.Time) error {
	failure := resp.failure()
	if !resp.connected {
		return e.readiness.NotStarted(failure)
	}

	e.readiness.Doubt(failure)
	switch {
	case resp.mayStillRun():
		return agent.MayStillRun(withRetryAfter(failure, resp.header), deadline)
	case e.prober.confirmsRejection(ctx, resp):
		return e.readiness.NotStarted(failure)
	}
	return withRetryAfter(failure, resp.header)
}
