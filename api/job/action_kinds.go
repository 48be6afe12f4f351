package job

// ActionKind identifies what an [Action] does.
type ActionKind string

// Kinds of [Action].
const (
	ActionListJobs         ActionKind = "list_jobs"
	ActionShowJob          ActionKind = "show_job"
	ActionExplainJob       ActionKind = "explain_job"
	ActionWaitForJob       ActionKind = "wait_for_job"
	ActionPromoteJob       ActionKind = "promote_job"
	ActionReleaseJob       ActionKind = "release_job"
	ActionResumeJob        ActionKind = "resume_job"
	ActionCancelJob        ActionKind = "cancel_job"
	ActionForceCancelJob   ActionKind = "force_cancel_job"
	ActionSignalJob        ActionKind = "signal_job"
	ActionRetryJob         ActionKind = "retry_job"
	ActionRetryJobFrom     ActionKind = "retry_job_from"
	ActionRetryJobOnly     ActionKind = "retry_job_only"
	ActionRetryJobRecorded ActionKind = "retry_job_recorded"
	ActionRollBackJob      ActionKind = "roll_back_job"
	ActionForceDeleteJob   ActionKind = "force_delete_job"
	ActionPinJob           ActionKind = "pin_job"
	ActionListDeadLetters  ActionKind = "list_dead_letters"
	ActionRetryDeadLetters ActionKind = "retry_dead_letters"
	ActionListRetryingJobs ActionKind = "list_retrying_jobs"
	ActionListOperations   ActionKind = "list_operations"

	ActionListBatches ActionKind = "list_batches"
	ActionCloseBatch  ActionKind = "close_batch"

	ActionListQueues  ActionKind = "list_queues"
	ActionResumeQueue ActionKind = "resume_queue"
	ActionListTypes   ActionKind = "list_types"
	ActionPauseType   ActionKind = "pause_type"
	ActionResumeType  ActionKind = "resume_type"

	ActionListLimits     ActionKind = "list_limits"
	ActionResumeLimit    ActionKind = "resume_limit"
	ActionDeclareLimit   ActionKind = "declare_limit"
	ActionSetConcurrency ActionKind = "set_concurrency"
	ActionSetRate        ActionKind = "set_rate"
	ActionSetWeight      ActionKind = "set_weight"

	ActionListSchedules  ActionKind = "list_schedules"
	ActionShowSchedule   ActionKind = "show_schedule"
	ActionListTicks      ActionKind = "list_ticks"
	ActionRunSchedule    ActionKind = "run_schedule"
	ActionDeleteSchedule ActionKind = "delete_schedule"

	ActionListAgents    ActionKind = "list_agents"
	ActionLabelAgent    ActionKind = "label_agent"
	ActionUncordonAgent ActionKind = "uncordon_agent"
	ActionRestartAgent  ActionKind = "restart_agent"
	ActionShutDownAgent ActionKind = "shut_down_agent"
	ActionDeleteAgent   ActionKind = "delete_agent"
	ActionSetTwin       ActionKind = "set_twin"

	ActionListWorkflows     ActionKind = "list_workflows"
	ActionListRuns          ActionKind = "list_runs"
	ActionShowRun           ActionKind = "show_run"
	ActionExplainRun        ActionKind = "explain_run"
	ActionResumeRun         ActionKind = "resume_run"
	ActionRetryRun          ActionKind = "retry_run"
	ActionRetryRunFrom      ActionKind = "retry_run_from"
	ActionForceRetryRun     ActionKind = "force_retry_run"
	ActionForceRetryRunFrom ActionKind = "force_retry_run_from"
	ActionTerminateRun      ActionKind = "terminate_run"
	ActionSignalRun         ActionKind = "signal_run"
	ActionApproveStep       ActionKind = "approve_step"
	ActionApproveRequest    ActionKind = "approve_request"
	ActionWatchRollout      ActionKind = "watch_rollout"

	ActionListAlerts     ActionKind = "list_alerts"
	ActionListDeliveries ActionKind = "list_deliveries"
	ActionDeleteAlert    ActionKind = "delete_alert"
	ActionListChannels   ActionKind = "list_channels"
	ActionShowChannel    ActionKind = "show_channel"
	ActionTestChannel    ActionKind = "test_channel"

	ActionCreateNamespace ActionKind = "create_namespace"
	ActionShowQuotas      ActionKind = "show_quotas"
	ActionChangeSetting   ActionKind = "change_setting"
	ActionShowCluster     ActionKind = "show_cluster"
	ActionResumeCluster   ActionKind = "resume_cluster"
)

// actionForm describes an action as an HTTP request and as a command. <ID>, <NAME> and <KEY> stand for
// the subject, and any other <PLACEHOLDER> for the argument with that name in lowercase.
type actionForm struct {
	request, body            string
	command, operands, flags string
	// filters are optional arguments. Each is a query parameter and a flag with the same name.
	filters     []string
	clusterWide bool
}

// actionForms defines every action. A new one also needs a case in cli/advice_test.go and in the
// dashboard's lib/advice-kinds.js; tests fail without them.
var actionForms = map[ActionKind]actionForm{
	ActionListJobs:         {request: "GET /v1/jobs", command: "job ls", filters: []string{"batch", "state", "type", "queue"}},
	ActionShowJob:          {request: "GET /v1/jobs/<ID>", command: "job show", operands: "<ID>"},
	ActionExplainJob:       {request: "GET /v1/jobs/<ID>/explain", command: "job explain", operands: "<ID>"},
	ActionWaitForJob:       {request: "GET /v1/jobs/<ID>?wait=30s", command: "job wait", operands: "<ID>"},
	ActionPromoteJob:       {request: "POST /v1/jobs/<ID>/promote", command: "job promote", operands: "<ID>"},
	ActionReleaseJob:       {request: "POST /v1/jobs/<ID>/release", command: "job release", operands: "<ID>"},
	ActionResumeJob:        {request: "POST /v1/jobs/<ID>/resume", command: "job resume", operands: "<ID>"},
	ActionCancelJob:        {request: "POST /v1/jobs/<ID>/cancel", command: "job cancel", operands: "<ID>"},
	ActionForceCancelJob:   {request: "POST /v1/jobs/<ID>/cancel", body: `{"force":true}`, command: "job cancel", operands: "<ID>", flags: "--force"},
	ActionSignalJob:        {request: "POST /v1/jobs/<ID>/signals/<SIGNAL>", command: "job signal", operands: "<ID> <SIGNAL>"},
	ActionRetryJob:         {request: "POST /v1/jobs/<ID>/retry", command: "job retry", operands: "<ID>"},
	ActionRetryJobFrom:     {request: "POST /v1/jobs/<ID>/retry", body: `{"from":"<STEP>"}`, command: "job retry", operands: "<ID>", flags: "--from <STEP>"},
	ActionRetryJobOnly:     {request: "POST /v1/jobs/<ID>/retry", body: `{"only":"<STEP>"}`, command: "job retry", operands: "<ID>", flags: "--only <STEP>"},
	ActionRetryJobRecorded: {request: "POST /v1/jobs/<ID>/retry", body: `{"use_recorded":true}`, command: "job retry", operands: "<ID>", flags: "--use-recorded"},
	ActionRollBackJob:      {request: "POST /v1/jobs/<ID>/rollback", command: "job rollback", operands: "<ID>"},
	ActionForceDeleteJob:   {request: "DELETE /v1/jobs/<ID>?force=true", command: "job rm", operands: "<ID>", flags: "--force"},
	ActionPinJob:           {request: "PATCH /v1/jobs/<ID>", body: `{"pinned_version":"<VERSION>"}`, command: "job set", operands: "<ID>", flags: "--pinned-version <VERSION>"},
	ActionListDeadLetters:  {request: "GET /v1/dead-letters", command: "dead ls", filters: []string{"type", "queue"}},
	ActionRetryDeadLetters: {request: "POST /v1/dead-letters/retry", body: `{"filter":"<FILTER>"}`, command: "dead retry", flags: "--filter <FILTER>"},
	ActionListRetryingJobs: {request: "GET /v1/jobs?retrying=true", command: "job ls", flags: "--filter retrying=true"},
	ActionListOperations:   {request: "GET /v1/operations", command: "operation ls"},

	ActionListBatches: {request: "GET /v1/batches", command: "batch ls", filters: []string{"parent", "state"}},
	ActionCloseBatch:  {request: "POST /v1/batches/<ID>/close", command: "batch close", operands: "<ID>"},

	ActionListQueues:  {request: "GET /v1/queues", command: "queue ls"},
	ActionResumeQueue: {request: "POST /v1/queues/<NAME>/resume", command: "queue resume", operands: "<NAME>"},
	ActionListTypes:   {request: "GET /v1/types", command: "type ls"},
	ActionPauseType:   {request: "POST /v1/types/<NAME>/pause", command: "type pause", operands: "<NAME>"},
	ActionResumeType:  {request: "POST /v1/types/<NAME>/resume", command: "type resume", operands: "<NAME>"},

	ActionListLimits:     {request: "GET /v1/limits", command: "limit ls"},
	ActionResumeLimit:    {request: "POST /v1/limits/<KEY>/resume", command: "limit resume", operands: "<KEY>"},
	ActionDeclareLimit:   {request: "PUT /v1/limits/<KEY>", body: `{"concurrency":<N>}`, command: "limit set", operands: "<KEY>", flags: "--concurrency <N>"},
	ActionSetConcurrency: {request: "PATCH /v1/limits/<KEY>", body: `{"concurrency":<N>}`, command: "limit set", operands: "<KEY>", flags: "--concurrency <N>"},
	ActionSetRate:        {request: "PATCH /v1/limits/<KEY>", body: `{"rate":{"n":<N>,"per":"1s"}}`, command: "limit set", operands: "<KEY>", flags: "--rate <N>/1s"},
	ActionSetWeight:      {request: "PATCH /v1/limits/<KEY>", body: `{"weight":<N>}`, command: "limit set", operands: "<KEY>", flags: "--weight <N>"},

	ActionListSchedules:  {request: "GET /v1/schedules", command: "schedule ls"},
	ActionShowSchedule:   {request: "GET /v1/schedules/<NAME>", command: "schedule show", operands: "<NAME>"},
	ActionListTicks:      {request: "GET /v1/schedules/<NAME>/ticks", command: "schedule ticks", operands: "<NAME>"},
	ActionRunSchedule:    {request: "POST /v1/schedules/<NAME>/run", command: "schedule run", operands: "<NAME>"},
	ActionDeleteSchedule: {request: "DELETE /v1/schedules/<NAME>", command: "schedule rm", operands: "<NAME>"},

	ActionListAgents:    {request: "GET /v1/agents", command: "agent ls"},
	ActionLabelAgent:    {request: "PATCH /v1/agents/<ID>", body: `{"server_labels":{"<LABEL>":"<VALUE>"}}`, command: "agent label", operands: "<ID> <LABEL>=<VALUE>"},
	ActionUncordonAgent: {request: "POST /v1/agents/<ID>/uncordon", command: "agent uncordon", operands: "<ID>"},
	ActionRestartAgent:  {request: "POST /v1/agents/<ID>/restart", body: `{"now":true}`, command: "agent restart", operands: "<ID>", flags: "--now"},
	ActionShutDownAgent: {request: "POST /v1/agents/<ID>/shutdown", command: "agent shutdown", operands: "<ID>"},
	ActionDeleteAgent:   {request: "DELETE /v1/agents/<ID>", command: "agent rm", operands: "<ID>"},
	ActionSetTwin:       {request: "PATCH /v1/agents/<ID>/twin/desired", body: `{"<FIELD>":"<VALUE>"}`, command: "twin set", operands: "<ID> <FIELD>=<VALUE>"},

	ActionListWorkflows:     {request: "GET /v1/workflows", command: "workflow ls"},
	ActionListRuns:          {request: "GET /v1/runs", command: "run ls", filters: []string{"state"}},
	ActionShowRun:           {request: "GET /v1/runs/<ID>", command: "run show", operands: "<ID>"},
	ActionExplainRun:        {request: "GET /v1/runs/<ID>/explain", command: "run explain", operands: "<ID>"},
	ActionResumeRun:         {request: "POST /v1/runs/<ID>/resume", command: "run resume", operands: "<ID>"},
	ActionRetryRun:          {request: "POST /v1/runs/<ID>/retry", command: "run retry", operands: "<ID>"},
	ActionRetryRunFrom:      {request: "POST /v1/runs/<ID>/retry", body: `{"from":"<STEP>"}`, command: "run retry", operands: "<ID>", flags: "--from <STEP>"},
	ActionForceRetryRun:     {request: "POST /v1/runs/<ID>/retry", body: `{"force":true}`, command: "run retry", operands: "<ID>", flags: "--force"},
	ActionForceRetryRunFrom: {request: "POST /v1/runs/<ID>/retry", body: `{"from":"<STEP>","force":true}`, command: "run retry", operands: "<ID>", flags: "--from <STEP> --force"},
	ActionTerminateRun:      {request: "POST /v1/runs/<ID>/terminate", command: "run terminate", operands: "<ID>"},
	ActionSignalRun:         {request: "POST /v1/runs/<ID>/signals/<SIGNAL>", command: "run signal", operands: "<ID> <SIGNAL>", filters: []string{"request"}},
	ActionApproveStep:       {request: "POST /v1/runs/<ID>/steps/<STEP>/approve", command: "run approve", operands: "<ID>", flags: "--step <STEP>"},
	ActionApproveRequest:    {request: "POST /v1/runs/<ID>/steps/<STEP>/approve", body: `{"request":"<REQUEST>"}`, command: "run approve", operands: "<ID>", flags: "--step <STEP> --request <REQUEST>"},
	ActionWatchRollout:      {request: "GET /v1/runs/<ID>/targets", command: "rollout watch", operands: "<ID>"},

	ActionListAlerts:     {request: "GET /v1/alerts", command: "alert ls"},
	ActionListDeliveries: {request: "GET /v1/alerts/<NAME>/deliveries", command: "alert deliveries", operands: "<NAME>"},
	ActionDeleteAlert:    {request: "DELETE /v1/alerts/<NAME>", command: "alert rm", operands: "<NAME>"},
	ActionListChannels:   {request: "GET /v1/channels", command: "channel ls"},
	ActionShowChannel:    {request: "GET /v1/channels/<NAME>", command: "channel show", operands: "<NAME>"},
	ActionTestChannel:    {request: "POST /v1/channels/<NAME>/test", command: "channel test", operands: "<NAME>"},

	ActionCreateNamespace: {request: "PUT /v1/namespaces/<NAME>", command: "namespace create", operands: "<NAME>", clusterWide: true},
	ActionShowQuotas:      {request: "GET /v1/namespaces/<NAME>/quotas", command: "namespace quota", operands: "<NAME>", clusterWide: true},
	ActionChangeSetting:   {request: "PATCH /v1/settings", body: `{"<NAME>":"<VALUE>"}`, command: "settings set", operands: "<NAME>=<VALUE>", clusterWide: true},
	ActionShowCluster:     {request: "GET /v1/cluster", command: "cluster status", clusterWide: true},
	ActionResumeCluster:   {request: "POST /v1/cluster/resume", command: "cluster resume", clusterWide: true},
}
