package rest

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/shared/token"
)

// AuditState is the part of an Exchange that the audit log uses.
type AuditState struct {
	// Action names the action of a request that has no Route. It defaults to the request's pattern.
	Action string
	// Subject, if set, is the subject of the request's entries.
	Subject string
	// EnrollingAgent is the agent ID in a denied enrollment whose namespace is known.
	EnrollingAgent string
	// Recorded is set once the request has an audit entry, or has proposed a command with one.
	Recorded bool
	// ErrorCode is the code of the error response, if any.
	ErrorCode string
	// Denial is the message of a permission_denied response, which names what the client attempted.
	Denial string

	arguments []model.FieldChange
}

// AddArgument records a validated argument that is in neither the request's path nor its command.
func (s *AuditState) AddArgument(name string, value any) {
	if text := fmt.Sprint(value); text != "" {
		s.arguments = append(s.arguments, model.AuditArgument(name, text))
	}
}

// unauditedOperations lists the writes that the audit log omits, because they make or accompany ordinary
// submissions. The state machine records the privileged jobs among them, and package callapi records calls.
var unauditedOperations = []string{
	"submitJob", "submitBatch", "createBatch", "addToBatch", "closeBatch", "startRun", "startRuns", "emitEvent",
	"receiveWebhook", "uploadArtifact", "callAgent", "callAgents", "sendMessage", "createWatchToken",
}

// IsAudited reports whether the request's commands belong in the audit log. That is the default.
func (x *Exchange) IsAudited() bool {
	if x.Route == nil {
		return true
	}
	return x.Route.Permission != access.View && !slices.Contains(unauditedOperations, x.Route.OperationID)
}

// NewAuditEntry returns an entry without a result that describes the request and its client. Unlike
// other methods, it may be called concurrently.
func (x *Exchange) NewAuditEntry() *model.AuditEntry {
	entry := &model.AuditEntry{
		Category: job.AuditAdmin,
		Identity: x.Principal.Name,
		Subject:  x.Audit.Subject,
		Changes:  x.Audit.arguments,
	}
	if x.TokenGrant != nil && x.Principal.HasStoredIdentity() {
		entry.TokenID = x.TokenGrant.ID
	}

	if r := x.Request; r != nil {
		entry.Action = cmp.Or(x.Audit.Action, r.Pattern)
		entry.Target = AuditText(r.URL.Path)
		entry.Address, _, _ = net.SplitHostPort(r.RemoteAddr)
	}

	if rt := x.Route; rt != nil {
		entry.Action = rt.OperationID
		// An enrollment has a namespace and an identity only once its join token has been accepted.
		isAcceptedEnrollment := rt.OperationID == "enrollAgent" && entry.Identity != ""
		if rt.Namespaced || isAcceptedEnrollment {
			entry.Namespace = model.NamespaceName(x.Namespace)
		}
		if rt.Namespaced && rt.Permission != access.Admin {
			entry.Category = job.AuditChange
		}
	}
	return entry
}

// AuditText makes text from a client fit for an audit entry. It removes a token that the client has
// put in a URL by mistake.
func AuditText(s string) string {
	segments := strings.Split(textutil.Truncate(s, 2*job.MaxAuditTextBytes), "/")
	for i, segment := range segments {
		if token.IsIssued(segment) {
			segments[i] = "(token)"
		}
	}
	s = strings.Join(segments, "/")
	return textutil.Truncate(strings.ToValidUTF8(s, "?"), job.MaxAuditTextBytes)
}
