package resources

import (
	"slices"

	"github.com/orrery-io/orrery/fsm/internal/apply/agents"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/apply/runs"
	"github.com/orrery-io/orrery/fsm/internal/apply/schedules"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/internal/tables"
)

// resourcesComponents holds the parts of this package that other packages use.
type resourcesComponents struct {
	Cluster *ClusterApplier

	Handlers []entry.Handler
}

// New connects the components of this package.
func New(
	ctx *entry.Context, t *tables.Set, meta *entry.Meta, stores *store.Components,
	jobRules *jobs.Components, runRules *runs.Components, scheduleRules *schedules.Components, agentRules *agents.Components,
) *resourcesComponents {
	secrets := &secretApplier{Context: ctx, rows: t.Secrets}
	artifacts := &artifactApplier{
		Context:       ctx,
		rows:          t.Artifacts,
		chunks:        t.ArtifactChunks,
		usage:         t.ArtifactUsage,
		artifactBytes: t.ArtifactBytes,
		usageOf:       t.ArtifactUsageOf,
	}
	alerts := &alertApplier{
		Context:      ctx,
		rows:         t.Alerts,
		findChannel:  t.Channels.Row,
		findSchedule: t.Schedules.Row,
		findWorkflow: t.Workflows.Row,
		owners:       stores.Owners,
	}
	channels := &channelApplier{Context: ctx, rows: t.Channels, owners: stores.Owners, alerts: alerts}
	namespaces := &namespaceApplier{
		Context:     ctx,
		tables:      t,
		owners:      stores.Owners,
		quotas:      stores.Quotas,
		limits:      jobRules.Limits,
		workflows:   runRules.Workflows,
		identities:  agentRules.Identities,
		enrollments: agentRules.Enrollments,
	}
	queues := &queueApplier{Context: ctx, rows: t.Queues, owners: stores.Owners, namespaces: namespaces}
	cluster := &ClusterApplier{
		Context:       ctx,
		settingsTable: t.Settings,
		settingsRow:   t.SettingsRow,
		ticks:         scheduleRules.Ticks,
		twins:         agentRules.Twins,
		meta:          meta,
	}

	return &resourcesComponents{
		Cluster: cluster,
		Handlers: slices.Concat(
			secrets.commands(),
			artifacts.commands(),
			alerts.commands(),
			channels.commands(),
			namespaces.commands(),
			queues.commands(),
			cluster.commands(),
		),
	}
}
