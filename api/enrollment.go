package api

import "github.com/orrery-io/orrery/api/job"

// JoinTokenRequest is the body of POST /v1/join-tokens.
type JoinTokenRequest struct {
	Description     string         `json:"description,omitempty" doc:"What the join token is used for."`
	Grant           job.AgentGrant `json:"grant,omitzero" doc:"What the enrolled agents may claim."`
	RequireApproval bool           `json:"require_approval,omitempty" doc:"Whether an administrator must approve each agent."`
	MaxUses         int            `json:"max_uses,omitempty" doc:"The number of agents that can enroll. The default is 1."`
	ExpiresIn       job.Duration   `json:"expires_in,omitempty" doc:"How long agents can enroll. The default is one hour."`
}

// CreatedJoinToken is the response to POST /v1/join-tokens.
type CreatedJoinToken struct {
	job.JoinToken
	Secret string `json:"token" doc:"The join token itself. The cluster stores only its hash, so you cannot read it again."`
}

// JoinTokenList is the response to GET /v1/join-tokens.
type JoinTokenList struct {
	JoinTokens []*job.JoinToken `json:"join_tokens" doc:"The unexpired join tokens, sorted by ID."`
	NextCursor string           `json:"next_cursor,omitempty" doc:"The cursor for the next page. Omitted on the last page."`
}

// EnrollRequest is the body of POST /v1/enrollments.
type EnrollRequest struct {
	JoinToken string `json:"join_token" doc:"The join token."`
	Agent     string `json:"agent" doc:"The agent's ID."`
	KeyHash   string `json:"key_hash" doc:"The SHA-256 hash of the agent's key, in hexadecimal. The key is orr_agent_ followed by at least 128 random bits."`
	Ephemeral bool   `json:"ephemeral,omitempty" doc:"Whether the agent keeps its key only in memory."`
}

// EnrollmentList is the response to GET /v1/enrollments.
type EnrollmentList struct {
	Enrollments []*job.Enrollment `json:"enrollments" doc:"The enrollments, sorted by agent ID."`
	NextCursor  string            `json:"next_cursor,omitempty" doc:"The cursor for the next page. Omitted on the last page."`
}

// CertificateAuthorities is the response to GET /v1/ca.
type CertificateAuthorities struct {
	Certificates []string `json:"certificates" doc:"The CA certificate of each cluster key, in PEM format. Empty unless the node runs with --tls-auto."`
}
