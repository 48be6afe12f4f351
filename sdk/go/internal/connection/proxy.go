package connection

import (
	"bufio"
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"net/url"
)

// ProxyError is a response from a proxy instead of a node.
type ProxyError struct {
	Status int
	// Server is the response's Server header, which may be empty.
	Server string
}

// NewProxyError returns the error for a proxy's response.
func NewProxyError(resp *http.Response) *ProxyError {
	return &ProxyError{Status: resp.StatusCode, Server: resp.Header.Get("Server")}
}

func (e *ProxyError) Error() string {
	proxy := "a proxy"
	if e.Server != "" {
		proxy = fmt.Sprintf("a proxy (Server: %.100q)", e.Server)
	}
	return fmt.Sprintf("%s returned %d %s", proxy, e.Status, http.StatusText(e.Status))
}

// Hint suggests how to fix the error.
func (e *ProxyError) Hint() string {
	switch {
	case e.Status == http.StatusRequestEntityTooLarge:
		return "raise the proxy's request size limit, or send less data"
	case e.Status == http.StatusUpgradeRequired:
		return "configure the proxy to forward WebSocket connections over HTTP/1.1, with the Upgrade and Connection headers"
	case e.Status == http.StatusProxyAuthRequired:
		return "put the proxy's credentials in HTTP_PROXY and HTTPS_PROXY, or add the node's host to NO_PROXY"
	case e.Status >= http.StatusInternalServerError:
		return "check that the nodes are running and that the proxy can reach them"
	}
	return "check the proxy's configuration and log"
}

// IsProxyStatus reports whether a response that is not from a node is probably from a proxy. The other
// statuses suggest that the address belongs to an unrelated server.
func IsProxyStatus(status int) bool {
	return status > http.StatusBadRequest && status != http.StatusNotFound && status != http.StatusMethodNotAllowed
}

func checkTunnelResponse(_ context.Context, _ *url.URL, _ *http.Request, resp *http.Response) error {
	if resp.StatusCode != http.StatusOK {
		return NewProxyError(resp)
	}
	return nil
}

// tunnelIfNeeded returns the transport for req. net/http uses CONNECT only for HTTPS, but a forward proxy
// removes the Upgrade header from a plain request, so a WebSocket always needs a tunnel.
func tunnelIfNeeded(pool *http.Transport, req *http.Request) *http.Transport {
	if pool.Proxy == nil || req.URL.Scheme != "http" || req.Header.Get("Upgrade") == "" {
		return pool
	}
	proxy, err := pool.Proxy(req)
	if err != nil || proxy == nil || proxy.Scheme != "http" {
		return pool
	}

	dial := pool.DialContext
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	tunnel := func(ctx context.Context, network, addr string) (net.Conn, error) {
		proxyAddr := net.JoinHostPort(proxy.Hostname(), cmp.Or(proxy.Port(), "80"))
		conn, err := dial(ctx, network, proxyAddr)
		if err != nil {
			return nil, &net.OpError{Op: "proxyconnect", Net: network, Err: err}
		}

		// Writing to conn and reading from it ignore the context, so close it if the request is cancelled.
		stop := context.AfterFunc(req.Context(), func() { _ = conn.Close() })
		defer stop()
		if err := requestTunnel(conn, proxy, addr); err != nil {
			_ = conn.Close()
			return nil, err
		}
		return conn, nil
	}
	// The transport is used for only this request, so a negative limit keeps it from holding idle connections.
	return &http.Transport{DialContext: tunnel, MaxIdleConnsPerHost: -1}
}

// requestTunnel sends a CONNECT request over conn, which leads to the proxy. If it succeeds, conn leads to addr.
func requestTunnel(conn net.Conn, proxy *url.URL, addr string) error {
	req := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: addr}, Host: addr, Header: http.Header{}}
	if user := proxy.User; user != nil {
		password, _ := user.Password()
		credentials := base64.StdEncoding.EncodeToString([]byte(user.Username() + ":" + password))
		req.Header.Set("Proxy-Authorization", "Basic "+credentials)
	}
	if err := req.Write(conn); err != nil {
		return err
	}

	// The buffer cannot hold data from the node, which sends nothing before it gets a request.
	resp, err := http.ReadResponse(bufio.NewReader(conn), req)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return NewProxyError(resp)
	}
	return nil
}
