package auth

import (
	"cmp"
	"encoding/base64"
	"net/http"
	"net/url"
	"strings"

	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
)

// SessionHandler serves the dashboard's sign-in and sign-out requests.
type SessionHandler struct {
	Auth        *Authenticator
	NodeVersion string
}

// The dashboard stores the token in an HttpOnly cookie. Any node accepts the cookie, and there is
// no server-side session state.
//
// A browser sends the cookie automatically, even with a request that the user did not intend. The
// cookie therefore needs more checks than an Authorization header does. See tokenFromCookie.

// The names of the cookie that holds the token.
const (
	// SecureCookieName has the __Host- prefix. With this prefix, a browser accepts the cookie only
	// from the exact host, and only over a secure connection (TLS or loopback).
	SecureCookieName = "__Host-orrery"
	// insecureCookieName is used for nodes that are reached without TLS.
	insecureCookieName = "orrery"
)

// Session tells the dashboard who the client is and which permissions the client has.
type Session struct {
	// SignedIn is true if the client has a valid token or the node does not require one.
	SignedIn  bool   `json:"signed_in"`
	TokenName string `json:"name,omitempty"`
	// Permissions lists the client's permissions, named as in the x-permission fields of the
	// OpenAPI document.
	Permissions []string `json:"permissions"`
	NodeVersion string   `json:"version"`
}

// SessionPath is the URL path of the dashboard's session routes. These routes are not part of the
// public API, because other programs send their token in the Authorization header.
const SessionPath = "/dashboard/session"

// SignOut deletes the token cookie.
func SignOut(r *rest.Response) {
	for _, name := range []string{SecureCookieName, insecureCookieName} {
		http.SetCookie(r, newTokenCookie(name, "", -1))
	}
	r.WriteHeader(http.StatusNoContent)
}

// WriteSession responds with the client's Session.
func (h *SessionHandler) WriteSession(r *rest.Response) error {
	s := Session{SignedIn: !r.Principal.IsAnonymous(), TokenName: r.Principal.Name, Permissions: []string{}, NodeVersion: h.NodeVersion}
	for _, p := range access.Permissions() {
		if r.Principal.CanInAnyNamespace(p) {
			s.Permissions = append(s.Permissions, p.String())
		}
	}
	r.Header().Set("Cache-Control", "no-store")
	return r.WriteJSON(http.StatusOK, &s)
}

// SignIn checks the token in the request body and stores it in a cookie.
func (h *SessionHandler) SignIn(response *rest.Response, r *http.Request) error {
	var secret string
	err := response.DecodeBody(r, rest.MaxSmallBodyBytes, false, rest.Fields{rest.StringField("token", &secret)})
	if err != nil {
		return err
	}
	if h.Auth.tokens == nil {
		return h.WriteSession(response) // the node has no tokens, so a local client already has every permission
	}
	if response.Principal, _, err = h.Auth.lookupToken(secret); err != nil {
		return err
	}
	name := insecureCookieName
	if isSecureContext(r) {
		name = SecureCookieName
	}
	http.SetCookie(response, newTokenCookie(name, base64.RawURLEncoding.EncodeToString([]byte(strings.TrimSpace(secret))), 0))
	return h.WriteSession(response)
}

func newTokenCookie(name, value string, maxAge int) *http.Cookie {
	return &http.Cookie{
		Name: name, Value: value, Path: "/", MaxAge: maxAge,
		Secure: name == SecureCookieName, HttpOnly: true, SameSite: http.SameSiteStrictMode,
	}
}

// isSecureContext reports whether the browser will accept a Secure cookie.
//
// If a proxy has terminated TLS, the request arrives unencrypted even though the browser used
// HTTPS. To detect this case, isSecureContext checks the scheme of the Origin header. Browsers send
// that header with every state-changing request.
func isSecureContext(r *http.Request) bool {
	origin, err := url.Parse(r.Header.Get("Origin"))
	return r.TLS != nil || err == nil && origin.Scheme == "https" || isLoopback(stripPort(r.Host))
}

// tokenFromCookie returns the token in the request's cookie. It returns "" if the cookie is missing
// or cannot be trusted.
//
// Three checks stop other web pages from using the cookie:
//   - The cookie's SameSite attribute blocks requests from other sites.
//   - checkOrigin rejects requests from pages on other ports of this host.
//   - tokenFromCookie ignores the cookie if a state-changing request has
//     neither a Sec-Fetch-Site header nor an Origin header. checkOrigin
//     cannot verify where such a request came from.
func tokenFromCookie(r *http.Request) string {
	c, err := r.Cookie(SecureCookieName)
	if err != nil && r.TLS == nil {
		c, err = r.Cookie(insecureCookieName)
	}
	if err != nil {
		return ""
	}
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
	if !isRead && cmp.Or(r.Header.Get("Sec-Fetch-Site"), r.Header.Get("Origin")) == "" {
		return ""
	}
	secret, err := base64.RawURLEncoding.DecodeString(c.Value)
	if err != nil {
		return ""
	}
	return string(secret)
}
