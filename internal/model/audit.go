package model

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/fact"
)

//go:generate go run ../cmd/msgpgen audit.go

//msgp:replace job.Time with:int64
//msgp:replace job.ID with:int64

// AuditEntry is an entry in the audit log. It holds no issued token, and no payload except a direct command's text.
//
//apigen:public
type AuditEntry struct {
	// ID is the entry's ID, which increases with each entry.
	//
	// It is unrelated to the IDs of jobs.
	ID job.ID `json:"id" msg:"id,omitempty"`
	// Time is when the entry was recorded, according to the leader's clock.
	Time job.Time `json:"time" msg:"t,omitempty"`
	// Category is one of admin, change, execution and denial.
	Category string `json:"category" msg:"c,omitempty"`
	// Identity is the responsible identity. Omitted for anonymous clients and on a node without tokens.
	Identity string `json:"identity,omitempty" msg:"i,omitempty"`
	// RequestedBy holds the other identities that caused an action of a workflow or schedule, such as the one
	// that started the run.
	RequestedBy []string `json:"requested_by,omitempty" msg:"rb,omitempty"`
	// TokenID is the ID of the client's token. Omitted for a token from the token file, and if the cluster
	// acted for the identity.
	TokenID string `json:"token_id,omitempty" msg:"k,omitempty"`
	// Address is the IP address that the request came from. Omitted if the cluster acted for the identity.
	Address string `json:"address,omitempty" msg:"ad,omitempty"`
	// Namespace is the namespace of the action. Omitted for a cluster-wide action.
	Namespace string `json:"namespace,omitempty" msg:"ns,omitempty"`
	// Action is the action, which is usually the ID of an API operation, such as deleteQueue.
	Action string `json:"action" msg:"a,omitempty"`
	// Target is the URL path of the resource.
	Target string `json:"target" msg:"g,omitempty"`
	// Subject is a description of the target, such as a job's type and queue or a run's workflow.
	Subject string `json:"subject,omitempty" msg:"s,omitempty"`
	// Result is one of ok, failed, denied, started and unknown.
	Result string `json:"result" msg:"r,omitempty"`
	// Human-readable details, such as an error code or the changes.
	Detail string `json:"detail,omitempty" msg:"d,omitempty"`
	// Changes holds the fields that the action changed. It is never truncated; a long list continues in the next
	// entries.
	Changes []FieldChange `json:"changes,omitempty" msg:"ch,omitempty"`
	// Continues is the ID of the action's first entry, if this entry holds more of its changes.
	Continues job.ID `json:"continues,omitempty" msg:"co,omitempty"`
}

// FieldChange is the change of one field. Secrets, payloads and free text appear as "(hidden)".
//
//apigen:public
type FieldChange struct {
	// Field is the field's path, such as template.queue. A path under request is an argument of the action, such
	// as the selected agents.
	Field string `json:"field" msg:"f"`
	// Removed holds the old value, or the elements that a list lost.
	Removed []string `json:"removed,omitempty" msg:"r,omitempty"`
	// Added holds the new value, or the elements that a list gained.
	Added []string `json:"added,omitempty" msg:"a,omitempty"`
}

// AuditArgument returns the FieldChange that records an argument of an action.
func AuditArgument(name string, values ...string) FieldChange {
	return FieldChange{Field: "request." + name, Added: values}
}

// AddRequesters adds the identities that the entry does not name yet to RequestedBy.
func (e *AuditEntry) AddRequesters(names ...string) {
	for _, name := range names {
		if name != "" && name != e.Identity && !slices.Contains(e.RequestedBy, name) {
			e.RequestedBy = append(e.RequestedBy, name)
		}
	}
}

// StepAuditEntry returns the fields that all audit entries of one of the run's steps share.
func (r *Run) StepAuditEntry(step string) AuditEntry {
	e := AuditEntry{
		Category:  job.AuditExecution,
		Identity:  r.RunAs,
		Namespace: NamespaceName(r.Namespace),
		Subject:   fact.AuditStep.Text(step, r.AuditSubject()),
	}
	e.AddRequesters(r.ReopenedBy, r.CreatedBy)
	e.AddRequesters(r.Initiators...)
	return e
}

// AuditSubject describes the run and its origin.
func (r *Run) AuditSubject() string {
	text := fact.AuditRun.Text(r.ID, r.Workflow, r.Version)
	if r.Cause.Kind != "" && r.Cause.Kind != "run" {
		text += ", " + fact.AuditCause.Text(r.Cause.Kind, r.Cause.Name)
	}
	if r.Chain != nil && r.Chain.Root != 0 {
		text += ", " + fact.AuditChain.Text(r.Chain.Root, strings.Join(r.Chain.AncestorWorkflows, ", "))
	}
	return text
}

// AuditSubject describes the kind of job, without its payload.
func (s *Spec) AuditSubject() string { return fact.AuditJob.Text(s.Type, s.Queue) }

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
	// AuditEvictions counts the audit entries that were deleted because the log was full.
	AuditEvictions int64 `msg:"ev,omitempty"`
	// AuditExpiredAt is when all expired audit entries were last deleted.
	AuditExpiredAt job.Time `msg:"x,omitempty"`
}
