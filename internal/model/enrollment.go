package model

import "github.com/orrery-io/orrery/api/job"

//go:generate go run ../../internal/msgpgen enrollment.go

//msgp:replace job.Time with:int64

// AgentGrant lists what an enrolled agent may claim.
//
//apigen:public
type AgentGrant struct {
	// IDs lists the IDs under which agents may enroll. An empty list allows any unused ID.
	IDs []string `json:"ids,omitempty" msg:"i,omitempty"`
	// Labels and Group are assigned to the agent. It cannot claim other labels or another group.
	Labels job.Labels `json:"labels,omitempty" msg:"l,omitempty"`
	Group  string     `json:"group,omitempty" msg:"g,omitempty"`
	// Queues and Types narrow the agent's role. An empty list allows any queue or type.
	Queues []string `json:"queues,omitempty" msg:"q,omitempty"`
	Types  []string `json:"types,omitempty" msg:"t,omitempty"`
}

// JoinToken describes a credential with which agents enroll in a namespace. It authenticates no other
// request. The cluster stores only a hash of the token itself.
//
//apigen:public
type JoinToken struct {
	// ID is the start of Hash in hexadecimal. It is not secret.
	ID string `json:"id" msg:"id"`
	// Namespace is "" for the default namespace.
	Namespace   string `json:"namespace,omitempty" msg:"ns,omitempty"`
	Description string `json:"description,omitempty" msg:"d,omitempty"`
	// Hash is the SHA-256 hash of the token.
	Hash  []byte     `json:"-" msg:"h"`
	Grant AgentGrant `json:"grant" msg:"gr"`
	// RequireApproval keeps each agent pending until an administrator approves it.
	RequireApproval bool `json:"require_approval,omitempty" msg:"ra,omitempty"`
	// Uses counts the agents that have enrolled, up to MaxUses.
	Uses      int      `json:"uses" msg:"u,omitempty"`
	MaxUses   int      `json:"max_uses" msg:"mu"`
	CreatedAt job.Time `json:"created_at" msg:"ca"`
	CreatedBy string   `json:"created_by,omitempty" msg:"cb,omitempty"`
	ExpiresAt job.Time `json:"expires_at" msg:"ex"`
}

// Enrollment binds an agent ID to the key that the agent generated.
//
//apigen:public
type Enrollment struct {
	// Agent is the agent's ID.
	Agent string `json:"agent" msg:"a"`
	// Namespace is "" for the default namespace.
	Namespace string `json:"namespace,omitempty" msg:"ns,omitempty"`
	// State is pending, approved or revoked.
	State string `json:"state" msg:"s"`
	// KeyID is the token ID of the agent's key, and KeyHash is the key's SHA-256 hash.
	KeyID   string `json:"key_id" msg:"k"`
	KeyHash []byte `json:"-" msg:"h"`
	// JoinToken is the ID of the join token that the agent used.
	JoinToken string     `json:"join_token" msg:"j"`
	Grant     AgentGrant `json:"grant" msg:"gr"`
	// Ephemeral is set if the agent keeps its key only in memory. The enrollment is then deleted
	// after the agent's record, unless it was revoked.
	Ephemeral bool `json:"ephemeral,omitempty" msg:"e,omitempty"`
	// Address is the network address from which the agent enrolled.
	Address   string   `json:"address,omitempty" msg:"ad,omitempty"`
	CreatedAt job.Time `json:"created_at" msg:"ca"`
	// DecidedBy is the identity that last approved or revoked the enrollment.
	DecidedBy string `json:"decided_by,omitempty" msg:"db,omitempty"`
}

// Key returns the key of the enrollment, which is also the key of its agent.
func (e *Enrollment) Key() Key { return KeyOf(e.Namespace, e.Agent) }
