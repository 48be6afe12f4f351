package httpapi

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// nodeHandler serves health checks, metrics and the API documentation.
type nodeHandler struct {
	server   *Server
	machine  *fsm.Machine
	node     Node
	version  string
	gatherer prometheus.Gatherer
	// openAPIDocument returns the body of /openapi.json.
	openAPIDocument func() ([]byte, error)
	// bootstrapStatus describes what a node without a cluster is waiting for. It may be nil.
	bootstrapStatus func() string
	// draining reports whether the node is handing its agents to other nodes.
	draining func() bool
	// readOnly returns an error while the node must reject writes. It may be nil.
	readOnly func() error
}

// docsPage shows the OpenAPI document without anything from elsewhere.
//
//go:embed docs.html
var docsPage []byte

// nodeResource is all of the API that is about the node that answers.
func (h *nodeHandler) nodeResource() resource {
	return resource{
		clusterwide: true,
		tag:         "node", doc: "The node that answers.",
		routes: h.nodeRoutes(),
	}
}

func (h *nodeHandler) nodeRoutes() []route {
	metrics := promhttp.HandlerFor(h.gatherer, promhttp.HandlerOpts{MaxRequestsInFlight: maxConcurrentScrapes})
	return []route{
		{
			method: http.MethodGet, path: "/healthz", operationID: "health", tag: "node", permission: access.Public, servedWithoutCluster: true,
			summary:   "Ask whether the process lives",
			responses: []responseSpec{{status: http.StatusOK, doc: "It does.", body: reflect.TypeFor[api.Health]()}},
			curl:      `$ORRERY/healthz`,
			handle: func(w *response, _ *http.Request, _ *query) error {
				return w.writeJSON(http.StatusOK, &api.Health{Status: "ok", Version: h.version})
			},
		},
		{
			method: http.MethodGet, path: "/readyz", operationID: "readiness", tag: "node", permission: access.Public, servedWithoutCluster: true,
			summary:   "Ask whether the node can do its work",
			doc:       "A node is ready when it is a voter, knows a leader that a majority follows, and can catch up with it within two seconds. It is not ready while it is being drained or its write path is stuck. A node that has just joined becomes ready only when it is safe to replace the next one. Use this for load balancers and rolling restarts; a node that is not ready still serves what it can.",
			responses: []responseSpec{{status: http.StatusOK, doc: "It can.", body: reflect.TypeFor[api.Health]()}}, errorStatuses: []int{http.StatusServiceUnavailable},
			curl:   `$ORRERY/readyz`,
			handle: h.checkReadiness,
		},
		{
			method: http.MethodGet, path: "/metrics", operationID: "metrics", tag: "node", permission: access.View, servedWithoutCluster: true,
			summary:   "Get metrics for Prometheus",
			responses: []responseSpec{{status: http.StatusOK, doc: "All metrics of the node.", media: map[string]string{mediaText: "The text format of Prometheus."}}},
			curl:      `$ORRERY/metrics`,
			handle: func(w *response, r *http.Request, _ *query) error {
				metrics.ServeHTTP(w, r)
				return nil
			},
		},
		{
			method: http.MethodGet, path: "/openapi.json", operationID: "openapi", tag: "node", permission: access.Public, servedWithoutCluster: true,
			summary:   "Get this document",
			responses: []responseSpec{{status: http.StatusOK, doc: "OpenAPI 3.1.", body: reflect.TypeFor[map[string]any]()}, notModifiedResponse()},
			curl:      `$ORRERY/openapi.json`,
			handle: func(w *response, _ *http.Request, _ *query) error {
				b, err := h.openAPIDocument()
				if err != nil {
					return err
				}
				if !w.writeNotModified(b) {
					w.Header().Set("Content-Type", mediaJSON)
					_, _ = w.Write(b)
				}
				return nil
			},
		},
		{
			method: http.MethodGet, path: "/docs", operationID: "docs", tag: "node", permission: access.Public, servedWithoutCluster: true,
			summary:   "Read this document in a browser",
			responses: []responseSpec{{status: http.StatusOK, doc: "A page that needs no network.", media: map[string]string{"text/html": "The page."}}, notModifiedResponse()},
			handle: func(w *response, _ *http.Request, _ *query) error {
				header := w.Header()
				if w.writeNotModified(docsPage) {
					return nil
				}
				header.Set("Content-Type", "text/html; charset=utf-8")
				header.Set("Content-Security-Policy", "default-src 'none'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
				_, _ = w.Write(docsPage)
				return nil
			},
		},
	}
}

// readinessTimeout bounds how long this node may need to catch up with the leader when it
// is asked whether it is ready.
const readinessTimeout = 2 * time.Second

// checkReadiness says whether requests should be sent here: whether this node knows a leader
// that a majority follows, and is abreast of it.
func (h *nodeHandler) checkReadiness(w *response, r *http.Request, _ *query) error {
	if h.server.Closed() {
		return job.ErrClosed
	}
	st := h.node.Status()
	switch {
	case st.Stuck != "":
		return job.Errorf(job.Unavailable, "write_path_stuck", "the write path of this node is stuck: %s", st.Stuck).
			WithHint("use another node; the log of this one has goroutine stacks; restart it if it does not recover")
	case st.Installing != nil, st.Leader == "" && st.Refetching, st.Leader == "" && st.ClusterID == "":
		return h.errNoState(&st)
	case st.Leader == "":
		return job.ErrNotLeader
	case st.Joining != "":
		return job.Errorf(job.Unavailable, "joining", "this node has not finished joining the cluster: %s", st.Joining).
			WithHint("do not stop another node yet; `orrery cluster status` shows the progress")
	case h.draining():
		return job.Errorf(job.Unavailable, "draining", "this node is being drained").WithHint("use another node; `orrery cluster drain %s --off` ends the draining", st.ID)
	}
	if err := h.checkWritable(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), readinessTimeout)
	defer cancel()
	if _, err := h.node.ReadIndex(ctx); err != nil {
		if errors.Is(err, context.DeadlineExceeded) && r.Context().Err() == nil {
			return job.Errorf(job.Unavailable, "behind", "this node could not catch up with the leader within %s; it has applied %d", readinessTimeout, st.Applied).
				WithHint("use another node meanwhile")
		}
		return err
	}
	return w.writeJSON(http.StatusOK, &api.Health{Status: "ready", Version: h.version})
}

// checkAvailable returns why this node cannot serve a route now, or nil if it can.
func (h *nodeHandler) checkAvailable(rt *route) error {
	if rt.servedWithoutCluster {
		return nil
	}
	if err := h.checkHasState(); err != nil || rt.method == http.MethodGet || rt.tag == "cluster" {
		return err
	}
	return h.checkWritable()
}

func (h *nodeHandler) checkWritable() error {
	if h.readOnly == nil {
		return nil
	}
	return h.readOnly()
}

// checkHasState returns why this node has nothing to show or to change, nil when it has: a
// node that belongs to no cluster yet must not say that there is nothing.
func (h *nodeHandler) checkHasState() error {
	if h.bootstrapStatus == nil || h.machine.ClusterID() != "" {
		return nil // a node alone begins its cluster by itself
	}
	st := h.node.Status()
	if st.ClusterID != "" {
		return nil
	}
	return h.errNoState(&st)
}

// errNoState says what a node waits for that has no database.
func (h *nodeHandler) errNoState(st *cluster.Status) error {
	switch {
	case st.Installing != nil:
		return job.Errorf(job.Unavailable, "receiving_database", "this node is receiving a copy of the database: %s", formatInstallProgress(st.Installing)).
			WithHint("use another node meanwhile")
	case st.Refetching:
		return job.Errorf(job.Unavailable, "database_lost", "this node has lost its database, and waits for the leader to send it a copy").
			WithHint("start the other nodes; if every node has lost its database, keep the data directories: stop all nodes and run `orrery cluster recover` on the one with the most recent data (compare them with --dry-run)")
	}
	return job.Errorf(job.Unavailable, "no_cluster", "this node belongs to no cluster yet: %s", cmp.Or(h.bootstrapMessage(), "it waits for the other nodes")).
		WithHint("start the other nodes; its log says more")
}

// bootstrapMessage is what this node waits for while it belongs to no cluster, "" for nothing.
func (h *nodeHandler) bootstrapMessage() string {
	if h.bootstrapStatus == nil {
		return ""
	}
	return h.bootstrapStatus()
}

// formatInstallProgress is how far a copy of the database has come, for people.
func formatInstallProgress(in *cluster.Installing) string {
	if in.Size <= 0 {
		return textutil.FormatBytes(in.Bytes)
	}
	return fmt.Sprintf("%s of %s (%d %%)", textutil.FormatBytes(in.Bytes), textutil.FormatBytes(in.Size), 100*in.Bytes/in.Size)
}

// maxConcurrentScrapes limits concurrent requests for /metrics, each of which reads all queues. More get 503.
const maxConcurrentScrapes = 4
