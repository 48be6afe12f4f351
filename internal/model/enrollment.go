package model

import "github.com/orrery-io/orrery/api/job"

//go:generate go run ../cmd/msgpgen enrollment.go

//msgp:replace job.Time with:int64

// AgentGrant lists what an enrolled agent may claim.
//
//apigen:public
type AgentGrant struct {
	// IDs holds the IDs under which agents may enroll. A trailing * matches by prefix. By default, an agent
	// may choose any unused ID.
	IDs []string `json:"ids,omitempty" msg:"i,omitempty"`
	// Labels is the agent's labels. It cannot claim others.
	Labels job.Labels `json:"labels,omitempty" msg:"l,omitempty"`
	// Group is the agent's group. It cannot claim another.
	Group string `json:"group,omitempty" msg:"g,omitempty"`
	// Queues holds the queues that the agent may use. A trailing * matches by prefix. By default, it may use
	// any queue.
	//
	// An empty list allows any queue or type.
	Queues []string `json:"queues,omitempty" msg:"q,omitempty"`
	// Types holds the job types that the agent may handle, in jobs and in calls. A trailing * matches by
	// prefix. By default, it may handle any type.
	Types []string `json:"types,omitempty" msg:"t,omitempty"`
}

// JoinToken describes a credential with which agents enroll in a namespace. It authenticates no other
// request. The cluster stores only a hash of the token itself.
//
//apigen:public
type JoinToken struct {
	// ID is the join token's ID, which is not secret.
	//
	// ID is the start of Hash in hexadecimal.
	ID string `json:"id" msg:"id"`
	// Namespace is the name of the namespace. It is empty for the default namespace.
	Namespace   string `json:"namespace,omitempty" msg:"ns,omitempty"`
	Description string `json:"description,omitempty" msg:"d,omitempty"`
	// Hash is the SHA-256 hash of the token.
	Hash []byte `json:"-" msg:"h"`
	// Grant is what the enrolled agents may claim.
	Grant AgentGrant `json:"grant" msg:"gr"`
	// RequireApproval reports whether an administrator must approve each agent.
	RequireApproval bool `json:"require_approval,omitempty" msg:"ra,omitempty"`
	// Uses is the number of agents that have enrolled.
	Uses int `json:"uses" msg:"u,omitempty"`
	// MaxUses is the number of agents that can enroll.
	MaxUses   int      `json:"max_uses" msg:"mu"`
	CreatedAt job.Time `json:"created_at" msg:"ca"`
	CreatedBy string   `json:"created_by,omitempty" msg:"cb,omitempty"`
	// ExpiresAt is when the join token stops working. Enrolled agents are not affected.
	ExpiresAt job.Time `json:"expires_at" msg:"ex"`
}

// Enrollment binds an agent ID to the key that the agent generated.
//
//apigen:public
type Enrollment struct {
	// Agent is the agent's ID.
	Agent string `json:"agent" msg:"a"`
	// Namespace is the name of the namespace. It is empty for the default namespace.
	Namespace string `json:"namespace,omitempty" msg:"ns,omitempty"`
	// State is the enrollment's state: pending, approved or revoked.
	State string `json:"state" msg:"s"`
	// KeyID is the token ID of the agent's key. The agent logs it while it waits for approval.
	//
	// KeyID is the token ID of the agent's key, and KeyHash is the key's SHA-256 hash.
	KeyID   string `json:"key_id" msg:"k"`
	KeyHash []byte `json:"-" msg:"h"`
	// JoinToken is the ID of the join token that the agent used.
	JoinToken string `json:"join_token" msg:"j"`
	// Grant is what the agent may claim.
	Grant AgentGrant `json:"grant" msg:"gr"`
	// Ephemeral reports whether the agent keeps its key only in memory. The enrollment is then deleted after
	// the agent's record, unless it was revoked.
	Ephemeral bool `json:"ephemeral,omitempty" msg:"e,omitempty"`
	// Address is the network address from which the agent enrolled.
	Address   string   `json:"address,omitempty" msg:"ad,omitempty"`
	CreatedAt job.Time `json:"created_at" msg:"ca"`
	// DecidedBy is the identity that last approved or revoked the enrollment.
	DecidedBy string `json:"decided_by,omitempty" msg:"db,omitempty"`
}

// Key returns the key of the enrollment, which is also the key of its agent.
func (e *Enrollment) Key() Key { return KeyOf(e.Namespace, e.Agent) }
