package auth

import (
	"cmp"
	"crypto/subtle"
	"errors"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/auth/sso"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// The URL paths of single sign-on, besides sso.CallbackPath.
//
// A browser opens SSOStartPath and keeps the flow's secret in a cookie. The CLI posts to SSOStartPath
// and keeps the secret in memory. Its state parameter ends with a port, to which the callback
// forwards the authorization code on 127.0.0.1. The CLI then redeems the code at SSOTokenPath. The
// provider therefore needs only one redirect URL, and a session never appears in a URL.
const (
	SSOStartPath = "/sso/start"
	SSOTokenPath = "/sso/token"
)

const (
	flowCookieName    = "__Host-orrery-sso"
	flowCookieSeconds = 600
	// maxGroups limits the groups stored with an identity, because every request resolves them.
	maxGroups = 100
)

var errNoSSO = job.Errorf(job.NotFound, "sso_not_configured", "single sign-on is not configured on this node").
	WithHint("sign in with a token, or start the node with --oidc-issuer")

// HandlerFunc serves a request, or returns the error to respond with.
type HandlerFunc = func(x *rest.Exchange) error

// SSORoutes returns the handlers for single sign-on by their http.ServeMux patterns.
func (h *SessionHandler) SSORoutes() map[string]HandlerFunc {
	configured := func(serve HandlerFunc) HandlerFunc {
		return func(x *rest.Exchange) error {
			if h.SSO == nil {
				return errNoSSO
			}
			x.Header().Set("Cache-Control", "no-store")
			x.Header().Set("Referrer-Policy", "no-referrer")
			return serve(x)
		}
	}
	return map[string]HandlerFunc{
		"GET " + SSOStartPath:     configured(h.withErrorPage(h.startInBrowser)),
		"GET " + sso.CallbackPath: configured(h.withErrorPage(h.callback)),
		"POST " + SSOStartPath:    configured(h.startInCLI),
		"POST " + SSOTokenPath:    configured(h.finishInCLI),
	}
}

const errorPage = `<!doctype html><html lang="en"><meta name="color-scheme" content="light dark"><title>Sign-in failed</title>
<h1>Sign-in failed</h1><p>Error: %s.</p><p>Hint: %s.</p><p><a href="%s/">Back to Orrery</a></p></html>
`

// withErrorPage shows the errors of a handler as HTML, because a person reads them.
func (h *SessionHandler) withErrorPage(serve HandlerFunc) HandlerFunc {
	return func(x *rest.Exchange) error {
		err := serve(x)
		failure, ok := errors.AsType[*job.Error](err)
		if !ok {
			return err
		}

		x.Audit.ErrorCode = failure.Code
		status := http.StatusServiceUnavailable
		if failure.Kind == job.Unauthorized || failure.Kind == job.Forbidden {
			status = http.StatusForbidden
		}

		x.Header().Set("Content-Type", "text/html; charset=utf-8")
		x.Header().Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
		x.WriteHeader(status)
		_, _ = fmt.Fprintf(x, errorPage,
			html.EscapeString(failure.Message),
			html.EscapeString(cmp.Or(failure.Hint, "try again")),
			html.EscapeString(h.SSO.BaseURL()))
		return nil
	}
}

func setFlowCookie(w http.ResponseWriter, value string, maxAge int) {
	c := newCookie(flowCookieName, value, maxAge)
	c.SameSite = http.SameSiteLaxMode // the provider's site redirects to the callback
	http.SetCookie(w, c)
}

func (h *SessionHandler) startInBrowser(x *rest.Exchange) error {
	flow := sso.NewFlow()
	// The browser omits the session cookie when another site redirects it to the callback, so the flow
	// cookie carries the session that this sign-in replaces.
	setFlowCookie(x, string(flow)+"."+sessionFromCookie(x.Request), flowCookieSeconds)
	return h.redirectToProvider(x, flow.Challenge(), flow.State())
}

func (h *SessionHandler) redirectToProvider(x *rest.Exchange, challenge, state string) error {
	authURL, err := h.SSO.AuthorizationURL(x.Context(), challenge, state)
	if err != nil {
		return err
	}
	http.Redirect(x, x.Request, authURL, http.StatusSeeOther)
	return nil
}

// callback finishes a sign-in in the browser, or forwards the authorization code of one that the CLI started.
func (h *SessionHandler) callback(x *rest.Exchange) error {
	r := x.Request
	query := r.URL.Query()
	state, isRetry := strings.CutPrefix(query.Get("state"), sso.RetryPrefix)
	shouldRetry := !isRetry && query.Get("error") == "invalid_scope"
	code := query.Get("code")
	if isRetry && code != "" {
		code = sso.RetryPrefix + code // the CLI returns the code unchanged, so the mark reaches createSSOSession
	}

	// Only a sign-in that the CLI started has a port at the end of its state.
	challenge, suffix, _ := strings.Cut(state, ".")
	if port, ok := parseCLIPort(suffix); ok {
		if shouldRetry {
			return h.redirectToProvider(x, challenge, sso.RetryPrefix+state)
		}
		forwarded := url.Values{"state": {state}, "code": {code}, "error": {query.Get("error")}}
		cliURL := fmt.Sprintf("http://127.0.0.1:%d%s?%s", port, sso.CallbackPath, forwarded.Encode())
		http.Redirect(x, r, cliURL, http.StatusSeeOther)
		return nil
	}

	var flow, replaced string
	if cookie, err := r.Cookie(flowCookieName); err == nil {
		flow, replaced, _ = strings.Cut(cookie.Value, ".")
	}
	if flow == "" || subtle.ConstantTimeCompare([]byte(sso.Flow(flow).State()), []byte(state)) != 1 {
		return sso.Rejected("this sign-in has expired, or did not start in this browser").WithHint("sign in again")
	}
	if shouldRetry {
		return h.redirectToProvider(x, sso.Flow(flow).Challenge(), sso.RetryPrefix+state)
	}

	setFlowCookie(x, "", -1) // a negative age deletes the cookie
	if failure := query.Get("error"); failure != "" {
		return sso.Rejected("the identity provider returned the error %q", textutil.Excerpt(failure)).
			WithHint("sign in again, or ask the provider's administrator for access")
	}

	session, err := h.createSSOSession(x, sso.Flow(flow), code)
	if err != nil {
		return err
	}

	h.revokeReplacedSession(x, cmp.Or(sessionFromCookie(r), replaced))
	http.SetCookie(x, newCookie(SecureCookieName, session, 0)) // the redirect URL uses HTTPS or loopback
	http.Redirect(x, r, h.SSO.BaseURL()+"/", http.StatusSeeOther)
	return nil
}

// minCLIPort keeps the callback from forwarding a code to a system service.
const minCLIPort = 1024

func parseCLIPort(text string) (port uint64, ok bool) {
	port, err := strconv.ParseUint(text, 10, 16)
	return port, err == nil && port >= minCLIPort
}

func (h *SessionHandler) startInCLI(x *rest.Exchange) error {
	var portText string
	if err := x.DecodeBody(rest.Fields{rest.StringField("port", &portText)}); err != nil {
		return err
	}
	if _, ok := parseCLIPort(portText); !ok {
		return rest.InvalidField("invalid_value", "/port", "must be a port from 1024 to 65535")
	}

	flow := sso.NewFlow()
	state := flow.Challenge() + "." + portText // the callback has no cookie, and needs the challenge for a retry
	authURL, err := h.SSO.AuthorizationURL(x.Context(), flow.Challenge(), state)
	if err != nil {
		return err
	}
	return x.WriteJSON(http.StatusOK, map[string]string{"url": authURL, "state": state, "secret": string(flow)})
}

func (h *SessionHandler) finishInCLI(x *rest.Exchange) error {
	var code, flow string
	if err := x.DecodeBody(rest.Fields{rest.StringField("code", &code), rest.StringField("secret", &flow)}); err != nil {
		return err
	}
	session, err := h.createSSOSession(x, sso.Flow(flow), code)
	if err != nil {
		return err
	}

	row := h.Auth.issued.find(session)
	if row == nil {
		return ErrUnknownToken
	}
	return x.WriteJSON(http.StatusCreated, &api.CreatedToken{Token: *row.Public(), Secret: session})
}

// createSSOSession redeems an authorization code, records the user's groups and returns a new session.
func (h *SessionHandler) createSSOSession(x *rest.Exchange, flow sso.Flow, code string) (string, error) {
	code, isRetry := strings.CutPrefix(code, sso.RetryPrefix)
	user, err := h.SSO.Exchange(x.Context(), flow, code)
	if err != nil {
		return "", err
	}
	if h.Backend.CatchUpWithLeader(x.Context()) != nil {
		return "", errSessionNotStored
	}

	x.Principal = access.Principal{Name: user.Identity}
	// A retry omits the groups scope, so missing groups do not show that the user has left them.
	if stored := h.Auth.issued.store.Identity(user.Identity); isRetry && len(user.Groups) == 0 && stored != nil && len(stored.Groups) > 0 {
		return "", sso.Rejected(`the identity provider rejected the scope "groups", and sent none of your groups without it`).
			WithHint("ask an administrator to assign that scope to the client, or to run `orrery identity rm %s` if you have left every group", user.Identity)
	}

	hasRoles := func(name string) bool {
		identity := h.Auth.issued.store.Identity(name)
		return identity != nil && len(identity.Roles) > 0
	}
	withRoles := sliceutil.Filter(user.Groups, func(g string) bool {
		return hasRoles(access.GroupPrefix + g)
	})
	if len(withRoles) == 0 && !hasRoles(user.Identity) {
		return "", h.rejectUserWithoutRoles(x, user)
	}

	session, cmd := newSession(user.Identity)
	cmd.Groups = user.Groups
	if len(cmd.Groups) > maxGroups {
		// There are too many groups to store, so keep only those that give the user a role.
		cmd.Groups = sliceutil.First(withRoles, maxGroups)
	}
	return session, h.propose(x.Context(), x, cmd)
}

// rejectUserWithoutRoles returns the error for a user who has no roles. If the user has signed in
// before, it also deletes their identity. Otherwise, their existing sessions would keep the roles of
// their former groups.
func (h *SessionHandler) rejectUserWithoutRoles(x *rest.Exchange, user sso.User) error {
	if h.Auth.issued.store.Identity(user.Identity) != nil {
		err := h.propose(x.Context(), x, &command.DeleteIdentity{Name: user.Identity})
		if err != nil && !errors.Is(err, fsm.ErrNoIdentity(user.Identity)) {
			return err
		}
	}

	const maxListedGroups = 10
	groups := cmp.Or(strings.Join(sliceutil.First(user.Groups, maxListedGroups), ", "), "none")
	return job.Errorf(job.Forbidden, "no_roles", "%s has no roles in this cluster (groups: %s)", user.Identity, groups).
		WithHint("ask an administrator to grant a role to one of your groups with `orrery identity grant group:NAME ROLE`")
}
