package identityapi

import (
	"cmp"
	"encoding/pem"
	"net/http"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/agentapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/token"
	"github.com/orrery-io/orrery/internal/shared/trust"
)

const maxJoinTokenUses = 1_000_000

func (h *EnrollmentHandler) joinTokenRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern:     "POST /v1/join-tokens",
			OperationID: "createJoinToken",
			Permission:  access.Admin,
			Namespaced:  true,
			Summary:     "Create a join token",
			Description: "The response is the only copy of the token. If you repeat the request, you get another token.",
			NoRequestID: true,
			Status:      http.StatusCreated,
			Returns:     "The new join token.",
			CurlExample: `$ORRERY/v1/join-tokens --json '{"grant":{"labels":{"env":"prod"}},"max_uses":10}'`,
			Handler:     rest.InOut(h.createJoinToken),
		},
		{
			Pattern:     "GET /v1/join-tokens",
			OperationID: "listJoinTokens",
			Permission:  access.Admin,
			Namespaced:  true,
			Summary:     "List join tokens",
			Paged:       true,
			Returns:     "A page of join tokens, without their secrets.",
			CurlExample: `$ORRERY/v1/join-tokens`,
			Handler:     rest.Out(h.listJoinTokens),
		},
		{
			Pattern:     "DELETE /v1/join-tokens/{id}",
			OperationID: "revokeJoinToken",
			Permission:  access.Admin,
			Namespaced:  true,
			Summary:     "Revoke a join token",
			Description: "The agents that enrolled with the token stay enrolled.",
			Returns:     "The join token was revoked.",
			CurlExample: `-X DELETE $ORRERY/v1/join-tokens/3f9a1c0b7d2e4f6a8b5c`,
			Handler:     rest.Do(h.revokeJoinToken),
		},
	}
}

func (h *EnrollmentHandler) caRoute() rest.Route {
	return rest.Route{
		Pattern:              "GET /v1/ca",
		OperationID:          "getCertificateAuthorities",
		Permission:           access.Public,
		ServedWithoutCluster: true,
		Summary:              "Get the cluster's CA certificates",
		Description:          "An agent that cannot verify the node yet must use only the certificate whose SHA-256 hash is in its join token.",
		Returns:              "The certificates.",
		CurlExample:          `$ORRERY/v1/ca`,
		Handler:              rest.Out(h.getCertificateAuthorities),
	}
}

func (h *EnrollmentHandler) getCertificateAuthorities(*rest.Exchange) (*api.CertificateAuthorities, error) {
	body := &api.CertificateAuthorities{Certificates: []string{}}
	if h.ClusterCAs != nil {
		for _, der := range h.ClusterCAs() {
			certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
			body.Certificates = append(body.Certificates, string(certificate))
		}
	}
	return body, nil
}

func decodeGrant(d *rest.Decoder, p rest.FieldPath, raw []byte) (grant model.AgentGrant) {
	errorsBefore := len(d.FieldErrors)
	d.Object(p, raw, rest.Fields{
		rest.ValueField("labels", &grant.Labels, (*rest.Decoder).Labels),
		rest.NameField("group", &grant.Group),
		patternsField("ids", &grant.IDs),
		patternsField("queues", &grant.Queues),
		patternsField("types", &grant.Types),
	})
	if len(d.FieldErrors) == errorsBefore {
		problems := slices.Concat(
			access.ValidateBinding(new(access.AgentBinding("", &grant))),
			access.ValidatePatterns("ids", grant.IDs),
			agentapi.ValidateNewLabels("/labels", grant.Labels),
		)
		d.AddInvalid(p, problems)
	}
	return grant
}

func (h *EnrollmentHandler) createJoinToken(x *rest.Exchange, body rest.Body[api.JoinTokenRequest]) (*api.CreatedJoinToken, error) {
	cmd := &command.CreateJoinToken{}
	joinToken := &cmd.Token
	err := body.Decode(rest.Fields{
		rest.DescriptionField(&joinToken.Description),
		rest.ValueField("grant", &joinToken.Grant, decodeGrant),
		rest.BoolField("require_approval", &joinToken.RequireApproval),
		rest.IntField("max_uses", &joinToken.MaxUses, 1, maxJoinTokenUses),
		rest.DurationField("expires_in", &cmd.ExpiresIn),
	})
	if err != nil {
		return nil, err
	}
	joinToken.MaxUses = cmp.Or(joinToken.MaxUses, 1)
	cmd.ExpiresIn = cmp.Or(cmd.ExpiresIn, job.Hour)

	join := token.Join{Namespace: model.NamespaceName(x.Namespace)}
	if h.ClusterCAs != nil {
		join.CAFingerprint = trust.Fingerprint(h.ClusterCAs()[0])
	}
	secret := join.Generate()
	joinToken.ID, joinToken.Hash = token.Hash(secret)

	// Do not deduplicate by request ID. Each retry generates a new secret, which would not match the hash
	// that the first request stored.
	if _, err := h.ProposeItem(x.Context(), x, command.Item{Command: cmd}); err != nil {
		return nil, err
	}

	row := h.Machine.JoinToken(joinToken.ID)
	if row == nil {
		return nil, fsm.ErrNoToken(joinToken.ID)
	}
	x.Header().Set("Cache-Control", "no-store")
	return &api.CreatedJoinToken{JoinToken: *row.Public(), Secret: secret}, nil
}

func (h *EnrollmentHandler) listJoinTokens(x *rest.Exchange) (*api.JoinTokenList, error) {
	tokens := h.Machine.JoinTokens(x.Namespace, h.Machine.Now())
	page, next := rest.List(x, "join-tokens", tokens, func(row *model.JoinToken) (string, bool) {
		return row.ID, true
	}, (*model.JoinToken).Public)
	return &api.JoinTokenList{JoinTokens: page, NextCursor: next}, nil
}

func (h *EnrollmentHandler) revokeJoinToken(x *rest.Exchange) error {
	return h.Commit(x, &command.RevokeJoinToken{ID: x.Name}, nil)
}
