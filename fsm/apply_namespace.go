package fsm

import (
	"cmp"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// namespaceApplier owns namespaces. It has all tables, because deleting a namespace inspects or
// empties most of them.
type namespaceApplier struct {
	*entryContext
	tables *tables.Set

	owners      *ownerApplier
	quotas      *quotaApplier
	limits      *limitApplier
	workflows   *workflowApplier
	identities  *identityApplier
	enrollments *enrollmentApplier
}

func (a *namespaceApplier) commands() []commandHandler {
	return []commandHandler{withResult(a.setNamespace), noResult(a.deleteNamespace)}
}

// maxNamespaces is the maximum number of namespaces. The number is capped because every namespace
// row stays in memory.
const maxNamespaces = 10_000

// ErrNoNamespace returns the error for a namespace that does not exist.
func ErrNoNamespace(name string) *job.Error {
	return job.Errorf(job.NotFound, "namespace_not_found", "namespace %q not found", name).
		WithHint("create it with PUT /v1/namespaces/%s, or omit the namespace to use the default", name)
}

// countNamespaceResources fills in the resource counts of each namespace in list.
func countNamespaceResources(s *tables.Set, list []NamespaceInfo) {
	byName := make(map[string]*NamespaceInfo, len(list))
	for i := range list {
		byName[list[i].Name] = &list[i]
	}
	byName[""] = byName[job.DefaultNamespace]
	unlisted := new(NamespaceInfo)
	of := func(namespace string) *NamespaceInfo { return cmp.Or(byName[namespace], unlisted) }
	for _, q := range s.Queues.All() {
		for state, count := range q.CountsByState {
			of(q.Namespace).Jobs[state] += count
		}
	}
	s.Schedules.Each(func(_ model.Key, x *model.Schedule) { of(x.Namespace).Schedules++ })
	s.Types.Each(func(_ model.Key, x *model.Type) { of(x.Namespace).Types++ })
	s.ArtifactUsage.Each(func(namespace model.Key, u *model.ArtifactUsage) { of(string(namespace)).Artifacts = u.Count })
	s.Workflows.Each(func(_ model.Key, x *model.Workflow) {
		if !model.IsGeneratedWorkflow(x.Name) {
			of(x.Namespace).Workflows++
		}
	})
	s.Agents.Each(func(_ model.Key, x *model.Agent) {
		if !x.Status.Offline() {
			of(x.Namespace).Agents++
		}
	})
}

// setNamespace creates a namespace or updates its description.
func (a *namespaceApplier) setNamespace(c *command.SetNamespace, r *command.Result) *job.Error {
	key := model.Key(c.Name)
	old := a.tables.Namespaces.Row(key)
	next := &model.Namespace{Name: c.Name, Description: c.Description, CreatedAt: a.now, CreatedBy: a.actor}
	switch r.Existing = old != nil; {
	case c.Name == job.DefaultNamespace:
		return job.Errorf(job.Conflict, "default_namespace", "namespace %s is built in and cannot be created or modified", c.Name)
	case old != nil && old.Description == c.Description:
		return nil
	case old != nil:
		*next = *old
		next.Description = c.Description
	default:
		next.CreatedAfterID, next.CreatedIndex = *a.lastID, a.index
		if countWhere(a.tables.Namespaces, everyRow) >= maxNamespaces {
			return errClusterLimit("namespace", maxNamespaces, "delete a namespace that you no longer need")
		}
	}
	a.tables.Namespaces.Put(key, next)
	a.events.emit(job.NamespaceSet, key, c.Description).Subject.Namespace = ""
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
		return job.Errorf(job.Conflict, "default_namespace", "namespace %s cannot be deleted", c.Name)
	case row == nil:
		return ErrNoNamespace(c.Name)
	}
	has := []NamespaceInfo{{Namespace: *row}}
	countNamespaceResources(a.tables, has)
	if err := a.checkNamespaceEmpty(&has[0]); err != nil {
		return err
	}
	for _, q := range a.tables.Queues.All() {
		if q.Namespace == c.Name {
			a.tables.Queues.Remove(q.Key())
		}
	}
	for _, w := range a.workflows.generatedWorkflows(c.Name) {
		a.workflows.removeWorkflow(w)
	}
	tables.RemoveInNamespace(a.tables.Agents.Table, c.Name)
	tables.RemoveInNamespace(a.tables.Operations, c.Name)
	tables.RemoveInNamespace(a.tables.Twins, c.Name)
	tables.RemoveInNamespace(a.tables.Secrets, c.Name)
	tables.RemoveInNamespace(a.tables.StickyKeys, c.Name)
	tables.RemoveInNamespace(a.tables.RolloutLocks, c.Name)
	a.limits.removeNamespace(c.Name)
	a.enrollments.removeNamespace(c.Name)
	a.identities.removeRolesInNamespace(c.Name)
	a.tables.History.RemoveNamespace(c.Name)
	a.tables.ErrorGroups.RemoveNamespace(c.Name)
	a.tables.FailureStats.RemoveNamespace(c.Name)
	a.quotas.removeQuotas(c.Name)
	tables.RemoveInNamespace(a.tables.ResourceOwners, c.Name)
	a.tables.Namespaces.Remove(key)
	a.owners.remove("namespace", "", c.Name)
	a.events.emit(job.NamespaceDeleted, key, "").Subject.Namespace = ""
	return nil
}

// checkNamespaceEmpty returns an error that lists the resources that prevent the namespace from being
// deleted, or nil if there are none.
func (a *namespaceApplier) checkNamespaceEmpty(n *NamespaceInfo) *job.Error {
	var has []string
	addCount := func(count int64, noun string) {
		if count > 0 {
			has = append(has, textutil.FormatCount(count, noun))
		}
	}
	addCount(int64(n.Schedules), "schedule")
	addCount(int64(n.Workflows), "workflow")
	var rollouts int64
	for _, w := range a.workflows.generatedWorkflows(n.Name) {
		rollouts += max(w.Runs.Open(), min(1, w.OpenChildRunCount))
	}
	addCount(rollouts, "unfinished rollout")
	addCount(int64(n.Types), "type")
	addCount(countInNamespace(a.tables.Alerts, n.Name), "alert")
	addCount(countInNamespace(a.tables.Channels, n.Name), "channel")
	addCount(n.Artifacts, "artifact")
	addCount(int64(n.Agents), "connected agent")
	for _, s := range job.States {
		addCount(n.Jobs[s], s.String()+" job")
	}
	if len(has) == 0 {
		return nil
	}
	return job.Errorf(job.Conflict, "namespace_not_empty", "namespace %q is not empty: it contains %s", n.Name, strings.Join(has, ", ")).
		WithHint("delete its schedules, workflows, types, alerts, channels and artifacts, stop its agents, cancel its waiting jobs and purge its " +
			"dead-letter queue; other finished jobs are deleted when their retention period ends")
}

func (a *namespaceApplier) setNamespaceRetention(keep *job.Retention) *job.Error {
	old := a.tables.Namespaces.Row(model.Key(a.namespace))
	if old == nil {
		return job.Errorf(job.Conflict, "default_namespace", "retention for namespace %s is controlled by the cluster settings", job.DefaultNamespace).
			WithHint("change retention_completed and the other retention settings with PATCH /v1/settings")
	}
	next := new(*old)
	next.Retention = keep
	a.tables.Namespaces.Put(model.Key(next.Name), next)
	a.events.emit(job.NamespaceSet, model.Key(next.Name), describeRetention(keep)).Subject.Namespace = ""
	return nil
}
