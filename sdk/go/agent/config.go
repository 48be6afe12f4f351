package agent

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/trust"
	"github.com/orrery-io/orrery/internal/wire"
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

// Config is what an agent is made from. Only Addrs must be set.
type Config struct {
	// Addrs are nodes of the cluster, such as "http://10.0.0.1:7700" or
	// "https://orrery.example.com". Without a scheme http is meant. The agent uses
	// one at a time, and learns the other nodes from it.
	Addrs []string
	// Token is sent as a bearer token. Empty sends none.
	Token string
	// TokenFile is a file whose first token is sent instead; it is read for each
	// connection, so that the token can be exchanged while the agent runs.
	TokenFile string
	// CAFile has the certificates of the authorities that vouch for nodes with https,
	// PEM; empty means those of the machine. Pins are keys of nodes or authorities,
	// "sha256/…" as nodes log them; without CAFile they are all that is believed in. Both
	// are for a nil HTTP.
	CAFile string
	Pins   []string
	// Insecure allows the token on plain http to other machines.
	Insecure bool

	// ID names the agent in the cluster, and should stay the same when the program
	// is started again. Empty means the host's name with a random suffix, made by
	// New.
	ID string
	// Namespace is the one whose jobs the agent executes. Empty means "default".
	Namespace string
	// Name is shown to people. Empty means the host's name.
	Name string
	// Group is a word by which agents can be addressed together.
	Group string
	// Labels describe the agent, such as "gpu": "a100".
	Labels map[string]string
	// Queues are those from which the agent takes work. None means "default".
	Queues []string
	// Slots is how many jobs run at once. Zero means runtime.GOMAXPROCS(0).
	Slots int
	// Version is that of the program, to be shown.
	Version string
	// Versions are those of the handlers, by the type of their jobs. Jobs can require one, as in
	// "email.send@>=2.1", and agents that are behind others are told apart.
	Versions map[string]string

	// Format is the encoding of messages: [FormatMsgpack] (the default) or [FormatJSON].
	Format Format
	// Outbox is a folder for what must outlive the process while there is no connection: results
	// that can't be delivered, and the local schedules that name this agent, with their ticks. It
	// belongs to one agent, which needs an ID. Empty keeps results in memory, and executes no
	// local schedules.
	Outbox string
	// OutboxSize is how many bytes the ticks of local schedules may take there until they are
	// reported, 4 KiB each at least; beyond it none fires. Zero means 64 MiB.
	OutboxSize int64
	// DrainTimeout is how long Run waits, after it was told to end, for handlers to
	// return and results to be acknowledged. Zero means 30 s; negative means not to
	// wait at all.
	DrainTimeout time.Duration
	// Gauges, when set, is called before each heartbeat for numbers to report, such
	// as "cpu". It must be quick.
	Gauges func() map[string]float64
	// Hooks are told what happens to the agent.
	Hooks Hooks

	// HTTP is the client that connects. Nil means one with the default transport.
	// Its Timeout bounds the handshake.
	HTTP *http.Client
	// Log receives the agent's own log. Nil means slog.Default(). Its handler is called from a
	// separate goroutine through a 1 MiB queue, so it may block. The oldest lines are dropped when
	// the queue is full, and counted in the gauge "log_lines_dropped". Run waits up to a second for
	// queued lines. To survive a closed stderr pipe, the program must handle SIGPIPE with signal.Notify.
	Log *slog.Logger
}

// Hooks are functions that are told what happens to an agent, for its own health
// checks and counters. Each may be nil. They are called by the goroutine that reads
// from the node, so they must be quick, and must not call the agent's methods.
type Hooks struct {
	// Connected is called when a node has taken the agent. It may be called again:
	// after each lost connection.
	Connected func(addr string)
	// Disconnected is called when such a connection has ended, and is told why.
	Disconnected func(addr string, why error)
	// Recorded is called when the cluster has answered for the result of an attempt:
	// accepted says that it counts; otherwise it came too late.
	Recorded func(j *RawJob, accepted bool)
	// Dropped is called instead when the cluster says that it waits no longer for a
	// result: it has it, and the answer was lost or overtaken, or it has given the job
	// up or away.
	Dropped func(j *RawJob)
}

const defaultDrainTimeout = 30 * time.Second

// Bounds that a node has on what an agent says of itself.
const (
	maxQueues       = 100
	maxVersionBytes = 100 // bytes
)

// validateWithDefaults returns the configuration as it will be used, and all that is
// wrong with it.
func (c Config) validateWithDefaults() (Config, error) {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf("agent: "+format, args...)) }

	if len(c.Addrs) == 0 {
		bad("Addrs is empty; name at least one node, such as http://127.0.0.1:7700")
	}
	if c.Outbox != "" && c.ID == "" {
		bad("Outbox needs an ID: another agent can't deliver the results")
	}
	if c.OutboxSize < 0 {
		bad("OutboxSize is negative")
	}
	c.OutboxSize = cmp.Or(c.OutboxSize, maxOutboxBytes)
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
	name := func(field, value string) {
		if detail := job.ValidateName(value); detail != "" {
			bad("%s %q %s", field, value, detail)
		}
	}
	name("ID", c.ID)
	name("Name", c.Name)
	if c.Group != "" {
		name("Group", c.Group)
	}
	for i, q := range c.Queues {
		name(fmt.Sprintf("Queues[%d]", i), q)
	}
	for _, e := range model.ValidateLabels("Labels", job.LabelsOf(c.Labels)) {
		bad("%s %s", e.Pointer, e.Detail)
	}
	if c.Slots < 0 || c.Slots > job.MaxSlots {
		bad("Slots is %d; it must be 1 to %d, or 0 for one per processor", c.Slots, job.MaxSlots)
	}
	c.Slots = cmp.Or(c.Slots, runtime.GOMAXPROCS(0))
	if n := len(c.Queues); n > maxQueues {
		bad("Queues has %d entries; the limit is %d", n, maxQueues)
	}
	if len(c.Version) > maxVersionBytes || strings.ContainsFunc(c.Version, func(r rune) bool { return !unicode.IsPrint(r) }) {
		bad("Version must be at most %d printable bytes", maxVersionBytes)
	}
	if c.Format != FormatMsgpack && c.Format != FormatJSON {
		bad("Format %d is unknown", c.Format)
	}
	c.DrainTimeout = cmp.Or(c.DrainTimeout, defaultDrainTimeout)
	if c.Token+c.TokenFile != "" && !c.Insecure {
		for _, addr := range c.Addrs {
			if err := trust.RejectRemotePlaintext(addr); err != nil {
				bad("%w", err)
			}
		}
	}
	var err error
	if c.HTTP, err = c.buildHTTPClient(); err != nil {
		bad("%w", err)
	}
	if c.Log == nil {
		c.Log = slog.Default()
	}
	return c, errors.Join(errs...)
}

// buildHTTPClient returns what connects. It follows no redirect: whoever has one must not get the
// token.
func (c *Config) buildHTTPClient() (*http.Client, error) {
	if c.HTTP != nil {
		if c.CAFile != "" || len(c.Pins) > 0 {
			return nil, errors.New("CAFile and Pins are for a nil HTTP; give its transport what they say")
		}
		return trust.WithoutRedirects(c.HTTP), nil
	}
	secure, err := trust.Config{CAFile: c.CAFile, Pins: c.Pins}.TLS()
	if err != nil {
		return nil, err
	}
	t, ok := http.DefaultTransport.(*http.Transport)
	if !ok {
		t = &http.Transport{Proxy: http.ProxyFromEnvironment}
	}
	t = t.Clone()
	t.TLSClientConfig = secure
	return trust.WithoutRedirects(&http.Client{Transport: t}), nil
}

// trustsAdvertisedAddr reports whether an address that a node told over a connection to another one
// may be connected to. What was told over https is https, and in a cluster of which any
// address is given as https nothing else is listened to: the scheme never falls. A token
// goes over plain http only to this machine, or where that was allowed.
func (c *Config) trustsAdvertisedAddr(advertised, via string) bool {
	isTLS := func(addr string) bool { return strings.HasPrefix(addr, "https://") }
	if isTLS(via) || slices.ContainsFunc(c.Addrs, isTLS) {
		return isTLS(advertised) && isTLS(via)
	}
	return isTLS(advertised) || c.Token+c.TokenFile == "" || c.Insecure || trust.RejectRemotePlaintext(advertised) == nil
}

// normalizeAddr turns what a person writes into the base address of a node. Nodes
// tell their addresses in the same way.
func normalizeAddr(raw string) (string, error) {
	s := strings.TrimSpace(raw)
	if s == "" {
		return "", errors.New("is empty")
	}
	if !strings.Contains(s, "://") {
		s = "http://" + s
	}
	u, err := url.Parse(s)
	if err != nil || u.Host == "" {
		return "", fmt.Errorf("%q is not an address such as http://127.0.0.1:7700", raw)
	}
	switch u.Scheme {
	case "http", "https":
	case "ws":
		u.Scheme = "http"
	case "wss":
		u.Scheme = "https"
	default:
		return "", fmt.Errorf("%q has the scheme %s; it must be http or https", raw, u.Scheme)
	}
	if u.RawQuery != "" || u.Fragment != "" || u.User != nil {
		return "", fmt.Errorf("%q must be only scheme, host, port and path", u.Redacted())
	}
	return u.Scheme + "://" + u.Host + strings.TrimRight(u.EscapedPath(), "/"), nil
}

// sanitizedHostname returns the host's name with only what a name may have.
func sanitizedHostname() string {
	host, err := os.Hostname()
	if err != nil || host == "" {
		return "agent"
	}
	return sanitizeName(host)
}

// sanitizeName puts a hyphen for each character that a name can't have.
func sanitizeName(host string) string {
	host = strings.Map(func(r rune) rune {
		if job.ValidateName("x"+string(r)) != "" {
			return '-'
		}
		return r
	}, host)
	return host[:min(len(host), job.MaxNameBytes/2)]
}
