package identityapi

import (
	"net/http"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/token"
)

func (h *Handler) tokenRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern:       "POST /v1/tokens",
			OperationID:   "createToken",
			Permission:    access.Admin,
			Summary:       "Create a token",
			Description:   "The response is the only copy of the token. If you repeat the request, you get another token.",
			NoRequestID:   true,
			Status:        http.StatusCreated,
			Returns:       "The new token.",
			ErrorStatuses: []int{http.StatusNotFound},
			CurlExample:   `$ORRERY/v1/tokens --json '{"identity":"ci","expires_in":"720h"}'`,
			Handler:       rest.InOut(h.createToken),
		},
		{
			Pattern:     "GET /v1/tokens",
			OperationID: "listTokens",
			Permission:  access.Authenticated,
			Summary:     "List tokens",
			Description: "A cluster administrator gets every identity's tokens, and anyone else gets only their own. Tokens from the token file are not listed.",
			Params:      []rest.Param{{Name: "identity", Doc: "Only the tokens of this identity."}},
			Paged:       true,
			Returns:     "A page of tokens, without their secrets.",
			CurlExample: `$ORRERY/v1/tokens`,
			Handler:     rest.Out(h.listTokens),
		},
		{
			Pattern:     "DELETE /v1/tokens/{id}",
			OperationID: "revokeToken",
			Permission:  access.Authenticated,
			Summary:     "Revoke a token",
			Description: "You can revoke your own tokens, and a cluster administrator can revoke any token. " +
				"Within a second, every connected node rejects the token and closes its streams and agent connections. " +
				"Its sessions and watch tokens end too. The API tokens and join tokens that it created stay valid.",
			Returns:     "The token was revoked.",
			CurlExample: `-X DELETE $ORRERY/v1/tokens/3f9a1c0b7d2e4f6a8b5c`,
			Handler:     rest.Do(h.revokeToken),
		},
	}
}

func (h *Handler) createToken(x *rest.Exchange, body rest.Body[api.TokenRequest]) (*api.CreatedToken, error) {
	cmd := &command.CreateToken{Token: model.Token{Kind: token.KindAPI}}
	err := body.Decode(rest.Fields{
		rest.StringField("identity", &cmd.Token.Identity),
		rest.DescriptionField(&cmd.Token.Description),
		rest.DurationField("expires_in", &cmd.ExpiresIn),
	})
	switch {
	case err != nil:
		return nil, err
	case cmd.Token.Identity == "":
		return nil, rest.InvalidField("invalid_value", "/identity", "is required")
	case token.AppearsIn(cmd.Token.Identity):
		return nil, rest.InvalidField("invalid_value", "/identity", "is a token; use the name of an identity")
	case strings.Contains(cmd.Token.Identity, ":"):
		return nil, rest.InvalidField("invalid_value", "/identity",
			"names a single sign-on user, a group or an enrolled agent, which cannot have API tokens; use an identity whose name has no colon")
	}

	secret := token.Generate(token.KindAPI)
	cmd.Token.ID, cmd.Token.Hash = token.Hash(secret)

	// Do not deduplicate by request ID. Each retry generates a new secret, which would not match the hash
	// that the first request stored.
	if _, err := h.ProposeItem(x.Context(), x, command.Item{Command: cmd}); err != nil {
		return nil, err
	}

	row := h.Machine.Token(cmd.Token.ID)
	if row == nil {
		return nil, fsm.ErrNoToken(cmd.Token.ID)
	}
	x.Header().Set("Cache-Control", "no-store")
	return &api.CreatedToken{Token: *row.Public(), Secret: secret}, nil
}

// mayManage reports whether the principal may list and revoke a token.
func mayManage(p access.Principal, t *model.Token) bool {
	return t.Identity == p.Name || p.Can(access.Admin, access.Cluster())
}

func (h *Handler) listTokens(x *rest.Exchange) (*api.TokenList, error) {
	identity, filtered := x.Query.String("identity")
	selected := func(t *model.Token) bool { return !filtered || t.Identity == identity }
	now := h.Machine.Now()
	page, next := rest.List(x, "tokens", h.Machine.Tokens(), func(row *model.Token) (string, bool) {
		return row.ID, selected(row) && !row.ExpiredAt(now) && mayManage(x.Principal, row)
	}, (*model.Token).Public)
	return &api.TokenList{Tokens: page, NextCursor: next}, nil
}

func (h *Handler) revokeToken(x *rest.Exchange) error {
	if err := h.CatchUpOnce(x); err != nil {
		return err
	}

	// Another identity's token is reported as missing, so that the error does not reveal that it exists.
	var rejection error
	if row := h.Machine.Token(x.Name); row == nil || !mayManage(x.Principal, row) {
		rejection = fsm.ErrNoToken(x.Name)
	}
	return h.Commit(x, &command.RevokeToken{ID: x.Name}, rejection)
}
