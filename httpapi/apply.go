package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/applyapi"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/auth/tokenset"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/token"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/runs"
)

// applyTarget returns a target that uses a's handlers, and records denials in the audit log of cluster.
func (a *API) applyTarget(cfg *Config, cluster *API) *applyapi.Target {
	send := func(ctx context.Context, caller *rest.Exchange, in applyapi.Request) ([]byte, error) {
		return a.sendAs(ctx, caller, in, cluster)
	}
	return &applyapi.Target{Machine: a.machine, Definitions: cfg.WorkflowDefinitions, Send: send, Propose: a.proposeAs}
}

// newSandbox returns a second set of handlers, whose commands change only a copy of the resources.
func (a *API) newSandbox(cfg Config) *applyapi.Target {
	sandbox := cfg.Machine.NewSandbox()
	cfg.Machine = sandbox.Machine
	cfg.Node = sandboxNode{cfg.Node, sandbox}
	cfg.Admitter = admission.NewWithCacheSize(cfg.Machine, applyapi.SandboxCacheBytes)
	cfg.ChannelError = nil
	parseOptions := workflow.ParseOptions{ParseSubmission: DecodeStepTemplate}
	cfg.WorkflowDefinitions = runs.NewDefinitionCache(cfg.Machine, parseOptions, applyapi.SandboxCacheBytes)
	cfg.setDefaults()

	sandboxAPI := &API{
		restServer: a.restServer,
		backend:    backend.New(cfg.Machine, cfg.Node, nil, a.log),
		machine:    cfg.Machine,
		log:        a.log,
		mux:        new(router),
	}
	for _, resource := range sandboxAPI.newHandlersAndResources(&cfg) {
		resource.Complete()
		sandboxAPI.routes = append(sandboxAPI.routes, resource.Routes...)
	}

	target := sandboxAPI.applyTarget(&cfg, a)
	target.HideIdentities = sandbox.HideIdentities
	return target
}

// sandboxNode applies commands to a sandbox instead of the Raft log.
type sandboxNode struct {
	Node
	sandbox *fsm.Sandbox
}

func (n sandboxNode) Propose(ctx context.Context, items ...command.Item) ([]command.Result, error) {
	return n.sandbox.Apply(ctx, n.sandbox.Machine.Now(), items...)
}

func (n sandboxNode) ReadIndex(context.Context) (uint64, error) {
	index, _ := n.sandbox.Machine.AppliedPosition()
	return index, nil
}

// responseBuffer collects the body of an internal request's response.
type responseBuffer struct{ bytes.Buffer }

func (*responseBuffer) Header() http.Header { return http.Header{} }
func (*responseBuffer) WriteHeader(int)     {}

// exchangeAs starts an internal request with the caller's current roles, which an earlier internal
// request may have changed. The state machine checks the token and the roles again for each command.
func (a *API) exchangeAs(ctx context.Context, caller *rest.Exchange, w http.ResponseWriter) *rest.Exchange {
	// The internal request gets a server without a memory limit, because the caller has reserved the memory.
	x := rest.NewServer(rest.MemoryBudget{HeapNearLimit: caller.HeapNearLimit}, a.log).NewExchange(w, caller.Request)
	x.Principal = caller.Principal
	x.TokenGrant = caller.TokenGrant
	x.Audit = caller.Audit

	if grant := caller.TokenGrant; grant != nil && grant.Credential != "" {
		x.Principal = access.Resolve(a.machine, caller.Principal.Name)
		x.TokenGrant = &tokenset.Grant{
			ID:            grant.ID,
			Name:          grant.Name,
			Credential:    access.Credential(grant.ID, x.Principal),
			RevocationCtx: ctx,
		}
	}
	return x
}

// sendAs implements applyapi.Target.Send. The request is authorized and audited like an external one.
func (a *API) sendAs(ctx context.Context, caller *rest.Exchange, request applyapi.Request, cluster *API) ([]byte, error) {
	if token.AppearsIn("/"+request.Name) || request.Name == "." || request.Name == ".." {
		return nil, rest.InvalidField("invalid_name", "/name", `must not be ".", ".." or a token`)
	}

	routeIndex := slices.IndexFunc(a.routes, func(rt rest.Route) bool { return rt.OperationID == request.OperationID })
	rt := &a.routes[routeIndex]
	r, err := http.NewRequestWithContext(ctx, rt.Method, rt.Path, bytes.NewReader(request.Body))
	if err != nil {
		return nil, err
	}
	for _, param := range rt.PathParamNames() {
		r.SetPathValue(param, request.Name)
		r.URL.Path = strings.Replace(rt.Path, "{"+param+"}", request.Name, 1)
	}
	r.RemoteAddr = caller.Request.RemoteAddr
	r.Header.Set("Content-Type", rest.MediaJSON)
	r.Header.Set(job.NamespaceHeader, model.NamespaceName(request.Namespace))

	var body responseBuffer
	x := a.exchangeAs(ctx, caller, &body)
	x.Request = r
	x.Route = rt
	x.DefinitionOnly = true
	x.Audit = rest.AuditState{}

	err = cmp.Or(ctx.Err(), a.authorize(x, a.targetCheckFor(rt)))
	if err == nil {
		err = rt.Serve(x)
	}
	if problem, ok := rest.ProblemFromError(err); ok && problem.Status == http.StatusForbidden {
		cluster.backend.RecordDenial(ctx, cluster.denialEntry(x), problem.Code)
	}
	return body.Bytes(), x.NameMissingResource(err)
}

// proposeAs implements applyapi.Target.Propose.
func (a *API) proposeAs(ctx context.Context, caller *rest.Exchange, scope access.Target, c command.Command) error {
	x := a.exchangeAs(ctx, caller, new(responseBuffer))
	route := *caller.Route
	route.Namespaced = scope != access.Cluster()
	if route.Namespaced {
		x.Namespace = scope.Namespace
	}
	x.Route = &route
	_, err := a.backend.ProposeItem(ctx, x, command.Item{Command: c})
	return err
}
