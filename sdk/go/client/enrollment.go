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
	return requestAndDecodeNew[api.CreatedJoinToken](ctx, c, request{method: http.MethodPost, path: "/v1/join-tokens", body: body})
}

// JoinTokens iterates over the unexpired join tokens, sorted by ID.
func (c *Client) JoinTokens(ctx context.Context) iter.Seq2[*job.JoinToken, error] {
	return paginate(0, 0, url.Values{}, func(q url.Values) ([]*job.JoinToken, string, error) {
		var page api.JoinTokenList
		err := c.doAndDecode(ctx, request{method: http.MethodGet, path: "/v1/join-tokens", query: q}, &page)
		return page.JoinTokens, page.NextCursor, err
	})
}

// RevokeJoinToken revokes the join token with the given ID. The agents that enrolled with it stay
// enrolled.
func (c *Client) RevokeJoinToken(ctx context.Context, id string) error {
	return c.doAndDecode(ctx, request{method: http.MethodDelete, path: "/v1/join-tokens/" + url.PathEscape(id), idempotent: true}, nil)
}

// Enroll enrolls an agent, or returns its enrollment if it has already enrolled with the same key.
// Package agent does this for you if its token is a join token.
func (c *Client) Enroll(ctx context.Context, body api.EnrollRequest) (*job.Enrollment, error) {
	return requestAndDecodeNew[job.Enrollment](ctx, c, request{method: http.MethodPost, path: "/v1/enrollments", body: body, idempotent: true})
}

// Enrollments iterates over the enrollments, sorted by agent ID.
func (c *Client) Enrollments(ctx context.Context) iter.Seq2[*job.Enrollment, error] {
	return paginate(0, 0, url.Values{}, func(q url.Values) ([]*job.Enrollment, string, error) {
		var page api.EnrollmentList
		err := c.doAndDecode(ctx, request{method: http.MethodGet, path: "/v1/enrollments", query: q}, &page)
		return page.Enrollments, page.NextCursor, err
	})
}

// ApproveEnrollment lets a pending agent connect.
func (c *Client) ApproveEnrollment(ctx context.Context, agentID string) error {
	return c.doAndDecode(ctx, request{method: http.MethodPost, path: enrollmentPath(agentID) + "/approve", idempotent: true}, nil)
}

// RevokeEnrollment disconnects an agent and revokes its key, or rejects a pending agent. No agent can
// use the ID until you call [Client.DeleteEnrollment].
func (c *Client) RevokeEnrollment(ctx context.Context, agentID string) error {
	return c.doAndDecode(ctx, request{method: http.MethodPost, path: enrollmentPath(agentID) + "/revoke", idempotent: true}, nil)
}

// DeleteEnrollment deletes a revoked enrollment, so that an agent can enroll under its ID again.
func (c *Client) DeleteEnrollment(ctx context.Context, agentID string) error {
	return c.doAndDecode(ctx, request{method: http.MethodDelete, path: enrollmentPath(agentID), idempotent: true}, nil)
}

func enrollmentPath(agentID string) string { return "/v1/enrollments/" + url.PathEscape(agentID) }

// CertificateAuthorities returns the certificates of the CAs that a node with automatic TLS uses.
func (c *Client) CertificateAuthorities(ctx context.Context) (*api.CertificateAuthorities, error) {
	return requestAndDecodeNew[api.CertificateAuthorities](ctx, c, request{method: http.MethodGet, path: "/v1/ca"})
}
