package auth

import (
	"cmp"
	"encoding/base64"
	"net/http"
	"net/url"
	"strings"

	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// Sessions serves the dashboard's sign-in and sign-out requests.
type Sessions struct {
	Auth    *Authenticator
	Version string
}

// A browser that shows the dashboard has the token in a cookie, which no script can read. Every node understands it,
// and nothing is kept of it here. The browser sends it with whatever is asked of this host, so it counts for less than
// a header: see cookieToken.

// The names of the cookie that holds the token.
const (
	// SecureCookie is taken by browsers only from its very host, by TLS or on the machine itself.
	SecureCookie = "__Host-orrery"
	// plainCookie is for nodes that are reached without TLS.
	plainCookie = "orrery"
)

// Session describes the client and its permissions to the dashboard.
type Session struct {
	// SignedIn means that requests are answered: the node wants no token, or this one.
	SignedIn bool   `json:"signed_in"`
	Name     string `json:"name,omitempty"`
	// Permissions are what x-permission says of routes in the OpenAPI document.
	Permissions []string `json:"permissions"`
	Version     string   `json:"version"`
}

// SessionPath is the path of the dashboard's session. It is not part of the API: programs send their
// token in the Authorization header.
const SessionPath = "/dashboard/session"

// SignOut deletes the token cookie.
func SignOut(w *rest.Response) {
	for _, name := range []string{SecureCookie, plainCookie} {
		http.SetCookie(w, tokenCookie(name, "", -1))
	}
	w.WriteHeader(http.StatusNoContent)
}

// WriteSession responds with the client's Session.
func (h *Sessions) WriteSession(w *rest.Response) error {
	s := Session{SignedIn: w.Principal.Kind != access.Anonymous, Name: w.Principal.Name, Permissions: []string{}, Version: h.Version}
	for p := access.Public; p <= access.Connect; p++ {
		if w.Principal.May(p) {
			s.Permissions = append(s.Permissions, p.String())
		}
	}
	w.Header().Set("Cache-Control", "no-store")
	return w.WriteJSON(http.StatusOK, &s)
}

// SignIn checks the token in the request body and stores it in a cookie.
func (h *Sessions) SignIn(w *rest.Response, r *http.Request) error {
	var given string
	err := w.DecodeBody(r, rest.MaxSmallBody, false, []string{"token"}, func(d *rest.Decoder, p rest.FieldPath, _ string, value []byte) {
		given = d.String(p, value)
	})
	if err != nil {
		return err
	}
	if h.Auth.tokens == nil {
		return h.WriteSession(w) // whoever gets here may do everything
	}
	grant, err := h.Auth.lookupToken(given)
	if err != nil {
		return err
	}
	w.Principal = access.Principal{Kind: access.Token, Name: grant.Name}
	name := plainCookie
	if isSecureContext(r) {
		name = SecureCookie
	}
	http.SetCookie(w, tokenCookie(name, base64.RawURLEncoding.EncodeToString([]byte(strings.TrimSpace(given))), 0))
	return h.WriteSession(w)
}

func tokenCookie(name, value string, maxAge int) *http.Cookie {
	return &http.Cookie{
		Name: name, Value: value, Path: "/", MaxAge: maxAge,
		Secure: name == SecureCookie, HttpOnly: true, SameSite: http.SameSiteStrictMode,
	}
}

// isSecureContext reports whether a browser takes a cookie for TLS alone. A proxy may have ended the TLS, so what the page is
// called counts, which browsers say with every request that changes something.
func isSecureContext(r *http.Request) bool {
	origin, err := url.Parse(r.Header.Get("Origin"))
	return r.TLS != nil || err == nil && origin.Scheme == "https" || isLoopback(stripPort(r.Host))
}

// cookieToken returns the token in the cookie of a request, "" for none that counts. SameSite keeps the cookie from
// what other sites ask for, and checkOrigin refuses what other ports of this host do; what changes something must show
// besides that it comes from a page of this node.
func cookieToken(r *http.Request) string {
	c, err := r.Cookie(SecureCookie)
	if err != nil && r.TLS == nil {
		c, err = r.Cookie(plainCookie)
	}
	if err != nil {
		return ""
	}
	reads := r.Method == http.MethodGet || r.Method == http.MethodHead
	if !reads && cmp.Or(r.Header.Get("Sec-Fetch-Site"), r.Header.Get("Origin")) == "" {
		return ""
	}
	given, err := base64.RawURLEncoding.DecodeString(c.Value)
	if err != nil {
		return ""
	}
	return string(given)
}
