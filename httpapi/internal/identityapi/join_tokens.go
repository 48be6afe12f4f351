package identityapi

import (
	"cmp"
	"encoding/pem"
	"net/http"
	"reflect"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/token"
	"github.com/orrery-io/orrery/internal/trust"
)

const maxJoinTokenUses = 1_000_000

func (h *EnrollmentHandler) joinTokenRoutes() []rest.Route {
	return []rest.Route{
		{
			Method: http.MethodPost, Path: "/v1/join-tokens", OperationID: "createJoinToken", Tag: "enrollment", Permission: access.Admin, Namespaced: true,
			Summary:          "Create a join token",
			Description:      "The response is the only copy of the token. If you repeat the request, you get another token.",
			RequestBodyType:  reflect.TypeFor[api.JoinTokenRequest](),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusCreated, Doc: "The new join token.", JSONBodyType: reflect.TypeFor[api.CreatedJoinToken]()}},
			ErrorStatuses:    []int{http.StatusConflict},
			CurlExample:      `$ORRERY/v1/join-tokens --json '{"grant":{"labels":{"env":"prod"}},"max_uses":10}'`,
			Handle:           h.createJoinToken,
		},
		{
			Method: http.MethodGet, Path: "/v1/join-tokens", OperationID: "listJoinTokens", Tag: "enrollment", Permission: access.Admin, Namespaced: true,
			Summary:          "List join tokens",
			Params:           slices.Concat(rest.PageParams(), backend.ConsistencyParams()),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "A page of join tokens, without their secrets.", JSONBodyType: reflect.TypeFor[api.JoinTokenList]()}},
			CurlExample:      `$ORRERY/v1/join-tokens`,
			Handle:           h.listJoinTokens,
		},
		{
			Method: http.MethodDelete, Path: "/v1/join-tokens/{id}", OperationID: "revokeJoinToken", Tag: "enrollment", Permission: access.Admin, Namespaced: true,
			Summary:          "Revoke a join token",
			Description:      "The agents that enrolled with the token stay enrolled.",
			Params:           []rest.Param{rest.RequestIDParam()},
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusNoContent, Doc: "The join token was revoked."}},
			CurlExample:      `-X DELETE $ORRERY/v1/join-tokens/3f9a1c0b7d2e4f6a8b5c`,
			Handle:           h.revokeJoinToken,
		},
	}
}

func (h *EnrollmentHandler) caRoute() rest.Route {
	return rest.Route{
		Method: http.MethodGet, Path: "/v1/ca", OperationID: "getCertificateAuthorities", Tag: "enrollment", Permission: access.Public, ServedWithoutCluster: true,
		Summary:          "Get the cluster's CA certificates",
		Description:      "An agent that cannot verify the node yet must use only the certificate whose SHA-256 hash is in its join token.",
		SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The certificates.", JSONBodyType: reflect.TypeFor[api.CertificateAuthorities]()}},
		CurlExample:      `$ORRERY/v1/ca`,
		Handle: func(response *rest.Response, _ *http.Request, _ *rest.Query) error {
			body := &api.CertificateAuthorities{Certificates: []string{}}
			if h.ClusterCAs != nil {
				for _, der := range h.ClusterCAs() {
					body.Certificates = append(body.Certificates, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
				}
			}
			return response.WriteJSON(http.StatusOK, body)
		},
	}
}

func decodeGrant(d *rest.Decoder, p rest.FieldPath, raw []byte) (g model.AgentGrant) {
	before := len(d.FieldErrors)
	d.Object(p, raw, rest.Fields{
		rest.ValueField("labels", &g.Labels, (*rest.Decoder).Labels), rest.ValueField("group", &g.Group, (*rest.Decoder).Name),
		patternsField("ids", &g.IDs), patternsField("queues", &g.Queues), patternsField("types", &g.Types),
	})
	if len(d.FieldErrors) == before {
		problems := slices.Concat(access.ValidateBinding(new(access.AgentBinding("", &g))), access.ValidatePatterns("ids", g.IDs), model.ValidateLabels("/labels", g.Labels))
		for _, e := range rest.PrefixFieldErrorPointers(p, problems) {
			d.AddError("invalid_value", e)
		}
	}
	return g
}

func (h *EnrollmentHandler) createJoinToken(response *rest.Response, r *http.Request, _ *rest.Query) error {
	c := &command.CreateJoinToken{}
	t := &c.Token
	err := response.DecodeBody(r, rest.MaxSmallBodyBytes, false, rest.Fields{
		descriptionField(&t.Description), rest.ValueField("grant", &t.Grant, decodeGrant), rest.BoolField("require_approval", &t.RequireApproval),
		rest.IntField("max_uses", &t.MaxUses, 1, maxJoinTokenUses), rest.DurationField("expires_in", &c.ExpiresIn),
	})
	if err != nil {
		return err
	}
	t.MaxUses, c.ExpiresIn = cmp.Or(t.MaxUses, 1), cmp.Or(c.ExpiresIn, job.Hour)
	join := token.Join{Namespace: cmp.Or(response.Namespace, job.DefaultNamespace)}
	if h.ClusterCAs != nil {
		join.CAFingerprint = trust.Fingerprint(h.ClusterCAs()[0])
	}
	secret := join.Generate()
	t.ID, t.Hash = token.Hash(secret)
	// Do not deduplicate by request ID. Each retry generates a new secret, which would not match the hash
	// that the first request stored.
	if _, err := h.Backend.ProposeItemAndAwaitApply(r.Context(), response, command.Item{Command: c}); err != nil {
		return err
	}
	row := h.Machine.JoinToken(t.ID)
	if row == nil {
		return fsm.ErrNoToken(t.ID)
	}
	response.Header().Set("Cache-Control", "no-store")
	return response.WriteJSON(http.StatusCreated, &api.CreatedJoinToken{JoinToken: *row.Public(), Secret: secret})
}

func (h *EnrollmentHandler) listJoinTokens(response *rest.Response, r *http.Request, q *rest.Query) error {
	if err := h.Backend.PrepareJSONRead(response, r, q); err != nil {
		return err
	}
	all := h.Machine.JoinTokens(response.Namespace, h.Machine.Now())
	rows, cursor := page(response, r, q, "join-tokens", all, func(t *model.JoinToken) string { return t.ID })
	if err := q.Err(); err != nil {
		return err
	}
	return response.WriteJSON(http.StatusOK, &api.JoinTokenList{JoinTokens: append([]*job.JoinToken{}, model.ToPublicSlice(rows)...), NextCursor: cursor})
}

func (h *EnrollmentHandler) revokeJoinToken(response *rest.Response, r *http.Request, _ *rest.Query) error {
	id, err := rest.ParsePathName(r, "id", "a join token")
	if err != nil {
		return err
	}
	return h.Backend.ProposeAndWriteNoContent(response, r, &command.RevokeJoinToken{ID: id})
}
