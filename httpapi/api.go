package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/connlimit"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/token"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/runs"
	"github.com/prometheus/client_golang/prometheus"
)

// Node is what the API needs of consensus; *cluster.Node implements it.
type Node interface {
	// Propose records commands, one result each.
	Propose(ctx context.Context, items ...command.Item) ([]command.Result, error)
	// ReadIndex returns a log index that is applied here and holds everything that
	// was acknowledged anywhere before the call.
	ReadIndex(ctx context.Context) (uint64, error)
	Status() cluster.Status
}

// Scheduler tells how busy agents are, and why jobs wait. On every node it is what the
// leader's *scheduler.Scheduler says.
type Scheduler interface {
	AgentLoad(key job.Key) (scheduler.AgentLoad, bool)
	Explain(ctx context.Context, id job.ID) ([]scheduler.Reason, error)
	Foresee(ctx context.Context, namespace string, s *job.Spec) (scheduler.Outlook, error)
	KeyUses(ctx context.Context, namespace, prefix string, most int) (uses []scheduler.KeyUse, all int, err error)
	Turns(ctx context.Context, queue job.Key, most int) (turns []scheduler.Turn, all int, err error)
}

// Hub reaches the agents' sockets, on whichever node they are.
type Hub interface {
	http.Handler
	FollowLog(id job.ID) *agentconn.LogFollower
	// Output gives each what an attempt sends whose agent is connected to a node, until the
	// attempt has ended. The error is that of each, or says why there is no more for now.
	Output(ctx context.Context, node string, opts agentconn.OutputOptions, each func(c *wire.Chunk) error) error
	// Post gives a message to an agent; an error means that the agent does not get it.
	Post(ctx context.Context, to *job.Agent, p *wire.Post) error
	// Listen gives each what an agent sends that is connected to a node, with how many messages are
	// missing before that, until ctx ends or the node can't be reached.
	Listen(ctx context.Context, node string, agent job.Key, each func(posts []*wire.Post, dropped int) error) error
}

// Caller has agents answer calls, on whichever node they are.
type Caller interface {
	// Ask gives a call to agents, and what its caller sends meanwhile, and tells what each of them says, which ends with a reply;
	// one that can't be reached has a reply that says so. tell is called by one goroutine at
	// a time, and its error ends it all. Ask returns when all have answered, or why not.
	Ask(ctx context.Context, req *agentconn.CallRequest, tell func(agent job.Key, m *wire.Message) error) error
}

// Config is what an API is made of. Machine, Node, Scheduler and Hub are needed.
type Config struct {
	Machine   *fsm.Machine
	Node      Node
	Scheduler Scheduler
	Hub       Hub
	// Admitter admits jobs. Nil creates one for Machine.
	Admitter *admission.Admitter
	// Definitions caches the parsed workflows of Machine. Nil creates a cache.
	Definitions *runs.Definitions
	// Caller reaches agents directly; nil reaches none.
	Caller Caller
	// Cluster are the nodes together; nil refuses all that is asked of them.
	Cluster Cluster
	// Draining tells whether this node gives its agents away; nil means never.
	Draining func() bool
	// BootstrapStatus says what this node waits for while it belongs to no cluster, "" for
	// nothing in particular; nil never says.
	BootstrapStatus func() string
	// ReadOnly returns the error for writes while this node must not accept any. Nil means never.
	ReadOnly func() error
	// CertificateExpiry returns when the TLS certificate of this node expires; nil means that it has none.
	CertificateExpiry func() time.Time
	// TempDir is a folder for bodies that are too large for memory, on the disk of the
	// data folder; "" means the system's. What is found in it at a start can be removed.
	TempDir string
	// DiskReserve returns the disk reserve in bytes; see fsm.SpaceNeeded. Nil means none.
	DiskReserve func() int64
	// DiskLow reports whether disk space is low. Nil means never.
	DiskLow func() bool
	// Tokens are those of which one must come with every request but those for health
	// and documentation. With nil the node answers to loopback names only.
	Tokens *token.Set
	// WebhookSecret returns what the bodies of a webhook are signed with; nil knows none.
	WebhookSecret func(name string) ([]byte, error)
	// AllowedHosts are names besides those of loopback that a node without a token
	// answers to.
	AllowedHosts []string
	// Memory is the memory for requests.
	Memory MemoryBudget
	// Version is that of the program.
	Version string
	// Gatherer is what /metrics shows; nil shows nothing.
	Gatherer prometheus.Gatherer
	// Registerer gets the API's own metrics; nil means none.
	Registerer prometheus.Registerer
	// Log gets what goes wrong inside, and at level debug every request; nil means
	// nowhere.
	Log *slog.Logger
}

// API answers HTTP. It is an http.Handler; New starts nothing, and Close ends what
// requests have opened. Safe for concurrent use.
type API struct {
	machine   *fsm.Machine
	node      Node
	scheduler Scheduler
	hub       Hub
	caller    Caller
	cluster   Cluster
	nodeStatus
	approvals    approvalCache
	tempDir      string
	version      string
	gatherer     prometheus.Gatherer
	log          *slog.Logger
	auth         *authenticator
	metrics      *metrics
	buffers      bufferPool
	memory       MemoryBudget
	drainTimeout time.Duration
	watchers     *watchers
	admitter     *admission.Admitter
	// definitions caches parsed workflows.
	definitions *runs.Definitions
	// mux has all routes, routes is what it was made from.
	mux    *http.ServeMux
	routes []route
	// openAPIDocument is the OpenAPI document, made when somebody asks for it.
	openAPIDocument func() ([]byte, error)
	backupLocks
	// longRequests are the requests that open has let in.
	longRequests longRequests
}

// nodeStatus is what the server knows of this node beside Raft; see Config.
type nodeStatus struct {
	draining          func() bool
	bootstrapStatus   func() string
	readOnly          func() error
	certificateExpiry func() time.Time
	diskReserve       func() int64
	diskLow           func() bool
}

// backupLocks are locks on what takes the whole node.
type backupLocks struct {
	// restoring is held while a restore is taken, backingUp while a backup is made and sent.
	restoring, backingUp sync.Mutex
}

// New makes an API.
func New(cfg Config) *API {
	a := &API{
		machine:      cfg.Machine,
		node:         cfg.Node,
		scheduler:    cfg.Scheduler,
		hub:          cfg.Hub,
		caller:       cfg.Caller,
		admitter:     cmp.Or(cfg.Admitter, admission.New(cfg.Machine)),
		cluster:      cfg.Cluster,
		nodeStatus:   nodeStatus{draining: cfg.Draining, bootstrapStatus: cfg.BootstrapStatus, readOnly: cfg.ReadOnly, certificateExpiry: cfg.CertificateExpiry, diskReserve: cfg.DiskReserve, diskLow: cfg.DiskLow},
		tempDir:      cfg.TempDir,
		version:      cfg.Version,
		memory:       cfg.Memory,
		drainTimeout: defaultDrainTimeout,
		gatherer:     cfg.Gatherer,
		log:          cfg.Log,
		auth:         newAuthenticator(cfg.Tokens, cfg.AllowedHosts),
		mux:          http.NewServeMux(),
	}
	if a.auth.webhookSecret = cfg.WebhookSecret; a.auth.webhookSecret == nil {
		a.auth.webhookSecret = func(string) ([]byte, error) { return nil, errNoSecret }
	}
	a.definitions = cmp.Or(cfg.Definitions, runs.NewDefinitions(cfg.Machine, workflow.Options{ParseSubmission: DecodeStepTemplate}, 0))
	if a.log == nil {
		a.log = slog.New(slog.DiscardHandler)
	}
	if a.draining == nil {
		a.draining = func() bool { return false }
	}
	if a.diskReserve == nil {
		a.diskReserve = func() int64 { return 0 }
	}
	if a.gatherer == nil {
		a.gatherer = prometheus.NewRegistry()
	}
	a.metrics = newMetrics(cfg.Registerer, func() float64 { return float64(a.longRequests.count()) })
	a.watchers = &watchers{
		subscribe: func() subscription { return a.machine.Subscribe(a.machine.LastEvent()) },
		log:       a.log,
	}
	resources := a.resources()
	for _, r := range resources {
		for i := range r.routes {
			if rt := &r.routes[i]; !r.clusterwide {
				rt.namespaced, rt.params = true, slices.Concat(rt.params, namespaceParams())
				if !slices.Contains(rt.errorStatuses, http.StatusNotFound) {
					rt.errorStatuses = append([]int{http.StatusNotFound}, rt.errorStatuses...) // there is no such namespace
				}
			}
		}
		a.routes = append(a.routes, r.routes...)
	}
	a.openAPIDocument = sync.OnceValues(func() ([]byte, error) { return buildOpenAPI(a.version, resources) })
	a.registerRoutes(a.mux, a.routes)
	a.registerDashboard()
	a.mux.HandleFunc("/", func(rw http.ResponseWriter, r *http.Request) {
		w, ok := rw.(*response)
		if !ok {
			w = &response{ResponseWriter: rw}
		}
		a.writeError(w, r, a.unmatchedRouteError(w, r))
	})
	return a
}

// resources is the table of everything that the API answers, in the order of the document.
func (a *API) resources() []resource {
	return []resource{
		a.jobResource(), a.batchResource(), a.workflowResource(), a.runResource(), a.queueResource(), a.limitResource(), a.typeResource(), a.statsResource(), a.scheduleResource(), a.deadLetterResource(), a.operationResource(),
		a.agentResource(), a.twinResource(), a.callResource(), a.eventResource(), a.namespaceResource(), a.settingsResource(), a.clusterResource(), a.nodeResource(),
	}
}

// ServeHTTP implements http.Handler.
func (a *API) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	began := time.Now()
	w := &response{ResponseWriter: rw, reservation: reservation{budget: &a.memory}}
	defer w.releaseAll()
	a.metrics.inFlight.Inc()
	defer a.metrics.inFlight.Dec()
	defer func() {
		if v := recover(); v != nil {
			a.handlePanic(w, r, v)
		}
		took := time.Since(began)
		a.metrics.observe(r.Pattern, w, took)
		if ctx := r.Context(); a.log.Enabled(ctx, slog.LevelDebug) {
			a.log.DebugContext(ctx, "request answered", methodAttr(r.Method), urlPathAttr(r.URL.Path), statusAttr(w.status), obs.Took(took), tokenAttr(w.principal))
		}
	}()
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if !a.auth.authenticated(r) {
		a.serveAnonymous(w, r, a.mux)
		return
	}
	if !connlimit.Authenticated(r) {
		a.serveOverLimit(w, r)
		return
	}
	if r.ProtoMajor > 1 {
		a.serveHTTP2(w, r)
		return
	}
	a.mux.ServeHTTP(w, r)
}

// handlePanic answers after a panic. http.ErrAbortHandler goes on to the server,
// which knows it.
func (a *API) handlePanic(w *response, r *http.Request, v any) {
	if v == http.ErrAbortHandler { //nolint:errorlint // it is a value that was panicked with, never wrapped
		panic(v)
	}
	a.writeError(w, r, fmt.Errorf("panic: %v\n%s", v, debug.Stack()))
	if w.streaming || w.status != http.StatusInternalServerError {
		// Part of an answer is out; cutting the connection says that it is not all.
		panic(http.ErrAbortHandler)
	}
}

// Close ends all streams, and lets requests that wait for something answer with
// what there is. It does not end the answering of other requests. It may be called
// more than once.
func (a *API) Close() {
	a.longRequests.close()
	a.watchers.close()
}

// tokenAttr is the name of the token that a request came with; the token itself is
// nowhere in the log.
func tokenAttr(who access.Principal) slog.Attr {
	if who.Kind != access.Token {
		return slog.Attr{}
	}
	return obs.Token(who.Name)
}

// The attributes of log records that only the API has.
func methodAttr(m string) slog.Attr      { return slog.String("method", m) }
func urlPathAttr(p string) slog.Attr     { return slog.String("url_path", p) }
func statusAttr(s int) slog.Attr         { return slog.Int("status", s) }
func referenceAttr(ref string) slog.Attr { return slog.String("reference", ref) }
