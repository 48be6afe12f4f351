package deploy

import (
	"encoding/json"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/scheduler/health"
	"go.yaml.in/yaml/v3"
)

const (
	rulesPath     = "prometheus/orrery.rules.yml"
	dashboardPath = "grafana/orrery.json"
	runbookPath   = "../docs/operations/prometheus.md"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	check(t, err)
	return string(b)
}

type dashboard struct {
	Templating struct {
		List []struct{ Type, Query string }
	}
	Panels []struct {
		Title   string
		Targets []struct{ Expr string }
	}
}

func readDashboard(t *testing.T) (d dashboard) {
	t.Helper()
	check(t, json.Unmarshal([]byte(readFile(t, dashboardPath)), &d))
	return d
}

func TestEveryAlertHasARunbookAndATest(t *testing.T) {
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert       string
				Annotations map[string]string
			}
		}
	}
	check(t, yaml.Unmarshal([]byte(readFile(t, rulesPath)), &file))
	if len(file.Groups) != 1 || len(file.Groups[0].Rules) == 0 {
		t.Fatalf("got %+v, want one group of rules", file)
	}
	for _, rule := range file.Groups[0].Rules {
		if !strings.Contains(readFile(t, "prometheus/orrery.rules.test.yml"), `alertname="`+rule.Alert+`"`) {
			t.Errorf("no test expects %s to fire", rule.Alert)
		}
		path, anchor, _ := strings.Cut(strings.TrimPrefix(rule.Annotations["runbook_url"], "https://github.com/orrery-io/orrery/blob/main/"), "#")
		anchors := []string{anchor}
		if anchor == "{{ $labels.kind }}" {
			anchors = health.Kinds()
		}
		for _, a := range anchors {
			if !strings.Contains(strings.ToLower(readFile(t, "../"+path)), "\n### "+a+"\n") {
				t.Errorf("%s: %s has no section %s", rule.Alert, path, a)
			}
		}
	}
}

// TestQueriesUseExistingNames relies on the metrics reference, which is generated from a running node.
func TestQueriesUseExistingNames(t *testing.T) {
	reference := readFile(t, "../docs/reference/metrics.md")
	queries := []string{readFile(t, rulesPath), readFile(t, runbookPath)}
	for _, panel := range readDashboard(t).Panels {
		for _, target := range panel.Targets {
			queries = append(queries, target.Expr)
		}
	}
	text := strings.Join(queries, "\n")
	for _, name := range regexp.MustCompile(`\borrery_\w+`).FindAllString(text, -1) {
		if !strings.Contains(reference, "| `"+strings.TrimSuffix(name, "_bucket")+"` |") {
			t.Errorf("the metric %s does not exist", name)
		}
	}
	for _, match := range regexp.MustCompile(`kind[!=~]+"(.+?)"`).FindAllStringSubmatch(text, -1) {
		for kind := range strings.SplitSeq(match[1], "|") {
			if !slices.Contains(health.Kinds(), kind) {
				t.Errorf("the condition %s does not exist", kind)
			}
		}
	}
}

func TestFailuresQueryHasARuleTest(t *testing.T) {
	tests := readFile(t, "prometheus/orrery.rules.test.yml")
	variables := strings.NewReplacer("$cluster", "c", "$__rate_interval", "5m")
	for _, panel := range readDashboard(t).Panels {
		for _, target := range panel.Targets {
			if query := variables.Replace(target.Expr); strings.Contains(query, "type_failures_total") && !strings.Contains(tests, query) {
				t.Errorf("orrery.rules.test.yml does not test %s", query)
			}
		}
	}
}
