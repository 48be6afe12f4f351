package auth

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/internal/token"
	"github.com/orrery-io/orrery/internal/wire"
)

// Authenticator identifies clients and checks their permissions. A node with tokens requires a
// token for every route that is not public.
//
// A node without tokens listens only on loopback. A remote web page could still attack such a node
// by making the local browser send requests. To reject these requests, the Authenticator checks the
// origin headers. It also checks the Host header to prevent DNS rebinding.
type Authenticator struct {
	tokens *token.Set // nil if the node has no tokens
	// allowedHosts applies only if the node has no tokens. It lists the host names that the node
	// accepts in addition to loopback addresses.
	allowedHosts          []string
	crossOriginProtection http.CrossOriginProtection
}

// New returns an Authenticator. If tokens is nil, the Authenticator accepts only requests that are
// addressed to loopback or to one of the given hosts.
func New(tokens *token.Set, hosts []string) *Authenticator {
	return &Authenticator{tokens: tokens, allowedHosts: hosts}
}

// Authorize identifies the client and stores the client's identity in response. It returns an error
// unless the client has the required permission.
func (a *Authenticator) Authorize(response *rest.Response, r *http.Request, required access.Permission) error {
	if a.tokens == nil && !a.isLoopbackOrAllowedHost(r.Host) {
		return &rest.HTTPError{Cause: job.Errorf(job.Forbidden, "host_not_allowed", "host %q is not allowed on a node without a token", textutil.Excerpt(r.Host)).
			WithHint("use 127.0.0.1 or localhost, or start the node with a token to allow other host names")}
	}
	if err := a.checkOrigin(r); err != nil {
		return &rest.HTTPError{Cause: job.Errorf(job.Forbidden, "cross_origin", "cross-origin browser requests are not allowed").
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
	return &rest.HTTPError{Cause: job.Errorf(job.Forbidden, "permission_denied", "this request requires the %q permission", required)}
}

// IsAuthenticated reports whether a request has a valid token. If the node has no tokens, it
// instead reports whether the request passes the Host and origin checks. Unlike Authorize,
// IsAuthenticated does not check the route's permission.
func (a *Authenticator) IsAuthenticated(r *http.Request) bool {
	if a.tokens == nil {
		return a.isLoopbackOrAllowedHost(r.Host) && a.checkOrigin(r) == nil
	}
	_, err := a.lookupRequestToken(r)
	return err == nil
}

// checkOrigin rejects cross-origin browser requests.
//
// The standard library's check allows all GET and HEAD requests, but the API must protect those
// too: a WebSocket upgrade changes state, and lists, long polls and streams are expensive.
// checkOrigin therefore checks them as if they were POST requests. Browser navigation, such as
// following a link, is still allowed.
func (a *Authenticator) checkOrigin(r *http.Request) error {
	needsCheck := r.URL.Path == wire.ConnectPath || strings.HasPrefix(r.URL.Path, "/v1/") && r.Header.Get("Sec-Fetch-Mode") != "navigate"
	if needsCheck && (r.Method == http.MethodGet || r.Method == http.MethodHead) {
		c := *r
		c.Method = http.MethodPost
		return a.crossOriginProtection.Check(&c)
	}
	return a.crossOriginProtection.Check(r)
}

// lookupRequestToken returns the grant for the request's token, or an error if the token is missing
// or invalid. The Authorization header takes precedence over the cookie.
func (a *Authenticator) lookupRequestToken(r *http.Request) (*token.Grant, error) {
	scheme, secret, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") || secret == "" {
		secret = tokenFromCookie(r)
	}
	if secret == "" {
		return nil, &rest.HTTPError{Cause: job.Errorf(job.Unauthorized, "missing_token", "this node requires a token").
			WithHint("send the header \"Authorization: Bearer …\" with a token from the node's token file")}
	}
	return a.lookupToken(secret)
}

// lookupToken returns the grant for a token, or an error if the token is not valid.
func (a *Authenticator) lookupToken(secret string) (*token.Grant, error) {
	if grant := a.tokens.Find(strings.TrimSpace(secret)); grant != nil {
		return grant, nil
	}
	return nil, &rest.HTTPError{Cause: job.Errorf(job.Unauthorized, "invalid_token", "the token is not valid for this node").
		WithHint("use a token from the node's token file")}
}

// isLoopbackOrAllowedHost reports whether a Host header is a loopback address or one of
// allowedHosts.
func (a *Authenticator) isLoopbackOrAllowedHost(hostport string) bool {
	host := stripPort(hostport)
	return isLoopback(host) || a.isAllowedHost(host)
}

// stripPort returns a Host header without its port, IPv6 brackets and trailing dot.
func stripPort(hostport string) string {
	host := hostport
	if h, _, err := net.SplitHostPort(hostport); err == nil {
		host = h
	}
	return strings.TrimSuffix(strings.TrimSuffix(strings.TrimPrefix(host, "["), "]"), ".")
}

// isLoopback reports whether host is a loopback address, "localhost" or a subdomain of "localhost".
func isLoopback(host string) bool {
	if addr, err := netip.ParseAddr(host); err == nil {
		return addr.Unmap().IsLoopback()
	}
	host = strings.ToLower(host)
	return host == "localhost" || strings.HasSuffix(host, ".localhost")
}

func (a *Authenticator) isAllowedHost(host string) bool {
	return slices.ContainsFunc(a.allowedHosts, func(h string) bool { return strings.EqualFold(h, host) })
}
