package httpapi

import (
	"slices"
)

// newResources creates the handler of each area and returns all resources, in the order of the
// OpenAPI document. To add an area, create its handler here and list its resource.
func (a *API) newResources(cfg *Config) []resource {
	b, m := a.backend, cfg.Machine

	jobs := &jobHandler{backend: b, machine: m, admitter: cfg.Admitter, scheduler: cfg.Scheduler, diskLow: cfg.DiskLow}
	submissions := &submitHandler{backend: b, machine: m, admitter: cfg.Admitter, scheduler: cfg.Scheduler, jobs: jobs}
	output := &outputHandler{backend: b, machine: m, hub: cfg.Hub}
	batches := &batchHandler{backend: b, machine: m, jobs: jobs, submissions: submissions}
	operations := &operationHandler{backend: b, machine: m, node: cfg.Node, admitter: cfg.Admitter}

	queues := &queueHandler{backend: b, machine: m, scheduler: cfg.Scheduler}
	limits := &limitHandler{backend: b, machine: m, scheduler: cfg.Scheduler}
	types := &typeHandler{backend: b, machine: m, admitter: cfg.Admitter}

	runs := &runHandler{
		backend: b, machine: m, definitions: cfg.Definitions, submissions: submissions,
		auth: a.auth, webhookSecret: cfg.WebhookSecret, diskLow: cfg.DiskLow,
	}
	workflows := &workflowHandler{backend: b, machine: m, definitions: cfg.Definitions, runs: runs}
	schedules := &scheduleHandler{
		backend: b, machine: m, admitter: cfg.Admitter, definitions: cfg.Definitions, submissions: submissions, runs: runs,
	}

	a.agents = &agentHandler{backend: b, machine: m, scheduler: cfg.Scheduler, hub: cfg.Hub}
	a.calls = &callHandler{backend: b, machine: m, admitter: cfg.Admitter, agents: a.agents, hub: cfg.Hub, caller: cfg.Caller}

	events := &eventHandler{backend: b, machine: m, node: cfg.Node}
	overview := &overviewHandler{backend: b, machine: m, definitions: cfg.Definitions, certificateExpiry: cfg.CertificateExpiry}
	namespaces := &namespaceHandler{backend: b, machine: m}
	settings := &settingsHandler{backend: b, machine: m}
	cluster := &clusterHandler{
		machine: m, node: cfg.Node, cluster: cfg.Cluster, version: cfg.Version, log: cfg.Log,
		bootstrapStatus: cfg.BootstrapStatus, tempDir: cfg.TempDir, diskReserve: cfg.DiskReserve,
	}
	a.health = &nodeHandler{
		server: a.server, machine: m, node: cfg.Node, version: cfg.Version, gatherer: cfg.Gatherer,
		openAPIDocument: a.openAPIDocument, bootstrapStatus: cfg.BootstrapStatus, draining: cfg.Draining, readOnly: cfg.ReadOnly,
	}

	// These two resources combine the routes of several handlers.
	jobResource := jobs.jobResource()
	jobResource.routes = slices.Concat(submissions.routes(), jobResource.routes, output.routes())
	statsResource := queues.statsResource()
	statsResource.routes = append(statsResource.routes, overview.overviewRoute())

	return []resource{
		jobResource, batches.batchResource(), workflows.workflowResource(), runs.runResource(),
		queues.queueResource(), limits.limitResource(), types.typeResource(), statsResource,
		schedules.scheduleResource(), operations.deadLetterResource(), operations.operationResource(),
		a.agents.agentResource(), a.agents.twinResource(), a.calls.callResource(), events.eventResource(),
		namespaces.namespaceResource(), settings.settingsResource(), cluster.clusterResource(), a.health.nodeResource(),
	}
}
