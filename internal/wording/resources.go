package wording

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/fact"
)

var resourcesCatalog = map[*fact.Code]message{
	fact.AlertChanged: {text: "alert {alert|quote} has changed since its state was computed"},
	fact.AlertNeverFires: {
		text: "the alert would never fire, because it selects {selects}s and schedule {schedule|quote} starts {starts}s",
		hint: "filter only by the schedule, and report its conditions or {starts}.failed events",
	},
	fact.AlertNotFound:      {text: "alert {alert|quote} not found"},
	fact.AlreadyInitialized: {text: "the cluster is already initialized with ID {cluster}"},
	fact.ArtifactBytesExceeded: {
		text: "cannot store another {bytes} bytes: the namespace's artifacts and unfinished uploads use {used} of its {limit} bytes",
		hint: "delete artifacts with {orrery artifact rm}, or raise the artifact_quota setting",
	},
	fact.ArtifactNotFound: {text: "artifact {artifact} not found"},
	fact.BuiltInEventType: {text: "{type} is a built-in event type, which only Orrery can emit"},
	fact.ChannelInUse: {
		text: "channel {channel|quote} is used by these alerts: {alerts}",
		hint: "give the alerts another channel, or delete them with {orrery alert rm} if you no longer need them",
	},
	fact.ChannelNotFound: {
		text:    "channel {channel|quote} not found",
		hint:    "list the channels with {0}, or create one with {orrery channel set}",
		actions: []action{command(job.ActionListChannels, "")},
	},
	fact.CircuitBreakerOff: {text: "the circuit breaker was turned off"},
	fact.ClusterArtifactBytesExceeded: {
		text: "cannot store another {bytes} bytes: the artifacts of all namespaces may use {limit} bytes, which is half of retention_size",
		hint: "delete artifacts with {orrery artifact rm}, or raise the retention_size setting",
	},
	fact.ClusterResumed: {text: "the cluster was resumed"},
	fact.CommandTooNew: {
		text: "the request uses a feature that needs a newer cluster version (command {command})",
		hint: "upgrade all nodes; the cluster version rises an hour after the last one, and `orrery cluster status` shows the time",
	},
	fact.ConnectedAgentKind:       {text: "connected agent"},
	fact.Default:                  {text: "{value} (default)"},
	fact.DefaultNamespaceDeleted:  {text: "namespace {namespace} cannot be deleted"},
	fact.DefaultNamespaceModified: {text: "namespace {namespace} is built in and cannot be created or modified"},
	fact.DefaultNamespaceRetention: {
		text:    "retention for namespace {namespace} is controlled by the cluster settings",
		hint:    "change retention_completed and the other retention settings with {0}",
		actions: []action{request(job.ActionChangeSetting, "")},
	},
	fact.InvalidLimit:  {text: "{field}: is invalid"},
	fact.InvalidUpload: {text: "the upload has an invalid ID, digest or size"},
	fact.JobKind:       {text: "{state} job"},
	fact.JobTypeKind:   {text: "job type"},
	fact.JobsInState:   {text: "{count} {state}"},
	fact.LargerThanQuota: {
		text:    "the {quota} quota of namespace {namespace|namespace} does not allow this: {used} of {limit} are used",
		hint:    "the request needs {needed}, which is more than the whole quota, so split it up; {0} shows the quotas, and a cluster administrator can raise them",
		actions: []action{command(job.ActionShowQuotas, "{namespace|namespace}")},
	},
	fact.LimitConcurrency: {text: "concurrency {units}"},
	fact.LimitNotDeletable: {
		text:    "{cause}",
		hint:    "{0} lists the limits; only a declared limit can be deleted",
		actions: []action{request(job.ActionListLimits, "")},
	},
	fact.LimitNotFound: {
		text:    "no limit is declared for {key|quote}",
		hint:    "declare it with {0}; limits specified on individual jobs do not need to be declared",
		actions: []action{request(job.ActionDeclareLimit, "")},
	},
	fact.LimitWeight: {text: "weight {weight}"},
	fact.MoreNames:   {text: "{names} and {count} more"},
	fact.NamespaceNotEmpty: {
		text: "namespace {namespace|quote} is not empty: it contains {contents}",
		hint: "delete its schedules, workflows, types, alerts, channels and artifacts, stop its agents, cancel its waiting jobs and purge its dead-letter queue; other finished jobs are deleted when their retention period ends",
	},
	fact.NamespaceNotFound: {
		text:    "namespace {namespace|quote} not found",
		hint:    "create it with {0}, or omit the namespace to use the default",
		actions: []action{request(job.ActionCreateNamespace, "{namespace}")},
	},
	fact.QueueNotEmpty: {
		text: "queue {queue|quote} still has jobs ({counts})",
		hint: "<{unfinished|if}cancel its jobs or wait for them to finish, ><{dead|if}retry or purge its dead-letter jobs, >then delete the queue",
	},
	fact.QueueNotFound: {text: "queue {queue|quote} not found"},
	fact.QuotaExceeded: {
		text:    "the {quota} quota of namespace {namespace|namespace} does not allow this: {used} of {limit} are used",
		hint:    "{quota|remedy}; {0} shows the quotas, and a cluster administrator can raise them",
		actions: []action{command(job.ActionShowQuotas, "{namespace|namespace}")},
	},
	fact.QuotasChanged: {text: "quotas changed"},
	fact.RequestIDReused: {
		text: "request ID {id|quote} was already used for a different request",
		hint: "use a new ID for each request, and retry a request with exactly the same method, path and body",
	},
	fact.RequestIDsFull: {
		text: "the cluster's storage for request IDs is full ({mebibytes} MiB); new request IDs are rejected until older ones expire",
		hint: "try again in a few seconds, submit many jobs in one request, or omit Orrery-Request-Id from requests that are safe to repeat",
	},
	fact.ResourceCount:    {text: "{count} {kind}{count|s}"},
	fact.Retention:        {text: "{state} jobs are kept for {period}"},
	fact.RetentionRemoved: {text: "retention policy removed"},
	fact.RevisionConflict: {
		text: "{kind} {name} has been modified and is now at revision {revision}",
		hint: "fetch the {kind} again and reapply your change",
	},
	fact.SecretNotFound: {text: "secret {secret|quote} not found"},
	fact.SettingsModified: {
		text: "the settings have been modified and are now at revision {revision}",
		hint: "fetch the settings again and reapply your change",
	},
	fact.TooManyAlerts: {
		text: "the namespace already has {limit} alerts, which is the limit",
		hint: "delete an alert that you no longer need; one alert without filters covers all schedules and queues",
	},
	fact.TooManyArtifacts: {
		text: "the namespace has reached its limit of {limit} artifacts",
		hint: "delete artifacts with {orrery artifact rm}, or raise the artifact_quota setting, which allows one artifact per KiB",
	},
	fact.TooManyChannels: {
		text: "the namespace already has {limit} channels, which is the limit",
		hint: "delete a channel that you no longer need",
	},
	fact.TooManyLimits: {
		text: "cannot create another limit: the maximum of {limit} has been reached",
		hint: "use a pattern such as tenant:* to cover many keys with one limit",
	},
	fact.TooManyNamespaces: {
		text: "cannot create another namespace: the maximum of {limit} has been reached",
		hint: "delete a namespace that you no longer need",
	},
	fact.TooManyOperations: {
		text: "cannot create another operation: the maximum of {limit} has been reached",
		hint: "wait for an operation to finish, or cancel one",
	},
	fact.TooManySecrets: {
		text: "the namespace already has {limit} secrets, which is the limit",
		hint: "delete a secret that you no longer need",
	},
	fact.TooManyWorkflows: {
		text: "cannot create another workflow: the maximum of {limit} has been reached",
		hint: "delete a workflow that you no longer need",
	},
	fact.TypeNotFound:          {text: "job type {type|quote} is not defined"},
	fact.UnfinishedRolloutKind: {text: "unfinished rollout"},
	fact.UnknownAlertChannel: {
		text:    "the alert names the channel {channel|quote}, which does not exist",
		hint:    "check the spelling with {0}",
		actions: []action{command(job.ActionListChannels, "")},
	},
	fact.UnknownAlertSchedule: {
		text:    "the alert names the schedule {schedule|quote}, which does not exist",
		hint:    "check the spelling with {0}",
		actions: []action{command(job.ActionListSchedules, "")},
	},
	fact.UnknownAlertWorkflow: {
		text:    "the alert names the workflow {workflow|quote}, which does not exist",
		hint:    "check the spelling with {0}",
		actions: []action{command(job.ActionListWorkflows, "")},
	},
	fact.Unlimited: {text: "unlimited"},
	fact.UploadInterrupted: {
		text: "the upload has expired, or a restore has discarded it",
		hint: "upload the file again",
	},
	fact.UploadSizeMismatch: {text: "the upload has {bytes} bytes, but the content with digest {digest} has {stored}"},
}
