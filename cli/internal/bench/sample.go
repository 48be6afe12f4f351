package bench

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/orrery-io/orrery/internal/workload"
)

// sample holds the benchmark's totals and the nodes' metrics at one time.
type sample struct {
	at         time.Time
	jobs, busy int64
	nodes      []nodeSample
	// err is set if the metrics of a node are missing.
	err error
}

type nodeSample struct {
	at time.Time
	// metrics holds the sum of each metric's series.
	metrics map[string]float64
}

// rateSince returns how much a counter has grown per second.
func (s nodeSample) rateSince(earlier nodeSample, metric string) float64 {
	return ratio(max(0, s.metrics[metric]-earlier.metrics[metric]), s.at.Sub(earlier.at).Seconds())
}

// ratio returns a/b, or 0 if b is 0.
func ratio(a, b float64) float64 {
	if b == 0 {
		return 0
	}
	return a / b
}

// sample takes a sample, even if ctx is done.
func (b *benchmark) sample(ctx context.Context) sample {
	s := sample{at: time.Now(), jobs: b.recorded.Load(), busy: b.busy.Load()}
	if b.Agents == 0 {
		s.jobs = b.driver.Acknowledged()
	}

	for _, addr := range b.client.Addrs() {
		metrics, err := b.scrape(context.WithoutCancel(ctx), addr+"/metrics")
		s.nodes = append(s.nodes, nodeSample{at: time.Now(), metrics: metrics})
		s.err = errors.Join(s.err, err)
	}
	return s
}

// takeLatencies returns the latencies since the previous call.
func (b *benchmark) takeLatencies() (latencies []workload.Latency) {
	histograms := []*workload.Histogram{b.ackLatency}
	if b.Agents > 0 { // agents that only clean up are not measured
		histograms = append(histograms, b.startLatency, b.resultLatency)
	}

	for _, h := range histograms {
		if latency := h.Take(); latency.Count > 0 {
			latencies = append(latencies, latency)
		}
	}
	return latencies
}

func (b *benchmark) scrape(ctx context.Context, url string) (map[string]float64, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	if b.Client.Token != "" {
		req.Header.Set("Authorization", "Bearer "+b.Client.Token)
	}

	resp, err := b.http.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s returned %s", url, resp.Status)
	}

	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(resp.Body)
	sums := map[string]float64{}
	for name, family := range families {
		for _, series := range family.GetMetric() {
			sums[name] += series.GetCounter().GetValue() + series.GetGauge().GetValue()
		}
	}
	return sums, err
}
