package httpapi

import (
	"net/http"
	"strings"

	"github.com/orrery-io/orrery/httpapi/dashboard"
	"github.com/orrery-io/orrery/httpapi/internal/auth"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
)

// registerDashboard registers the dashboard's page, assets and session routes. These routes are
// public, because they expose no cluster data. If the API requires a token, the page asks the user
// for it. A client that requests / but does not accept HTML is redirected to /docs.
func (a *API) registerDashboard(sessions *auth.SessionHandler) {
	public := func(auditAction string, serve func(response *rest.Response, r *http.Request) error) http.HandlerFunc {
		return func(rw http.ResponseWriter, r *http.Request) {
			response := unwrapResponseWriter(rw)
			response.Audit.Action = auditAction
			err := a.authenticator.Authorize(response, r, access.Public)
			if err == nil {
				err = serve(response, r)
			}
			if err != nil {
				response.WriteError(r, err)
			}
		}
	}
	a.mux.HandleFunc("GET /{$}", public("", func(response *rest.Response, r *http.Request) error {
		response.Header().Set("Vary", "Accept")
		if strings.Contains(r.Header.Get("Accept"), "text/html") {
			dashboard.Load().ServeIndexPage(response, r)
		} else {
			http.Redirect(response, r, "/docs", http.StatusFound)
		}
		return nil
	}))
	a.mux.HandleFunc("GET "+dashboard.AssetPrefix+"{version}/{file...}", public("", func(response *rest.Response, r *http.Request) error {
		if !dashboard.Load().ServeAsset(response, r, r.PathValue("version"), r.PathValue("file")) {
			return rest.RouteNotFound(r.Method, r.URL.Path, "")
		}
		return nil
	}))
	a.mux.HandleFunc("GET "+auth.SessionPath, public("", sessions.WriteSession))
	a.mux.HandleFunc("PUT "+auth.SessionPath, public("signIn", sessions.SignIn))
	a.mux.HandleFunc("DELETE "+auth.SessionPath, public("signOut", sessions.SignOut))
	for pattern, serve := range sessions.SSORoutes() {
		a.mux.HandleFunc(pattern, public("signIn", serve))
	}
}

// ignoresCredentials reports whether r is a dashboard request whose response does not depend on who
// sent it. Such a request must not wait for the leader because of an old cookie.
func ignoresCredentials(r *http.Request) bool {
	if r.URL.Path == auth.SessionPath {
		return r.Method != http.MethodGet
	}
	return r.URL.Path == "/" || strings.HasPrefix(r.URL.Path, dashboard.AssetPrefix)
}
