package model

import "github.com/orrery-io/orrery/api/job"

//go:generate go run ../cmd/msgpgen identity.go

//msgp:replace job.Time with:int64

// Identity is a person or program that holds roles. It authenticates with tokens.
//
//apigen:public
type Identity struct {
	// Name is the identity's name, which is unique in the cluster.
	Name        string `json:"name" msg:"n"`
	Description string `json:"description,omitempty" msg:"d,omitempty"`
	// Roles holds the identity's own roles.
	Roles []RoleBinding `json:"roles,omitempty" msg:"r,omitempty"`
	// Groups holds the groups from the identity's last single sign-on. For each group G, the identity also
	// holds the roles of the identity group:G.
	Groups []string `json:"groups,omitempty" msg:"g,omitempty"`
	// Rev is the log index of the latest change.
	Rev       uint64   `json:"revision" msg:"rv"`
	CreatedAt job.Time `json:"created_at" msg:"ca"`
	CreatedBy string   `json:"created_by,omitempty" msg:"cb,omitempty"`
}

// RoleBinding grants a role in a namespace, optionally only for some queues, job types or workflows.
//
// Each list holds names, or prefixes that end with "*".
//
//apigen:public
type RoleBinding struct {
	// Role is one of admin, operator, submitter, approver, viewer, agent, metrics and backup.
	Role string `json:"role" msg:"r"`
	// Namespace is the namespace in which the role applies, or * for all namespaces and the cluster itself.
	Namespace string `json:"namespace" msg:"ns"`
	// Queues narrows the role to the jobs in these queues. A trailing * matches by prefix.
	//
	// If one of the two lists is empty, only the other applies.
	Queues []string `json:"queues,omitempty" msg:"q,omitempty"`
	// Types narrows the role to the jobs of these types. A trailing * matches by prefix.
	Types []string `json:"types,omitempty" msg:"t,omitempty"`
	// Workflows narrows the role to these workflows and their runs. A trailing * matches by prefix.
	Workflows []string `json:"workflows,omitempty" msg:"w,omitempty"`
	// Secrets holds the secrets that the role's jobs and workflows may use. A trailing * matches by prefix.
	// This field adds a permission, and does not narrow the role.
	Secrets []string `json:"secrets,omitempty" msg:"s,omitempty"`
}

// Token describes a credential of an identity. The cluster stores only a hash of the token itself.
//
//apigen:public
type Token struct {
	// ID is the token's ID, which is not secret.
	//
	// ID is the start of Hash in hexadecimal.
	ID string `json:"id" msg:"id"`
	// Kind is the token's purpose, such as api.
	Kind string `json:"kind" msg:"k"`
	// Identity is the identity that the token authenticates.
	Identity    string `json:"identity" msg:"i"`
	Description string `json:"description,omitempty" msg:"d,omitempty"`
	// Hash is the SHA-256 hash of the token.
	Hash      []byte   `json:"-" msg:"h"`
	CreatedAt job.Time `json:"created_at" msg:"ca"`
	CreatedBy string   `json:"created_by,omitempty" msg:"cb,omitempty"`
	// ExpiresAt is when the token stops working. Omitted if it does not expire.
	ExpiresAt job.Time `json:"expires_at,omitempty,omitzero" msg:"ex,omitempty"`
	// LastUsedAt is when the token was last used on any node, to within about an hour. An open stream or
	// agent connection counts as use. Omitted if no use has been recorded.
	LastUsedAt job.Time `json:"last_used_at,omitempty,omitzero" msg:"lu,omitempty"`
	// Parent is the ID of the issued token that created this session, if any.
	Parent string `json:"-" msg:"pa,omitempty"`
	// FileProof ties a session to the token from a token file that created it. See tokenset.Grant.Proof.
	FileProof []byte `json:"-" msg:"fp,omitempty"`
}

// TokenKindSession is the kind of a token that signing in creates. A session always expires.
const TokenKindSession = "session"

// ExpiredAt reports whether the token has expired at the given time.
//
//apigen:public
func (t *Token) ExpiredAt(now job.Time) bool { return t.ExpiresAt != 0 && t.ExpiresAt <= now }
