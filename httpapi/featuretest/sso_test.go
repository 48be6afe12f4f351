package featuretest

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/httpapi/internal/auth"
	"github.com/orrery-io/orrery/internal/auth/sso"
	"github.com/orrery-io/orrery/internal/auth/tokenset"
	"github.com/orrery-io/orrery/internal/shared/nettest"
)

type claims = map[string]any

// fakeProvider is an OpenID Connect provider that issues any ID token that a test asks for, including
// invalid ones. The dashboard's browser tests use an independent implementation.
type fakeProvider struct {
	*httptest.Server
	key    ed25519.PrivateKey
	grants sync.Map // ID tokens by PKCE challenge
}

func newFakeProvider(t *testing.T) *fakeProvider {
	t.Helper()
	public, key, _ := ed25519.GenerateKey(nil)
	p := &fakeProvider{key: key}
	p.Server = nettest.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		body := claims{
			"issuer": p.URL, "authorization_endpoint": p.URL + "/auth", "token_endpoint": p.URL + "/token", "jwks_uri": p.URL + "/keys",
			"id_token_signing_alg_values_supported": []string{"EdDSA"},
		}
		switch r.URL.Path {
		case "/keys":
			body = claims{"keys": []claims{{"kty": "OKP", "crv": "Ed25519", "x": base64.RawURLEncoding.EncodeToString(public)}}}
		case "/token":
			challenge := sha256.Sum256([]byte(r.FormValue("code_verifier")))
			idToken, ok := p.grants.LoadAndDelete(base64.RawURLEncoding.EncodeToString(challenge[:]))
			if body = (claims{"access_token": "a", "token_type": "Bearer", "id_token": idToken}); !ok {
				w.WriteHeader(http.StatusBadRequest)
				body = claims{"error": "invalid_grant"}
			}
		}
		_ = json.NewEncoder(w).Encode(body)
	}))
	return p
}

// approve signs in ann of the group ops, and returns the callback's path and query.
func (p *fakeProvider) approve(authorizationURL string, change claims) string {
	u, _ := url.Parse(authorizationURL)
	q := u.Query()
	all := claims{
		"iss": p.URL, "aud": "orrery", "sub": "1", "exp": time.Now().Add(time.Hour).Unix(), "nonce": q.Get("nonce"),
		"email": "ann@example.com", "email_verified": true, "groups": []string{"ops", "not\nvalid"},
	}
	maps.Copy(all, change)
	payload, _ := json.Marshal(all)
	encode := base64.RawURLEncoding.EncodeToString
	signed := encode([]byte(`{"alg":"EdDSA"}`)) + "." + encode(payload)
	p.grants.Store(q.Get("code_challenge"), signed+"."+encode(ed25519.Sign(p.key, []byte(signed))))
	return sso.CallbackPath + "?code=c&state=" + q.Get("state")
}

func newSSOTestAPI(t *testing.T) (*testAPI, *fakeProvider) {
	t.Helper()
	p := newFakeProvider(t)
	provider, err := sso.New(sso.Config{Issuer: p.URL, ClientID: "orrery", RedirectURL: "http://127.0.0.1:7700/sso/callback"}, p.Client().Transport, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	a := newTestAPI(t)
	a.put("/v1/identities/group:ops", `{"roles":[{"role":"viewer","namespace":"default"}]}`).wantStatus(201)
	a.reconfigure(func(c *httpapi.Config) { c.Tokens, c.SSO = tokenset.New(), provider })
	return a, p
}

// startSSO returns the callback's path and query, and the cookie that the browser would send with it.
func startSSO(a *testAPI, p *fakeProvider, change claims) (callback, cookie string) {
	a.t.Helper()
	r := a.get(auth.SSOStartPath).wantStatus(303)
	cookie, _, _ = strings.Cut(r.header.Get("Set-Cookie"), ";")
	return p.approve(r.header.Get("Location"), change), cookie
}

func TestSSOInBrowser(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, p := newSSOTestAPI(t)
		callback, cookie := startSSO(a, p, nil)
		_, otherCookie := startSSO(a, p, nil)
		a.reconfigure(func(*httpapi.Config) {}) // the callback reaches another node
		a.get(callback).wantStatus(403)
		a.get(callback, "Cookie", otherCookie).wantStatus(403)
		session, _, _ := strings.Cut(a.get(callback, "Cookie", cookie).wantStatus(303).header.Values("Set-Cookie")[1], ";")
		a.get(callback, "Cookie", cookie).wantStatus(403)
		a.get("/v1/jobs", "Cookie", session).wantStatus(200)
		a.get("/v1/identities", "Cookie", session).wantProblem(403, "permission_denied")
		if got := a.machine.Identity("oidc:ann@example.com"); got == nil || strings.Join(got.Groups, ",") != "ops" {
			t.Errorf("got identity %+v, want one in the group ops", got)
		}

		// A sign-in after the user has left the group also ends the earlier session.
		callback, cookie = startSSO(a, p, claims{"groups": nil})
		a.get(callback, "Cookie", cookie).wantStatus(403)
		a.get("/v1/jobs", "Cookie", session).wantProblem(401, "invalid_token")
	})
}

func TestSSORevokesReplacedSession(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, p := newSSOTestAPI(t)
		signIn := func(headers ...string) string {
			r := a.get(auth.SSOStartPath, headers...).wantStatus(303)
			flow, _, _ := strings.Cut(r.header.Get("Set-Cookie"), ";")
			r = a.get(p.approve(r.header.Get("Location"), claims{"azp": "orrery"}), "Cookie", flow).wantStatus(303)
			session, _, _ := strings.Cut(r.header.Values("Set-Cookie")[1], ";")
			return session
		}
		first := signIn()
		a.get("/v1/jobs", "Cookie", signIn("Cookie", first)).wantStatus(200)
		a.get("/v1/jobs", "Cookie", first).wantProblem(401, "invalid_token")
	})
}

func TestSSORejectsBadIDTokens(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, p := newSSOTestAPI(t)
		check := func(change claims, want string) {
			t.Helper()
			callback, cookie := startSSO(a, p, change)
			if r := a.get(callback, "Cookie", cookie).wantStatus(403); !strings.Contains(string(r.body), want) {
				t.Errorf("%v: got %s, want %q", change, r.body, want)
			}
		}
		check(claims{"nonce": "other"}, "another sign-in")
		check(claims{"aud": "other"}, "not valid")
		check(claims{"iss": "https://other.example"}, "not valid")
		check(claims{"aud": []string{"other", "orrery"}, "azp": "other"}, "not valid")
		check(claims{"sub": nil}, "not valid")
		check(claims{"exp": 1}, "not valid")
		// Entra ID sends this for a user with more than 200 groups; see "Groups overage claim" in its ID token claims reference.
		check(claims{"groups": nil, "_claim_names": claims{"groups": "s"}, "_claim_sources": claims{"s": claims{"endpoint": p.URL}}}, "did not list your groups")
		check(claims{"email_verified": false}, "verified email")
		check(claims{"email_verified": nil}, "verified email")
		check(claims{"email": "\u0430nn@example.com"}, "printable ASCII")
		check(claims{"email": "<b>@example.com", "groups": "guests"}, "oidc:&lt;b&gt;@example.com has no roles in this cluster (groups: guests)")
		check(claims{"groups": []string{`CORP\Ops`, "R&D"}}, `(groups: CORP\Ops, R&amp;D)`)
		_, p.key, _ = ed25519.GenerateKey(nil)
		check(nil, "not valid")
		if identities, tokens := a.machine.Identities(), a.machine.Tokens(); len(identities) != 1 || len(tokens) != 0 {
			t.Errorf("got identities %v and tokens %v, want only the group", identities, tokens)
		}
	})
}

func TestSSOKeepsIdentityIfGroupsAreUnreadable(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, p := newSSOTestAPI(t)
		callback, cookie := startSSO(a, p, nil)
		r := a.get(callback, "Cookie", cookie).wantStatus(303)
		session, _, _ := strings.Cut(r.header.Values("Set-Cookie")[1], ";")

		for _, groups := range []any{claims{"ops": claims{"id": "1"}}, claims{}, []claims{{"name": "ops"}}, []int{7}, true} {
			callback, cookie := startSSO(a, p, claims{"groups": groups})
			if r := a.get(callback, "Cookie", cookie).wantStatus(403); !strings.Contains(string(r.body), "a list of strings") {
				t.Errorf("%v: got %s, want an error about the claim's type", groups, r.body)
			}
			a.get("/v1/jobs", "Cookie", session).wantStatus(200)
		}
	})
}

func TestSSOGrantsNamesFromDirectories(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		for _, group := range []string{`CORP\Ops`, "R&D", "Domänen-Admins", "Ops (EU)", "CN=a,OU=b", `<b>"50%"?#/`} {
			a, p := newSSOTestAPI(t)
			a.reconfigure(func(c *httpapi.Config) { c.Tokens = nil })
			const viewer = `{"roles":[{"role":"viewer","namespace":"default"}]}`
			a.put("/v1/identities/"+url.PathEscape("group:"+group), viewer).wantStatus(201)
			a.put("/v1/identities/o'brien@example.com", viewer).wantStatus(201)
			a.put("/v1/identities/group:a%1B", viewer).wantProblem(400, "invalid_name")

			a.reconfigure(func(c *httpapi.Config) { c.Tokens = tokenset.New() })
			callback, cookie := startSSO(a, p, claims{"email": "o'brien@example.com", "groups": []string{group}})
			if r := a.get(callback, "Cookie", cookie); r.status >= 400 || a.machine.Identity("oidc:o'brien@example.com") == nil {
				t.Errorf("group %s: the sign-in returned %d: %s", group, r.status, r.body)
			}
		}
	})
}

func TestSSOInCLI(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, p := newSSOTestAPI(t)
		a.post(auth.SSOStartPath, `{"port":"80@evil.example"}`).wantProblem(400, "invalid_value")
		var login struct{ URL, Secret string }
		if err := json.Unmarshal(a.post(auth.SSOStartPath, `{"port":"5000"}`).wantStatus(200).body, &login); err != nil {
			t.Fatal(err)
		}
		callback := p.approve(login.URL, nil)
		a.get(callback + "@evil.example").wantStatus(403)
		if to := a.get(callback).wantStatus(303).header.Get("Location"); !strings.HasPrefix(to, "http://127.0.0.1:5000/sso/callback?code=c&") {
			t.Errorf("the callback redirects to %s, want the CLI's port", to)
		}
		a.post(auth.SSOTokenPath, `{"code":"c","secret":"guess"}`).wantProblem(401, "sso_rejected")
		var session api.CreatedToken
		if err := json.Unmarshal(a.post(auth.SSOTokenPath, `{"code":"c","secret":"`+login.Secret+`"}`).wantStatus(201).body, &session); err != nil {
			t.Fatal(err)
		}
		a.get("/v1/jobs", "Authorization", "Bearer "+session.Secret).wantStatus(200)
	})
}

func TestSSOProviderDown(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, p := newSSOTestAPI(t)
		p.Close()
		a.get(auth.SSOStartPath).wantStatus(503)
		a.post(auth.SSOStartPath, `{"port":"5000"}`).wantProblem(503, "sso_unavailable")
		newTestAPI(t).get(auth.SSOStartPath).wantProblem(404, "sso_not_configured")
	})
}

func TestSSORedirectsAreLimitedAndOmitReferer(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, p := newSSOTestAPI(t)
		requests := 0
		p.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			requests++
			if r.Referer() != "" {
				t.Errorf("the redirect revealed %s", r.Referer())
			}
			http.Redirect(w, r, "/?key=secret", http.StatusFound)
		})
		a.get(auth.SSOStartPath).wantStatus(503)
		if synctest.Wait(); requests != 11 {
			t.Errorf("got %d requests, want one and 10 redirects", requests)
		}
	})
}
