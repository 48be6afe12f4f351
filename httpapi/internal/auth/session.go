package auth

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/auth/sso"
	"github.com/orrery-io/orrery/internal/auth/tokenset"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/token"
)

// SessionPath is the URL path of the dashboard's session routes. These routes are not part of the
// public API, because other programs send their token in the Authorization header.
const SessionPath = "/dashboard/session"

const (
	sessionLifetime = 12 * job.Hour
	// sessionWriteTimeout limits how long signing in or out waits for the cluster.
	sessionWriteTimeout = 5 * time.Second
)

var (
	errSessionNotStored = job.Errorf(job.Unavailable, "session_not_stored", "the cluster did not store the session in time, and may have lost its quorum").
				WithHint("try again, or sign in with a token from the node's token file, which works without a quorum")
	errNoSessions = job.Errorf(job.Unauthorized, "missing_token", "this node has no token file, so its dashboard is not available to other users or through a proxy").
			WithHint("start the node with --token-file")
	errSessionNotRevoked = job.Errorf(job.Unavailable, "session_not_revoked", "this browser is signed out, but the cluster could not revoke the session").
				WithHint("a copy of the cookie stays valid until the session expires; when the cluster is available, end it with `orrery token revoke`")
)

// SessionHandler serves sign-in and sign-out requests. A session is an issued token with an expiry.
// The dashboard keeps it in an HttpOnly cookie.
type SessionHandler struct {
	Auth    *Authenticator
	Backend *backend.Backend
	// CheckWritable returns an error while this node must reject writes. It may be nil.
	CheckWritable func() error
	// SSO is nil unless single sign-on is configured.
	SSO         *sso.Provider
	NodeVersion string
	BackupTime  job.Time
}

// Session tells the dashboard who the client is and which permissions the client has.
type Session struct {
	// SignedIn is true if the client has a valid token or the node does not require one.
	SignedIn  bool   `json:"signed_in"`
	TokenName string `json:"name,omitempty"`
	// Permissions lists the permissions that the client has in at least one namespace, named as in
	// the x-permission fields of the OpenAPI document.
	Permissions []string `json:"permissions"`
	// Roles lists the client's role bindings, including those of its groups.
	Roles []*job.RoleBinding `json:"roles"`
	// Groups lists the client's single sign-on groups, which approval steps can require.
	Groups []string `json:"groups,omitempty"`
	// SSO reports whether single sign-on is configured. If so, it starts at SSOURL.
	SSO         bool   `json:"sso"`
	SSOURL      string `json:"sso_url,omitempty"`
	NodeVersion string `json:"version"`
	// BackupTime is set if the node serves a read-only backup.
	BackupTime job.Time `json:"backup_time,omitzero"`
}

// WriteSession responds with the client's Session.
func (h *SessionHandler) WriteSession(x *rest.Exchange) error {
	session := Session{
		SignedIn:    !x.Principal.IsAnonymous(),
		TokenName:   x.Principal.Name,
		NodeVersion: h.NodeVersion,
		BackupTime:  h.BackupTime,
		Permissions: []string{},
		Roles:       []*job.RoleBinding{},
	}

	for _, p := range access.Permissions() {
		if x.Principal.CanInAnyNamespace(p) {
			session.Permissions = append(session.Permissions, p.String())
		}
	}
	for i := range x.Principal.Bindings {
		session.Roles = append(session.Roles, x.Principal.Bindings[i].Public())
	}

	if x.Principal.HasStoredIdentity() {
		if identity := h.Auth.issued.store.Identity(x.Principal.Name); identity != nil {
			session.Groups = identity.Groups
		}
	}
	if h.SSO != nil {
		session.SSO = true
		session.SSOURL = h.SSO.BaseURL() + SSOStartPath
	}

	x.Header().Set("Cache-Control", "no-store")
	return x.WriteJSON(http.StatusOK, &session)
}

// SignIn exchanges the token in the request body for a session, and stores the session in a cookie.
func (h *SessionHandler) SignIn(x *rest.Exchange) error {
	var secret string
	err := x.DecodeBody(rest.Fields{rest.StringField("token", &secret)})
	if err != nil {
		return err
	}
	if h.Auth.tokens == nil && x.AuthError != nil {
		return errNoSessions
	}
	if h.Auth.tokens == nil {
		return h.WriteSession(x) // the node's own user already has every permission
	}

	secret = strings.TrimSpace(secret)
	principal, grant, err := h.Auth.lookupToken(secret)
	// The token may have just been created through another node, so catch up before rejecting it.
	isUnknown := err == ErrUnknownToken //nolint:errorlint // errors.Is would match every error with the same code
	if isUnknown && h.Backend.CatchUpWithLeader(x.Context()) == nil {
		principal, grant, err = h.Auth.lookupToken(secret)
	}
	if err != nil {
		return err
	}

	x.Principal = principal
	session, err := h.createSessionFrom(x, secret, grant)
	if err != nil {
		return err
	}

	h.revokeReplacedSession(x, sessionFromCookie(x.Request))
	http.SetCookie(x, newCookie(sessionCookieName(x.Request), session, 0))
	return h.WriteSession(x)
}

// createSessionFrom returns a new session that ends no later than the given token does. The token must
// come from the token file or be an API token. If the cluster cannot store the session of a file token,
// the session is kept in this node's memory instead.
func (h *SessionHandler) createSessionFrom(x *rest.Exchange, secret string, grant *tokenset.Grant) (string, error) {
	session, cmd := newSession(x.Principal.Name)
	isFileToken := h.Auth.tokens.Find(secret) == grant
	if isFileToken {
		cmd.Token.FileProof = grant.Proof(session)
		if h.propose(x.Context(), x, cmd) != nil {
			return h.Auth.local.create(grant), nil //nolint:nilerr // an operator needs the dashboard most when the cluster is unavailable
		}
		return session, nil
	}

	if !token.HasKind(secret, token.KindAPI) {
		return "", job.Errorf(job.Forbidden, "wrong_token_kind", "this kind of token cannot be used to sign in").
			WithHint("use a token from `orrery token create` or from the node's token file")
	}
	cmd.Token.Parent = grant.ID
	return session, h.propose(x.Context(), x, cmd)
}

// newSession returns a session's secret and the command that stores it.
func newSession(identity string) (string, *command.CreateToken) {
	secret := token.Generate(model.TokenKindSession)
	cmd := &command.CreateToken{Token: model.Token{Kind: model.TokenKindSession, Identity: identity}, ExpiresIn: sessionLifetime}
	cmd.Token.ID, cmd.Token.Hash = token.Hash(secret)
	return secret, cmd
}

// propose commits a command for a sign-in or sign-out. It returns errSessionNotStored if that takes
// longer than sessionWriteTimeout.
func (h *SessionHandler) propose(ctx context.Context, x *rest.Exchange, c command.Command) error {
	if h.CheckWritable != nil {
		if err := h.CheckWritable(); err != nil {
			return err
		}
	}

	ctx, cancel := context.WithTimeout(ctx, sessionWriteTimeout)
	defer cancel()
	_, err := h.Backend.ProposeItem(ctx, x, command.Item{Command: c})
	if err != nil && ctx.Err() != nil {
		return errSessionNotStored
	}
	return err
}

// SignOut deletes the cookie and revokes its session on every node.
func (h *SessionHandler) SignOut(x *rest.Exchange) error {
	deleteSessionCookies(x)
	if err := h.revokeSession(x.Context(), x, sessionFromCookie(x.Request)); err != nil {
		return errSessionNotRevoked
	}
	x.WriteHeader(http.StatusNoContent)
	return nil
}

// revokeReplacedSession revokes the session whose cookie a sign-in overwrites, because the user can no
// longer sign out of it.
func (h *SessionHandler) revokeReplacedSession(x *rest.Exchange, secret string) {
	ctx, cancel := context.WithTimeout(x.Context(), sessionWriteTimeout)
	defer cancel()
	principal := x.Principal            // revokeSession overwrites it
	_ = h.revokeSession(ctx, x, secret) // signing in must work without a quorum
	x.Principal = principal
}

// revokeSession revokes a session even if it is not valid on this node, because it may still be valid
// on a node that has a different token file.
func (h *SessionHandler) revokeSession(ctx context.Context, x *rest.Exchange, secret string) error {
	if secret == "" {
		return nil
	}
	if session := h.Auth.local.find(secret); session != nil {
		session.revoke()
		return nil
	}

	row := h.Auth.issued.find(secret)
	// The session may have just been created through another node.
	if row == nil {
		if err := h.Backend.CatchUpWithLeader(ctx); err != nil {
			return err
		}
		row = h.Auth.issued.find(secret)
		if row == nil {
			return nil
		}
	}

	x.Principal = access.Resolve(h.Auth.issued.store, row.Identity)
	if err := h.propose(ctx, x, &command.RevokeToken{ID: row.ID}); !errors.Is(err, fsm.ErrNoToken(row.ID)) {
		return err
	}
	return nil
}
