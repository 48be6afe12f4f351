package httpapi

import (
	"net/http"
	"strings"

	"github.com/orrery-io/orrery/httpapi/dashboard"
	"github.com/orrery-io/orrery/httpapi/internal/auth"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// registerDashboard registers the dashboard's page, assets and session routes. These routes are
// public, because they expose no cluster data. If the API requires a token, the page asks the user
// for it. A client that requests / but does not accept HTML is redirected to /docs.
func (a *API) registerDashboard(sessions *auth.SessionHandler) {
	a.handlePublic("GET /{$}", "", func(x *rest.Exchange) error {
		x.Header().Set("Vary", "Accept")
		if strings.Contains(x.Request.Header.Get("Accept"), "text/html") {
			dashboard.Load().ServeIndexPage(x, x.Request)
		} else {
			http.Redirect(x, x.Request, "/docs", http.StatusFound)
		}
		return nil
	})

	a.handlePublic("GET "+dashboard.AssetPrefix+"{version}/{file...}", "", func(x *rest.Exchange) error {
		if !dashboard.Load().ServeAsset(x, x.Request, x.Request.PathValue("version"), x.Request.PathValue("file")) {
			return rest.RouteNotFound(x.Request.Method, x.Request.URL.Path, "")
		}
		return nil
	})

	a.handlePublic("GET "+auth.SessionPath, "", sessions.WriteSession)
	a.handlePublic("PUT "+auth.SessionPath, "signIn", sessions.SignIn)
	a.handlePublic("DELETE "+auth.SessionPath, "signOut", sessions.SignOut)
	for pattern, serve := range sessions.SSORoutes() {
		a.handlePublic(pattern, "signIn", serve)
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
