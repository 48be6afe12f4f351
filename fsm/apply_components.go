package fsm

import "github.com/orrery-io/orrery/fsm/command"

// newEntryApplier connects the components that apply commands to s. Each component gets the tables and
// the other components that it uses, and nothing else.
//
// A component can use only those that are created before it. The two lists of observers are the only
// calls in the other direction: through them, a change to a job or run reaches related resources.
func newEntryApplier(s *state) *entryApplier {
	t := s.tables
	ctx := &entryContext{schemaVersions: &s.schemaVersions, settings: t.SettingsRow().EffectiveSettings(), catalog: t, lastID: &s.lastIssuedID}

	// Storage and bookkeeping.
	owners := &ownerApplier{ctx, t.ResourceOwners}
	history := &historyRecorder{ctx, t.History, t.HistoryPeriods}
	audit := &auditLog{entryContext: ctx, rows: t.Audit, streams: t.AuditStreams, accessState: t.AccessState, setAccessState: t.SetAccessState}
	subjects := &auditDescriber{ctx, t}
	jobs := &jobStore{
		entryContext: ctx, rows: t.Jobs, errorGroups: t.ErrorGroups, queueRows: t.Queues, storedBytes: t.StoredBytes,
		typeCounts: t.TypeCounts, history: history, failures: &failureRecorder{ctx, t.FailureStats},
	}
	runs := &runStore{entryContext: ctx, rows: t.Runs, items: t.RunItems, storedBytes: t.StoredBytes}
	quotas := &quotaApplier{ctx, t.Quotas, t.StoredBytes, t.Usage, runs}

	// Jobs.
	limits := &limitApplier{entryContext: ctx, rows: t.Limits, rates: t.RateLimitStates, owners: owners}
	types := &typeApplier{ctx, t.Types, owners}
	logs := &logApplier{ctx, t.LogChunks, t.LogHeads, t.StoredBytes, t.LastLogLineSeq, jobs, &s.lastLogChunkID}
	dedup := &deduplicator{entryContext: ctx, keys: t.IdempotencyAndDedupKeys, audit: audit, jobs: jobs}
	batches := &batchApplier{entryContext: ctx, rows: t.Batches, storedBytes: t.StoredBytes, audit: audit, jobs: jobs}
	dependencies := &dependencyApplier{entryContext: ctx, jobs: jobs, dedup: dedup, batches: batches}
	stepRows := &stepHistory{entryContext: ctx, steps: t.JobSteps, children: t.JobChildren, lookUp: t.FinishedStep}
	steps := &durableStepApplier{ctx, jobs, runs, quotas, stepRows}
	dispatcher := &dispatchApplier{ctx, t.Queues, t.StickyKeys, t.TypePaused, jobs, runs, limits, logs}
	submissions := &submissionApplier{ctx, t.IdempotencyAndDedupKeys, t.Queues, audit, jobs, quotas, dedup, batches, dependencies, dispatcher}
	control := &jobController{ctx, t.IdempotencyAndDedupKeys, audit, jobs, quotas, logs, dedup, dependencies, steps}
	operations := &operationApplier{ctx, t.Operations, jobs, dependencies, control}

	// Workflows. The end of an attempt can carry the next transition of its run.
	workflows := &workflowApplier{ctx, t.Workflows, t.StoredBytes, t.WorkflowVersions, owners, runs, quotas}
	locks := &rolloutLocker{ctx, t.RolloutLocks, runs}
	chains := &runChainer{ctx, runs, quotas, workflows}
	inbox := &runInbox{ctx, t.RunItems, runs, quotas, locks}
	transitions := &transitionApplier{ctx, runs, quotas, submissions, control, workflows, locks, chains, inbox}
	runCommands := &runApplier{ctx, t.RunItems, t.IdempotencyAndDedupKeys, runs, quotas, workflows, locks, chains, inbox, transitions}
	attempts := &attemptApplier{ctx, history, jobs, limits, logs, steps, transitions}

	// Child jobs and runs.
	children := &childTracker{entryContext: ctx, jobs: jobs, runs: runs, history: stepRows, steps: steps, control: control, inbox: inbox}
	childStarts := &childStarter{children, audit, quotas, submissions, workflows}

	// Schedules.
	outcomes := &outcomeRecorder{ctx, t.Ticks}
	schedules := &scheduleApplier{ctx, t.Schedules, t.Ticks, owners, outcomes}
	ticks := &tickApplier{
		entryContext: ctx, scheduleRows: t.Schedules, audit: audit, jobs: jobs, runs: runs, quotas: quotas, dedup: dedup,
		workflows: workflows, outcomes: outcomes, schedules: schedules,
	}
	localTicks := &localTickApplier{ctx, t.Schedules, history, jobs, quotas, logs, outcomes, schedules, ticks}

	// Agents and access.
	twins := &twinApplier{ctx, t.Twins, t.Agents.Row}
	agents := &agentApplier{ctx, t.Agents, t.Enrollment, quotas, twins}
	identities := &identityApplier{ctx, t.Identities, t.JoinTokens, t.RevokedKeys, t.Tokens, t.AccessState, t.SetAccessState, owners}
	enrollments := &enrollmentApplier{ctx, t, agents, identities}
	watchTokens := &watchTokenApplier{ctx, t.WatchTokens}

	// Other resources.
	secrets := &secretApplier{ctx, t.Secrets}
	artifacts := &artifactApplier{ctx, t.Artifacts, t.ArtifactChunks, t.ArtifactUsage, t.ArtifactBytes, t.ArtifactUsageOf}
	alerts := &alertApplier{ctx, t.Alerts, t.Channels.Row, t.Schedules.Row, t.Workflows.Row, owners}
	channels := &channelApplier{ctx, t.Channels, owners, alerts}
	namespaces := &namespaceApplier{ctx, t, owners, quotas, limits, workflows, identities, enrollments}
	queues := &queueApplier{ctx, t.Queues, owners, namespaces}
	cluster := &clusterApplier{ctx, t.Settings, t.SettingsRow, schedules, twins, &s.metaRow}

	jobs.observers = append(jobs.observers, ticks.trackJob, batches.countJob, inbox.notifyStepEnded, dedup.trackJob, dependencies.trackJob, children.trackJob)
	runs.observers = append(runs.observers, workflows.countRun, ticks.trackRun, chains.countRun, history.recordRun, jobs.failures.recordRun, children.trackRun)

	a := &entryApplier{
		entryContext: ctx, history: history, audit: audit, subjects: subjects, limits: limits, batches: batches,
		dependencies: dependencies, children: children, submissions: submissions, schedules: schedules, ticks: ticks, cluster: cluster, state: s,
	}
	a.register(
		owners, history, audit, quotas,
		limits, types, logs, batches, dependencies, steps, dispatcher, submissions, control, operations,
		workflows, inbox, transitions, runCommands, attempts, children, childStarts,
		schedules, ticks, localTicks,
		twins, agents, identities, enrollments, watchTokens,
		secrets, artifacts, alerts, channels, namespaces, queues, cluster,
	)
	a.handlers[command.KindEmitEvent] = withResult(ctx.emitCustomEvent)
	return a
}
