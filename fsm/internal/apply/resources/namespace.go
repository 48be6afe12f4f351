package resources

import (
	"cmp"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/agents"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/apply/runs"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// namespaceApplier owns namespaces. It has all tables, because deleting a namespace inspects or
// empties most of them.
type namespaceApplier struct {
	*entry.Context
	tables *tables.Set

	owners      *store.Owners
	quotas      *store.Quotas
	limits      *jobs.LimitApplier
	workflows   *runs.WorkflowApplier
	identities  *agents.IdentityApplier
	enrollments *agents.EnrollmentApplier
}

func (a *namespaceApplier) commands() []entry.Handler {
	return []entry.Handler{entry.WithResult(a.setNamespace), entry.NoResult(a.deleteNamespace)}
}

// MaxNamespaces is the maximum number of namespaces. The number is capped because every namespace
// row stays in memory.
const MaxNamespaces = 10_000

// CountNamespaceResources fills in the resource counts of each namespace in list.
func CountNamespaceResources(state *tables.Set, list []NamespaceInfo) {
	byName := make(map[string]*NamespaceInfo, len(list))
	for i := range list {
		byName[list[i].Name] = &list[i]
	}
	byName[""] = byName[job.DefaultNamespace] // rows store the default namespace as ""
	unlisted := new(NamespaceInfo)            // absorbs the counts of the namespaces that are not in list
	infoOf := func(namespace string) *NamespaceInfo { return cmp.Or(byName[namespace], unlisted) }

	for i := range list {
		info, stored := &list[i], model.StoredNamespace(list[i].Name)
		info.Schedules = state.Schedules.LenInNamespace(stored)
		info.Types = state.Types.LenInNamespace(stored)
		info.Secrets = state.Secrets.LenInNamespace(stored)
	}
	state.Queues.Each(func(q *record.QueueInfo) {
		jobs := &infoOf(q.Namespace).Jobs
		for state, count := range q.CountsByState {
			jobs[state] += count
		}
	})
	state.ArtifactUsage.Each(func(namespace model.Key, u *model.ArtifactUsage) {
		infoOf(string(namespace)).Artifacts = u.Count
	})
	state.Workflows.Each(func(_ model.Key, x *model.Workflow) {
		if !model.IsGeneratedWorkflow(x.Name) {
			infoOf(x.Namespace).Workflows++
		}
	})
	state.Agents.Each(func(_ model.Key, x *model.Agent) {
		if !x.Status.Offline() {
			infoOf(x.Namespace).Agents++
		}
	})
}

// setNamespace creates a namespace or updates its description.
func (a *namespaceApplier) setNamespace(c *command.SetNamespace, r *command.Result) *job.Error {
	key := model.Key(c.Name)
	old := a.tables.Namespaces.Row(key)
	next := &model.Namespace{Name: c.Name, Description: c.Description, CreatedAt: a.Now, CreatedBy: a.Actor}
	r.Existing = old != nil
	if c.Name == job.DefaultNamespace {
		// The default namespace cannot be changed. A failed precondition takes priority over that rejection.
		return cmp.Or(
			entry.CheckPrecondition(c.Precondition, "namespace", c.Name, model.ImplicitRev),
			fact.DefaultNamespaceModified.Reject(c.Name),
		)
	}
	if err := entry.CheckPrecondition(c.Precondition, "namespace", c.Name, entry.CopyOrZero(old).Rev); err != nil {
		return err
	}

	switch {
	case old != nil && old.Description == c.Description:
		return nil
	case old != nil:
		*next = *old
		next.Description = c.Description
	default:
		next.CreatedAfterID = *a.LastID
		next.CreatedIndex = a.Index
		if a.tables.Namespaces.Len() >= MaxNamespaces {
			return fact.TooManyNamespaces.Reject(MaxNamespaces)
		}
	}

	next.Rev = a.Index
	a.tables.Namespaces.Put(key, next)
	a.Events.Emit(job.NamespaceSet, key, c.Description).Subject.Namespace = ""
	return nil
}

// deleteNamespace deletes an empty namespace, along with its empty queues, offline agents, limits,
// twins, secrets, operations and role bindings. Its runs and batches become inaccessible, and the
// retention service deletes them later.
func (a *namespaceApplier) deleteNamespace(c *command.DeleteNamespace) *job.Error {
	key := model.Key(c.Name)
	row := a.tables.Namespaces.Row(key)
	switch {
	case c.Name == job.DefaultNamespace:
		return fact.DefaultNamespaceDeleted.Reject(c.Name)
	case row == nil:
		return fact.NamespaceNotFound.Reject(c.Name)
	}
	if err := entry.CheckPrecondition(c.Precondition, "namespace", c.Name, row.Rev); err != nil {
		return err
	}

	infos := []NamespaceInfo{{Namespace: *row}}
	CountNamespaceResources(a.tables, infos)
	if err := a.checkNamespaceEmpty(&infos[0]); err != nil {
		return err
	}

	a.removeContents(c.Name)
	a.tables.Namespaces.Remove(key)
	a.owners.Remove("namespace", "", c.Name)
	a.Events.Emit(job.NamespaceDeleted, key, "").Subject.Namespace = ""
	return nil
}

// removeContents deletes the resources that do not prevent a namespace from being deleted.
func (a *namespaceApplier) removeContents(namespace string) {
	for _, q := range a.tables.Queues.All() {
		if q.Namespace == namespace {
			a.tables.Queues.Remove(q.Key())
		}
	}
	for _, w := range a.workflows.GeneratedWorkflows(namespace) {
		a.workflows.RemoveWorkflow(w)
	}

	tables.RemoveInNamespace(a.tables.Agents.TableOf, namespace)
	tables.RemoveInNamespace(a.tables.Operations, namespace)
	tables.RemoveInNamespace(a.tables.Declarations, namespace)
	tables.RemoveInNamespace(a.tables.Twins, namespace)
	tables.RemoveInNamespace(a.tables.Secrets, namespace)
	tables.RemoveInNamespace(a.tables.StickyKeys, namespace)
	tables.RemoveInNamespace(a.tables.RolloutLocks, namespace)
	a.limits.RemoveNamespace(namespace)
	a.enrollments.RemoveNamespace(namespace)
	a.identities.RemoveRolesInNamespace(namespace)
	a.tables.History.RemoveNamespace(namespace)
	a.tables.ErrorGroups.RemoveNamespace(namespace)
	a.tables.ResultLogs.RemoveNamespace(namespace)
	a.quotas.RemoveQuotas(namespace)
	tables.RemoveInNamespace(a.tables.ResourceOwners, namespace)
}

// checkNamespaceEmpty returns an error that lists the resources that prevent the namespace from being
// deleted, or nil if there are none.
func (a *namespaceApplier) checkNamespaceEmpty(info *NamespaceInfo) *job.Error {
	var blockers []string
	addCount := func(count int64, noun string) {
		if count > 0 {
			blockers = append(blockers, fact.ResourceCount.Text(count, noun))
		}
	}

	addCount(int64(info.Schedules), "schedule")
	addCount(int64(info.Workflows), "workflow")
	var rollouts int64
	for _, w := range a.workflows.GeneratedWorkflows(info.Name) {
		// Child runs can outlast their rollout. If only they remain, count them as one unfinished rollout.
		rollouts += max(w.Runs.Open(), min(1, w.OpenChildRunCount))
	}
	addCount(rollouts, fact.UnfinishedRolloutKind.Text())
	addCount(int64(info.Types), "type")
	addCount(entry.CountInNamespace(a.tables.Alerts, info.Name), "alert")
	addCount(entry.CountInNamespace(a.tables.Channels, info.Name), "channel")
	addCount(info.Artifacts, "artifact")
	addCount(int64(info.Agents), fact.ConnectedAgentKind.Text())
	for _, s := range job.States {
		addCount(info.Jobs[s], fact.JobKind.Text(s))
	}

	if len(blockers) == 0 {
		return nil
	}
	return fact.NamespaceNotEmpty.Reject(info.Name, strings.Join(blockers, ", "))
}

func (a *namespaceApplier) setNamespaceRetention(retention *job.Retention, cond command.Precondition) *job.Error {
	old := a.tables.Namespaces.Row(model.Key(a.Namespace))
	if old == nil { // only the default namespace has no row
		return fact.DefaultNamespaceRetention.Reject(job.DefaultNamespace)
	}
	if err := entry.CheckPrecondition(cond, "namespace", old.Name, old.Rev); err != nil {
		return err
	}

	next := new(*old)
	next.Rev = a.Index
	next.Retention = retention
	a.tables.Namespaces.Put(model.Key(next.Name), next)
	a.Events.Emit(job.NamespaceSet, model.Key(next.Name), describeRetention(retention)).Subject.Namespace = ""
	return nil
}

// NamespaceInfo is a namespace with the counts of its resources.
type NamespaceInfo struct {
	model.Namespace
	// Jobs holds the job counts, indexed by job.State. The other fields count the namespace's
	// resources of each kind. Agents includes only connected agents.
	Jobs                                         [10]int64
	Schedules, Workflows, Types, Agents, Secrets int
	// Artifacts includes unfinished uploads.
	Artifacts int64
}
