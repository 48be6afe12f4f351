package fsm

import (
	"context"
	"iter"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/resources"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wording"
)

// memory returns the current tables, for reading rows that are in memory. A snapshot may replace the
// tables and close their database at any time, so a read that can reach SQLite must hold SwapMu.
func (m *Machine) memory() *tables.Set {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	return m.liveStore.Tables
}

// Queues returns all queues with their job counts, sorted by key.
func (m *Machine) Queues() []record.QueueInfo {
	return m.QueuesWhere(func(*record.QueueInfo) bool { return true })
}

// QueuesWhere is like Queues, but copies and sorts only the queues that match. The function must not use m.
func (m *Machine) QueuesWhere(match func(*record.QueueInfo) bool) []record.QueueInfo {
	return m.memory().Queues.Where(func(q *record.QueueInfo) bool { return !q.Removed && match(q) })
}

// QueuesIncludingRemoved is like Queues, but also returns deleted queues whose finished jobs have
// not been deleted yet.
func (m *Machine) QueuesIncludingRemoved() []record.QueueInfo {
	return m.memory().Queues.All()
}

// Queue returns one queue, or job.ErrQueueNotFound.
func (m *Machine) Queue(key model.Key) (record.QueueInfo, error) {
	q, ok := m.memory().Queues.Get(key)
	if !ok {
		return record.QueueInfo{}, job.ErrQueueNotFound
	}
	return q, nil
}

// JobCountsByQueueAndType returns a namespace's job counts for each combination of queue and job
// type.
func (m *Machine) JobCountsByQueueAndType(namespace string) []record.JobTypeCounts {
	return m.memory().TypeCounts.InNamespace(namespace)
}

// JobCountsWhere is like JobCountsByQueueAndType for the rows that match. The function must not use m.
func (m *Machine) JobCountsWhere(match func(*record.JobTypeCounts) bool) []record.JobTypeCounts {
	return m.memory().TypeCounts.Where(match)
}

// JobCountsByType returns the job counts for each job type, summed over all queues and namespaces.
// Each result is a QueueInfo whose name is the job type.
func (m *Machine) JobCountsByType() []record.QueueInfo {
	return m.memory().TypeCounts.TotalsByType()
}

// UptimeRecordDue reports whether the leader of the given term should propose command.RecordUptime,
// because no recent entry shows that the cluster is up.
func (m *Machine) UptimeRecordDue(now job.Time, term uint64) bool {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	m.liveStore.ApplyMu.Lock()
	defer m.liveStore.ApplyMu.Unlock()

	// The stored period of uptime is current if it has no gap and covers this term and the latest restore.
	period := m.liveStore.Tables.HistoryPeriods.Uptime()
	isCurrent := period.Continues(now, term) &&
		period.Term >= term &&
		period.RestoreIndex == m.state.applier.Settings.RestoreIndex
	clockWasSetBack := m.state.LastEntryTime.Sub(now) > entry.MaxClockLag
	intervalHasPassed := now >= period.End.Add(record.UptimeInterval)
	return !isCurrent || clockWasSetBack || intervalHasPassed
}

// Job returns the newest version of a job, or job.ErrJobNotFound.
func (m *Machine) Job(ctx context.Context, id job.ID) (*model.Job, error) {
	j, err := m.liveStore.Job(ctx, id)
	return wording.Job(j), err
}

// JobInMemory is like Job, but never reads from disk. It returns nil if the job is not in memory.
func (m *Machine) JobInMemory(id job.ID) *model.Job {
	return wording.Job(m.memory().Jobs.Row(id))
}

// HasIdempotencyKey reports whether an idempotency key is in use, according to this node's state.
func (m *Machine) HasIdempotencyKey(ctx context.Context, key model.Key) (bool, error) {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()

	owner, err := m.liveStore.Tables.IdempotencyAndDedupKeys.Get(ctx, key)
	if err != nil {
		return false, m.liveStore.HandleReadError(err)
	}
	return owner.ID != 0, nil
}

// LogChanged returns a channel that is closed when lines are added to a job's stored log. Occasionally,
// another job's lines close it too.
func (m *Machine) LogChanged(id job.ID) <-chan struct{} {
	return m.logSignals.For(id.String()).WaitChan()
}

// LastLogLineSeq returns the sequence number of the last stored line of an attempt's log, or 0 if
// there is none.
func (m *Machine) LastLogLineSeq(ctx context.Context, id job.ID, fence job.Fence) (int64, error) {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()

	j, err := m.liveStore.Tables.Jobs.Get(ctx, id)
	if err != nil {
		return 0, m.liveStore.HandleReadError(err)
	}
	if j == nil {
		return 0, nil
	}
	attempt := j.AttemptIndex(fence)
	if attempt < 0 {
		return 0, nil
	}

	seq, err := m.liveStore.Tables.LastLogLineSeq(ctx, j, attempt)
	if err != nil {
		return 0, m.liveStore.HandleReadError(err)
	}
	return seq, nil
}

// Settings returns the stored cluster settings. The row's EffectiveSettings method adds the
// defaults.
func (m *Machine) Settings() *model.SettingsRow {
	return m.memory().SettingsRow()
}

// HasArtifact reports whether a namespace has the artifact. It returns false if the row cannot be read.
func (m *Machine) HasArtifact(namespace, digest string) bool {
	_, err := m.Query().Artifact(context.Background(), namespace, digest)
	return err == nil
}

// Agents returns all known agents, including offline agents, sorted by key.
func (m *Machine) Agents() []*model.Agent {
	return slices.Collect(m.memory().Agents.RowsFrom(""))
}

// Agent returns one agent, or job.ErrAgentNotFound.
func (m *Machine) Agent(key model.Key) (*model.Agent, error) {
	a := m.memory().Agents.Row(key)
	if a == nil {
		return nil, job.ErrAgentNotFound
	}
	return a, nil
}

// AwaitsLease reports whether j's attempt belongs to an agent that is gone.
func (m *Machine) AwaitsLease(j *model.Job) bool {
	return j.State.Active() && j.AwaitsLease(m.memory().Agents.Row(j.AgentKey()))
}

// Twin returns an agent's twin, or nil if it has none.
func (m *Machine) Twin(agent model.Key) *model.Twin {
	return m.memory().Twins.Row(agent)
}

// Twins returns all twins, sorted by namespace and agent ID.
func (m *Machine) Twins() []*model.Twin {
	return entry.AllRows(m.memory().Twins)
}

// StickyAgent returns the agent that most recently received a job with the given sticky placement
// key, or "" if there is none.
func (m *Machine) StickyAgent(key model.Key) string {
	return entry.CopyOrZero(m.memory().StickyKeys.Row(key)).Agent
}

// HasPrunableStickyKeys reports whether any sticky placement key was last used before the given
// time. If so, command.PruneStickyKeys has something to delete.
func (m *Machine) HasPrunableStickyKeys(before job.Time) (found bool) {
	m.memory().StickyKeys.Each(func(_ model.Key, r *record.StickyRow) { found = found || r.UsedAt < before })
	return found
}

// Type returns the definition of a job type, or nil if it has none.
func (m *Machine) Type(key model.Key) *model.Type {
	return m.memory().JobTypeByKey(key)
}

// TypeDefaults returns the defaults of a job type, or nil if it has none.
func (m *Machine) TypeDefaults(namespace, jobType string) *job.Defaults {
	if t := m.Type(model.KeyOf(namespace, jobType)); t != nil {
		return t.Defaults
	}
	return nil
}

// EffectiveTemplate returns the template of a schedule with the options of its job type and its task.
func (m *Machine) EffectiveTemplate(s *model.Schedule) *model.Template {
	return s.Template.Effective(m.TypeDefaults(s.Namespace, s.Template.Type))
}

// Types returns all job type definitions, sorted by key.
func (m *Machine) Types() []*model.Type {
	return entry.AllRows(m.memory().Types)
}

// Declaration returns the declaration with a key from model.DeclarationKey, or nil.
func (m *Machine) Declaration(key model.Key) *model.Declaration {
	return m.memory().Declarations.Row(key)
}

// Declarations returns the declarations that satisfy a condition, sorted by key.
func (m *Machine) Declarations(matches func(*model.Declaration) bool) []*model.Declaration {
	return entry.RowsWhere(m.memory().Declarations, matches)
}

// DeclarationCount returns the number of declarations.
func (m *Machine) DeclarationCount() int { return m.memory().Declarations.Len() }

// Limits returns all declared or paused limits, sorted by namespace and key.
func (m *Machine) Limits() []*model.Limit {
	return entry.AllRows(m.memory().Limits)
}

// Limit returns the limit that was declared or paused with exactly the given key. It does no
// pattern matching, so it does not return a limit whose pattern merely matches the key.
func (m *Machine) Limit(key model.Key) (*model.Limit, bool) {
	l := m.memory().Limits.Row(key)
	return l, l != nil
}

// EffectiveLimit returns the declared limit that applies to a key, or nil. The key's own limit takes
// precedence over patterns, and a longer pattern over a shorter one.
func (m *Machine) EffectiveLimit(key model.Key) *model.Limit {
	limits := m.memory().Limits
	namespace, name := key.Split()
	if limits.LenInNamespace(namespace) == 0 {
		return nil
	}
	for end := len(name); ; end-- {
		if l := limits.Row(key); l != nil && l.Declared() && l.Matches(name) {
			return l
		}
		if end < 0 {
			return nil
		}
		key = model.KeyOf(namespace, name[:end]+"*")
	}
}

// RateLimiter returns the stored state of a rate limit key. The zero value means that a job may
// start at any time.
func (m *Machine) RateLimiter(key model.Key) record.RateLimiterRow {
	return *entry.CopyOrZero(m.memory().RateLimitStates.Row(key))
}

// HasPrunableRates reports whether command.PruneRateLimiters would delete anything. That is the case if
// some rate limit key has a next allowed start time before the given time, which is in Unix
// microseconds.
func (m *Machine) HasPrunableRates(beforeMicros int64) (found bool) {
	m.memory().RateLimitStates.Each(func(_ model.Key, r *record.RateLimiterRow) {
		found = found || r.NextStartMicros < beforeMicros
	})
	return found
}

// HasNamespace reports whether a namespace exists, according to this node's state.
func (m *Machine) HasNamespace(name string) bool {
	return m.memory().HasNamespace(name)
}

// NamespaceInfo is a namespace with the counts of its resources.
type NamespaceInfo = resources.NamespaceInfo

// Namespaces returns all namespaces with their resource counts. The default namespace comes first,
// and the rest are sorted by name.
func (m *Machine) Namespaces() []NamespaceInfo {
	return m.withCounts(slices.Insert(entry.AllRows(m.memory().Namespaces), 0, defaultNamespace)...)
}

var defaultNamespace = &model.Namespace{Name: job.DefaultNamespace, Rev: model.ImplicitRev}

// NamespaceWithCounts returns one element of Namespaces, or nil.
func (m *Machine) NamespaceWithCounts(name string) *NamespaceInfo {
	row := m.Namespace(name)
	if name == job.DefaultNamespace {
		row = defaultNamespace
	}
	if row == nil {
		return nil
	}
	return &m.withCounts(row)[0]
}

func (m *Machine) withCounts(rows ...*model.Namespace) (namespaces []NamespaceInfo) {
	for _, row := range rows {
		namespaces = append(namespaces, NamespaceInfo{Namespace: *row})
	}
	resources.CountNamespaceResources(m.memory(), namespaces)
	return namespaces
}

// Batch returns the newest version of a batch, or job.ErrBatchNotFound.
func (m *Machine) Batch(ctx context.Context, id job.ID) (*model.Batch, error) {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()

	batch, err := m.liveStore.Tables.Batches.Get(ctx, id)
	if err != nil {
		return nil, m.liveStore.HandleReadError(err)
	}
	if batch == nil || m.liveStore.Tables.InDeletedNamespace(batch.Namespace, id) {
		return nil, job.ErrBatchNotFound
	}
	return batch, nil
}

// CountBatches returns the number of batches in each state, across all namespaces.
func (m *Machine) CountBatches() (counts [job.BatchCancelled + 1]int64) {
	for state := range counts {
		counts[state] = m.memory().Batches.CountsByState[state].Load()
	}
	return counts
}

// Operations returns all bulk operations, newest first.
func (m *Machine) Operations() []*model.Operation {
	operations := wording.InPlace(entry.AllRows(m.memory().Operations), wording.Operation)
	slices.SortFunc(operations, func(a, b *model.Operation) int { return int(b.ID - a.ID) })
	return operations
}

// Operation returns one operation, or job.ErrOperationNotFound.
func (m *Machine) Operation(key model.Key) (*model.Operation, error) {
	o := m.memory().Operations.Row(key)
	if o == nil {
		return nil, job.ErrOperationNotFound
	}
	return wording.Operation(o), nil
}

// Schedules returns all schedules, sorted by key.
func (m *Machine) Schedules() []*model.Schedule { return slices.Collect(m.SchedulesFrom("")) }

// SchedulesFrom iterates over the schedules in order of namespace and name, starting at key.
func (m *Machine) SchedulesFrom(key model.Key) iter.Seq[*model.Schedule] {
	rows := m.memory().Schedules.RowsFrom(key)
	return func(yield func(*model.Schedule) bool) {
		for s := range rows {
			if !yield(wording.Schedule(s)) {
				return
			}
		}
	}
}

// Schedule returns the newest version of a schedule, or job.ErrScheduleNotFound.
func (m *Machine) Schedule(key model.Key) (*model.Schedule, error) {
	s := m.memory().Schedules.Row(key)
	if s == nil {
		return nil, job.ErrScheduleNotFound
	}
	return wording.Schedule(s), nil
}

// Workflow returns a workflow, or nil if it does not exist.
func (m *Machine) Workflow(key model.Key) *model.Workflow {
	return m.memory().Workflows.Row(key)
}

// Workflows returns all workflows, sorted by namespace and name.
func (m *Machine) Workflows() []*model.Workflow {
	return entry.AllRows(m.memory().Workflows)
}

// WorkflowVersion returns one version of a workflow, or nil if it does not exist.
func (m *Machine) WorkflowVersion(ctx context.Context, workflow model.Key, version int) (*model.WorkflowVersion, error) {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	v, err := m.liveStore.Tables.WorkflowVersions.Get(ctx, model.WorkflowVersionKey(workflow, version))
	return v, m.liveStore.HandleReadError(err)
}

// WorkflowVersionInMemory is like WorkflowVersion but never reads from disk. It returns nil if the version
// is not in memory.
func (m *Machine) WorkflowVersionInMemory(workflow model.Key, version int) *model.WorkflowVersion {
	return m.memory().WorkflowVersions.Row(model.WorkflowVersionKey(workflow, version))
}

// WorkflowRun returns the newest version of a run, or an error of kind job.NotFound.
func (m *Machine) WorkflowRun(ctx context.Context, id job.ID) (*model.Run, error) {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()

	run, err := m.liveStore.Tables.Runs.Get(ctx, id)
	if err != nil {
		return nil, m.liveStore.HandleReadError(err)
	}
	if run == nil || m.liveStore.Tables.InDeletedNamespace(run.Namespace, id) {
		return nil, ErrNoRun(id)
	}
	return wording.Run(run), nil
}

// RunInMemory is like WorkflowRun, but never reads from disk. It returns nil if the run is not in
// memory.
func (m *Machine) RunInMemory(id job.ID) *model.Run {
	return wording.Run(m.memory().Runs.Row(id))
}

// RunItem returns one item of a loop step, or nil if the item has not started.
func (m *Machine) RunItem(ctx context.Context, ref job.StepRef) (*model.RunItem, error) {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	item, err := m.liveStore.Tables.RunItems.Get(ctx, ref)
	return item, m.liveStore.HandleReadError(err)
}

// LastID returns the current value of the ID counter, which is normally the highest ID issued so
// far. A restore or recovery makes the counter jump ahead, so the result may be an ID that was
// never issued.
func (m *Machine) LastID() job.ID {
	m.liveStore.ApplyMu.Lock()
	defer m.liveStore.ApplyMu.Unlock()
	return m.state.LastIssuedID
}

// ResultLogs returns copies of the matching result logs, in no particular order. match blocks the state
// machine, and must not keep or modify its argument.
func (m *Machine) ResultLogs(match func(*record.ResultLog) bool) []record.ResultLog {
	logs := m.memory().ResultLogs.Matching(match)
	for i := range logs {
		logs[i].Counts = wording.Each(logs[i].Counts, wordResultCount)
	}
	return logs
}

// wordResultCount returns c with its error in words. The stored error may contain an encoded fact,
// which package wording turns into text for the user.
func wordResultCount(c *record.ResultCount) *record.ResultCount {
	if !fact.In(c.Error) {
		return c
	}
	worded := *c
	worded.Error = wording.Text(c.Error)
	return &worded
}
