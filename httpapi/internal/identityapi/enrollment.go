package identityapi

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/token"
	"github.com/orrery-io/orrery/internal/wording"
)

const (
	maxEnrollBodyBytes = 4 << 10
	// enrollCatchUpTimeout limits how long an anonymous request waits for this node to catch up with
	// the leader.
	enrollCatchUpTimeout = 2 * time.Second
)

// EnrollmentHandler serves /v1/join-tokens, /v1/enrollments and /v1/ca.
type EnrollmentHandler struct {
	*backend.Backend
	// ClusterCAs returns the DER certificates of the CAs that issue the nodes' HTTPS certificates,
	// starting with the CA in use. It is nil unless the cluster issues the certificates itself.
	ClusterCAs func() [][]byte
}

// Resource returns the routes and documentation for agent enrollment.
func (h *EnrollmentHandler) Resource() rest.Resource {
	return rest.Resource{
		Tag:         "enrollment",
		Clusterwide: true,
		Doc:         "Give each agent its own identity and key.",
		Routes:      slices.Concat(h.joinTokenRoutes(), h.enrollmentRoutes(), []rest.Route{h.caRoute()}),
	}
}

func (h *EnrollmentHandler) enrollmentRoutes() []rest.Route {
	change := func(method, path, operationID, summary, description string, newCommand keyedCommand) rest.Route {
		return rest.Route{
			Pattern:     method + " /v1/enrollments/{id}" + path,
			OperationID: operationID,
			Permission:  access.Admin,
			Namespaced:  true,
			Summary:     summary,
			Description: description,
			Params: []rest.Param{{
				Name: "key_id",
				Doc:  "The key that you have checked. If the agent has enrolled with another key, the request fails (409, enrollment_changed).",
			}},
			Returns:     "The enrollment was changed.",
			CurlExample: "-X " + method + " $ORRERY/v1/enrollments/web-1" + path,
			Handler:     rest.Do(func(x *rest.Exchange) error { return h.changeEnrollment(x, newCommand) }),
		}
	}

	return []rest.Route{
		{
			Pattern:     "POST /v1/enrollments",
			OperationID: "enrollAgent",
			Permission:  access.Public,
			Summary:     "Enroll an agent",
			Description: "The join token in the body authenticates the request and selects the namespace. Repeat the request until the state is approved, " +
				"and then use the key as a bearer token. A request with the same ID and key does not use the join token again, and works after the join token has expired.",
			MaxBodyBytes:  maxEnrollBodyBytes,
			NoRequestID:   true,
			Returns:       "The enrollment, which is pending or approved.",
			ErrorStatuses: []int{http.StatusUnauthorized},
			CurlExample:   `$ORRERY/v1/enrollments --json '{"join_token":"orr_join_example.default","agent":"web-1","key_hash":"9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"}'`,
			Handler:       rest.InOut(h.enroll),
		},
		{
			Pattern:     "GET /v1/enrollments",
			OperationID: "listEnrollments",
			Permission:  access.Admin,
			Namespaced:  true,
			Summary:     "List enrollments",
			Paged:       true,
			Returns:     "A page of enrollments.",
			CurlExample: `$ORRERY/v1/enrollments`,
			Handler:     rest.Out(h.listEnrollments),
		},
		change(http.MethodPost, "/approve", "approveEnrollment", "Approve an agent",
			"Creates the agent's identity, so that its key starts to work.",
			func(agent, key string) command.Command { return &command.ApproveEnrollment{Agent: agent, KeyID: key} }),
		change(http.MethodPost, "/revoke", "revokeEnrollment", "Revoke or reject an agent",
			"Deletes the agent's identity and disconnects the agent. No agent can use the ID until you delete the enrollment.",
			func(agent, key string) command.Command { return &command.RevokeEnrollment{Agent: agent, KeyID: key} }),
		change(http.MethodDelete, "", "deleteEnrollment", "Delete a revoked enrollment",
			"An agent with a valid join token can then enroll under the ID again.",
			func(agent, key string) command.Command { return &command.DeleteEnrollment{Agent: agent, KeyID: key} }),
	}
}

// A keyedCommand returns the command that changes an agent's enrollment if it has the given key, or any key for "".
type keyedCommand func(agent, keyID string) command.Command

// changeEnrollment commits a change with the key_id parameter as its condition. The command carries the key, because
// the agent can enroll again between this node's check and the commit.
func (h *EnrollmentHandler) changeEnrollment(x *rest.Exchange, newCommand keyedCommand) error {
	var keyID string
	if h.Machine.SchemaVersion() >= gate.EnrollmentKeys {
		keyID, _ = x.Query.String("key_id")
	}
	return h.Commit(x, newCommand(x.Name, keyID), h.checkKeyID(x))
}

// checkKeyID rejects a request whose key_id parameter is not the enrollment's current key.
func (h *EnrollmentHandler) checkKeyID(x *rest.Exchange) error {
	expected, isSet := x.Query.String("key_id")
	if !isSet {
		return nil
	}
	// A node that is behind may still have the enrollment that the client saw.
	if err := h.CatchUpOnce(x); err != nil {
		return err
	}

	enrollment := h.Machine.Enrollment(x.Key())
	if enrollment == nil || enrollment.KeyID == expected { // the command reports a missing enrollment
		return nil
	}
	return wording.Error(fact.EnrollmentChanged.Reject(x.Name, enrollment.KeyID, expected))
}

// decodeEnrollment returns the command for a request, and the namespace that its join token names.
func decodeEnrollment(x *rest.Exchange, body rest.RawJSON) (_ *command.EnrollAgent, namespace string, err error) {
	cmd := &command.EnrollAgent{}
	var secret, keyHash string
	err = body.Decode(rest.Fields{
		rest.StringField("join_token", &secret),
		rest.StringField("agent", &cmd.Agent),
		rest.StringField("key_hash", &keyHash),
		rest.BoolField("ephemeral", &cmd.Ephemeral),
	})
	if err != nil {
		return nil, "", err
	}

	join, _ := token.ParseJoin(secret)
	cmd.KeyHash, err = hex.DecodeString(keyHash)
	problem := job.ValidateName(cmd.Agent)
	switch {
	case model.ValidateNamespace(join.Namespace) != "":
		return nil, "", job.Errorf(job.Unauthorized, fsm.CodeInvalidJoinToken, "the join token is missing or incomplete").
			WithHint("copy the whole token that `orrery agent join-token create` prints")
	case problem != "":
		return nil, "", rest.InvalidField("invalid_value", "/agent", problem)
	case len(access.AgentIdentity(join.Namespace, cmd.Agent)) > access.MaxNameBytes:
		return nil, "", rest.InvalidField("invalid_value", "/agent", "is too long to be part of an identity's name; use a shorter ID")
	case err != nil || len(cmd.KeyHash) != sha256.Size:
		return nil, "", rest.InvalidField("invalid_value", "/key_hash", "must be a SHA-256 hash in hexadecimal")
	}

	_, cmd.JoinTokenHash = token.Hash(secret)
	host, _, _ := net.SplitHostPort(x.Request.RemoteAddr)
	cmd.Address = cmp.Or(host, x.Request.RemoteAddr)
	if join.Namespace != job.DefaultNamespace {
		namespace = join.Namespace
	}
	return cmd, namespace, nil
}

// enroll enrolls an agent, or returns the existing enrollment if the request repeats an earlier one. The
// route is public, and the join token in the body takes the place of authentication.
func (h *EnrollmentHandler) enroll(x *rest.Exchange, body rest.Body[api.EnrollRequest]) (*job.Enrollment, error) {
	cmd, namespace, err := decodeEnrollment(x, body.RawJSON)
	if err != nil {
		return nil, err
	}

	// Check before proposing, so that an anonymous client cannot write to the log.
	row, rejection := h.Machine.CheckEnrollment(namespace, cmd, h.Machine.Now())
	if rejection != nil {
		// This node may not have applied a new join token yet, so catch up and check again.
		ctx, cancel := context.WithTimeout(x.Context(), enrollCatchUpTimeout)
		defer cancel()
		if h.CatchUpWithLeader(ctx) != nil {
			return nil, job.Errorf(job.Unavailable, "token_unverifiable", "this node cannot reach the leader to check the join token").
				WithHint("try again, or use another node")
		}

		row, rejection = h.Machine.CheckEnrollment(namespace, cmd, h.Machine.Now())
	}
	if rejection != nil {
		// Any other rejection shows that the client has a join token or key of this namespace, so the
		// audit entry can name the namespace and the agent.
		if rejection.Code != fsm.CodeInvalidJoinToken {
			x.Namespace = namespace
			x.Audit.EnrollingAgent = cmd.Agent
		}
		return nil, rejection
	}

	if row != nil { // the request is a repetition
		return row.Public(), nil
	}

	x.Namespace = namespace
	x.Principal = access.Principal{Name: access.AgentIdentity(namespace, cmd.Agent)}
	if _, err := h.ProposeItem(x.Context(), x, command.Item{Command: cmd}); err != nil {
		return nil, err
	}

	row = h.Machine.Enrollment(model.KeyOf(namespace, cmd.Agent))
	if row == nil {
		return nil, fsm.ErrNoEnrollment(cmd.Agent)
	}
	return row.Public(), nil
}

func (h *EnrollmentHandler) listEnrollments(x *rest.Exchange) (*api.EnrollmentList, error) {
	page, next := rest.List(x, "enrollments", h.Machine.Enrollments(x.Namespace), func(row *model.Enrollment) (string, bool) {
		return row.Agent, true
	}, (*model.Enrollment).Public)
	return &api.EnrollmentList{Enrollments: page, NextCursor: next}, nil
}
