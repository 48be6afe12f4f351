package model

import "github.com/orrery-io/orrery/api/job"

//go:generate go run ../../internal/msgpgen audit.go

//msgp:replace job.Time with:int64
//msgp:replace job.ID with:int64

// AuditEntry is an entry in the audit log. It never holds a request body, a payload or a secret.
//
//apigen:public
type AuditEntry struct {
	// ID increases with each entry. It is unrelated to the IDs of jobs.
	ID   job.ID   `json:"id" msg:"id,omitempty"`
	Time job.Time `json:"time" msg:"t,omitempty"`
	// Category is admin, change, execution or denial.
	Category string `json:"category" msg:"c,omitempty"`
	// Identity is "" for anonymous clients, and for the clients of a node without tokens.
	Identity string `json:"identity,omitempty" msg:"i,omitempty"`
	// TokenID and Address describe the client. They are "" if the cluster acted for the identity.
	TokenID string `json:"token_id,omitempty" msg:"k,omitempty"`
	Address string `json:"address,omitempty" msg:"ad,omitempty"`
	// Namespace is the name of a namespace, or "" for a cluster-wide action.
	Namespace string `json:"namespace,omitempty" msg:"ns,omitempty"`
	// Action is usually the ID of an API operation, such as "deleteQueue".
	Action string `json:"action" msg:"a,omitempty"`
	// Target is the URL path of the resource.
	Target string `json:"target" msg:"g,omitempty"`
	// Result is ok, failed, denied, started or unknown.
	Result string `json:"result" msg:"r,omitempty"`
	// Detail is human-readable text, such as an error code or the roles that were granted.
	Detail string `json:"detail,omitempty" msg:"d,omitempty"`
}

// AuditStream tracks the audit entries of one identity in one category. The entries have
// consecutive sequence numbers, so that the oldest can be deleted without a query.
type AuditStream struct {
	// First is the sequence number of the oldest entry, and FirstTime is that entry's time.
	First     int64    `msg:"f"`
	FirstTime job.Time `msg:"t"`
	Count     int64    `msg:"n"`
}

// AccessState holds the cluster-wide values that a restore keeps together with the identities,
// tokens and audit log.
type AccessState struct {
	// HadIdentities is set once the cluster has stored an identity.
	HadIdentities bool   `msg:"h,omitempty"`
	LastAuditID   job.ID `msg:"id,omitempty"`
	AuditEntries  int64  `msg:"n,omitempty"`
	// AuditExpiredAt is when all expired audit entries were last deleted.
	AuditExpiredAt job.Time `msg:"x,omitempty"`
}
