package server

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// routeRule is a heading of testdata/route_roles.txt.
type routeRule struct {
	scope string
	roles []string
}

func readRouteRules(t *testing.T) map[string]routeRule {
	text, err := os.ReadFile("testdata/route_roles.txt")
	if err != nil {
		t.Fatal(err)
	}
	rules := map[string]routeRule{}
	var rule routeRule
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		if scope, roles, isHeading := strings.Cut(line, ":"); isHeading {
			rule = routeRule{scope, strings.Fields(roles)}
			continue
		}
		if strings.Contains(line, "/") {
			rules[strings.TrimSpace(line)] = rule
			continue
		}
		for operation := range strings.FieldsSeq(line) {
			rules[operation] = rule
		}
	}
	return rules
}

// allows reports whether a role in the given namespace may use the route in the namespace "own".
func (r routeRule) allows(role, namespace string) bool {
	return r.scope == "public" || r.scope == "any" && role != "anonymous" ||
		slices.Contains(r.roles, role) && (namespace == "*" || r.scope == "filtered" || namespace == "own" && r.scope == "namespace")
}

func createToken(t *testing.T, admin *client.Client, identity string, roles ...job.RoleBinding) *api.CreatedToken {
	t.Helper()
	if _, err := admin.SetIdentity(t.Context(), identity, api.IdentityRequest{Roles: roles}); err != nil {
		t.Fatal(err)
	}
	created, err := admin.CreateToken(t.Context(), api.TokenRequest{Identity: identity})
	if err != nil {
		t.Fatal(err)
	}
	return created
}

// requestAs sends a request in the namespace "own". The caller must close the response's body.
func requestAs(ctx context.Context, t *testing.T, secret, method, url, body string) *http.Response {
	t.Helper()
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+secret)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set(job.NamespaceHeader, "own")
	if strings.Contains(url, "follow=true") {
		req.Header.Set("Accept", "text/event-stream")
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

// TestRoutePermissions sends every route to a leader and a follower, with each role in the request's
// namespace, in another namespace and in all namespaces, and without a token. The requests name
// resources that do not exist, so that the allowed ones change nothing.
func TestRoutePermissions(t *testing.T) {
	t.Parallel()
	leader, follower := newSecuredCluster(t).leaderAndFollower()
	for _, name := range []string{"own", "foreign"} {
		if _, err := leader.client.SetNamespace(t.Context(), name, ""); err != nil {
			t.Fatal(err)
		}
	}
	tokens := map[[2]string]string{{"anonymous", "own"}: ""}
	for _, role := range access.Roles() {
		for i, namespace := range []string{"own", "foreign", "*"} {
			tokens[[2]string{role, namespace}] = createToken(t, leader.client, fmt.Sprint(role, i), job.RoleBinding{Role: role, Namespace: namespace}).Secret
		}
	}
	rules, pathParam := readRouteRules(t), regexp.MustCompile(`\{[\w.]+\}`)
	for pattern, operation := range startNode(t, Config{}).httpAPI.Patterns() {
		name := cmp.Or(operation, pattern)
		rule, listed := rules[name]
		if delete(rules, name); !listed {
			t.Errorf("%s is not listed in testdata/route_roles.txt", name)
			continue
		}
		method, path, hasMethod := strings.Cut(pattern, " ")
		if !hasMethod {
			method, path = http.MethodGet, pattern+"unknown"
		}
		path = strings.NewReplacer("/namespaces/{name}", "/namespaces/own", "{digest}", "sha256:"+strings.Repeat("0", 64), "{$}", "").Replace(path)
		path = pathParam.ReplaceAllString(path, "999")
		for who, secret := range tokens {
			want := rule.allows(who[0], who[1])
			if want && rule.scope == "cluster" && method != http.MethodGet && strings.Contains(path+"/", "/cluster/") {
				continue // these routes need no resource, and would drain a node or change the leader
			}
			for _, n := range []*testNode{leader, follower} {
				if got := isAllowed(t, secret, method, "http://"+n.httpAddr+path); got != want {
					t.Errorf("%s as %s in %s: allowed = %v, want %v", name, who[0], who[1], got, want)
				}
			}
		}
	}
	for operation := range rules {
		t.Errorf("testdata/route_roles.txt lists %s, which does not exist", operation)
	}
}

// isAllowed reports whether a request passes authorization.
func isAllowed(t *testing.T, secret, method, url string) bool {
	body := `{"unknown_field":1}`
	if method == http.MethodGet {
		body = ""
	}
	resp := requestAs(t.Context(), t, secret, method, url, body)
	defer resp.Body.Close()
	if resp.StatusCode < http.StatusBadRequest {
		return true // the body may be an endless stream
	}
	text, _ := io.ReadAll(resp.Body)
	switch {
	case resp.StatusCode == http.StatusUnauthorized && secret == "":
		return false
	case resp.StatusCode == http.StatusUnauthorized && strings.Contains(url, "/hooks/"):
		return false // a client without the permission gets the same response as an anonymous one
	case resp.StatusCode == http.StatusUnauthorized, resp.StatusCode == http.StatusInternalServerError:
		t.Errorf("%s %s: %s", method, url, text)
	case resp.StatusCode == http.StatusForbidden && !strings.Contains(string(text), `\" permission for`):
		t.Errorf("%s %s: the error does not name the permission: %s", method, url, text)
	}
	return resp.StatusCode != http.StatusForbidden
}

func TestChangedCredentialsEndStreamsOnEveryNode(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	nodes := c.startAndBootstrap(3)
	admin := nodes[0].client
	if _, err := admin.SetNamespace(t.Context(), "own", ""); err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct {
		change func(*api.CreatedToken) error
		status int
	}{
		"revoked": {func(x *api.CreatedToken) error { return admin.RevokeToken(t.Context(), x.ID) }, http.StatusUnauthorized},
		"deleted": {func(x *api.CreatedToken) error { return admin.DeleteIdentity(t.Context(), x.Identity) }, http.StatusUnauthorized},
		"demoted": {func(x *api.CreatedToken) error {
			_, err := admin.SetIdentity(t.Context(), x.Identity, api.IdentityRequest{})
			return err
		}, http.StatusForbidden},
	} {
		created := createToken(t, admin, name, job.RoleBinding{Role: "viewer", Namespace: "own"})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		var streams []*http.Response
		for _, n := range nodes {
			resp := requestAs(ctx, t, created.Secret, http.MethodGet, "http://"+n.httpAddr+"/v1/events?follow=true", "") //nolint:bodyclose // closed below
			if streams = append(streams, resp); resp.StatusCode != http.StatusOK {
				t.Fatalf("%s: a new token got status %d", name, resp.StatusCode)
			}
		}
		start := time.Now()
		if err := tt.change(created); err != nil {
			t.Fatal(err)
		}
		for i, stream := range streams {
			if _, err := io.Copy(io.Discard, stream.Body); err != nil {
				t.Errorf("%s: the stream did not end: %v", name, err)
			}
			stream.Body.Close()
			resp := requestAs(ctx, t, created.Secret, http.MethodGet, "http://"+nodes[i].httpAddr+"/v1/jobs", "")
			if resp.Body.Close(); resp.StatusCode != tt.status {
				t.Errorf("%s: got status %d, want %d", name, resp.StatusCode, tt.status)
			}
		}
		t.Logf("%s: effective on all nodes after %s", name, time.Since(start))
		cancel()
	}
}
