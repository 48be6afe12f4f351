package auth

import (
	"net"
	"net/http"
	"net/netip"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/internal/token"
	"github.com/orrery-io/orrery/internal/wire"
)

// Authenticator identifies clients and checks their permissions. A node with tokens requires one for
// every route that is not public. A node without tokens listens on loopback, where the threat is a
// remote web page that makes the local browser send requests. The Authenticator rejects such requests
// by their origin headers, and DNS rebinding by the Host header.
type Authenticator struct {
	tokens *token.Set // nil means none
	// allowedHosts are names that a node without a token answers to besides loopback.
	allowedHosts          []string
	crossOriginProtection http.CrossOriginProtection
}

// New returns an Authenticator. If tokens is nil, it accepts only requests addressed to loopback or to
// one of hosts.
func New(tokens *token.Set, hosts []string) *Authenticator {
	return &Authenticator{tokens: tokens, allowedHosts: hosts}
}

// Authorize identifies the client, stores the result in response, and returns an error unless the client has the
// required permission.
func (a *Authenticator) Authorize(response *rest.Response, r *http.Request, required access.Permission) error {
	if a.tokens == nil && !a.isLoopbackOrAllowedHost(r.Host) {
		return &rest.HTTPError{Cause: job.Errorf(job.Forbidden, "foreign_host", "this node does not answer to the name %q", textutil.Excerpt(r.Host)).
			WithHint("use 127.0.0.1 or localhost; for other names, start the node with a token")}
	}
	if err := a.checkOrigin(r); err != nil {
		return &rest.HTTPError{Cause: job.Errorf(job.Forbidden, "cross_origin", "a page of another origin may not do this").
			WithHint("send the request from a program, or from a page that this node serves")}
	}
	var tokenErr error
	if a.tokens == nil {
		response.Principal = access.Principal{Kind: access.LocalWithoutToken}
	} else if response.TokenGrant, tokenErr = a.lookupRequestToken(r); tokenErr == nil {
		response.Principal = access.Principal{Kind: access.TokenHolder, TokenName: response.TokenGrant.Name}
	}
	switch {
	case response.Principal.HasPermission(required):
		return nil
	case tokenErr != nil:
		return tokenErr
	}
	return &rest.HTTPError{Cause: job.Errorf(job.Forbidden, "not_permitted", "this needs the permission %q", required)}
}

// IsAuthenticated reports whether a request has a valid token or, on a node without tokens, comes from a
// local client. Unlike Authorize, it does not depend on the route.
func (a *Authenticator) IsAuthenticated(r *http.Request) bool {
	if a.tokens == nil {
		return a.isLoopbackOrAllowedHost(r.Host) && a.checkOrigin(r) == nil
	}
	_, err := a.lookupRequestToken(r)
	return err == nil
}

// checkOrigin refuses what a page of another origin makes a browser send, also as a GET:
// an upgrade changes things, and lists, waits and streams cost. A link that somebody
// follows is fine.
func (a *Authenticator) checkOrigin(r *http.Request) error {
	needsCheck := r.URL.Path == wire.ConnectPath || strings.HasPrefix(r.URL.Path, "/v1/") && r.Header.Get("Sec-Fetch-Mode") != "navigate"
	if needsCheck && (r.Method == http.MethodGet || r.Method == http.MethodHead) {
		c := *r
		c.Method = http.MethodPost
		return a.crossOriginProtection.Check(&c)
	}
	return a.crossOriginProtection.Check(r)
}

// lookupRequestToken returns the token of a request, or why it has none that is in force. The header counts before the cookie of
// a browser.
func (a *Authenticator) lookupRequestToken(r *http.Request) (*token.Grant, error) {
	scheme, secret, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") || secret == "" {
		secret = tokenFromCookie(r)
	}
	if secret == "" {
		return nil, &rest.HTTPError{Cause: job.Errorf(job.Unauthorized, "no_token", "this node wants a token").
			WithHint("send it as \"Authorization: Bearer …\"; it is in the file that the node was started with")}
	}
	return a.lookupToken(secret)
}

// lookupToken returns what is known of a token, or that it is not in force.
func (a *Authenticator) lookupToken(secret string) (*token.Grant, error) {
	if grant := a.tokens.Find(strings.TrimSpace(secret)); grant != nil {
		return grant, nil
	}
	return nil, &rest.HTTPError{Cause: job.Errorf(job.Unauthorized, "wrong_token", "this is not the token of this node").
		WithHint("it is in the file that the node was started with")}
}

// isLoopbackOrAllowedHost reports whether a Host header names this machine's loopback, or a host that
// was allowed.
func (a *Authenticator) isLoopbackOrAllowedHost(hostport string) bool {
	host := stripPort(hostport)
	return isLoopback(host) || a.isAllowedHost(host)
}

// stripPort is a Host header without its port.
func stripPort(hostport string) string {
	host := hostport
	if h, _, err := net.SplitHostPort(hostport); err == nil {
		host = h
	}
	return strings.TrimSuffix(strings.TrimSuffix(strings.TrimPrefix(host, "["), "]"), ".")
}

// isLoopback reports whether a name means this machine everywhere.
func isLoopback(host string) bool {
	if addr, err := netip.ParseAddr(host); err == nil {
		return addr.Unmap().IsLoopback()
	}
	host = strings.ToLower(host)
	return host == "localhost" || strings.HasSuffix(host, ".localhost")
}

func (a *Authenticator) isAllowedHost(host string) bool {
	for _, h := range a.allowedHosts {
		if strings.EqualFold(h, host) {
			return true
		}
	}
	return false
}
