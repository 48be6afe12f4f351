package bench

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// targetNode is a node that receives load.
type targetNode struct {
	// baseURL is scheme://host:port[/prefix].
	baseURL string
	url     *url.URL
}

func newTargetNode(base string) (targetNode, error) {
	u, err := url.Parse(base)
	if err != nil {
		return targetNode{}, fmt.Errorf("invalid node address %q: %w", base, err)
	}
	return targetNode{baseURL: base, url: u}, nil
}

// port returns the node's port, or the default port for its scheme.
func (t targetNode) port() string {
	if p := t.url.Port(); p != "" {
		return p
	}
	if t.url.Scheme == "https" {
		return "443"
	}
	return "80"
}

// rawHTTPConn is a minimal HTTP/1.1 client connection. It writes requests and reads responses on
// the calling goroutine, which avoids the overhead of http.Transport. It is not safe for concurrent
// use.
type rawHTTPConn struct {
	target          targetNode
	dial            func(context.Context, targetNode) (net.Conn, error)
	nc              net.Conn
	r               *bufio.Reader
	responseBodyBuf []byte
}

// rawHTTPResponse is a response from a rawHTTPConn. Its body is valid only until the next request.
type rawHTTPResponse struct {
	status     int
	retryAfter time.Duration
	body       []byte
}

const (
	dialTimeout     = 5 * time.Second
	responseTimeout = 30 * time.Second
)

// sendRequest sends a request and reads the response. If an error occurs, it closes the connection.
// The next request then opens a new connection.
func (c *rawHTTPConn) sendRequest(ctx context.Context, raw []byte) (rawHTTPResponse, error) {
	if c.nc == nil {
		if err := c.open(ctx); err != nil {
			return rawHTTPResponse{}, err
		}
	}
	rep, keep, err := c.roundTrip(raw)
	if err != nil || !keep {
		c.close()
	}
	return rep, err
}

func (c *rawHTTPConn) open(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	nc, err := c.dial(ctx, c.target)
	if err != nil {
		return &dialError{err}
	}
	c.nc = nc
	if c.r == nil {
		c.r = bufio.NewReaderSize(nil, 16<<10)
	}
	c.r.Reset(nc)
	return nil
}

// newDialFunc returns a function that connects to a node, using TLS if its scheme is https.
func (c Config) newDialFunc(tlsConfig *tls.Config) func(context.Context, targetNode) (net.Conn, error) {
	if c.Dial == nil {
		c.Dial = new(net.Dialer).DialContext
	}
	return func(ctx context.Context, to targetNode) (net.Conn, error) {
		conn, err := c.Dial(ctx, "tcp", net.JoinHostPort(to.url.Hostname(), to.port()))
		if err != nil || to.url.Scheme != "https" {
			return conn, err
		}
		cfg := tlsConfig.Clone()
		cfg.ServerName, cfg.NextProtos = to.url.Hostname(), []string{"http/1.1"}
		secure := tls.Client(conn, cfg)
		if err := secure.HandshakeContext(ctx); err != nil {
			_ = conn.Close()
			return nil, err
		}
		return secure, nil
	}
}

// dialError wraps a failure to connect, which means that the request was not sent.
type dialError struct{ error }

func (e *dialError) Unwrap() error { return e.error }

func (c *rawHTTPConn) roundTrip(raw []byte) (rep rawHTTPResponse, keep bool, err error) {
	if err := c.nc.SetDeadline(time.Now().Add(responseTimeout)); err != nil {
		return rawHTTPResponse{}, false, err
	}
	if _, err := c.nc.Write(raw); err != nil {
		return rawHTTPResponse{}, false, err
	}
	resp, err := http.ReadResponse(c.r, nil)
	if err != nil {
		return rawHTTPResponse{}, false, err
	}
	defer resp.Body.Close()
	if c.responseBodyBuf, err = appendUntilEOF(c.responseBodyBuf[:0], resp.Body); err != nil {
		return rawHTTPResponse{}, false, err
	}
	rep = rawHTTPResponse{status: resp.StatusCode, body: c.responseBodyBuf}
	if s, err := strconv.Atoi(resp.Header.Get("Retry-After")); err == nil && s >= 0 {
		rep.retryAfter = min(time.Duration(s)*time.Second, time.Minute)
	}
	return rep, !resp.Close, nil
}

func (c *rawHTTPConn) close() {
	if c.nc != nil {
		_ = c.nc.Close()
		c.nc = nil
	}
}

// appendUntilEOF is like io.ReadAll but appends to b.
func appendUntilEOF(b []byte, r io.Reader) ([]byte, error) {
	for {
		if len(b) == cap(b) {
			b = append(b, 0)[:len(b)]
		}
		n, err := r.Read(b[len(b):cap(b)])
		b = b[:len(b)+n]
		switch {
		case errors.Is(err, io.EOF):
			return b, nil
		case err != nil:
			return b, err
		}
	}
}
