package identityapi

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"net"
	"net/http"
	"reflect"
	"slices"
	"time"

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

const (
	maxEnrollBodyBytes = 4 << 10
	// enrollCatchUpTimeout limits how long an anonymous request waits for this node to catch up with
	// the leader.
	enrollCatchUpTimeout = 2 * time.Second
)

// EnrollmentHandler serves /v1/join-tokens, /v1/enrollments and /v1/ca.
type EnrollmentHandler struct {
	Backend *backend.Backend
	Machine *fsm.Machine
	// ClusterCAs returns the DER certificates of the CAs that issue the nodes' HTTPS certificates,
	// starting with the CA in use. It is nil unless the cluster issues the certificates itself.
	ClusterCAs func() [][]byte
}

// Resource returns the routes and documentation for agent enrollment.
func (h *EnrollmentHandler) Resource() rest.Resource {
	return rest.Resource{
		Tag: "enrollment", Clusterwide: true,
		Doc:    "Give each agent its own identity and key.",
		Routes: slices.Concat(h.joinTokenRoutes(), h.enrollmentRoutes(), []rest.Route{h.caRoute()}),
	}
}

func (h *EnrollmentHandler) enrollmentRoutes() []rest.Route {
	change := func(method, path, id, summary, description string, c func(agent string) command.Command) rest.Route {
		return rest.Route{
			Method: method, Path: "/v1/enrollments/{id}" + path, OperationID: id, Tag: "enrollment", Permission: access.Admin, Namespaced: true,
			Summary: summary, Description: description,
			Params:           []rest.Param{rest.RequestIDParam()},
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusNoContent, Doc: "The enrollment was changed."}},
			ErrorStatuses:    []int{http.StatusNotFound, http.StatusConflict},
			CurlExample:      "-X " + method + " $ORRERY/v1/enrollments/web-1" + path,
			Handle: func(response *rest.Response, r *http.Request, _ *rest.Query) error {
				agent, err := rest.ParsePathName(r, "id", "an agent")
				if err != nil {
					return err
				}
				return h.Backend.ProposeAndWriteNoContent(response, r, c(agent))
			},
		}
	}
	return []rest.Route{
		{
			Method: http.MethodPost, Path: "/v1/enrollments", OperationID: "enrollAgent", Tag: "enrollment", Permission: access.Public,
			Summary: "Enroll an agent",
			Description: "The join token in the body authenticates the request and selects the namespace. Repeat the request until the state is approved, " +
				"and then use the key as a bearer token. A request with the same ID and key does not use the join token again, and works after the join token has expired.",
			RequestBodyType:  reflect.TypeFor[api.EnrollRequest](),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The enrollment, which is pending or approved.", JSONBodyType: reflect.TypeFor[job.Enrollment]()}},
			ErrorStatuses:    []int{http.StatusUnauthorized, http.StatusForbidden},
			CurlExample:      `$ORRERY/v1/enrollments --json '{"join_token":"orr_join_example.default","agent":"web-1","key_hash":"9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"}'`,
			Handle:           h.enroll,
		},
		{
			Method: http.MethodGet, Path: "/v1/enrollments", OperationID: "listEnrollments", Tag: "enrollment", Permission: access.Admin, Namespaced: true,
			Summary:          "List enrollments",
			Params:           slices.Concat(rest.PageParams(), backend.ConsistencyParams()),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "A page of enrollments.", JSONBodyType: reflect.TypeFor[api.EnrollmentList]()}},
			CurlExample:      `$ORRERY/v1/enrollments`,
			Handle:           h.listEnrollments,
		},
		change(http.MethodPost, "/approve", "approveEnrollment", "Approve an agent", "Creates the agent's identity, so that its key starts to work.",
			func(agent string) command.Command { return &command.ApproveEnrollment{Agent: agent} }),
		change(http.MethodPost, "/revoke", "revokeEnrollment", "Revoke or reject an agent",
			"Deletes the agent's identity and disconnects the agent. No agent can use the ID until you delete the enrollment.",
			func(agent string) command.Command { return &command.RevokeEnrollment{Agent: agent} }),
		change(http.MethodDelete, "", "deleteEnrollment", "Delete a revoked enrollment", "An agent with a valid join token can then enroll under the ID again.",
			func(agent string) command.Command { return &command.DeleteEnrollment{Agent: agent} }),
	}
}

// decodeEnrollment returns the command for a request, and the namespace that its join token names.
func decodeEnrollment(response *rest.Response, r *http.Request) (_ *command.EnrollAgent, namespace string, err error) {
	c := &command.EnrollAgent{}
	var secret, keyHash string
	err = response.DecodeBody(r, maxEnrollBodyBytes, false, rest.Fields{
		rest.StringField("join_token", &secret), rest.StringField("agent", &c.Agent), rest.StringField("key_hash", &keyHash), rest.BoolField("ephemeral", &c.Ephemeral),
	})
	if err != nil {
		return nil, "", err
	}
	join, _ := token.ParseJoin(secret)
	c.KeyHash, err = hex.DecodeString(keyHash)
	switch problem := job.ValidateName(c.Agent); {
	case model.ValidateNamespace(join.Namespace) != "":
		return nil, "", job.Errorf(job.Unauthorized, fsm.CodeInvalidJoinToken, "the join token is missing or incomplete").
			WithHint("copy the whole token that `orrery agents join-token create` prints")
	case problem != "":
		return nil, "", rest.InvalidField("invalid_value", "/agent", problem)
	case len(access.AgentIdentity(join.Namespace, c.Agent)) > access.MaxNameBytes:
		return nil, "", rest.InvalidField("invalid_value", "/agent", "is too long to be part of an identity's name; use a shorter ID")
	case err != nil || len(c.KeyHash) != sha256.Size:
		return nil, "", rest.InvalidField("invalid_value", "/key_hash", "must be a SHA-256 hash in hexadecimal")
	}
	_, c.JoinTokenHash = token.Hash(secret)
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	c.Address = cmp.Or(host, r.RemoteAddr)
	if join.Namespace != job.DefaultNamespace {
		namespace = join.Namespace
	}
	return c, namespace, nil
}

func (h *EnrollmentHandler) enroll(response *rest.Response, r *http.Request, _ *rest.Query) error {
	c, namespace, err := decodeEnrollment(response, r)
	if err != nil {
		return err
	}
	// Check before proposing, so that an anonymous client cannot write to the log.
	row, rejection := h.Machine.CheckEnrollment(namespace, c, h.Machine.Now())
	if rejection != nil {
		ctx, cancel := context.WithTimeout(r.Context(), enrollCatchUpTimeout)
		defer cancel()
		if h.Backend.CatchUpWithLeader(ctx) != nil {
			return job.Errorf(job.Unavailable, "token_unverifiable", "this node cannot reach the leader to check the join token").WithHint("try again, or use another node")
		}
		if row, rejection = h.Machine.CheckEnrollment(namespace, c, h.Machine.Now()); rejection != nil {
			if rejection.Code != fsm.CodeInvalidJoinToken { // the client has a join token or key of this namespace
				response.Namespace, response.Audit.EnrollingAgent = namespace, c.Agent
			}
			return rejection
		}
	}
	if row == nil {
		response.Namespace, response.Principal = namespace, access.Principal{Name: access.AgentIdentity(namespace, c.Agent)}
		if _, err := h.Backend.ProposeItemAndAwaitApply(r.Context(), response, command.Item{Command: c}); err != nil {
			return err
		}
		if row = h.Machine.Enrollment(model.KeyOf(namespace, c.Agent)); row == nil {
			return fsm.ErrNoEnrollment(c.Agent)
		}
	}
	return response.WriteJSON(http.StatusOK, row.Public())
}

func (h *EnrollmentHandler) listEnrollments(response *rest.Response, r *http.Request, q *rest.Query) error {
	if err := h.Backend.PrepareJSONRead(response, r, q); err != nil {
		return err
	}
	rows, cursor := page(response, r, q, "enrollments", h.Machine.Enrollments(response.Namespace), func(e *model.Enrollment) string { return e.Agent })
	if err := q.Err(); err != nil {
		return err
	}
	return response.WriteJSON(http.StatusOK, &api.EnrollmentList{Enrollments: append([]*job.Enrollment{}, model.ToPublicSlice(rows)...), NextCursor: cursor})
}
