package access

import (
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// AgentPrefix starts the name of an enrolled agent's identity.
const AgentPrefix = "agent:"

// AgentIdentity returns the name of an enrolled agent's identity, such as "agent:default/web-1".
func AgentIdentity(namespace, id string) string {
	return AgentPrefix + model.NamespaceName(namespace) + "/" + id
}

// AgentBinding returns the role of an agent that enrolled with the given grant.
func AgentBinding(namespace string, g *model.AgentGrant) model.RoleBinding {
	return model.RoleBinding{
		Role:      RoleAgent,
		Namespace: model.NamespaceName(namespace),
		Queues:    g.Queues,
		Types:     g.Types,
	}
}

// AgentOwner returns the value of model.Agent.Identity for the principal's agents. All tokens from the
// token file count as one owner, so that an agent can switch between them.
func (p Principal) AgentOwner() string {
	if p.HasStoredIdentity() {
		return p.Name
	}
	return ""
}

// CheckAgentID returns an error unless the owner may use an agent ID. The arguments row and enrollment
// are the stored agent and enrollment with that ID, or nil. An enrolled agent can use only its own
// ID, and any other ID belongs to the owner that connected with it first.
func CheckAgentID(owner string, key model.Key, row *model.Agent, enrollment *model.Enrollment) *job.Error {
	namespace, id := key.Split()
	enrolled := AgentIdentity(namespace, id)
	isEnrolledAgent := enrollment != nil && owner == enrolled

	switch {
	case strings.HasPrefix(owner, AgentPrefix) && !isEnrolledAgent:
		return job.Errorf(job.Forbidden, CodeDenied, "%s is not enrolled as agent %q in this namespace", owner, id).
			WithHint("start the agent with the ID under which it enrolled")
	case enrollment != nil && owner != enrolled, row != nil && row.Identity != owner:
		return errAgentIDTaken(id)
	}
	return nil
}
