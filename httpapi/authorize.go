package httpapi

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/auth"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
)

// tokenCatchUpTimeout limits how long authentication waits for this node to catch up with the leader.
const tokenCatchUpTimeout = 2 * time.Second

var errTokenUnverifiable = job.Errorf(job.Unavailable, "token_unverifiable", "this node cannot reach the leader to check the token").
	WithHint("try again, or use another node; a token from the node's token file works without a leader")

// identify authenticates a request. It accepts a token that was just created through another node.
func (a *API) identify(response *rest.Response, r *http.Request) {
	a.authenticator.Identify(response, r)
	if !a.needsCurrentTokens(response, r) {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), tokenCatchUpTimeout)
	defer cancel()
	if a.backend.CatchUpWithLeader(ctx) != nil {
		response.Principal, response.TokenGrant, response.AuthError = access.Principal{}, nil, errTokenUnverifiable
		return
	}
	a.authenticator.Identify(response, r)
}

// needsCurrentTokens reports whether the node must catch up with the leader, and then authenticate the
// request again.
func (a *API) needsCurrentTokens(response *rest.Response, r *http.Request) bool {
	switch {
	case ignoresCredentials(r):
		return false
	case response.TokenGrant == nil || response.TokenGrant.Credential == "":
		return response.AuthError == auth.ErrUnknownToken //nolint:errorlint // errors.Is would match every error with the same code
	case r.Method != http.MethodGet && strings.HasPrefix(r.URL.Path, "/v1/cluster/"):
		return true // these actions have no command with which the state machine could check the token
	}
	select {
	case <-a.caughtUp:
		return false
	default: // the token may have been revoked while this node was down, but monitoring must work without a leader
		return a.caughtUp != nil && strings.HasPrefix(r.URL.Path, "/v1/")
	}
}

// authenticate rejects a cross-origin request, and an anonymous request for a route that is not public.
func (a *API) authenticate(response *rest.Response, r *http.Request, rt *rest.Route) error {
	if rt.Permission == access.Public {
		return a.authenticator.Authorize(response, r, access.Public)
	}
	return a.authenticator.Authorize(response, r, access.Authenticated)
}

// authorize resolves the request's namespace and checks the route's permission. A client without the
// permission cannot find out whether the namespace exists.
func (a *API) authorize(response *rest.Response, r *http.Request, q *rest.Query, rt *rest.Route, checkTarget targetCheck) (err error) {
	if !rt.Namespaced {
		return response.Require(rt.Permission, access.Cluster())
	}
	if response.Namespace, err = requestNamespace(r, q); err != nil {
		return err
	}
	q.Namespace = response.Namespace
	p, whole := response.Principal, access.Target{Namespace: response.Namespace}
	allowed := p.Can(rt.Permission, whole)
	if !allowed && (checkTarget == nil || !p.CanInPartOf(rt.Permission, response.Namespace)) {
		denied := p.Denied(rt.Permission, whole)
		if rt.Tag == "dead-letters" && p.CanInPartOf(rt.Permission, response.Namespace) {
			return denied.WithHint("your role is narrowed, so use `orrery job ls`, `orrery job retry ID` or `orrery job delete ID` instead")
		}
		if rt.OperationID == "applyResources" {
			return denied.WithHint("use --namespace to select a namespace in which you are an operator, even if the files name their own; `orrery whoami` shows your roles")
		}
		return denied
	}
	if rt.OperationID == "receiveWebhook" && !p.CanInPartOf(access.Submit, response.Namespace) {
		return nil // the handler treats an unknown namespace like an unknown webhook
	}
	if err := a.checkNamespaceExists(r.Context(), response); err != nil {
		return err
	}
	// A permission for the whole namespace needs no further check, except for Submit. A client that has
	// Submit but not Operate may act only on its own jobs, runs and batches.
	if checkTarget == nil || allowed && (rt.Permission != access.Submit || p.Can(access.Operate, whole)) {
		return nil
	}
	return checkTarget(response, r, q, rt.Permission)
}

// targetCheck checks a permission for the resource that a request names.
type targetCheck func(response *rest.Response, r *http.Request, q *rest.Query, required access.Permission) error

// checkedByHandler lists the routes that accept a narrowed role without a check of the URL. Each
// handler either authorizes the job or call itself, or accesses no stored jobs or runs.
var checkedByHandler = []string{
	"submitJob", "submitBatch", "createBatch", "explainSubmission", "callAgent", "callAgents",
	"connectAgent", "previewSchedule", "validateWorkflow", "getWorkflowSchema", "getArtifact", "downloadArtifact", "uploadArtifact",
	"applyResources", "getResourceSchema",
}

// targetCheckFor returns a route's targetCheck. It returns nil if the route needs a permission for
// the whole namespace, which is the default.
func (a *API) targetCheckFor(rt *rest.Route) targetCheck {
	under := func(prefix string) bool { return strings.HasPrefix(rt.Path, prefix) }
	switch {
	case slices.Contains(checkedByHandler, rt.OperationID):
		return func(*rest.Response, *http.Request, *rest.Query, access.Permission) error { return nil }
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
	case under("/v1/types/{name}"):
		return checkNamed(func(name string) access.Target { return access.Target{Type: name} })
	case under("/v1/workflows/{name}"):
		return checkNamed(func(name string) access.Target { return access.Target{Workflow: name} })
	}
	return nil
}

func checkNamed(target func(name string) access.Target) targetCheck {
	return func(response *rest.Response, r *http.Request, _ *rest.Query, required access.Permission) error {
		t := target(r.PathValue("name"))
		t.Namespace = response.Namespace
		return response.Require(required, t)
	}
}

// checkCreated checks a permission for an existing job, run or batch. If the route requires Submit and
// the client is not the creator, the client needs Operate instead.
func checkCreated(response *rest.Response, required access.Permission, t access.Target, creator string) error {
	if required != access.Submit {
		return response.Require(required, t)
	}
	if err := response.Principal.CheckOwned(t, creator); err != nil {
		return err
	}
	return nil
}

// concealTarget takes the result of a permission check for a stored resource. If the client may not view
// the resource, its type, queue or workflow goes only to the audit log, and the error has only its name.
func concealTarget(response *rest.Response, denied error, required access.Permission, t access.Target, name string) error {
	if denied == nil {
		return nil
	}
	response.Audit.Subject = t.String()
	if response.Principal.Can(access.View, t) {
		return denied
	}
	return response.Principal.DeniedFor(required, name)
}

func (a *API) checkJob(response *rest.Response, r *http.Request, _ *rest.Query, required access.Permission) error {
	id, err := rest.PathJobID(r)
	if err != nil {
		return err
	}
	j, err := a.backend.FindJobWithCatchUp(r.Context(), response, id)
	if err != nil {
		return backend.WrapJobNotFound(id, err)
	}
	t := access.JobTarget(j.Namespace, j.Spec)
	err = checkCreated(response, required, t, j.CreatedBy)
	if err != nil && required == access.View && j.RunStep != nil { // a client that may view a run may view its jobs
		run, runErr := a.machine.WorkflowRun(r.Context(), j.RunStep.Run)
		if runErr == nil && response.Principal.Can(access.View, access.Target{Namespace: run.Namespace, Workflow: run.Workflow}) {
			return nil
		}
	}
	return concealTarget(response, err, required, t, "job "+id.String())
}

func (a *API) checkRun(response *rest.Response, r *http.Request, _ *rest.Query, required access.Permission) error {
	id, err := rest.ParsePathID(r, "a run ID")
	if err != nil {
		return err
	}
	run, err := a.runHandler.FindRun(r.Context(), response, id)
	if err != nil {
		return err
	}
	t := access.Target{Namespace: run.Namespace, Workflow: run.Workflow}
	return concealTarget(response, checkCreated(response, required, t, run.CreatedBy), required, t, "run "+id.String())
}

// checkBatch allows a batch's creator to use it. A batch can hold jobs of any queue and type, so
// anyone else needs a permission for the whole namespace.
func (a *API) checkBatch(response *rest.Response, r *http.Request, _ *rest.Query, required access.Permission) error {
	if r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "/jobs") && r.URL.Query().Has("from_job") {
		return nil // the state machine checks that the request comes from a running job of the batch
	}
	id, err := rest.ParsePathID(r, "a batch ID")
	if err != nil {
		return err
	}
	b, err := a.batchHandler.FindBatch(r.Context(), response, id)
	if err != nil || b.CreatedBy == response.Principal.Name && required != access.Operate {
		return err
	}
	return checkCreated(response, required, access.Target{Namespace: b.Namespace}, b.CreatedBy)
}

// checkSchedule returns a check of the client's permission for a stored schedule's job or workflow. If
// mayCreate is set, the check passes for a schedule that does not exist yet. The handler authorizes the
// new definition separately.
func (a *API) checkSchedule(mayCreate bool) targetCheck {
	return func(response *rest.Response, r *http.Request, _ *rest.Query, required access.Permission) error {
		err := a.checkScheduleNamed(response, r, r.PathValue("name"), required)
		if mayCreate && errors.Is(err, job.ErrScheduleNotFound) {
			return nil
		}
		return err
	}
}

func (a *API) checkScheduleNamed(response *rest.Response, r *http.Request, name string, required access.Permission) error {
	if err := a.backend.CatchUpOnce(r.Context(), response); err != nil {
		return err
	}
	s, err := a.machine.Schedule(response.NamespacedKey(name))
	if err != nil {
		return err
	}
	var defaults *job.Defaults
	if t := a.machine.Type(response.NamespacedKey(s.Template.Type)); t != nil {
		defaults = t.Defaults
	}
	t := access.ScheduleTarget(s.Namespace, &s.ScheduleSpec, defaults)
	return concealTarget(response, response.Require(required, t), required, t, "schedule "+name)
}

// checkHistoryFilter allows a narrowed role to read the history of the jobs or schedules that it covers.
// Covering a schedule does not reveal the types and queues that its earlier definitions used.
func (a *API) checkHistoryFilter(response *rest.Response, r *http.Request, q *rest.Query, required access.Permission) error {
	schedules := q.List("schedule")
	group, _ := q.String("group_by")
	if len(schedules) == 0 || len(q.List("queue"))+len(q.List("type")) > 0 || group != "" && group != "schedule" {
		return checkJobFilter(response, r, q, required)
	}
	for _, name := range schedules {
		if err := a.checkScheduleNamed(response, r, name, required); err != nil {
			return err
		}
	}
	return nil
}

// maxFilterCombinations limits the work of checkJobFilter.
const maxFilterCombinations = 100

// checkJobFilter allows a narrowed role to list jobs if the filter selects only jobs that the role
// covers.
func checkJobFilter(response *rest.Response, _ *http.Request, q *rest.Query, required access.Permission) error {
	orAny := func(names []string) []string {
		if len(names) == 0 {
			return []string{""}
		}
		return names
	}
	queues, types := orAny(q.List("queue")), orAny(q.List("type"))
	if len(queues)*len(types) > maxFilterCombinations {
		return rest.BadRequest("invalid_value", "the filter has more than %d combinations of queue and type, which is the limit for a narrowed role", maxFilterCombinations)
	}
	for _, queue := range queues {
		for _, jobType := range types {
			if err := response.Principal.Check(required, access.Target{Namespace: response.Namespace, Queue: queue, Type: jobType}); err != nil {
				return err.WithHint("your role is narrowed, so filter the list by the queues and job types that it covers; if it lists both, filter by both")
			}
		}
	}
	return nil
}

func checkRunFilter(response *rest.Response, _ *http.Request, q *rest.Query, required access.Permission) error {
	workflow, _ := q.String("workflow")
	if err := response.Principal.Check(required, access.Target{Namespace: response.Namespace, Workflow: workflow}); err != nil {
		return err.WithHint("your role is narrowed, so filter the list by a workflow that it covers")
	}
	return nil
}
