package identityapi

import (
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/token"
)

func (h *Handler) tokenRoutes() []rest.Route {
	return []rest.Route{
		{
			Method: http.MethodPost, Path: "/v1/tokens", OperationID: "createToken", Tag: "access", Permission: access.Admin,
			Summary:          "Create a token",
			Description:      "The response is the only copy of the token. If you repeat the request, you get another token.",
			RequestBodyType:  reflect.TypeFor[api.TokenRequest](),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusCreated, Doc: "The new token.", JSONBodyType: reflect.TypeFor[api.CreatedToken]()}},
			ErrorStatuses:    []int{http.StatusNotFound, http.StatusConflict},
			CurlExample:      `$ORRERY/v1/tokens --json '{"identity":"ci","expires_in":"720h"}'`,
			Handle:           h.createToken,
		},
		{
			Method: http.MethodGet, Path: "/v1/tokens", OperationID: "listTokens", Tag: "access", Permission: access.Authenticated,
			Summary:     "List tokens",
			Description: "A cluster administrator gets every identity's tokens, and anyone else gets only their own. Tokens from the token file are not listed.",
			Params: slices.Concat([]rest.Param{{Name: "identity", Kind: "string", Doc: "Only the tokens of this identity."}},
				rest.PageParams(), backend.ConsistencyParams()),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "A page of tokens, without their secrets.", JSONBodyType: reflect.TypeFor[api.TokenList]()}},
			CurlExample:      `$ORRERY/v1/tokens`,
			Handle:           h.listTokens,
		},
		{
			Method: http.MethodDelete, Path: "/v1/tokens/{id}", OperationID: "revokeToken", Tag: "access", Permission: access.Authenticated,
			Summary: "Revoke a token",
			Description: "You can revoke your own tokens, and a cluster administrator can revoke any token. " +
				"Within a second, every connected node rejects the token and closes its streams and agent connections.",
			Params:           []rest.Param{rest.RequestIDParam()},
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusNoContent, Doc: "The token was revoked."}}, ErrorStatuses: []int{http.StatusNotFound},
			CurlExample: `-X DELETE $ORRERY/v1/tokens/3f9a1c0b7d2e4f6a8b5c`,
			Handle:      h.revokeToken,
		},
	}
}

func (h *Handler) createToken(response *rest.Response, r *http.Request, _ *rest.Query) error {
	c := &command.CreateToken{Token: model.Token{Kind: token.KindAPI}}
	err := response.DecodeBody(r, rest.MaxSmallBodyBytes, false, rest.Fields{
		rest.StringField("identity", &c.Token.Identity), descriptionField(&c.Token.Description), rest.DurationField("expires_in", &c.ExpiresIn),
	})
	switch {
	case err != nil:
		return err
	case c.Token.Identity == "":
		return rest.InvalidField("invalid_value", "/identity", "is required")
	case token.AppearsIn(c.Token.Identity):
		return rest.InvalidField("invalid_value", "/identity", "is a token; use the name of an identity")
	case strings.Contains(c.Token.Identity, ":"):
		return rest.InvalidField("invalid_value", "/identity", "names a single sign-on user, a group or an enrolled agent, which cannot have API tokens; use an identity whose name has no colon")
	}
	secret := token.Generate(token.KindAPI)
	c.Token.ID, c.Token.Hash = token.Hash(secret)
	// Do not deduplicate by request ID. Each retry generates a new secret, which would not match the hash
	// that the first request stored.
	if _, err := h.Backend.ProposeItemAndAwaitApply(r.Context(), response, command.Item{Command: c}); err != nil {
		return err
	}
	row := h.Machine.Token(c.Token.ID)
	if row == nil {
		return fsm.ErrNoToken(c.Token.ID)
	}
	response.Header().Set("Cache-Control", "no-store")
	return response.WriteJSON(http.StatusCreated, &api.CreatedToken{Token: *row.Public(), Secret: secret})
}

// mayManage reports whether the principal may list and revoke a token.
func mayManage(p access.Principal, t *model.Token) bool {
	return t.Identity == p.Name || p.Can(access.Admin, access.Cluster())
}

func (h *Handler) listTokens(response *rest.Response, r *http.Request, q *rest.Query) error {
	if err := h.Backend.PrepareJSONRead(response, r, q); err != nil {
		return err
	}
	identity, filtered := q.String("identity")
	now := h.Machine.Now()
	all := slices.DeleteFunc(h.Machine.Tokens(), func(t *model.Token) bool {
		return t.ExpiredAt(now) || filtered && t.Identity != identity || !mayManage(response.Principal, t)
	})
	rows, cursor := page(response, r, q, "tokens", all, func(t *model.Token) string { return t.ID })
	if err := q.Err(); err != nil {
		return err
	}
	return response.WriteJSON(http.StatusOK, &api.TokenList{Tokens: append([]*job.Token{}, model.ToPublicSlice(rows)...), NextCursor: cursor})
}

func (h *Handler) revokeToken(response *rest.Response, r *http.Request, _ *rest.Query) error {
	id, err := rest.ParsePathName(r, "id", "a token")
	if err == nil {
		err = response.RequireEmptyBody(r)
	}
	if err == nil {
		err = h.Backend.CatchUpOnce(r.Context(), response)
	}
	if err != nil {
		return err
	}
	if row := h.Machine.Token(id); row == nil || !mayManage(response.Principal, row) {
		err = fsm.ErrNoToken(id)
	}
	if _, err := h.Backend.ProposeChecked(response, r, 0, &command.RevokeToken{ID: id}, err); err != nil {
		return err
	}
	response.WriteHeader(http.StatusNoContent)
	return nil
}
