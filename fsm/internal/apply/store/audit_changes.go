package store

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// storedFields returns the current fields of the resource that a command changes. Comparing stored
// rows gives the same entry whether the command came from a PUT, a PATCH or a resource file.
func (a *AuditDescriber) storedFields(c command.Command) auditFields {
	f := auditFields{}
	a.addAccess(f, c)
	a.addDefinition(f, c)
	a.addPolicy(f, c)
	return f
}

func (a *AuditDescriber) addAccess(f auditFields, c command.Command) {
	switch c := c.(type) {
	case *command.SetIdentity:
		a.addIdentity(f, c.Name)
	case *command.DeleteIdentity:
		a.addIdentity(f, c.Name)
		f.add("tokens", entry.KeysWhere(a.tables.Tokens, func(t *model.Token) bool { return t.Identity == c.Name }))
		f.add("join_tokens", entry.KeysWhere(a.tables.JoinTokens, func(t *model.JoinToken) bool {
			return t.CreatedBy == c.Name
		}))
	case *command.CreateToken:
		f.add("token", a.tables.Token(c.Token.ID))
		a.addIdentity(f, c.Token.Identity) // single sign-on replaces the groups
	case *command.RevokeToken:
		f.add("token", a.tables.Token(c.ID))
	case *command.CreateJoinToken:
		f.add("", a.tables.JoinToken(c.Token.ID))
	case *command.RevokeJoinToken:
		f.add("", a.tables.JoinToken(c.ID))
	case *command.EnrollAgent:
		a.addEnrollment(f, c.Agent)
	case *command.ApproveEnrollment:
		a.addEnrollment(f, c.Agent)
	case *command.RevokeEnrollment:
		a.addEnrollment(f, c.Agent)
	case *command.DeleteEnrollment:
		a.addEnrollment(f, c.Agent)
	case *command.SetSecret:
		a.addSecret(f, a.NamespacedKey(c.Name))
	case *command.DeleteSecret:
		a.addSecret(f, a.NamespacedKey(c.Name))
	case *command.ReencryptSecret:
		a.addSecret(f, model.KeyOf(c.Namespace, c.Name))
	}
}

func (a *AuditDescriber) addDefinition(f auditFields, c command.Command) {
	switch c := c.(type) {
	case *command.SetSchedule:
		a.addSchedule(f, c.Name)
	case *command.DeleteSchedule:
		a.addSchedule(f, c.Name)
	case *command.SetWorkflow:
		a.addWorkflow(f, c.Name)
	case *command.DeleteWorkflow:
		a.addWorkflow(f, c.Name)
	case *command.SetChannel:
		a.addChannel(f, c.Name)
	case *command.DeleteChannel:
		a.addChannel(f, c.Name)
	case *command.SetJobType:
		f.add("", rowOrZero(a, a.tables.Types, c.Name).TypeSpec)
	case *command.DeleteJobType:
		f.add("", rowOrZero(a, a.tables.Types, c.Name).TypeSpec)
	case *command.SetAlert:
		f.add("", rowOrZero(a, a.tables.Alerts, c.Name).AlertSpec)
	case *command.DeleteAlert:
		f.add("", rowOrZero(a, a.tables.Alerts, c.Name).AlertSpec)
	case *command.SetResourceOwner:
		owner := a.tables.ResourceOwners.Row(OwnerKey(c.ResourceKind, a.Namespace, c.Name))
		f.add("set", entry.CopyOrZero(owner).Set)
	}
}

func (a *AuditDescriber) addPolicy(f auditFields, c command.Command) {
	switch c := c.(type) {
	case *command.SetSettings:
		for _, override := range entry.CopyOrZero(a.tables.SettingsRow()).Overrides {
			if setting, ok := model.FindSetting(override.Name); ok {
				f.add(override.Name, setting.Format(override.Value))
			}
		}
	case *command.SetQuotas:
		f.add("", entry.CopyOrZero(a.tables.Quota(a.Namespace)).Limits)
	case *command.SetRetention:
		if c.Queue == "" {
			a.addNamespace(f, a.Namespace)
		} else if q, ok := a.tables.Queues.Get(a.NamespacedKey(c.Queue)); ok {
			f.add("retention", q.Retention)
		}
	case *command.SetLimit:
		a.addLimit(f, c.Limit.Key)
	case *command.DeleteLimit:
		a.addLimit(f, c.Key)
	case *command.SetNamespace:
		a.addNamespace(f, c.Name)
	case *command.DeleteNamespace:
		a.addNamespaceContents(f, c.Name)
	}
}

func (a *AuditDescriber) addNamespaceContents(f auditFields, namespace string) {
	isMember := func(identity *model.Identity) bool {
		return slices.ContainsFunc(identity.Roles, func(b model.RoleBinding) bool { return b.Namespace == namespace })
	}
	for _, member := range entry.RowsWhere(a.tables.Identities, isMember) {
		f.add("members", member.Name)
	}

	for _, secret := range entry.RowsWhere(a.tables.Secrets, func(s *model.Secret) bool { return s.Namespace == namespace }) {
		f.add("secrets", secret.Name)
	}
}

// rowOrZero returns a copy of a row of the command's namespace, or an empty row.
func rowOrZero[V any](a *AuditDescriber, t entry.Table[V], name string) *V {
	return entry.CopyOrZero(t.Row(a.NamespacedKey(name)))
}

func (a *AuditDescriber) addIdentity(f auditFields, name string) {
	if identity := a.tables.Identity(name); identity != nil {
		f.add("", model.Identity{Description: identity.Description, Roles: identity.Roles, Groups: identity.Groups})
	}
}

func (a *AuditDescriber) addEnrollment(f auditFields, agent string) {
	f.add("", a.tables.Enrollment(a.NamespacedKey(agent)))
	a.addIdentity(f, access.AgentIdentity(a.Namespace, agent))
}

func (a *AuditDescriber) addSecret(f auditFields, key model.Key) {
	if s := a.tables.Secrets.Row(key); s != nil {
		f.add("key_id", s.KeyID)
		f.add("value", s.Ciphertext)
	}
}

func (a *AuditDescriber) addSchedule(f auditFields, name string) {
	s := rowOrZero(a, a.tables.Schedules.TableOf, name)
	s.RunAs = s.ResponsibleIdentity()
	f.add("", s.ScheduleSpec)
}

func (a *AuditDescriber) addWorkflow(f auditFields, name string) {
	workflow := a.tables.Workflows.Row(a.NamespacedKey(name))
	if workflow == nil {
		return
	}
	versionKey := model.WorkflowVersionKey(workflow.Key(), workflow.Version)
	if version := entry.Load(a.tables.WorkflowVersions.Get, versionKey); version != nil {
		f.add("version", version.Version)
		f.add("run_as", version.RunAs)
		f.add("source", version.Source)
	}
}

func (a *AuditDescriber) addNamespace(f auditFields, name string) {
	n := entry.CopyOrZero(a.tables.Namespaces.Row(model.Key(name)))
	f.add("", model.Namespace{Description: n.Description, Retention: n.Retention})
}

func (a *AuditDescriber) addLimit(f auditFields, key string) {
	limit := rowOrZero(a, a.tables.Limits, key)
	f.add("", model.Limit{
		Description: limit.Description,
		Concurrency: limit.Concurrency,
		Rate:        limit.Rate,
		Weight:      limit.Weight,
	})
}

// addChannel adds the fields of a channel. Its URL is hidden, because it may contain a credential. The
// host is therefore added separately, without any user information, to show where messages go.
func (a *AuditDescriber) addChannel(f auditFields, name string) {
	spec := rowOrZero(a, a.tables.Channels, name).ChannelSpec
	f.add("", spec)

	_, authority, _ := strings.Cut(spec.URL, "://")
	authority = authority[:strings.IndexAny(authority+"/", "/?#")]
	f.add("url.host", authority[strings.LastIndex(authority, "@")+1:])
}

// addJobRequest adds the selection and the new values of a command that acts on jobs, runs or batches.
func (f auditFields) addJobRequest(c command.Command) {
	switch c := c.(type) {
	case *command.EditJob:
		f.add("request", c.Change)
	case *command.RetryDeadLetters:
		f.add("request.jobs", c.Jobs)
		f.add("request.queue", c.NewQueue)
		f.add("request.payload", c.NewPayload)
	case *command.Delete:
		f.add("request.jobs", c.Jobs)
	case *command.DeleteRuns:
		f.add("request.runs", c.Runs)
	case *command.DeleteBatches:
		f.add("request.batches", c.Batches)
	case *command.StartOperation:
		f.add("request.filter", strings.Split(c.Filter, "&"))
		f.add("request", c.JobChange)
	case *command.SignalJob:
		f.add("request.signal", c.Name)
	case *command.SendRunMessage:
		f.add("request.step", c.Message.Step)
		f.add("request.name", c.Message.Name)
		f.add("request.approve", c.Message.Approve)
		f.add("request.terminate", c.Message.Terminate)
		f.add("request.force", c.Message.Force)
	}
}

// addFleetRequest is like addJobRequest, for a command that acts on many agents or schedules.
func (f auditFields) addFleetRequest(c command.Command) {
	switch c := c.(type) {
	case *command.PauseSchedules:
		f.add("request.schedules", c.Names)
		f.add("request.until", c.Until)
	case *command.LabelAgents:
		f.add("request.agents", agentIDs(c.IDs))
		f.add("request.set_labels", c.Set)
		f.add("request.remove_labels", c.RemoveKeys)
	case *command.CordonAgents:
		f.add("request.agents", agentIDs(c.IDs))
		f.add("request.until", c.Until)
	case *command.RequestAgentAction:
		f.add("request.agents", agentIDs(c.IDs))
	case *command.ChangeTwin:
		f.add("request.agents", agentIDs(c.Agents))
		f.add("request.state", c.Patch)
	}
}

func agentIDs[K ~string](keys []K) []string {
	ids := make([]string, len(keys))
	for i, key := range keys {
		_, ids[i] = model.Key(key).Split()
	}
	return ids
}
