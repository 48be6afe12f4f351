package applyapi

import (
	"cmp"
	"context"
	"net/http"
	"sync"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/scheduler/runs"
)

const (
	// maxFiles and maxBytes limit all files of a request together.
	maxFiles = 10_000
	maxBytes = rest.MaxBulkBodyBytes
	// maxDiffBytes is the size of a result beyond which diffs are omitted.
	maxDiffBytes = 4 << 20
)

// SandboxCacheBytes is the size of each of a sandbox's caches.
const SandboxCacheBytes = 1 << 20

// Estimates of the memory that a request needs in addition to the text of its resources.
const (
	sandboxOverheadBytes  = 4 * SandboxCacheBytes
	rowOverheadBytes      = 128 // a reference to a stored resource
	documentOverheadBytes = 1024
	changeOverheadBytes   = 128
)

// Request is a call of another API operation.
type Request struct {
	OperationID string
	// Namespace is "" for the default namespace. Name is the value of the path parameter.
	Namespace, Name string
	Body            []byte
}

// Target is the cluster or a sandbox.
type Target struct {
	Machine *fsm.Machine
	// Definitions parses the workflows in Machine.
	Definitions *runs.DefinitionCache
	// Send authorizes and serves a request as the caller, and returns the response body.
	Send func(ctx context.Context, caller *rest.Exchange, r Request) ([]byte, error)
	// Propose commits a command as the caller, without checking permissions. It is audited in scope,
	// which is a namespace or the cluster.
	Propose func(ctx context.Context, caller *rest.Exchange, scope access.Target, c command.Command) error
	// HideIdentities is the method of fsm.Sandbox. It is nil for the cluster.
	HideIdentities func()
}

// Handler serves the routes for resource files.
type Handler struct {
	// IsBackup is set if the node serves an open backup, whose exports are used for recovery.
	IsBackup bool

	backend    *backend.Backend
	cluster    *Target
	newSandbox func() *Target
	schema     func() ([]byte, error)
	// running is a semaphore of size one.
	running        chan struct{}
	maxMemoryBytes int64
}

// New returns a Handler. It calls openAPIDocument when the JSON Schema is first requested. One request
// may use maxBytes of memory.
func New(b *backend.Backend, maxBytes int64, cluster *Target,
	newSandbox func() *Target, openAPIDocument func() ([]byte, error),
) *Handler {
	schema := sync.OnceValues(func() ([]byte, error) { return buildSchema(openAPIDocument) })
	return &Handler{
		backend:        b,
		cluster:        cluster,
		newSandbox:     newSandbox,
		schema:         schema,
		running:        make(chan struct{}, 1),
		maxMemoryBytes: maxBytes,
	}
}

// Resource returns the routes.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag: "apply",
		Doc: "Configure the cluster from resource files, and export its configuration.",
		Routes: []rest.Route{
			{
				Pattern:     "POST /v1/apply",
				OperationID: "applyResources",
				Permission:  access.Operate,
				Summary:     "Apply resource files",
				Description: "Validates every file, and then creates, updates and optionally deletes resources. You need the permission to change each resource. " +
					"If the request names a namespace, a resource in another namespace is invalid. " +
					"A dry run needs only the view permission, and then skips identities and the checks of their roles. " +
					"If a file is invalid, nothing changes: the error has the code invalid_resources, and each pointer is a file and a line. " +
					"After any other error, some changes may have been made, and it is safe to repeat the request.",
				MaxBodyBytes: maxBytes,
				NoRequestID:  true,
				Returns:      "The changes.",
				CurlExample:  `$ORRERY/v1/apply --json '{"dry_run":true,"files":[{"path":"limits.yaml","content":"{kind: limit, name: smtp, concurrency: 5}"}]}'`,
				Handler:      rest.InOut(h.apply),
			},
			{
				Pattern:     "GET /v1/export",
				OperationID: "exportResources",
				Permission:  access.View,
				Summary:     "Export resources as files",
				Description: "Secrets and tokens are never exported. The files of one namespace omit the namespace field.",
				Params: []rest.Param{{
					Name: "all",
					Kind: "boolean",
					Doc:  "Export every namespace, the identities and the settings. Requires the admin role for the cluster.",
				}},
				Returns:       "The files.",
				ErrorStatuses: []int{http.StatusRequestEntityTooLarge},
				CurlExample:   `$ORRERY/v1/export`,
				Handler:       rest.Out(h.export),
			},
			{
				Pattern:     "GET /v1/schemas/resources.json",
				OperationID: "getResourceSchema",
				Permission:  access.View,
				Summary:     "Get the JSON Schema for resource files",
				Returns:     "The schema, which editors can use for validation and completion.",
				CurlExample: `$ORRERY/v1/schemas/resources.json`,
				Handler:     rest.Out(h.getSchema),
			},
		},
	}
}

// readRequest decodes an apply request and checks that the caller may make it. The caller needs the
// Operate permission for at least part of the namespace, except that a viewer may make a dry run.
func readRequest(x *rest.Exchange, body rest.RawJSON) (*api.ApplyRequest, error) {
	request := new(api.ApplyRequest)
	err := body.Decode(rest.Fields{
		rest.ArrayField("files", "files", maxFiles, func(d *rest.Decoder, p rest.FieldPath, raw []byte) {
			var f api.ResourceFile
			d.Object(p, raw, rest.Fields{rest.StringField("path", &f.Path), rest.StringField("content", &f.Content)})
			request.Files = append(request.Files, f)
		}),
		rest.StringField("default_kind", &request.DefaultKind),
		rest.NameField("set", &request.Set),
		rest.BoolField("prune", &request.Prune),
		rest.BoolField("take_over", &request.TakeOver),
		rest.BoolField("dry_run", &request.DryRun),
	})

	switch {
	case err != nil:
		return nil, err
	case request.Set == "" && (request.Prune || request.TakeOver):
		return nil, rest.InvalidField("missing_field", "/set", "is required with prune and take_over")
	case request.DryRun && isViewer(x.Principal, x.Namespace):
		return request, nil
	case !x.Principal.CanInPartOf(access.Operate, x.Namespace):
		return request, x.Require(access.Operate, access.Target{Namespace: x.Namespace})
	}
	return request, nil
}

func (h *Handler) apply(x *rest.Exchange, body rest.Body[api.ApplyRequest]) (*api.ApplyResult, error) {
	request, err := readRequest(x, body.RawJSON)
	if err != nil {
		return nil, err
	}

	ctx, task, finish, err := h.start(x)
	if err != nil {
		return nil, err
	}
	defer finish()

	p, err := h.newPlan(ctx, task, request)
	if err != nil {
		return nil, err
	}
	if err := p.build(ctx); err != nil {
		return nil, err
	}

	result := p.result()
	if !request.DryRun {
		if err := p.execute(ctx); err != nil {
			return nil, err
		}
	}

	h.backend.ReportAppliedIndex(x)
	return result, x.ReserveEncodingMemory(p.resultBytes)
}

// newPlan returns an empty plan with a current sandbox.
func (h *Handler) newPlan(ctx context.Context, task *task, request *api.ApplyRequest) (*plan, error) {
	if err := h.backend.CatchUpWithLeader(ctx); err != nil {
		return nil, err
	}
	if err := task.caller.CheckNotRevoked(); err != nil {
		return nil, err
	}

	size := sandboxOverheadBytes + len(storedRefs(h.cluster.Machine))*rowOverheadBytes
	for _, f := range request.Files {
		size += len(f.Path) + len(f.Content)
	}
	if err := task.reserve(size); err != nil {
		return nil, err
	}

	p := &plan{request: request, caller: task.caller, task: task, cluster: h.cluster, sandbox: h.newSandbox()}
	p.selectedNamespace = cmp.Or(task.caller.Request.URL.Query().Get("namespace"), task.caller.Request.Header.Get(job.NamespaceHeader))
	p.asViewer = request.DryRun && isViewer(task.caller.Principal, task.caller.Namespace)
	if p.asViewer {
		p.sandbox.HideIdentities()
	}
	return p, nil
}
