package api

import "github.com/orrery-io/orrery/api/job"

// JoinTokenRequest is the body of POST /v1/join-tokens.
type JoinTokenRequest struct {
	// Description is what the join token is used for.
	Description string `json:"description,omitempty"`
	// Grant is what the enrolled agents may claim.
	Grant job.AgentGrant `json:"grant,omitzero"`
	// RequireApproval reports whether an administrator must approve each agent.
	RequireApproval bool `json:"require_approval,omitempty"`
	// MaxUses is the number of agents that can enroll. The default is 1.
	MaxUses int `json:"max_uses,omitempty"`
	// ExpiresIn is how long agents can enroll. The default is one hour.
	ExpiresIn job.Duration `json:"expires_in,omitempty"`
}

// CreatedJoinToken is the response to POST /v1/join-tokens.
type CreatedJoinToken struct {
	job.JoinToken
	// Secret is the join token itself. The cluster stores only its hash, so you cannot read it again.
	Secret string `json:"token"`
}

// JoinTokenList is the response to GET /v1/join-tokens.
type JoinTokenList struct {
	// JoinTokens holds the unexpired join tokens, sorted by ID.
	JoinTokens []*job.JoinToken `json:"join_tokens"`
	// NextCursor is the cursor for the next page. Omitted on the last page.
	NextCursor string `json:"next_cursor,omitempty"`
}

// EnrollRequest is the body of POST /v1/enrollments.
type EnrollRequest struct {
	// JoinToken is the join token.
	JoinToken string `json:"join_token"`
	// Agent is the agent's ID.
	Agent string `json:"agent"`
	// KeyHash is the SHA-256 hash of the agent's key, in hexadecimal. The key is orr_agent_ followed by at
	// least 128 random bits.
	KeyHash string `json:"key_hash"`
	// Ephemeral reports whether the agent keeps its key only in memory.
	Ephemeral bool `json:"ephemeral,omitempty"`
}

// EnrollmentList is the response to GET /v1/enrollments.
type EnrollmentList struct {
	// Enrollments holds the enrollments, sorted by agent ID.
	Enrollments []*job.Enrollment `json:"enrollments"`
	// NextCursor is the cursor for the next page. Omitted on the last page.
	NextCursor string `json:"next_cursor,omitempty"`
}

// CertificateAuthorities is the response to GET /v1/ca.
type CertificateAuthorities struct {
	// Certificates holds the CA certificate of each cluster key, in PEM format. Empty unless the node runs
	// with --tls-auto.
	Certificates []string `json:"certificates"`
}
