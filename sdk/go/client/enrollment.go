package client

import (
	"context"
	"iter"
	"net/http"
	"net/url"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// CreateJoinToken creates a token with which agents enroll in the client's namespace. The result holds
// the only copy of the token.
func (c *Client) CreateJoinToken(ctx context.Context, body api.JoinTokenRequest) (*api.CreatedJoinToken, error) {
	return fetch[api.CreatedJoinToken](ctx, c, request{method: http.MethodPost, path: "/v1/join-tokens", body: body})
}

// JoinTokens iterates over the unexpired join tokens, sorted by ID.
func (c *Client) JoinTokens(ctx context.Context) iter.Seq2[*job.JoinToken, error] {
	return paginate(ctx, c, get("/v1/join-tokens", nil), 0, 0, func(l *api.JoinTokenList) ([]*job.JoinToken, string) {
		return l.JoinTokens, l.NextCursor
	})
}

// RevokeJoinToken revokes the join token with the given ID. The agents that enrolled with it stay
// enrolled.
func (c *Client) RevokeJoinToken(ctx context.Context, id string) error {
	return c.do(ctx, del("/v1/join-tokens/"+url.PathEscape(id)), nil)
}

// Enroll enrolls an agent, or returns its enrollment if it has already enrolled with the same key.
// Package agent does this for you if its token is a join token.
func (c *Client) Enroll(ctx context.Context, body api.EnrollRequest) (*job.Enrollment, error) {
	return fetch[job.Enrollment](ctx, c, post("/v1/enrollments", body))
}

// Enrollments iterates over the enrollments, sorted by agent ID.
func (c *Client) Enrollments(ctx context.Context) iter.Seq2[*job.Enrollment, error] {
	return paginate(ctx, c, get("/v1/enrollments", nil), 0, 0, func(l *api.EnrollmentList) ([]*job.Enrollment, string) {
		return l.Enrollments, l.NextCursor
	})
}

// ApproveEnrollment lets a pending agent connect.
func (c *Client) ApproveEnrollment(ctx context.Context, agentID string) error {
	return c.do(ctx, post(enrollmentPath(agentID)+"/approve", nil), nil)
}

// RevokeEnrollment disconnects an agent and revokes its key, or rejects a pending agent. No agent can
// use the ID until you call [Client.DeleteEnrollment].
func (c *Client) RevokeEnrollment(ctx context.Context, agentID string) error {
	return c.do(ctx, post(enrollmentPath(agentID)+"/revoke", nil), nil)
}

// DeleteEnrollment deletes a revoked enrollment, so that an agent can enroll under its ID again.
func (c *Client) DeleteEnrollment(ctx context.Context, agentID string) error {
	return c.do(ctx, del(enrollmentPath(agentID)), nil)
}

func enrollmentPath(agentID string) string { return "/v1/enrollments/" + url.PathEscape(agentID) }

// CertificateAuthorities returns the certificates of the CAs that a node with automatic TLS uses.
func (c *Client) CertificateAuthorities(ctx context.Context) (*api.CertificateAuthorities, error) {
	return fetch[api.CertificateAuthorities](ctx, c, get("/v1/ca", nil))
}
