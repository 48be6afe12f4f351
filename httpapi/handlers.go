package httpapi

import (
	"slices"

	"github.com/orrery-io/orrery/httpapi/internal/agentapi"
	"github.com/orrery-io/orrery/httpapi/internal/alertapi"
	"github.com/orrery-io/orrery/httpapi/internal/applyapi"
	"github.com/orrery-io/orrery/httpapi/internal/artifactapi"
	"github.com/orrery-io/orrery/httpapi/internal/auditapi"
	"github.com/orrery-io/orrery/httpapi/internal/batchapi"
	"github.com/orrery-io/orrery/httpapi/internal/callapi"
	"github.com/orrery-io/orrery/httpapi/internal/channelapi"
	"github.com/orrery-io/orrery/httpapi/internal/clusterapi"
	"github.com/orrery-io/orrery/httpapi/internal/eventapi"
	"github.com/orrery-io/orrery/httpapi/internal/healthapi"
	"github.com/orrery-io/orrery/httpapi/internal/historyapi"
	"github.com/orrery-io/orrery/httpapi/internal/identityapi"
	"github.com/orrery-io/orrery/httpapi/internal/jobapi"
	"github.com/orrery-io/orrery/httpapi/internal/limitapi"
	"github.com/orrery-io/orrery/httpapi/internal/namespaceapi"
	"github.com/orrery-io/orrery/httpapi/internal/nodeapi"
	"github.com/orrery-io/orrery/httpapi/internal/operationapi"
	"github.com/orrery-io/orrery/httpapi/internal/outputapi"
	"github.com/orrery-io/orrery/httpapi/internal/queueapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/rolloutapi"
	"github.com/orrery-io/orrery/httpapi/internal/runapi"
	"github.com/orrery-io/orrery/httpapi/internal/scheduleapi"
	"github.com/orrery-io/orrery/httpapi/internal/secretapi"
	"github.com/orrery-io/orrery/httpapi/internal/settingsapi"
	"github.com/orrery-io/orrery/httpapi/internal/stepapi"
	"github.com/orrery-io/orrery/httpapi/internal/submitapi"
	"github.com/orrery-io/orrery/httpapi/internal/typeapi"
	"github.com/orrery-io/orrery/httpapi/internal/watchapi"
	"github.com/orrery-io/orrery/httpapi/internal/workflowapi"
	"github.com/orrery-io/orrery/internal/overload/memory"
)

// newHandlersAndResources creates the handler for each area of the API, such as jobs or queues. It
// returns all resources, in the order in which they appear in the OpenAPI document. To add an area,
// create its handler here and add its resource to the result.
func (a *API) newHandlersAndResources(cfg *Config) []rest.Resource {
	b := a.backend

	jobs := &jobapi.Handler{Backend: b, Admitter: cfg.Admitter, Scheduler: cfg.Scheduler, Definitions: cfg.WorkflowDefinitions, DiskLow: cfg.DiskLow}
	submissions := &submitapi.Handler{Backend: b, Admitter: cfg.Admitter, Scheduler: cfg.Scheduler, JobHandler: jobs}
	output := &outputapi.Handler{Backend: b, Hub: cfg.Hub}
	watch := &watchapi.Handler{Backend: b, Output: output, Definitions: cfg.WorkflowDefinitions, FileTokens: cfg.Tokens}
	batches := &batchapi.Handler{Backend: b, JobHandler: jobs, SubmitHandler: submissions}
	operations := &operationapi.Handler{Backend: b, Admitter: cfg.Admitter}

	queues := &queueapi.Handler{Backend: b, Scheduler: cfg.Scheduler, CheckHealth: cfg.CheckHealth}
	limits := &limitapi.Handler{Backend: b, Scheduler: cfg.Scheduler}
	types := &typeapi.Handler{Backend: b, Admitter: cfg.Admitter}

	runs := &runapi.Handler{
		Backend:       b,
		Definitions:   cfg.WorkflowDefinitions,
		SubmitHandler: submissions,
		SecretKeys:    cfg.SecretKeys,
		DiskLow:       cfg.DiskLow,
	}
	workflows := &workflowapi.Handler{
		Backend:          b,
		Admitter:         cfg.Admitter,
		Definitions:      cfg.WorkflowDefinitions,
		RunHandler:       runs,
		MatchingAgentIDs: a.MatchingAgentIDs,
	}
	schedules := &scheduleapi.Handler{
		Backend:       b,
		Admitter:      cfg.Admitter,
		Definitions:   cfg.WorkflowDefinitions,
		SubmitHandler: submissions,
		RunHandler:    runs,
		CheckHealth:   cfg.CheckHealth,
	}

	a.agentHandler = &agentapi.Handler{
		Backend:          b,
		Scheduler:        cfg.Scheduler,
		WebSocketHandler: cfg.Hub,
		Steps:            stepapi.New(b, cfg.Admitter, cfg.WorkflowDefinitions),
	}
	a.callHandler = &callapi.Handler{
		Backend:      b,
		Admitter:     cfg.Admitter,
		AgentHandler: a.agentHandler,
		Hub:          cfg.Hub,
		Caller:       cfg.Caller,
		FileTokens:   cfg.Tokens,
	}
	rollouts := &rolloutapi.Handler{
		Backend:      b,
		Definitions:  cfg.WorkflowDefinitions,
		RunHandler:   runs,
		AgentHandler: a.agentHandler,
	}

	enrollment := &identityapi.EnrollmentHandler{Backend: b, ClusterCAs: cfg.ClusterCAs}
	history := &historyapi.Handler{Backend: b}
	events := &eventapi.Handler{Backend: b}
	namespaces := &namespaceapi.Handler{Backend: b}
	secrets := &secretapi.Handler{Backend: b, Keys: cfg.SecretKeys}
	channels := &channelapi.Handler{
		Backend:      b,
		Keys:         cfg.SecretKeys,
		Send:         cfg.SendNotification,
		CheckAddress: cfg.CheckChannelAddress,
	}
	settings := &settingsapi.Handler{Backend: b}

	cluster := &clusterapi.Handler{
		Machine:          cfg.Machine,
		Node:             cfg.Node,
		Cluster:          cfg.Cluster,
		Version:          cfg.Version,
		Log:              cfg.Log,
		Propose:          b.Propose,
		TryCatchUp:       b.TryCatchUp,
		BootstrapStatus:  cfg.BootstrapStatus,
		TempDir:          cfg.TempDir,
		DiskReserveBytes: cfg.DiskReserveBytes,
	}
	a.nodeHandler = &nodeapi.Handler{
		Server:          a.restServer,
		Machine:         cfg.Machine,
		Node:            cfg.Node,
		Version:         cfg.Version,
		MetricsGatherer: cfg.MetricsGatherer,
		OpenAPIDocument: a.openAPIDocument,
		BootstrapStatus: cfg.BootstrapStatus,
		Draining:        cfg.Draining,
		CheckWritable:   cfg.CheckWritable,
		ServeDocs:       a.registerDocs(),
	}

	identities := &identityapi.Handler{Backend: b}
	alerts := &alertapi.Handler{Backend: b, ChannelError: cfg.ChannelError}
	audit := &auditapi.Handler{Backend: b}
	health := &healthapi.Handler{Backend: b, Check: cfg.CheckHealth}

	inputLimit := a.restServer.MemoryBudget.InFlight.Limit(memory.Input)
	newSandbox := func() *applyapi.Target { return a.newSandbox(*cfg) }
	apply := applyapi.New(b, inputLimit, a.applyTarget(cfg, a), newSandbox, a.openAPIDocument)
	apply.IsBackup = cfg.BackupTime != 0

	// These resources combine the routes of several handlers.
	jobResource := jobs.Resource()
	jobResource.Routes = slices.Concat(submissions.Routes(), jobResource.Routes, output.Routes())
	statsResource := queues.StatsResource()
	statsResource.Routes = append(statsResource.Routes, a.agentHandler.OverviewRoute(), history.Route())
	clusterResource := cluster.Resource()
	clusterResource.Routes = append(clusterResource.Routes, secrets.RotationRoute())

	return []rest.Resource{
		jobResource, batches.Resource(), workflows.Resource(), runs.Resource(), rollouts.Resource(),
		queues.Resource(), limits.Resource(), types.Resource(), statsResource,
		schedules.Resource(), operations.DeadLetterResource(), operations.Resource(),
		a.agentHandler.Resource(), a.agentHandler.TwinResource(), a.callHandler.Resource(), events.Resource(),
		artifactapi.New(b).Resource(), secrets.Resource(), channels.Resource(), alerts.Resource(),
		identities.Resource(), audit.Resource(), health.Resource(),
		namespaces.Resource(), settings.Resource(), clusterResource, a.nodeHandler.Resource(),
		enrollment.Resource(), apply.Resource(), watch.Resource(),
	}
}
