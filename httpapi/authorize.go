package httpapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/auth"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// tokenCatchUpTimeout limits how long authentication waits for this node to catch up with the leader.
const tokenCatchUpTimeout = 2 * time.Second

// maxLeaderlessTrust is how long a node without a leader accepts issued tokens, whose revocation it may have missed.
const maxLeaderlessTrust = 5 * time.Minute

var errTokenUnverifiable = job.Errorf(job.Unavailable, "token_unverifiable", "this node cannot reach the leader to check the token").
	WithHint("try again, or use another node; a token from the node's token file works without a leader")

// identify authenticates a request. It accepts a token that was just created through another node.
func (a *API) identify(x *rest.Exchange) {
	a.authenticator.Identify(x)
	if !a.needsCurrentTokens(x) {
		return
	}

	ctx, cancel := context.WithTimeout(x.Context(), tokenCatchUpTimeout)
	defer cancel()
	// A backup must work without a quorum. If this node has missed a revocation, it has also missed all
	// later data, so the copy contains only what the token was allowed to read.
	mayBeStale := x.AuthError == nil && x.Request.URL.Path == "/v1/cluster/backup"
	if a.backend.CatchUpWithLeader(ctx) != nil && !mayBeStale {
		x.Principal = access.Principal{}
		x.TokenGrant = nil
		x.AuthError = errTokenUnverifiable
		return
	}
	a.authenticator.Identify(x)
}

// needsCurrentTokens reports whether the node must catch up with the leader, and then authenticate the
// request again.
func (a *API) needsCurrentTokens(x *rest.Exchange) bool {
	switch {
	case ignoresCredentials(x.Request):
		return false
	case x.TokenGrant == nil || x.TokenGrant.Credential == "":
		// The request has no stored token. If its token is unknown, another node may have just created it.
		return x.AuthError == auth.ErrUnknownToken //nolint:errorlint // errors.Is would match every error with the same code
	case x.Request.Method != http.MethodGet && strings.HasPrefix(x.Request.URL.Path, "/v1/cluster/"):
		return true // these actions have no command with which the state machine could check the token
	case a.backend.Node.LeaderlessFor() > maxLeaderlessTrust:
		return strings.HasPrefix(x.Request.URL.Path, "/v1/")
	}

	select {
	case <-a.caughtUp:
		return false
	default:
		// The node has not caught up since it started, so the token may have been revoked while it was down.
		// Paths outside /v1/ are exempt, because monitoring must work without a leader.
		return a.caughtUp != nil && strings.HasPrefix(x.Request.URL.Path, "/v1/")
	}
}

// authenticate rejects a cross-origin request, and an anonymous request for a route that is not public.
func (a *API) authenticate(x *rest.Exchange) error {
	if isWatch(x.Request) {
		return nil // the handler checks the watch token
	}
	if x.Route.Permission == access.Public {
		return a.authenticator.Authorize(x, access.Public)
	}
	return a.authenticator.Authorize(x, access.Authenticated)
}

// authorize resolves the request's namespace, parses its path and checks the route's permission.
// A client without the permission cannot find out whether the namespace exists.
//
// A client may have the permission for the whole namespace, or only for some queues, types or workflows,
// which is called a narrowed role. Such a role is accepted only if the route has a checkTarget, which then
// decides about the resource that the request names.
func (a *API) authorize(x *rest.Exchange, checkTarget targetCheck) (err error) {
	rt := x.Route
	if !rt.Namespaced {
		return cmp.Or(x.Require(rt.Permission, access.Cluster()), parsePath(x))
	}

	x.Namespace, err = requestNamespace(x.Request, x.Query)
	if err != nil {
		return err
	}
	x.Query.Namespace = x.Namespace

	principal, wholeNamespace := x.Principal, access.Target{Namespace: x.Namespace}
	isApply := rt.OperationID == "applyResources" // its handler limits a viewer to dry runs
	allowedEverywhere := principal.Can(rt.Permission, wholeNamespace) || (isApply && principal.Can(access.View, wholeNamespace))
	isDenied := !allowedEverywhere && (checkTarget == nil || !principal.CanInPartOf(rt.Permission, x.Namespace))
	if isDenied {
		return deniedInNamespace(x, checkTarget != nil)
	}

	if rt.OperationID == "receiveWebhook" && !principal.CanInPartOf(access.Submit, x.Namespace) {
		return parsePath(x) // the handler treats an unknown namespace like an unknown webhook
	}
	if err := cmp.Or(a.checkNamespaceExists(x), parsePath(x)); err != nil {
		return err
	}

	// A permission for the whole namespace needs no further check, except for Submit. A client that has
	// Submit but not Operate may act only on its own jobs, runs and batches.
	onlyOwn := rt.Permission == access.Submit && !principal.Can(access.Operate, wholeNamespace)
	needsTargetCheck := checkTarget != nil && (!allowedEverywhere || onlyOwn)
	if !needsTargetCheck {
		return nil
	}
	return checkTarget(x, rt.Permission)
}

// deniedInNamespace returns the error for a client that lacks the route's permission in the namespace.
func deniedInNamespace(x *rest.Exchange, acceptsNarrowedRole bool) error {
	rt := x.Route
	denied := x.Principal.Denied(rt.Permission, access.Target{Namespace: x.Namespace})
	switch {
	case rt.Tag == "dead-letters" && x.Principal.CanInPartOf(rt.Permission, x.Namespace):
		return denied.WithHint("your role is narrowed, so use %s, %s or %s instead",
			job.Mention("job ls"), job.Mention("job retry ID"), job.Mention("job delete ID"))
	case rt.OperationID == "applyResources":
		return denied.WithHint("you need the operator role, which may be narrowed to your queues, types or workflows (or the viewer role, for a diff); " +
			"use --namespace to select its namespace, even if the files name their own; `orrery whoami` shows your roles")
	case acceptsNarrowedRole:
		hint := x.Principal.Denied(rt.Permission, placeholderTarget(x)).Hint
		return denied.WithHint("%s; --type, --queue and --workflow each narrow a role", hint)
	}
	return denied
}

// placeholderTarget stands for the target of a request that is denied before it is read.
func placeholderTarget(x *rest.Exchange) access.Target {
	switch x.Route.Tag {
	case "queues", "limits":
		return access.Target{Namespace: x.Namespace, Queue: "QUEUE"}
	case "workflows", "runs":
		return access.Target{Namespace: x.Namespace, Workflow: "WORKFLOW"}
	}
	return access.Target{Namespace: x.Namespace, Type: "TYPE"}
}

// targetCheck checks a permission for the resource that a request names.
type targetCheck func(x *rest.Exchange, required access.Permission) error

// checkedByHandler lists the routes that accept a narrowed role without a check of the URL. Each
// handler either authorizes the job or call itself, filters its response, or accesses no stored jobs or runs.
var checkedByHandler = []string{
	"submitJob", "submitBatch", "createBatch", "explainSubmission", "callAgent", "callAgents",
	"connectAgent", "previewSchedule", "validateWorkflow", "getWorkflowSchema", "getArtifact", "downloadArtifact", "uploadArtifact",
	"applyResources", "getResourceSchema", "createWatchToken", "revokeWatchToken", "pauseSchedules", "resumeSchedules",
	"listWorkflows",
}

// targetCheckFor returns a route's targetCheck. It returns nil if the route needs a permission for
// the whole namespace, which is the default.
func (a *API) targetCheckFor(rt *rest.Route) targetCheck {
	under := func(prefix string) bool { return strings.HasPrefix(rt.Path, prefix) }
	switch {
	case slices.Contains(checkedByHandler, rt.OperationID):
		return func(*rest.Exchange, access.Permission) error { return nil }
	case rt.OperationID == "listJobs":
		return checkJobFilter
	case rt.OperationID == "getHistory":
		return a.checkHistoryFilter
	case rt.OperationID == "listRuns":
		return checkRunFilter
	case under("/v1/jobs/{id}"):
		return a.checkJob
	case under("/v1/runs/{id}"):
		return a.checkRun
	case under("/v1/batches/{id}"):
		return a.checkBatch
	case under("/v1/schedules/{name}"):
		return a.checkSchedule(rt.Method == http.MethodPut)
	case under("/v1/queues/{name}"):
		return checkNamed(func(name string) access.Target { return access.Target{Queue: name} })
	case under("/v1/limits/{key}"):
		return checkNamed(limitTarget)
	case under("/v1/types/{name}"):
		return checkNamed(func(name string) access.Target { return access.Target{Type: name} })
	case under("/v1/workflows/{name}"):
		return checkNamed(func(name string) access.Target { return access.Target{Workflow: name} })
	}
	return nil
}

// limitTarget returns the queue that a limit key names. Any other key, and any pattern, can affect the
// whole namespace.
func limitTarget(key string) access.Target {
	if queue, ok := model.QueueOfLimitKey(key); ok && !strings.HasSuffix(key, "*") {
		return access.Target{Queue: queue}
	}
	return access.Target{}
}

func checkNamed(target func(name string) access.Target) targetCheck {
	return func(x *rest.Exchange, required access.Permission) error {
		t := target(x.Name)
		t.Namespace = x.Namespace
		return x.Require(required, t)
	}
}

// checkCreated checks a permission for an existing job, run or batch. If the route requires Submit and
// the client is not the creator, the client needs Operate instead.
func checkCreated(x *rest.Exchange, required access.Permission, target access.Target, creator string) error {
	if required != access.Submit {
		return x.Require(required, target)
	}
	if err := x.Principal.CheckOwned(target, creator); err != nil {
		return err
	}
	return nil
}

// concealTarget takes the result of a permission check for a stored resource. If the client may not view
// the resource, its type, queue or workflow goes only to the audit log, and the error has only its name.
func concealTarget(x *rest.Exchange, denied error, required access.Permission, target access.Target, name string) error {
	if denied == nil {
		return nil
	}
	x.Audit.Subject = target.String()
	if x.Principal.Can(access.View, target) {
		return denied
	}
	return x.Principal.DeniedFor(required, name)
}

func (a *API) checkJob(x *rest.Exchange, required access.Permission) error {
	j, err := a.backend.FindJob(x, x.ID)
	if err != nil {
		return err
	}

	target := access.TargetOfJob(j)
	err = checkCreated(x, required, target, j.CreatedBy)
	if err != nil && required == access.View && j.RunStep != nil { // a client that may view a run may view its jobs
		run, runErr := a.machine.WorkflowRun(x.Context(), j.RunStep.Run)
		if runErr == nil && x.Principal.Can(access.View, access.Target{Namespace: run.Namespace, Workflow: run.Workflow}) {
			return nil
		}
	}
	return concealTarget(x, err, required, target, "job "+x.ID.String())
}

func (a *API) checkRun(x *rest.Exchange, required access.Permission) error {
	run, err := a.backend.FindRun(x, x.ID)
	if err != nil {
		return err
	}
	target := access.Target{Namespace: run.Namespace, Workflow: run.Workflow}
	return concealTarget(x, checkCreated(x, required, target, run.CreatedBy), required, target, "run "+x.ID.String())
}

// checkBatch allows a batch's creator to use it. A batch can hold jobs of any queue and type, so
// anyone else needs a permission for the whole namespace.
func (a *API) checkBatch(x *rest.Exchange, required access.Permission) error {
	addsJobsFromJob := x.Request.Method == http.MethodPost && strings.HasSuffix(x.Request.URL.Path, "/jobs") &&
		x.Request.URL.Query().Has("from_job")
	if addsJobsFromJob {
		return nil // the state machine checks that the request comes from a running job of the batch
	}

	batch, err := a.backend.FindBatch(x, x.ID)
	if err != nil {
		return err
	}
	if batch.CreatedBy == x.Principal.Name && required != access.Operate {
		return nil
	}
	return checkCreated(x, required, access.Target{Namespace: batch.Namespace}, batch.CreatedBy)
}

// checkSchedule returns a check of the client's permission for a stored schedule's job or workflow. If
// mayCreate is set, the check passes for a schedule that does not exist yet. The handler authorizes the
// new definition separately.
func (a *API) checkSchedule(mayCreate bool) targetCheck {
	return func(x *rest.Exchange, required access.Permission) error {
		err := a.checkScheduleNamed(x, x.Name, required)
		if mayCreate && errors.Is(err, job.ErrScheduleNotFound) {
			return nil
		}
		return err
	}
}

func (a *API) checkScheduleNamed(x *rest.Exchange, name string, required access.Permission) error {
	if err := a.backend.CatchUpOnce(x); err != nil {
		return err
	}
	schedule, err := a.machine.Schedule(x.NamespacedKey(name))
	if err != nil {
		return err
	}

	target := a.backend.ScheduleTarget(schedule.Namespace, &schedule.ScheduleSpec)
	return concealTarget(x, x.Require(required, target), required, target, "schedule "+name)
}

// checkHistoryFilter allows a narrowed role to read the history of the jobs or schedules that it covers.
// Covering a schedule does not reveal the types and queues that its earlier definitions used.
func (a *API) checkHistoryFilter(x *rest.Exchange, required access.Permission) error {
	schedules := x.Query.List("schedule")
	group, _ := x.Query.String("group_by")
	revealsJobs := len(x.Query.List("queue"))+len(x.Query.List("type")) > 0 || group != "" && group != "schedule"
	if len(schedules) == 0 || revealsJobs {
		return checkJobFilter(x, required)
	}
	for _, name := range schedules {
		if err := a.checkScheduleNamed(x, name, required); err != nil {
			return err
		}
	}
	return nil
}

// maxFilterCombinations limits the work of checkJobFilter.
const maxFilterCombinations = 100

// checkJobFilter allows a narrowed role to list jobs if the filter selects only jobs that the role
// covers.
func checkJobFilter(x *rest.Exchange, required access.Permission) error {
	orAny := func(names []string) []string {
		if len(names) == 0 {
			return []string{""}
		}
		return names
	}
	queues, types := orAny(x.Query.List("queue")), orAny(x.Query.List("type"))
	if len(queues)*len(types) > maxFilterCombinations {
		return rest.BadRequest("invalid_value", "the filter has more than %d combinations of queue and type, which is the limit for a narrowed role",
			maxFilterCombinations)
	}

	for _, queue := range queues {
		for _, jobType := range types {
			target := access.Target{Namespace: x.Namespace, Queue: queue, Type: jobType}
			if err := x.Principal.Check(required, target); err != nil {
				return err.WithHint("your role is narrowed, so filter the list by the queues and job types that it covers; if it lists both, filter by both")
			}
		}
	}
	return nil
}

func checkRunFilter(x *rest.Exchange, required access.Permission) error {
	workflow, _ := x.Query.String("workflow")
	if err := x.Principal.Check(required, access.Target{Namespace: x.Namespace, Workflow: workflow}); err != nil {
		return err.WithHint("your role is narrowed, so filter the list by a workflow that it covers")
	}
	return nil
}
