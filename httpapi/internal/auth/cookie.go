package auth

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/token"
)

// The names of the cookie that holds the session token.
const (
	// SecureCookieName has the __Host- prefix. With this prefix, a browser accepts the cookie only
	// from the exact host, and only over a secure connection (TLS or loopback).
	SecureCookieName = "__Host-orrery"
	// insecureCookieName is used for nodes that are reached without TLS.
	insecureCookieName = "orrery"
)

func newCookie(name, value string, maxAge int) *http.Cookie {
	return &http.Cookie{
		Name:     name,
		Value:    value,
		Path:     "/",
		MaxAge:   maxAge,
		Secure:   name != insecureCookieName,
		HttpOnly: true,
		SameSite: http.SameSiteStrictMode,
	}
}

// sessionCookieName returns SecureCookieName if the browser will accept a Secure cookie.
//
// If a proxy has terminated TLS, the request arrives unencrypted even though the browser used
// HTTPS. To detect this case, sessionCookieName checks the scheme of the Origin header. Browsers send
// that header with every state-changing request.
func sessionCookieName(r *http.Request) string {
	if r.TLS != nil || strings.HasPrefix(r.Header.Get("Origin"), "https:") || isLoopback(stripPort(r.Host)) {
		return SecureCookieName
	}
	return insecureCookieName
}

func deleteSessionCookies(w http.ResponseWriter) {
	for _, name := range []string{SecureCookieName, insecureCookieName} {
		http.SetCookie(w, newCookie(name, "", -1))
	}
}

// sessionFromCookie returns the session token in the request's cookie. It returns "" if the cookie is
// missing, holds another kind of token or cannot be trusted.
//
// A browser sends the cookie automatically, even with a request that the user did not intend. Three
// checks stop other web pages from using it:
//   - The cookie's SameSite attribute blocks requests from other sites.
//   - checkOrigin rejects requests from pages on other ports of this host.
//   - sessionFromCookie ignores the cookie if a state-changing request has
//     neither a Sec-Fetch-Site header nor an Origin header. checkOrigin
//     cannot verify where such a request came from.
func sessionFromCookie(r *http.Request) string {
	cookie, err := r.Cookie(SecureCookieName)
	if err != nil && r.TLS == nil {
		cookie, err = r.Cookie(insecureCookieName)
	}
	if err != nil || !token.HasKind(cookie.Value, model.TokenKindSession) {
		return ""
	}

	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
	if !isRead && cmp.Or(r.Header.Get("Sec-Fetch-Site"), r.Header.Get("Origin")) == "" {
		return ""
	}
	return cookie.Value
}
