package client

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/internal/shared/token"
	"github.com/orrery-io/orrery/internal/shared/trust"
	"github.com/orrery-io/orrery/sdk/go/internal/connection"
)

// DefaultAddr is the address that a node listens on by default: http://127.0.0.1:7700.
const DefaultAddr = connection.DefaultAddr

// Config holds the settings for a [Client]. All fields are optional.
//
// If Addr and Addrs are empty, the client uses the comma-separated addresses in ORRERY_ADDR, or else
// [DefaultAddr]. ORRERY_NAMESPACE, ORRERY_TOKEN_FILE (or else ORRERY_TOKEN), ORRERY_CA_FILE and
// ORRERY_INSECURE provide the defaults of their fields.
type Config struct {
	// Addr is the address of a node or load balancer, in the form http://host:port, https://host:port or host:port.
	// The default scheme is http.
	Addr string
	// Addrs lists additional nodes of the same cluster. The client tries Addr first and fails over
	// to these in order. It sends enqueues to the leader if the leader advertises one of these addresses.
	Addrs []string
	// Token, if not empty, is sent as a bearer token with every request.
	Token string
	// TokenFile is the path of a file whose first token is sent instead of Token. The file is read again
	// when it changes. If Token is empty, [New] must be able to read the file.
	TokenFile string
	// CAFile is the path of a PEM file with the CA certificates that are used to verify nodes over
	// HTTPS. It is read again when it changes. The default is the system's trusted roots.
	//
	// Pins lists the accepted public keys of nodes or CAs, in the "sha256/…" form that nodes log at
	// startup. If Pins is set without CAFile, only the pinned keys are trusted.
	//
	// Neither CAFile nor Pins can be combined with a custom client in the HTTP field.
	CAFile string
	Pins   []string
	// Namespace is the namespace that all requests apply to. The default is "default".
	Namespace string
	// Insecure allows the client to send Token over plain HTTP to other machines. By default, [New]
	// returns an error if Token is set and an http:// address refers to another machine.
	Insecure bool
	// IgnoreEnvironment prevents the address, namespace, token and TLS settings from defaulting to
	// environment variables. Set it for an embedded node or a second cluster.
	IgnoreEnvironment bool
	// HTTP is the HTTP client that sends the requests. If it is nil, [New] creates one. Do not set
	// the Timeout field of the http.Client, because that timeout would interrupt long polls and
	// streams. For uploads, its transport needs an ExpectContinueTimeout, as http.DefaultTransport has.
	HTTP *http.Client
	// Dial, if not nil, opens the connections to nodes, for example through a tunnel. It cannot be
	// combined with HTTP.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// EnqueueTimeout limits a request that submits jobs, starts runs or sends a signal, including all
	// its tries. The default is ORRERY_ENQUEUE_TIMEOUT, or else 5 seconds plus one second for each
	// full 256 KiB of the request. A bulk loader that should wait while the cluster is overloaded needs
	// a longer one.
	EnqueueTimeout time.Duration
	// Timeout limits any other request, including all its tries. The default is 30 seconds. For a long
	// poll or a call, its own time limit is added. For a stream, Timeout applies only until the response starts.
	Timeout time.Duration
	// UserAgent is the value of the User-Agent header. The default is "orrery-client".
	UserAgent string
	// OnThrottled, if not nil, is called before the client waits to repeat a request that got status
	// 429. It may be called concurrently.
	OnThrottled func(*Error)
	// OnStale is called with a node's address when a read may be stale or a wait is stalled, which
	// happens only if none of its nodes can catch up with a leader. It may be called concurrently. By
	// default, the client logs a warning with log/slog.
	OnStale func(addr string)
	// Tracer, if not nil, adds the jobs, runs and calls that the client starts to the caller's trace.
	Tracer Tracer
}

// Client is a client for the HTTP API of an Orrery cluster. Create one with [New]. A Client is safe
// for concurrent use. Reuse one Client where you can, because it shares connections between
// requests and combines concurrent submissions into one request.
//
// Its own methods submit jobs, wait for them and make remote calls. Its fields group the rest of the
// API by resource, as in c.Jobs.Get and c.Schedules.Put.
type Client struct {
	// Applications
	Jobs      *JobsService
	Schedules *SchedulesService
	Batches   *BatchesService
	Workflows *WorkflowsService
	Runs      *RunsService
	Events    *EventsService
	Artifacts *ArtifactsService

	// Job administration
	Queues      *QueuesService
	DeadLetters *DeadLettersService
	Types       *TypesService
	Limits      *LimitsService
	Operations  *OperationsService
	Resources   *ResourcesService

	// Agents
	Agents      *AgentsService
	Twins       *TwinsService
	Rollouts    *RolloutsService
	Enrollments *EnrollmentsService
	JoinTokens  *JoinTokensService

	// Monitoring
	Monitoring *MonitoringService
	Alerts     *AlertsService
	Channels   *ChannelsService

	// Security
	Auth        *AuthService
	Identities  *IdentitiesService
	Tokens      *TokensService
	WatchTokens *WatchTokensService
	Secrets     *SecretsService
	Audit       *AuditService

	// Cluster administration
	Namespaces *NamespacesService
	Settings   *SettingsService
	Cluster    *ClusterService

	nodeAddrs      []string
	tokens         *connection.TokenSource
	httpClient     *http.Client
	roundTrip      func(*http.Request) (*http.Response, error) // sends a request on a connection of httpClient
	requestTimeout time.Duration
	enqueueTimeout time.Duration
	userAgent      string
	onThrottled    func(*Error)
	onStale        func(addr string)
	loggedStale    atomic.Bool
	tracer         Tracer
	// usesEnvironment is set unless the configuration has IgnoreEnvironment.
	usesEnvironment bool
	// namespace is sent with every request, unless it is empty.
	namespace string
	// currentAddrIndex is the index in nodeAddrs of the node to try first. It advances on failover.
	currentAddrIndex atomic.Int64
	// connectionsClosedAt is when a silent request last caused the idle connections to be closed.
	connectionsClosedAt atomic.Pointer[time.Time]
	// silentSince maps an index in nodeAddrs to the time.Time of its first interrupted try since its last success.
	silentSince sync.Map
	// enqueueTimeoutGrows is set if enqueueTimeout is the default, which grows with a request's size.
	enqueueTimeoutGrows bool
	// enqueueSlots is a semaphore for the enqueue requests in flight.
	enqueueSlots chan struct{}
	// enqueueLatency is the time.Duration of the latest successful try of an enqueue.
	enqueueLatency atomic.Int64
	outage         outageDetector
	leader         leaderPreference
	// batcher combines concurrent calls to Submit into batch requests.
	batcher submitBatcher
}

// New returns a client for the given configuration, or an error if the configuration is invalid. It
// does not connect to the cluster.
func New(cfg Config) (*Client, error) {
	if cfg.Timeout < 0 || cfg.EnqueueTimeout < 0 {
		return nil, fmt.Errorf("the Timeout (%s) and EnqueueTimeout (%s) must not be negative; use zero for the default",
			cfg.Timeout, cfg.EnqueueTimeout)
	}

	// Check this before applying the environment, so that ORRERY_CA_FILE does not count as the caller's setting.
	configuresTLS := cfg.CAFile != "" || len(cfg.Pins) > 0
	cfg.applyEnvironment()

	addrs, err := baseURLs(cfg.Addrs)
	if err != nil {
		return nil, err
	}
	if strings.ContainsFunc(cfg.Token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return nil, fmt.Errorf("the token must contain only printable ASCII characters and no spaces")
	}
	enqueueTimeout, err := cfg.enqueueTimeout()
	if err != nil {
		return nil, err
	}
	tokens, err := cfg.tokenSource(addrs)
	if err != nil {
		return nil, err
	}

	c := &Client{
		nodeAddrs:           addrs,
		tokens:              tokens,
		requestTimeout:      cmp.Or(cfg.Timeout, 30*time.Second),
		enqueueTimeout:      cmp.Or(enqueueTimeout, 5*time.Second),
		enqueueTimeoutGrows: enqueueTimeout == 0,
		enqueueSlots:        make(chan struct{}, maxInflightEnqueues),
		userAgent:           cmp.Or(cfg.UserAgent, "orrery-client"),
		onThrottled:         cfg.OnThrottled,
		onStale:             cfg.OnStale,
		namespace:           cfg.Namespace,
		tracer:              cfg.Tracer,
		usesEnvironment:     !cfg.IgnoreEnvironment,
	}
	c.initServices()
	c.batcher.client = c
	if err := c.initHTTPClient(cfg, configuresTLS); err != nil {
		return nil, err
	}
	return c, nil
}

// tokenSource returns the source of the client's token. It fails if one of addrs would expose the token.
func (cfg Config) tokenSource(addrs []string) (_ *connection.TokenSource, err error) {
	if cfg.Token == "" && cfg.TokenFile != "" {
		cfg.Token, err = token.ReadFirstSecret(cfg.TokenFile)
		if err != nil {
			return nil, err
		}
	}

	if cfg.Token != "" && !cfg.Insecure {
		for _, addr := range addrs {
			if err := trust.RejectRemotePlaintext(addr); err != nil {
				return nil, err
			}
			if err := trust.RequireHTTPS(addr); err != nil && len(cfg.Pins) > 0 {
				return nil, err
			}
		}
	}
	return connection.NewTokenSource(cfg.Token, cfg.TokenFile), nil
}

// initHTTPClient sets httpClient and roundTrip. configuresTLS reports whether the caller set CAFile or Pins.
func (c *Client) initHTTPClient(cfg Config, configuresTLS bool) error {
	if cfg.HTTP != nil {
		if configuresTLS || cfg.Dial != nil {
			return fmt.Errorf("cannot combine CAFile, Pins or Dial with a custom HTTP client; configure its transport instead")
		}
		c.httpClient = withEnvelopes(trust.WithoutRedirects(cfg.HTTP))
		c.roundTrip = c.httpClient.Do
		return nil
	}

	transport, err := connection.NewTransport(cfg.transportSettings(), trust.Config{CAFile: cfg.CAFile, Pins: cfg.Pins})
	if err != nil {
		return err
	}
	usesTLS := slices.ContainsFunc(c.nodeAddrs, func(addr string) bool { return strings.HasPrefix(addr, "https://") })
	if configuresTLS && !usesTLS {
		slog.Warn("CAFile and Pins are ignored, because no address uses https://", "addrs", c.nodeAddrs)
	}

	c.httpClient = withEnvelopes(&http.Client{Transport: transport})
	c.roundTrip = c.httpClient.Transport.RoundTrip // Do would copy the headers for redirects, which are never followed
	return nil
}

// applyEnvironment adds Addr to Addrs, and fills in the defaults from the environment.
func (cfg *Config) applyEnvironment() {
	if cfg.Addr != "" {
		cfg.Addrs = append([]string{cfg.Addr}, cfg.Addrs...)
	}
	connection.ApplyEnvironment(connection.Settings{
		Addrs:             &cfg.Addrs,
		Namespace:         &cfg.Namespace,
		Token:             &cfg.Token,
		TokenFile:         &cfg.TokenFile,
		CAFile:            &cfg.CAFile,
		Insecure:          &cfg.Insecure,
		CustomTrust:       cfg.HTTP != nil || len(cfg.Pins) > 0,
		IgnoreEnvironment: cfg.IgnoreEnvironment,
	})
}

// enqueueTimeout returns zero if no timeout is configured.
func (cfg Config) enqueueTimeout() (time.Duration, error) {
	if cfg.EnqueueTimeout > 0 {
		return cfg.EnqueueTimeout, nil
	}

	text := os.Getenv("ORRERY_ENQUEUE_TIMEOUT")
	if text == "" {
		return 0, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return 0, fmt.Errorf("invalid ORRERY_ENQUEUE_TIMEOUT %q; use a positive duration such as 5s", text)
	}
	return d, nil
}

// Addrs returns the configured node addresses as normalized URLs, without duplicates.
func (c *Client) Addrs() []string { return slices.Clone(c.nodeAddrs) }

func (cfg Config) transportSettings() *http.Transport {
	if cfg.Dial == nil {
		cfg.Dial = (&net.Dialer{Timeout: 5 * time.Second, KeepAlive: 15 * time.Second}).DialContext
	}
	return &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         cfg.Dial,
		MaxIdleConns:        256,
		MaxIdleConnsPerHost: 128,
		IdleConnTimeout:     90 * time.Second,
		TLSHandshakeTimeout: 10 * time.Second,
		// Large buffers let a batch of submissions, or its response, fit in one system call.
		WriteBufferSize: 32 << 10,
		ReadBufferSize:  32 << 10,
		// For a request with "Expect: 100-continue", wait this long for the node's response
		// before sending the body. This lets the node reject a large upload before it starts.
		ExpectContinueTimeout: 2 * time.Second,
	}
}

// baseURLs normalizes addresses, and drops empty ones and duplicates. If none remains, it returns DefaultAddr.
func baseURLs(addrs []string) ([]string, error) {
	var urls []string
	for _, addr := range addrs {
		if addr == "" {
			continue
		}
		base, err := baseURL(addr)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(urls, base) {
			urls = append(urls, base)
		}
	}

	if len(urls) == 0 {
		return []string{DefaultAddr}, nil
	}
	return urls, nil
}

// baseURL normalizes a node address to the form scheme://host[:port][/prefix].
func baseURL(addr string) (string, error) {
	text := strings.TrimSpace(addr)
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}

	u, err := url.Parse(text)
	switch {
	// The first two cases may hold credentials, so their errors do not quote the address.
	case strings.Contains(text, "@"):
		return "", fmt.Errorf("a node address must not contain a username or password; use a token instead")
	case strings.ContainsAny(text, "?#"):
		return "", fmt.Errorf("a node address must not contain a query or fragment")
	case err != nil, u.Host == "", u.Hostname() == "":
		return "", fmt.Errorf("invalid node address %q; use an address such as %s", addr, DefaultAddr)
	case u.Scheme != "http" && u.Scheme != "https":
		return "", fmt.Errorf("invalid node address %q: the scheme must be http or https, not %q", addr, u.Scheme)
	}
	return u.Scheme + "://" + u.Host + strings.TrimRight(u.EscapedPath(), "/"), nil
}
