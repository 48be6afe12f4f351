package httpapi

import (
	"cmp"
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/telemetry/metric"
)

// metrics holds the API's Prometheus metrics. To keep the number of series bounded, the "route"
// label holds the mux pattern instead of the request path.
type metrics struct {
	requestsTotal    *prometheus.CounterVec
	requestDurations *prometheus.HistogramVec
	requestsInFlight prometheus.Gauge
}

func newMetrics(reg prometheus.Registerer, streams func() float64) *metrics {
	metric.GaugeFunc(reg, "orrery_httpapi_streams_open", "Number of open streams and long-polling requests.", streams)
	return &metrics{
		requestsTotal: metric.CounterVec(reg, "orrery_httpapi_requests_total",
			"Number of HTTP requests served, by route and status.", []string{"route", "status"}),
		requestDurations: promauto.With(reg).NewHistogramVec(prometheus.HistogramOpts{
			Name:    "orrery_httpapi_request_duration_seconds",
			Help:    "Duration of HTTP requests in seconds, excluding streams and other long-running requests.",
			Buckets: []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 10},
		}, []string{"route"}),
		requestsInFlight: metric.Gauge(reg, "orrery_httpapi_requests_in_flight",
			"Number of HTTP requests in flight, including streams."),
	}
}

// observeRequest records a finished request.
func (m *metrics) observeRequest(route string, x *rest.Exchange, took time.Duration) {
	if route == "" || route == "/" {
		route = "none"
	}
	m.requestsTotal.WithLabelValues(route, strconv.Itoa(cmp.Or(x.Status, http.StatusOK))).Inc()
	if !x.IsLongRunning {
		m.requestDurations.WithLabelValues(route).Observe(took.Seconds())
	}
}
