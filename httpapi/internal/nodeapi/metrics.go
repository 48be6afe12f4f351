package nodeapi

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// maxConcurrentScrapes limits the number of concurrent requests for /metrics, because each request
// reads all queues. Requests over the limit get status 503. Clients with a role in all namespaces
// have a separate limit, so that other clients cannot block them.
const maxConcurrentScrapes = 4

// namespacedLabels maps each metric whose series belong to namespaces to the label that holds a
// model.Key. A series with a nonempty "namespace" label also belongs to a namespace. Every other
// series describes the node or the cluster. That includes the metrics by job type, which add up all
// namespaces.
var namespacedLabels = map[string]string{
	"orrery_queue_backlog":                          "queue",
	"orrery_scheduler_queue_jobs":                   "queue",
	"orrery_scheduler_queue_oldest_waiting_seconds": "queue",
}

// overflowLabel is the label value of a series that sums up queues of all namespaces.
const overflowLabel = "_other"

func (h *Handler) newMetricsHandler() func(*rest.Exchange) error {
	everything := promhttp.HandlerFor(h.MetricsGatherer, promhttp.HandlerOpts{MaxRequestsInFlight: maxConcurrentScrapes})
	filteredScrapes := make(chan struct{}, maxConcurrentScrapes)

	return func(x *rest.Exchange) error {
		principal := x.Principal
		switch {
		case principal.Can(access.Metrics, access.Cluster()):
			everything.ServeHTTP(x, x.Request)
			return nil
		case !principal.CanInAnyNamespace(access.Metrics):
			return principal.Denied(access.Metrics, access.Target{})
		}

		select {
		case filteredScrapes <- struct{}{}:
			defer func() { <-filteredScrapes }()
		default:
			return job.Errorf(job.Unavailable, "too_many_scrapes", "this node is already serving %d requests for metrics",
				maxConcurrentScrapes).
				WithHint("retry in a second")
		}

		families, err := h.MetricsGatherer.Gather()
		if err != nil {
			return err
		}
		visible := prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) { return visibleSeries(families, principal), nil })
		promhttp.HandlerFor(visible, promhttp.HandlerOpts{}).ServeHTTP(x, x.Request)
		return nil
	}
}

// visibleSeries returns the series of the namespaces in which p may read metrics. It modifies families.
func visibleSeries(families []*dto.MetricFamily, p access.Principal) []*dto.MetricFamily {
	return slices.DeleteFunc(families, func(family *dto.MetricFamily) bool {
		family.Metric = slices.DeleteFunc(family.Metric, func(series *dto.Metric) bool {
			return !mayReadSeries(p, series, namespacedLabels[family.GetName()])
		})
		return len(family.Metric) == 0
	})
}

// mayReadSeries reports whether a series belongs to a namespace in which p may read metrics. keyLabel is the
// metric's entry in namespacedLabels.
func mayReadSeries(p access.Principal, series *dto.Metric, keyLabel string) bool {
	return slices.ContainsFunc(series.GetLabel(), func(label *dto.LabelPair) bool {
		name, value := label.GetName(), label.GetValue()
		if name == "namespace" {
			return value != "" && p.Can(access.Metrics, access.Target{Namespace: value})
		}
		namespace, _ := model.Key(value).Split()
		return name == keyLabel && value != overflowLabel && p.Can(access.Metrics, access.Target{Namespace: namespace})
	})
}
