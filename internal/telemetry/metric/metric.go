package metric

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Counter registers a counter.
func Counter(reg prometheus.Registerer, name, help string) prometheus.Counter {
	return promauto.With(reg).NewCounter(prometheus.CounterOpts{Name: name, Help: help})
}

// CounterVec registers a counter with labels.
func CounterVec(reg prometheus.Registerer, name, help string, labels []string) *prometheus.CounterVec {
	return promauto.With(reg).NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
}

// CounterFunc registers a counter that gets its value by calling the given function on every
// scrape.
func CounterFunc(reg prometheus.Registerer, name, help string, value func() float64) {
	promauto.With(reg).NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, value)
}

// Gauge registers a gauge.
func Gauge(reg prometheus.Registerer, name, help string) prometheus.Gauge {
	return promauto.With(reg).NewGauge(prometheus.GaugeOpts{Name: name, Help: help})
}

// GaugeFunc registers a gauge that gets its value by calling the given function on every scrape.
func GaugeFunc(reg prometheus.Registerer, name, help string, value func() float64) {
	promauto.With(reg).NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value)
}

// Histogram registers a histogram.
func Histogram(reg prometheus.Registerer, name, help string, buckets []float64) prometheus.Histogram {
	return promauto.With(reg).NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets})
}

// DurationBuckets returns histogram bounds in seconds, from shortest until they cover longest. Each is
// at most 1.5 times the previous one, so a quantile in that range is within 50% of its true value.
// The bounds are round numbers if shortest is a power of ten.
func DurationBuckets(shortest, longest time.Duration) (bounds []float64) {
	for decade := shortest; ; decade *= 10 {
		for _, tenths := range []int64{10, 15, 20, 30, 40, 50, 70} {
			bound := time.Duration(int64(decade) * tenths / 10)
			bounds = append(bounds, bound.Seconds())
			if bound >= longest {
				return bounds
			}
		}
	}
}
