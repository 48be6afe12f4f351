package nodeapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/text/remedy"
	"github.com/prometheus/client_golang/prometheus"
)

// Handler serves health checks, metrics and the API documentation.
type Handler struct {
	Server          *rest.Server
	Machine         *fsm.Machine
	Node            backend.Node
	Version         string
	MetricsGatherer prometheus.Gatherer
	// OpenAPIDocument returns the body of /openapi.json.
	OpenAPIDocument func() ([]byte, error)
	// BootstrapStatus describes what the node is waiting for before it can form or join a cluster.
	// It may be nil.
	BootstrapStatus func() string
	// Draining reports whether the node is moving its agents to other nodes.
	Draining func() bool
	// CheckWritable returns an error while the node must reject writes. It may be nil.
	CheckWritable func() error
	// ServeDocs serves the index page of the documentation.
	ServeDocs func(*rest.Exchange) error
}

// Resource returns the routes and documentation for the node itself.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Clusterwide: true,
		Tag:         "node",
		Doc:         "Health checks, metrics and API documentation of the node that receives the request.",
		Routes: []rest.Route{
			{
				Pattern:              "GET /healthz",
				OperationID:          "health",
				Permission:           access.Public,
				ServedWithoutCluster: true,
				Summary:              "Check liveness",
				Returns:              "The process is running.",
				CurlExample:          `$ORRERY/healthz`,
				Handler: rest.Out(func(*rest.Exchange) (*api.Health, error) {
					return &api.Health{Status: "ok", Version: h.Version}, nil
				}),
			},
			{
				Pattern:              "GET /readyz",
				OperationID:          "readiness",
				Permission:           access.Public,
				ServedWithoutCluster: true,
				Summary:              "Check readiness",
				Description: "A node is ready when it is a voter, its leader has a quorum, and it can catch up with the leader within 2 seconds. " +
					"It is not ready while it is draining or its write path is stuck. During a rolling replacement, a new node becomes ready only when it is " +
					"safe to replace the next node. Use this route for load balancers and rolling restarts. " +
					"A node that is not ready still serves requests where possible.",
				Returns:       "The node is ready.",
				ErrorStatuses: []int{http.StatusServiceUnavailable},
				CurlExample:   `$ORRERY/readyz`,
				Handler:       rest.Out(h.serveReadiness),
			},
			{
				Pattern:              "GET /metrics",
				OperationID:          "metrics",
				Permission:           access.Authenticated,
				ServedWithoutCluster: true,
				Summary:              "Get Prometheus metrics",
				Description:          "With the metrics permission in all namespaces (*), you get every metric. With it in some namespaces, you get only the series of their queues, schedules and health conditions.",
				SuccessResponses: []rest.ResponseSpec{{
					Status:          http.StatusOK,
					Doc:             "The node's metrics.",
					DocsByMediaType: map[string]string{rest.MediaText: "The Prometheus text exposition format."},
				}},
				CurlExample: `$ORRERY/metrics`,
				Handler:     rest.Raw(h.newMetricsHandler()),
			},
			{
				Pattern:              "GET /openapi.json",
				OperationID:          "openapi",
				Permission:           access.Public,
				ServedWithoutCluster: true,
				Summary:              "Get the OpenAPI document",
				SuccessResponses: []rest.ResponseSpec{{
					Status:       http.StatusOK,
					Doc:          "OpenAPI 3.1.",
					JSONBodyType: reflect.TypeFor[map[string]any](),
				}, rest.NotModifiedResponse()},
				CurlExample: `$ORRERY/openapi.json`,
				Handler: rest.Raw(func(x *rest.Exchange) error {
					document, err := h.OpenAPIDocument()
					if err != nil {
						return err
					}
					if !x.Write304IfETagMatches(document) {
						x.Header().Set("Content-Type", rest.MediaJSON)
						_, _ = x.Write(document)
					}
					return nil
				}),
			},
			{
				Pattern:              "GET /docs",
				OperationID:          "docs",
				Permission:           access.Public,
				ServedWithoutCluster: true,
				Summary:              "View the documentation",
				SuccessResponses: []rest.ResponseSpec{{
					Status:          http.StatusOK,
					Doc:             "An HTML page that loads no external resources.",
					DocsByMediaType: map[string]string{"text/html": "The page."},
				}, rest.NotModifiedResponse()},
				Handler: rest.Raw(h.ServeDocs),
			},
		},
	}
}

// readinessCatchUpTimeout limits how long a readiness check waits for this node to catch up with
// the leader.
const readinessCatchUpTimeout = 2 * time.Second

// serveReadiness reports whether this node should receive traffic. To be ready, the node must have
// caught up with a leader that has a quorum. The node must also accept writes, and must not be
// joining, draining or shutting down.
func (h *Handler) serveReadiness(x *rest.Exchange) (*api.Health, error) {
	if h.Server.Closed() {
		return nil, job.ErrClosed
	}

	status := h.Node.Status()
	lacksDatabase := status.AwaitingLostDatabase || status.ClusterID == ""
	switch {
	case status.StallCause != "":
		return nil, job.Errorf(job.Unavailable, "write_path_stuck", "the write path of this node is stuck: %s", status.StallCause).
			WithHint("use another node, and restart this node if it does not recover; to find the cause, see the goroutine stack traces in its log")
	case status.SnapshotProgress != nil, status.Leader == "" && lacksDatabase:
		return nil, h.noDatabaseError(&status)
	case status.Leader == "":
		return nil, job.ErrNotLeader
	case status.JoinPendingReason != "":
		return nil, job.Errorf(job.Unavailable, "node_joining", "this node has not finished joining the cluster: %s",
			status.JoinPendingReason).
			WithHint("do not stop another node yet; %s shows the progress", job.ActionShowCluster.Action().AsCommand())
	case h.Draining():
		return nil, job.Errorf(job.Unavailable, "draining", "this node is being drained").
			WithHint("use another node, or stop the drain with `orrery cluster drain %s --off`", status.ID)
	}
	if err := h.checkWritable(); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(x.Context(), readinessCatchUpTimeout)
	defer cancel()
	if _, err := h.Node.ReadIndex(ctx); err != nil {
		if errors.Is(err, context.DeadlineExceeded) && x.Context().Err() == nil {
			return nil, job.Errorf(job.Unavailable, "node_lagging",
				"this node could not catch up with the leader within %s; its applied log index is %d",
				readinessCatchUpTimeout, status.AppliedIndex).
				WithHint("use another node until this node has caught up")
		}
		return nil, err
	}
	return &api.Health{Status: "ready", Version: h.Version}, nil
}

// CheckRouteAvailable returns an error if this node cannot currently serve rt.
func (h *Handler) CheckRouteAvailable(rt *rest.Route) error {
	if rt.ServedWithoutCluster {
		return nil
	}
	if err := h.checkHasDatabase(); err != nil {
		return err
	}

	// A node that rejects writes still serves the cluster routes, except for a restore.
	administrative := rt.Tag == "cluster" && rt.Path != "/v1/cluster/restore"
	if rt.Method == http.MethodGet || administrative {
		return nil
	}
	return h.checkWritable()
}

func (h *Handler) checkWritable() error {
	if h.CheckWritable == nil {
		return nil
	}
	return h.CheckWritable()
}

// checkHasDatabase returns an error if this node has not joined a cluster yet. Such a node has no
// data. If it served reads, clients would get empty results and conclude that the cluster is empty.
func (h *Handler) checkHasDatabase() error {
	if h.BootstrapStatus == nil || h.Machine.ClusterID() != "" {
		return nil // the node is standalone, or it has already joined a cluster
	}
	status := h.Node.Status()
	if status.ClusterID != "" {
		return nil
	}
	return h.noDatabaseError(&status)
}

// noDatabaseError returns an error that explains why this node has no database yet.
func (h *Handler) noDatabaseError(status *cluster.Status) error {
	switch {
	case status.SnapshotProgress != nil:
		return job.Errorf(job.Unavailable, "receiving_database", "this node is receiving a copy of the database: %s",
			formatInstallProgress(status.SnapshotProgress)).
			WithHint("use another node until the transfer finishes")
	case status.AwaitingLostDatabase:
		return job.Errorf(job.Unavailable, "database_lost", "this node has lost its database and is waiting for a copy from the leader").
			WithHint(remedy.AwaitingDatabaseAdvice)
	case status.JoinRejection != "":
		return job.Errorf(job.Unavailable, "no_cluster", "this node has not joined a cluster yet: %s", status.JoinRejection).
			WithHint("resolve the problem on that node or its cluster; this node keeps trying to join")
	}
	return job.Errorf(job.Unavailable, "no_cluster", "this node has not joined a cluster yet: %s",
		cmp.Or(h.bootstrapMessage(), "waiting for the other nodes")).
		WithHint("start the other nodes, and see this node's log for details")
}

// bootstrapMessage describes the bootstrap progress of a node that has no cluster yet. It may
// return "".
func (h *Handler) bootstrapMessage() string {
	if h.BootstrapStatus == nil {
		return ""
	}
	return h.BootstrapStatus()
}

// formatInstallProgress formats the progress of a snapshot transfer for display.
func formatInstallProgress(progress *api.SnapshotProgress) string {
	if progress.Size <= 0 {
		return textutil.FormatBytes(progress.Bytes)
	}
	return fmt.Sprintf("%s of %s (%d %%)",
		textutil.FormatBytes(progress.Bytes), textutil.FormatBytes(progress.Size), 100*progress.Bytes/progress.Size)
}
