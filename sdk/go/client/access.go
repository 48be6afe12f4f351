package client

import (
	"context"
	"iter"
	"net/http"
	"net/url"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// WhoAmI returns the client's identity and roles.
func (s *AuthService) WhoAmI(ctx context.Context) (*api.WhoAmI, error) {
	return fetch[api.WhoAmI](ctx, s.client, get("/v1/auth/whoami", nil))
}

// PermissionQuery is the question that [AuthService.CheckPermission] asks.
type PermissionQuery struct {
	// Permission is the name of a permission, such as "submit".
	Permission string
	// Cluster checks the permission for the cluster instead of the client's namespace.
	Cluster bool
	// Queue, Type and Workflow are optional. They limit the check to one part of the namespace.
	Queue, Type, Workflow string
}

// CheckPermission reports whether the client has a permission.
func (s *AuthService) CheckPermission(ctx context.Context, p PermissionQuery) (*api.PermissionCheck, error) {
	q := params{"permission": p.Permission, "queue": p.Queue, "type": p.Type, "workflow": p.Workflow}.encode()
	if p.Cluster {
		q.Set("namespace", "*")
	}
	return fetch[api.PermissionCheck](ctx, s.client, get("/v1/auth/can-i", q))
}

// List iterates over all identities, sorted by name.
func (s *IdentitiesService) List(ctx context.Context) iter.Seq2[*job.Identity, error] {
	r := get("/v1/identities", nil)
	return paginate(ctx, s.client, r, noLimit, defaultPageSize, func(l *api.IdentityList) ([]*job.Identity, string) {
		return l.Identities, l.NextCursor
	})
}

// Get returns an identity. If the identity does not exist, the
// error's code is "identity_not_found".
func (s *IdentitiesService) Get(ctx context.Context, name string) (*job.Identity, error) {
	return fetch[job.Identity](ctx, s.client, get(identityPath(name), nil))
}

// Put creates an identity, or replaces its description and roles.
func (s *IdentitiesService) Put(ctx context.Context, name string, body api.IdentityRequest) (*job.Identity, error) {
	return fetch[job.Identity](ctx, s.client, put(identityPath(name), body))
}

// Update is like [IdentitiesService.Put], but only if the identity has the given revision.
// Revision zero means that it must not exist. Otherwise, the error's code is "precondition_failed".
func (s *IdentitiesService) Update(ctx context.Context, name string, revision uint64, body api.IdentityRequest) (*job.Identity, error) {
	when := Precondition{Revision: revision, Absent: revision == 0}
	return fetch[job.Identity](ctx, s.client, put(identityPath(name), body).onlyIf(when))
}

// Delete deletes an identity and revokes its tokens.
func (s *IdentitiesService) Delete(ctx context.Context, name string) error {
	return s.client.do(ctx, del(identityPath(name)), nil)
}

func identityPath(name string) string { return "/v1/identities/" + url.PathEscape(name) }

// Create creates a token for an identity. The result holds the only copy of the token.
func (s *TokensService) Create(ctx context.Context, body api.TokenRequest) (*api.CreatedToken, error) {
	return fetch[api.CreatedToken](ctx, s.client, request{method: http.MethodPost, path: "/v1/tokens", body: body})
}

// List iterates over the unexpired tokens of an identity. If identity is "", it iterates over all
// tokens that the client may see.
func (s *TokensService) List(ctx context.Context, identity string) iter.Seq2[*job.Token, error] {
	r := get("/v1/tokens", params{"identity": identity}.encode())
	return paginate(ctx, s.client, r, noLimit, defaultPageSize, func(l *api.TokenList) ([]*job.Token, string) {
		return l.Tokens, l.NextCursor
	})
}

// Revoke revokes the token with the given ID.
func (s *TokensService) Revoke(ctx context.Context, id string) error {
	return s.client.do(ctx, del("/v1/tokens/"+url.PathEscape(id)), nil)
}
