package watchapi

import (
	"cmp"
	"math"
	"net/http"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/outputapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/auth/tokenset"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/token"
	"github.com/orrery-io/orrery/scheduler/runs"
)

const (
	defaultTTL = job.Hour
	maxTTL     = job.Day
)

// errLocalSession rejects a session whose end the other nodes could not detect.
var errLocalSession = job.Errorf(job.Forbidden, "wrong_token_kind", "this session exists on only one node, so it cannot create watch tokens").
	WithHint("sign in again when the cluster is available")

// Handler serves the routes for watching jobs and runs.
type Handler struct {
	*backend.Backend
	Output      *outputapi.Handler
	Definitions *runs.DefinitionCache
	FileTokens  *tokenset.Set // nil if the node has no token file
}

// Resource returns the handler's routes.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag:         "watch",
		Doc:         "Follow one job or run from a browser.",
		Clusterwide: true,
		Routes: []rest.Route{
			h.streamRoute(),
			{
				Pattern:     "POST /v1/watch-tokens",
				OperationID: "createWatchToken",
				Permission:  access.Submit,
				Namespaced:  true,
				Summary:     "Create a watch token",
				Description: "Your role must cover the job or run, and the token works only while it does. " +
					"The token also ends with the token or session that created it, and after a restore. " +
					"The response is the only copy of the token. If you repeat the request, you get another token.",
				NoRequestID:   true, // a replay could not return the first token, because only its hash is stored
				Status:        http.StatusCreated,
				Returns:       "The new watch token.",
				ErrorStatuses: []int{http.StatusNotFound},
				CurlExample:   `$ORRERY/v1/watch-tokens --json '{"job":42,"result":true}'`,
				Handler:       rest.InOut(h.createToken),
			},
			{
				Pattern:     "DELETE /v1/watch-tokens/{id}",
				OperationID: "revokeWatchToken",
				Permission:  access.Submit,
				Namespaced:  true,
				Summary:     "Revoke a watch token",
				Description: "Closes the token's streams on every node. You need the operator role to revoke another identity's token.",
				Returns:     "The watch token was revoked.",
				CurlExample: `-X DELETE $ORRERY/v1/watch-tokens/3f9a1c0b7d2e4f6a8b5c`,
				Handler:     rest.Do(h.revokeToken),
			},
		},
	}
}

func decodeRequest(body rest.Body[api.WatchTokenRequest]) (req api.WatchTokenRequest, err error) {
	err = body.Decode(rest.Fields{
		rest.IntField("job", &req.Job, 1, math.MaxInt64),
		rest.IntField("run", &req.Run, 1, math.MaxInt64),
		rest.DurationField("ttl", &req.TTL),
		rest.BoolField("output", &req.Output),
		rest.BoolField("result", &req.Result),
	})
	if err != nil {
		return req, err
	}

	switch {
	case (req.Job == 0) == (req.Run == 0):
		err = rest.BadRequest("invalid_value", `specify either "job" or "run"`)
	case req.Run != 0 && req.Output:
		err = rest.BadRequest("invalid_value", `a run has no live output; omit "output", or watch one of the run's jobs`)
	case req.TTL > maxTTL:
		err = rest.BadRequest("out_of_range", `"ttl" is %s; the limit is %s`, req.TTL, maxTTL)
	}
	return req, err
}

func (h *Handler) createToken(x *rest.Exchange, body rest.Body[api.WatchTokenRequest]) (*api.WatchToken, error) {
	req, err := decodeRequest(body)
	if err != nil {
		return nil, err
	}

	secret := token.Generate(token.KindWatch)
	id, hash := token.Hash(secret)
	grant := model.WatchToken{
		Hash:      hash,
		Namespace: x.Namespace,
		CreatedBy: x.Principal.Name,
		Job:       req.Job,
		Run:       req.Run,
		Output:    req.Output,
		Result:    req.Result,
		ExpiresAt: h.Machine.Now().Add(cmp.Or(req.TTL, defaultTTL)),
	}
	if err := h.bindToParent(&grant, secret, x.TokenGrant); err != nil {
		return nil, err
	}

	// The job or run may have just been created through another node. Before rejecting the request, catch up
	// with the leader and check again.
	if h.checkIssuer(x.Context(), &grant) != nil {
		if err := h.CatchUpOnce(x); err != nil {
			return nil, err
		}
		if err := h.checkIssuer(x.Context(), &grant); err != nil {
			return nil, err
		}
	}

	if _, err := h.ProposeItem(x.Context(), x, command.Item{Command: &command.CreateWatchToken{Token: grant}}); err != nil {
		return nil, err
	}
	x.Header().Set("Cache-Control", "no-store")
	return &api.WatchToken{ID: id, Token: secret, ExpiresAt: grant.ExpiresAt}, nil
}

// bindToParent makes grant end no later than the credential that creates it.
func (h *Handler) bindToParent(grant *model.WatchToken, secret string, parent *tokenset.Grant) error {
	if parent == nil { // the node requires no token
		return nil
	}

	isStoredInCluster := parent.ID != ""
	isSessionOfFileToken := parent.FileToken != nil
	switch {
	case isSessionOfFileToken && !isStoredInCluster:
		return errLocalSession
	case isSessionOfFileToken: // depends on both the file token and the session's row
		grant.FileProof = parent.FileToken.Proof(secret)
	case !isStoredInCluster: // the parent is itself a token from the token file, and has no row
		grant.FileProof = parent.Proof(secret)
		return nil
	}

	row := h.Machine.Token(parent.ID)
	if row == nil {
		return access.ErrTokenRevoked
	}
	grant.Parent = row.ID
	if row.ExpiresAt != 0 {
		grant.ExpiresAt = min(grant.ExpiresAt, row.ExpiresAt)
	}
	return nil
}

func (h *Handler) revokeToken(x *rest.Exchange) error {
	return h.Commit(x, &command.RevokeWatchToken{ID: x.Name}, nil)
}
