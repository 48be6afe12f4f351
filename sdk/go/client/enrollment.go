package client

import (
	"context"
	"iter"
	"net/http"
	"net/url"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// Create creates a token with which agents enroll in the client's namespace. The result holds
// the only copy of the token.
func (s *JoinTokensService) Create(ctx context.Context, body api.JoinTokenRequest) (*api.CreatedJoinToken, error) {
	return fetch[api.CreatedJoinToken](ctx, s.client, request{
		method: http.MethodPost,
		path:   "/v1/join-tokens",
		body:   body,
	})
}

// List iterates over the unexpired join tokens, sorted by ID.
func (s *JoinTokensService) List(ctx context.Context) iter.Seq2[*job.JoinToken, error] {
	r := get("/v1/join-tokens", nil)
	return paginate(ctx, s.client, r, noLimit, defaultPageSize, func(l *api.JoinTokenList) ([]*job.JoinToken, string) {
		return l.JoinTokens, l.NextCursor
	})
}

// Revoke revokes the join token with the given ID. The agents that enrolled with it stay
// enrolled.
func (s *JoinTokensService) Revoke(ctx context.Context, id string) error {
	return s.client.do(ctx, del("/v1/join-tokens/"+url.PathEscape(id)), nil)
}

// Create enrolls an agent, or returns its enrollment if it has already enrolled with the same key.
// Package agent does this for you if its token is a join token.
func (s *EnrollmentsService) Create(ctx context.Context, body api.EnrollRequest) (*job.Enrollment, error) {
	return fetch[job.Enrollment](ctx, s.client, post("/v1/enrollments", body))
}

// List iterates over the enrollments, sorted by agent ID.
func (s *EnrollmentsService) List(ctx context.Context) iter.Seq2[*job.Enrollment, error] {
	r := get("/v1/enrollments", nil)
	return paginate(ctx, s.client, r, noLimit, defaultPageSize, func(l *api.EnrollmentList) ([]*job.Enrollment, string) {
		return l.Enrollments, l.NextCursor
	})
}

// Approve lets a pending agent connect.
func (s *EnrollmentsService) Approve(ctx context.Context, agentID string) error {
	return s.client.do(ctx, post(enrollmentPath(agentID)+"/approve", nil), nil)
}

// ApproveKey is like [EnrollmentsService.Approve], but fails with the code enrollment_changed unless the agent
// is enrolled with the given key.
func (s *EnrollmentsService) ApproveKey(ctx context.Context, agentID, keyID string) error {
	r := post(enrollmentPath(agentID)+"/approve", nil)
	r.query = url.Values{"key_id": {keyID}}
	return s.client.do(ctx, r, nil)
}

// Revoke disconnects an agent and revokes its key, or rejects a pending agent. No agent can
// use the ID until you call [EnrollmentsService.Delete].
func (s *EnrollmentsService) Revoke(ctx context.Context, agentID string) error {
	return s.client.do(ctx, post(enrollmentPath(agentID)+"/revoke", nil), nil)
}

// Delete deletes a revoked enrollment, so that an agent can enroll under its ID again.
func (s *EnrollmentsService) Delete(ctx context.Context, agentID string) error {
	return s.client.do(ctx, del(enrollmentPath(agentID)), nil)
}

func enrollmentPath(agentID string) string { return "/v1/enrollments/" + url.PathEscape(agentID) }

// CertificateAuthorities returns the certificates of the CAs that a node with automatic TLS uses.
func (s *EnrollmentsService) CertificateAuthorities(ctx context.Context) (*api.CertificateAuthorities, error) {
	return fetch[api.CertificateAuthorities](ctx, s.client, get("/v1/ca", nil))
}
