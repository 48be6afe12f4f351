package featuretest_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/internal/secrets"
	"github.com/orrery-io/orrery/server/simtest"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

var updateDocs = flag.Bool("update", false, "rewrite docs/reference/metrics.md")

const metricsDocumentPath = "../../docs/reference/metrics.md"

// metricDoc is the documentation of one metric.
type metricDoc struct {
	name, metricType, help string
	labels                 []string
}

// TestMetricsDocument compares the metrics of an active node with docs/reference/metrics.md. With
// -update, it rewrites that file.
func TestMetricsDocument(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		s := sim.Start(1)[0]
		generateMetricActivity(t, sim)
		parser := expfmt.NewTextParser(model.UTF8Validation)
		families := succeeds(parser.TextToMetricFamilies(newRawClient(t, sim, s).open(http.MethodGet, "/metrics", "").Body))(t)
		// This node has no certificate, so register the certificate metrics separately.
		certificates := prometheus.NewRegistry()
		secrets.NewCertificate("", "", certificates)
		more, err := certificates.Gather()
		mustSucceed(t, err)
		for _, f := range more {
			families[f.GetName()] = f
		}
		lintMetrics(t, families)
		all := declaredMetrics(s.Metrics, certificates)
		for name, f := range families {
			m := all[name]
			if m == nil {
				if strings.HasPrefix(name, "orrery_") {
					t.Errorf("%s is exposed but not declared", name)
				}
				continue
			}
			m.metricType = strings.ToLower(f.GetType().String())
			if f.GetHelp() != m.help {
				t.Errorf("%s: got help %q, want the declared help %q", name, f.GetHelp(), m.help)
			}
			for _, x := range f.GetMetric() {
				if got := sortedLabelNames(x); !slices.Equal(got, m.labels) {
					t.Errorf("%s: got labels %v, want the declared labels %v", name, got, m.labels)
				}
			}
		}
		text := renderMetricsDocument(t, all)
		if *updateDocs {
			if err := os.WriteFile(metricsDocumentPath, text, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(metricsDocumentPath)
		mustSucceed(t, err)
		if !bytes.Equal(text, want) {
			t.Errorf("docs/reference/metrics.md is out of date; run: go generate ./server")
		}
	})
}

// generateMetricActivity runs a job on the node, so that its metrics have series.
func generateMetricActivity(t *testing.T, sim *simtest.Cluster) {
	t.Helper()
	sim.StartAgent(agent.Config{Queues: []string{"gpu"}, Resources: []agent.Resource{{Name: "gpu", Units: 4}}}, func(a *agent.Agent) {
		agent.Handle(a, "train", func(context.Context, *agent.Job[any]) (any, error) { return 0, nil })
	})
	a := sim.StartAgent(agent.Config{}, func(a *agent.Agent) {
		agent.Handle(a, "fail", func(context.Context, *agent.Job[struct{}]) (string, error) { return "", errors.New("on purpose") })
	})
	defer a.Stop()
	ctx, c := t.Context(), sim.Client()
	yearly := api.ScheduleDefinition{Expressions: api.Expressions{"@yearly"}, Template: api.ScheduleTemplate{Type: "fail"}}
	succeeds(c.Schedules.Put(ctx, "yearly", yearly, client.Precondition{}))(t)
	j, err := c.Submit(ctx, api.Submission{Type: "fail", MaxAttempts: 1})
	mustSucceed(t, err)
	succeeds(c.Wait(ctx, j.ID))(t)
}

func lintMetrics(t *testing.T, families map[string]*dto.MetricFamily) {
	t.Helper()
	problems, err := promlint.NewWithMetricFamilies(slices.Collect(maps.Values(families))).Lint()
	mustSucceed(t, err)
	for _, p := range problems {
		if strings.HasPrefix(p.Metric, "orrery_") {
			t.Errorf("%s: %s", p.Metric, p.Text)
		}
	}
}

func sortedLabelNames(m *dto.Metric) []string {
	names := []string{}
	for _, l := range m.GetLabel() {
		names = append(names, l.GetName())
	}
	slices.Sort(names)
	return names
}

// descPattern parses the string form of a prometheus.Desc, which has no accessors for its fields.
var (
	descPattern       = regexp.MustCompile(`^Desc\{fqName: "([^"]*)", help: "(.*?)"(?:, unit: "[^"]*")?, constLabels: \{(.*)\}, variableLabels: \{(.*)\}\}$`)
	constLabelPattern = regexp.MustCompile(`(\w+)="`)
)

// declaredMetrics returns all Orrery metrics in the registries, including those that have no series
// yet.
func declaredMetrics(registries ...*prometheus.Registry) map[string]*metricDoc {
	c := make(chan *prometheus.Desc)
	go func() {
		defer close(c)
		for _, r := range registries {
			r.Describe(c)
		}
	}()
	all := make(map[string]*metricDoc)
	for d := range c {
		parts := descPattern.FindStringSubmatch(d.String())
		if parts == nil || !strings.HasPrefix(parts[1], "orrery_") {
			continue
		}
		m := &metricDoc{name: parts[1], help: strings.ReplaceAll(parts[2], `\"`, `"`), labels: []string{}}
		for _, l := range constLabelPattern.FindAllStringSubmatch(parts[3], -1) {
			m.labels = append(m.labels, l[1])
		}
		if parts[4] != "" {
			m.labels = append(m.labels, strings.Split(parts[4], ",")...)
		}
		slices.Sort(m.labels)
		if strings.HasSuffix(m.name, "_total") {
			m.metricType = "counter"
		}
		all[m.name] = m
	}
	return all
}

// metricSections groups the metrics by name prefix, and describes which nodes report each group.
var metricSections = []struct{ prefix, title, text string }{
	{"orrery_agentconn_", "Agent connections", "Each node reports these metrics for the agents that are connected to it."},
	{"orrery_alert_", "Alerts", "The leader reports these metrics."},
	{"orrery_batches_", "Batches", "Only the leader reports this metric."},
	{"orrery_cluster_", "Consensus", "Every node reports these metrics. `orrery_cluster_throttled` and the counters of proposals, entries, rejections and terms " +
		"cover only the time during which the node was the leader."},
	{"orrery_disk_", "Disk", "Every node reports these metrics."},
	{"orrery_fsm_", "State machine and database", "Each node reports these metrics for its own copy of the state."},
	{"orrery_gossip_", "Gossip", "A node reports these metrics only if it runs with `--cluster`."},
	{"orrery_health_", "Health", "Every node reports the [conditions](../operations/health.md) of the whole cluster, so aggregate these metrics with `max`."},
	{"orrery_httpapi_", "API", "Each node reports these metrics for the requests that it receives."},
	{"orrery_link_", "Links between nodes", "A node reports these metrics only if it runs with `--cluster`."},
	{"orrery_memory_", "Memory", "Every node reports these metrics."},
	{"orrery_port_", "Cluster port", "A node reports these metrics only if it runs with `--cluster`."},
	{"orrery_runs_", "Workflow runs", "The leader reports these metrics."},
	{"orrery_queue_", "Queues", "Every node reports this metric, so aggregate it with `max`."},
	{"orrery_scheduler_", "Leader", "The leader reports these metrics. On other nodes, the gauges are 0 and the per-queue gauges are absent. " +
		"A former leader keeps its counter and histogram values, so sum those over all nodes."},
	{"orrery_server_", "Server", "Every node reports these metrics. The certificate metrics exist only on nodes that run with `--tls-cert`."},
}

func renderMetricsDocument(t *testing.T, all map[string]*metricDoc) []byte {
	t.Helper()
	var b bytes.Buffer
	b.WriteString(`# Metrics

<!-- keywords: metrics, monitoring -->

Every node serves metrics at ` + "`/metrics`" + ` in the Prometheus text format. In addition to the metrics
below, it reports the standard Go runtime and process metrics (` + "`go_`" + `, ` + "`process_`" + `). This page is
generated by ` + "`go generate ./server`" + `, and a test keeps it up to date.

A metric without a unit is a count.

At most ` + "`--metrics-label-limit`" + ` queues and job types (100 by default) get their own series. The
rest are summed as ` + "`_other`" + `. Each node selects these queues and job types independently:

- **Queues** with the most unfinished jobs get a series. A queue loses its series when it is
  deleted, or when a queue with more than twice as many jobs replaces it. The age of waiting jobs is reported only
  for queues with their own series.
- **Job types** get a series in the order in which they first run. A type keeps its series until the node restarts.

The same number of active **schedules** get series. The remaining schedules are omitted, but the health checks still cover them.
`)
	done := 0
	for _, w := range metricSections {
		fmt.Fprintf(&b, "\n## %s\n\n%s\n\n| metric | type | unit | labels | meaning |\n|---|---|---|---|---|\n", w.title, w.text)
		for _, name := range slices.Sorted(maps.Keys(all)) {
			if !strings.HasPrefix(name, w.prefix) {
				continue
			}
			done++
			m := all[name]
			if m.metricType == "" {
				t.Errorf("the type of %s is unknown; make generateMetricActivity set this metric", name)
			}
			fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s |\n", name, m.metricType, unitOf(name), cmp.Or(strings.Join(m.labels, ", "), "–"), m.help)
		}
	}
	if done != len(all) {
		t.Errorf("%d metrics match no prefix in metricSections", len(all)-done)
	}
	return b.Bytes()
}

// unitOf returns the unit suffix of a metric name, or a dash if it has none.
func unitOf(name string) string {
	name = strings.TrimSuffix(name, "_total")
	for _, unit := range []string{"seconds", "bytes"} {
		if strings.HasSuffix(name, "_"+unit) {
			return unit
		}
	}
	return "–"
}
