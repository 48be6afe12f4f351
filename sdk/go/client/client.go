package client

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/internal/trust"
)

// DefaultAddr is where a node listens unless told otherwise.
const DefaultAddr = "http://127.0.0.1:7700"

// Config says which cluster to speak with, and how.
type Config struct {
	// Addr is the address of a node: http(s)://host:port, or host:port for http.
	// It comes before Addrs; both empty mean DefaultAddr.
	Addr string
	// Addrs are more nodes of the same cluster.
	Addrs []string
	// Token is sent as a bearer token; empty sends none.
	Token string
	// CAFile has the certificates of the authorities that vouch for nodes with https,
	// PEM; empty means those of the machine. Pins are keys of nodes or authorities,
	// "sha256/…" as nodes log them; without CAFile they are all that is believed in. Both
	// are for a nil HTTP.
	CAFile string
	Pins   []string
	// Namespace is where everything is that the client asks about; empty means "default".
	Namespace string
	// Insecure allows the token on plain http to other machines.
	Insecure bool
	// HTTP does the requests; nil means a client of our own. It must not have a
	// Timeout: waiting and following take as long as they take.
	HTTP *http.Client
	// Timeout bounds one request, beyond the time for which it asks the node to
	// wait. For a stream it bounds the time until the answer begins. For so long a
	// request is also sent again while the cluster answers that it is overloaded.
	// Zero means 30 s.
	Timeout time.Duration
	// UserAgent names the program; empty means "orrery-client".
	UserAgent string
}

// Client speaks with the nodes of one cluster.
type Client struct {
	nodeAddrs      []string
	token          string
	httpClient     *http.Client
	requestTimeout time.Duration
	userAgent      string
	// namespace is sent with every request, unless it is empty.
	namespace string
	// currentAddrIndex is the index in nodeAddrs of the node that responded last.
	currentAddrIndex atomic.Int64
	// batcher are the submissions under way.
	batcher submitBatcher
}

// New checks the configuration. It does not connect.
func New(cfg Config) (*Client, error) {
	c := &Client{token: cfg.Token, httpClient: cfg.HTTP, requestTimeout: cfg.Timeout, userAgent: cfg.UserAgent, namespace: cfg.Namespace}
	c.batcher.client = c
	for _, a := range slices.Concat([]string{cfg.Addr}, cfg.Addrs) {
		if a == "" {
			continue
		}
		base, err := baseURL(a)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(c.nodeAddrs, base) {
			c.nodeAddrs = append(c.nodeAddrs, base)
		}
	}
	if len(c.nodeAddrs) == 0 {
		c.nodeAddrs = []string{DefaultAddr}
	}
	if strings.ContainsFunc(cfg.Token, func(r rune) bool { return r <= ' ' || r >= 0x7f }) {
		return nil, fmt.Errorf("the token holds a space or an unprintable character; it must be one word")
	}
	if c.requestTimeout <= 0 {
		c.requestTimeout = 30 * time.Second
	}
	if c.userAgent == "" {
		c.userAgent = "orrery-client"
	}
	if c.token != "" && !cfg.Insecure {
		for _, addr := range c.nodeAddrs {
			if err := trust.RejectRemotePlaintext(addr); err != nil {
				return nil, err
			}
		}
	}
	if c.httpClient != nil {
		if cfg.CAFile != "" || len(cfg.Pins) > 0 {
			return nil, fmt.Errorf("CAFile and Pins are for a client of our own; give HTTP a transport with them instead")
		}
		c.httpClient = trust.WithoutRedirects(c.httpClient)
		return c, nil
	}
	secure, err := trust.Config{CAFile: cfg.CAFile, Pins: cfg.Pins}.TLS()
	if err != nil {
		return nil, err
	}
	c.httpClient = newHTTPClient(secure)
	return c, nil
}

// Addrs returns the addresses of the nodes, normalized.
func (c *Client) Addrs() []string { return slices.Clone(c.nodeAddrs) }

func newHTTPClient(secure *tls.Config) *http.Client {
	dialer := &net.Dialer{Timeout: 5 * time.Second, KeepAlive: 15 * time.Second}
	return trust.WithoutRedirects(&http.Client{
		Transport: &http.Transport{
			Proxy:               http.ProxyFromEnvironment,
			DialContext:         dialer.DialContext,
			TLSClientConfig:     secure,
			MaxIdleConns:        256,
			MaxIdleConnsPerHost: 128,
			IdleConnTimeout:     90 * time.Second,
			TLSHandshakeTimeout: 10 * time.Second,
			ForceAttemptHTTP2:   true,
			// Shared submissions and their answers take one system call each.
			WriteBufferSize: 32 << 10, ReadBufferSize: 32 << 10,
			// For large bodies: how long a node gets to refuse one before it is sent.
			ExpectContinueTimeout: 2 * time.Second,
		},
	})
}

// baseURL turns what a user writes into scheme://host[:port][/prefix].
func baseURL(addr string) (string, error) {
	text := strings.TrimSpace(addr)
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}
	u, err := url.Parse(text)
	switch {
	case err != nil, u.Host == "", u.Hostname() == "":
		return "", fmt.Errorf("%q is not the address of a node, such as %s", addr, DefaultAddr)
	case u.Scheme != "http" && u.Scheme != "https":
		return "", fmt.Errorf("%q: a node speaks http or https, not %q", addr, u.Scheme)
	case u.User != nil:
		return "", fmt.Errorf("the address of a node carries no user and password; give a token instead")
	case u.RawQuery != "" || u.Fragment != "":
		return "", fmt.Errorf("%q: the address of a node has no query and no fragment", addr)
	}
	return u.Scheme + "://" + u.Host + strings.TrimRight(u.EscapedPath(), "/"), nil
}
