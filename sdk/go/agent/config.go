package agent

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/trust"
	"github.com/orrery-io/orrery/internal/shared/validate"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/internal/connection"
)

// Format is the encoding of the messages between an agent and a node.
type Format = wire.Format

// The values of [Config.Format].
const (
	// FormatMsgpack is MessagePack, the default.
	FormatMsgpack Format = wire.Msgpack
	// FormatJSON is slower, but readable when you debug a connection.
	FormatJSON Format = wire.JSON
)

// Config configures an [Agent]. All fields are optional.
type Config struct {
	// Addrs lists nodes or load balancers of the cluster, such as "http://10.0.0.1:7700" or
	// "https://orrery.example.com". The scheme defaults to http. The agent connects to one node at
	// a time. If all of Addrs fail, it tries the addresses that the nodes have advertised.
	//
	// If Addrs is empty, the agent uses the comma-separated addresses in ORRERY_ADDR, or else
	// http://127.0.0.1:7700. ORRERY_NAMESPACE, ORRERY_TOKEN_FILE, ORRERY_TOKEN,
	// ORRERY_CA_FILE and ORRERY_INSECURE provide the defaults of their fields.
	Addrs []string
	// Token is the bearer token that authenticates the agent.
	//
	// If the token is a join token ("orr_join_…"), the agent enrolls and then uses its own key. The
	// join token also provides the namespace, and the CA unless you set CAFile, Pins or HTTP.
	Token string
	// TokenFile is the path of a file that contains the bearer token. If TokenFile is set, the
	// agent uses the first token in the file, and Token only until the file is readable. The agent reads
	// the file again for each connection, so you can rotate the token without a restart.
	TokenFile string
	// KeyFile is the path of the file in which an agent with a join token keeps its own key. The agent
	// creates the file with mode 600. If you set KeyFile, you must also set ID.
	//
	// If KeyFile is empty, the key is kept only in memory, so the agent must enroll under a new ID
	// each time it starts.
	KeyFile string
	// CAFile is a PEM file with the certificate authorities (CAs) to trust for HTTPS. By default,
	// the agent trusts the system's CAs. The file is read again when it changes.
	//
	// Pins lists trusted public keys of nodes or CAs. Each entry has the form "sha256/…", as
	// printed in the nodes' logs. If you set Pins without CAFile, the agent trusts only the pinned
	// keys.
	//
	// If you set [Config.HTTP], leave CAFile and Pins empty.
	CAFile string
	Pins   []string
	// Insecure allows sending the token over plain HTTP to other machines.
	Insecure bool
	// IgnoreEnvironment prevents HealthAddr and the address, namespace, token and TLS settings from defaulting to
	// environment variables. Set it for an embedded node or a second cluster.
	IgnoreEnvironment bool

	// ID identifies the agent in the cluster. It defaults to the host name with a random suffix, which
	// suits rolling deployments. Set it to keep a twin, labels or an outbox across restarts.
	ID string
	// Process distinguishes this agent from another with the same ID, which waits until this one exits.
	// The default is random. Agents with equal values take over each other's jobs immediately, so set
	// it only if a lock already keeps them from running concurrently.
	Process string
	// Namespace is the namespace whose jobs the agent executes. It defaults to "default".
	Namespace string
	// Name is the agent's display name. It defaults to the host name. Without the operator role in the
	// whole namespace, the name is always the ID.
	Name string
	// Group is an optional name for addressing several agents together.
	Group string
	// Labels are key-value pairs that selectors can match, such as "gpu": "a100".
	Labels map[string]string
	// Queues lists the queues that the agent takes jobs from. By default, these are "default" and the
	// queues of the tasks passed to [Handle].
	Queues []string
	// Slots is the maximum number of jobs that run concurrently. It defaults to
	// runtime.GOMAXPROCS(0).
	Slots int
	// Resources are what jobs can ask for in addition to a slot, such as GPUs. An agent can have up to 16.
	Resources []Resource
	// Version is your program's version, for display. It is limited to 100 bytes.
	Version string
	// Versions maps job types to the versions of their handlers. Every job type in the map must
	// have a registered handler.
	//
	// A job can require a handler version, as in "email.send@>=2.1". The cluster also uses the
	// versions to flag agents whose handlers are outdated.
	Versions map[string]string
	// Pinned lists the job types whose jobs stay on the handler version that first saved their progress,
	// so that a deployment can change their steps. Each type must be in Versions. A pinned job waits
	// while no agent has its version.
	Pinned []string

	// Format is the encoding of messages: [FormatMsgpack] (the default) or [FormatJSON].
	Format Format
	// Outbox is a directory in which the agent stores undelivered results, so that they survive a
	// restart. Each agent needs its own directory. If you set Outbox, you must also set ID.
	//
	// If Outbox is empty, results are kept only in memory.
	Outbox string
	// DrainTimeout is how long a graceful shutdown waits for handlers to return and for their
	// results to be acknowledged. It defaults to 30 seconds. A negative value disables the wait.
	DrainTimeout time.Duration
	// Gauges is an optional function that returns up to 64 metrics to report, such as "cpu". The
	// agent calls it before each heartbeat. If it takes more than 50 ms, the heartbeat
	// carries the previous values. It is never called concurrently. A panic is logged.
	Gauges func() map[string]float64
	// Hooks are optional callbacks for connection and result events.
	Hooks Hooks
	// HealthAddr is an address, such as ":7790", on which Run serves GET /readyz. The status is 200 if
	// [Agent.Ready] is true, and otherwise 503. The default is ORRERY_AGENT_HEALTH_ADDR. If both are
	// empty, or HealthAddr is "off", the agent does not listen.
	HealthAddr string

	// HTTP is the client used to connect to nodes. It defaults to a client with a copy of
	// http.DefaultTransport. Its Timeout limits the WebSocket handshake. Redirects are never
	// followed.
	HTTP *http.Client
	// Dial, if not nil, opens the connections to nodes, for example through a tunnel. It cannot be
	// combined with HTTP.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// Log receives the agent's own log, which includes failed attempts. It defaults to slog.Default().
	//
	// A slow log handler does not block the agent. Log lines go into a 1 MiB queue, and a separate
	// goroutine passes them to the handler. When the queue is full, the oldest lines are dropped
	// and counted in the gauge "log_lines_dropped". Before Run returns, it waits up to one second
	// for the queue to empty.
	//
	// If stderr is a pipe that gets closed, writing to it kills the program with SIGPIPE. To
	// prevent this, handle SIGPIPE with signal.Notify.
	Log *slog.Logger
}

const defaultDrainTimeout = 30 * time.Second

// Nodes enforce this limit on an agent's hello message.
const maxQueues = 100

func (c *Config) applyEnvironment() {
	connection.ApplyEnvironment(connection.Settings{
		Addrs:             &c.Addrs,
		Namespace:         &c.Namespace,
		Token:             &c.Token,
		TokenFile:         &c.TokenFile,
		CAFile:            &c.CAFile,
		Insecure:          &c.Insecure,
		CustomTrust:       !c.usesDefaultTrust(),
		IgnoreEnvironment: c.IgnoreEnvironment,
	})
}

func (c *Config) usesDefaultTrust() bool { return c.HTTP == nil && c.CAFile == "" && len(c.Pins) == 0 }

// validateWithDefaults returns the configuration with defaults applied, and an error that lists
// every invalid field.
func (c Config) validateWithDefaults() (Config, error) {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf("agent: "+format, args...)) }

	if c.Outbox != "" && c.ID == "" {
		bad("Outbox requires an ID, because a restarted agent needs the same ID to deliver its stored results")
	}
	if c.KeyFile != "" && c.ID == "" {
		bad("KeyFile requires an ID, because the key is valid only for the ID under which the agent enrolled")
	}

	addrs := make([]string, 0, len(c.Addrs))
	for i, raw := range c.Addrs {
		addr, err := normalizeAddr(raw)
		if err != nil {
			bad("Addrs[%d] %w", i, err)
			continue
		}
		addrs = append(addrs, addr)
	}
	c.Addrs = addrs

	host := sanitizedHostname()
	c.ID = cmp.Or(c.ID, host+"-"+strings.ToLower(rand.Text()[:8]))
	c.Name = cmp.Or(c.Name, host)
	c.Queues = slices.Clone(c.Queues)
	if len(c.Queues) == 0 {
		c.Queues = []string{job.DefaultQueue}
	}

	checkName := func(field, value string) {
		if detail := job.ValidateName(value); detail != "" {
			bad("%s %q %s", field, value, detail)
		}
	}
	checkName("ID", c.ID)
	checkName("Name", c.Name)
	if c.Group != "" {
		checkName("Group", c.Group)
	}
	for i, q := range c.Queues {
		checkName(fmt.Sprintf("Queues[%d]", i), q)
	}
	for _, e := range validate.Labels("Labels", job.LabelsOf(c.Labels)) {
		bad("%s %s", e.Pointer, e.Detail)
	}

	if c.Slots < 0 || c.Slots > job.MaxSlots {
		bad("Slots is %d; it must be 1 to %d, or 0 for one slot per CPU", c.Slots, job.MaxSlots)
	}
	c.Slots = cmp.Or(c.Slots, runtime.GOMAXPROCS(0))
	if n := len(c.Queues); n > maxQueues {
		bad("Queues has %d entries; the limit is %d", n, maxQueues)
	}
	isUnprintable := func(r rune) bool { return !unicode.IsPrint(r) }
	if len(c.Version) > job.MaxVersionBytes || strings.ContainsFunc(c.Version, isUnprintable) {
		bad("Version must be at most %d bytes of printable characters", job.MaxVersionBytes)
	}
	if c.Format != FormatMsgpack && c.Format != FormatJSON {
		bad("Format %d is unknown; use FormatMsgpack or FormatJSON", c.Format)
	}

	if c.HealthAddr == "" && !c.IgnoreEnvironment {
		c.HealthAddr = os.Getenv("ORRERY_AGENT_HEALTH_ADDR")
	}
	c.HealthAddr = cmp.Or(c.HealthAddr, healthAddrOff)
	c.DrainTimeout = cmp.Or(c.DrainTimeout, defaultDrainTimeout)

	if c.protectsToken() {
		for _, addr := range c.Addrs {
			if err := trust.RejectRemotePlaintext(addr); err != nil {
				bad("%w", err)
			} else if err := trust.RequireHTTPS(addr); err != nil && len(c.Pins) > 0 {
				bad("%w", err)
			}
		}
	}

	var err error
	c.Resources, err = resolveResources(c.Resources)
	if err != nil {
		bad("%w", err)
	}
	c.HTTP, err = c.buildHTTPClient()
	if err != nil {
		bad("%w", err)
	}
	if c.Log == nil {
		c.Log = slog.Default()
	}
	return c, errors.Join(errs...)
}

// protectsToken reports whether the agent has a token that it must not send to other machines in plain text.
func (c *Config) protectsToken() bool { return c.Token+c.TokenFile != "" && !c.Insecure }

// buildHTTPClient returns the client for connecting to nodes. The client does not follow redirects,
// because a redirect could leak the token to another server.
func (c *Config) buildHTTPClient() (*http.Client, error) {
	if c.HTTP != nil {
		if c.CAFile != "" || len(c.Pins) > 0 {
			return nil, errors.New("CAFile and Pins cannot be combined with HTTP; configure TLS on the HTTP client's transport instead")
		}
		if c.Dial != nil {
			return nil, errors.New("the Dial field cannot be combined with HTTP; set DialContext on the HTTP client's transport instead")
		}
		return trust.WithoutRedirects(c.HTTP), nil
	}
	return c.newHTTPClient(nil)
}

// newHTTPClient returns a client with the given TLS configuration. If that is nil, it uses CAFile and Pins.
func (c *Config) newHTTPClient(secure *tls.Config) (*http.Client, error) {
	base, ok := http.DefaultTransport.(*http.Transport)
	if !ok {
		base = &http.Transport{Proxy: http.ProxyFromEnvironment}
	}
	base = base.Clone()
	base.TLSClientConfig = secure
	if c.Dial != nil {
		base.DialContext = c.Dial
	}

	transport, err := connection.NewTransport(base, trust.Config{CAFile: c.CAFile, Pins: c.Pins})
	if err != nil {
		return nil, err
	}
	return trust.WithoutRedirects(&http.Client{Transport: transport}), nil
}

// trustsAdvertisedAddr reports whether the agent may connect to an address that a node advertised.
// The via parameter is the address of the advertising node.
//
// HTTPS is never downgraded to HTTP. If the advertising node or any configured address uses HTTPS,
// the agent trusts only HTTPS addresses that were received over HTTPS.
//
// Otherwise, the agent trusts any HTTPS address. It also trusts a plain HTTP address in these
// cases:
//   - The agent has no token to protect.
//   - Insecure is set.
//   - The address is on this machine.
func (c *Config) trustsAdvertisedAddr(advertised, via string) bool {
	isTLS := func(addr string) bool { return strings.HasPrefix(addr, "https://") }
	if isTLS(via) || slices.ContainsFunc(c.Addrs, isTLS) {
		return isTLS(advertised) && isTLS(via)
	}
	return isTLS(advertised) || !c.protectsToken() || trust.RejectRemotePlaintext(advertised) == nil
}

// normalizeAddr converts a configured or advertised address to the base URL of a node.
func normalizeAddr(raw string) (string, error) {
	addr := strings.TrimSpace(raw)
	if addr == "" {
		return "", errors.New("is empty")
	}
	if !strings.Contains(addr, "://") {
		addr = "http://" + addr
	}

	parsed, err := url.Parse(addr)
	if err != nil || parsed.Host == "" {
		return "", fmt.Errorf("%q is not a valid address; use a URL such as http://127.0.0.1:7700", raw)
	}
	switch parsed.Scheme {
	case "http", "https":
	case "ws":
		parsed.Scheme = "http"
	case "wss":
		parsed.Scheme = "https"
	default:
		return "", fmt.Errorf("%q has the scheme %s; it must be http or https", raw, parsed.Scheme)
	}

	if parsed.RawQuery != "" || parsed.Fragment != "" || parsed.User != nil {
		return "", fmt.Errorf("%q may contain only a scheme, host, port and path", parsed.Redacted())
	}
	return parsed.Scheme + "://" + parsed.Host + strings.TrimRight(parsed.EscapedPath(), "/"), nil
}

// sanitizedHostname returns the host name in a form that is a valid agent name.
func sanitizedHostname() string {
	host, err := os.Hostname()
	if err != nil || host == "" {
		return "agent"
	}
	return sanitizeName(host)
}

// sanitizeName replaces invalid characters with hyphens and truncates the name to leave space for a
// suffix.
func sanitizeName(host string) string {
	host = strings.Map(func(r rune) rune {
		// Validate the character after a valid first one, so that only the character itself is judged.
		if job.ValidateName("x"+string(r)) != "" {
			return '-'
		}
		return r
	}, host)
	return host[:min(len(host), job.MaxNameBytes/2)]
}
