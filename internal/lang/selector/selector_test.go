package selector

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// webAgent returns an agent that has every kind of attribute.
func webAgent() AgentAttributes {
	return AgentAttributes{
		Agent: &model.Agent{
			ID: "web-1", Name: "Web One", Group: "web", Node: "n1", Version: "v1.10.2",
			Labels:       job.LabelsOf(map[string]string{"env": "prod", "disk": "ssd,fast", "kernel": "6.18.44", "k8s.io/zone": "eu-1", "empty": "", "group": "own"}),
			Queues:       []string{"default", "mail"},
			Capabilities: []job.Capability{{Type: "echo"}, {Type: "email.send", Version: "2.1"}},
		},
		Gauges: map[string]float64{"gpu_utilization": 37.5, "gpus": 2, "kernel": 1, "broken": math.NaN()},
	}
}

func TestMatches(t *testing.T) {
	for _, tt := range []struct {
		text string
		want bool
	}{
		{"", true},
		{" ", true},
		{"env=prod", true},
		{"env==prod", true},
		{" env = prod , group != mail ", true},
		{"env=dev", false},
		{"env!=dev", true},
		{"env!=prod", false},
		{"env=dev|prod", true},
		{"env!=dev|prod", false},
		{"env=p*", true},
		{"env=*o*", true},
		{"env=p*d", true},
		{"env=pr*rod", false},
		{"env=*x*", false},
		{`env="p*"`, false},
		{`disk="ssd,fast"`, true},
		{`disk='ssd,fast'|x`, true},
		{"env", true},
		{"!env", false},
		{"zone", false},
		{"!zone", true},
		{"zone=x", false},
		{"zone!=x", true},
		{"zone=", false},
		{"empty=", true},
		{"empty", true},
		{"k8s.io/zone=eu-*", true},
		{"id=web-1", true},
		{"name=Web One", true},
		{"group=web", true}, // the agent also has a label named "group", but AgentAttributes.Group takes precedence
		{"labels.group=own", true},
		{"node=n1,version=v1.10.2", true},
		{"version>=1.9", true},
		{"version<1.9", false},
		{"version>1.10.2", false},
		{"kernel>=6.9", true},
		{"gpus>=1", false}, // a gauge cannot stand in for a label
		{"gauges.kernel>=6.9", false},
		{"kernel<6", false},
		{"gauges.gpu_utilization<50", true},
		{"gauges.gpu_utilization<37.5", false},
		{"gauges.gpu_utilization<=37.5", true},
		{"gauges.gpu_utilization>50", false},
		{"gauges.gpus=2", true},
		{"gauges.gpus!=2", false},
		{"gauges.gpus", true},
		{"!gauges.tpus", true},
		{"gauges.tpus!=2", true},
		{"gauges.tpu_utilization<50", false},
		{"gauges.tpu_utilization>=50", false},
		{"gauges.broken<1", false},
		{"gauges.broken>=1", false},
		{"queue=mail", true},
		{"queue!=mail", false},
		{"queue=slow", false},
		{"type=echo", true},
		{"type=email.*", true},
		{"type!=echo", false},
		{"email.send@>=2", true},
		{"email.send@>=2.2", false},
		{"email.send@", true},
		{"!sms.send@", true},
		{"sms.send@>=1", false},
		{"echo@>=0", false}, // the echo handler has no version

		{`labels.env == "prod" && group != "mail"`, true},
		{`labels["k8s.io/zone"].startsWith("eu") && gauges.gpu_utilization < 50`, true},
		{`(gauges.gpus == 2 && gauges.gpus / 4 == 0.5 && string(gauges.gpus) == "2")`, true},
		{`(gauges.gpu_utilization > 50 || "mail" in queues)`, true},
		{`"email.send" in capabilities && capabilities["email.send"].atLeast("2")`, true},
		{`version.atLeast("1.9") && true`, true},
		{`(version.atLeast("1.11"))`, false},
		{`(labels.zone == "x")`, false},
		{`(labels.zone != "x")`, false}, // a missing label is an error, which counts as false
		{`!(labels.zone == "x")`, false},
		{`!("zone" in labels) || labels.zone != "x"`, true},
		{`labels.zone == "x" || labels.env == "prod"`, true},
		{`has(labels.env)`, true},
		{`labels.exists(k, k.startsWith("k8s"))`, true},
		{`gauges.exists(g, gauges[g] == 2.0)`, true},
		{`"gpu" in queues`, false},
		{`labels.env in ["dev", "prod"]`, true},
		{`["ma", "de"].all(p, queues.exists(q, q.startsWith(p)))`, true},
		{`(1 / 0 == 1)`, false},
	} {
		s, err := Parse(tt.text)
		if err != nil {
			t.Errorf("Parse(%s) failed: %v", tt.text, err)
		} else if got := s.Matches(webAgent()); got != tt.want {
			t.Errorf("%s: Matches = %v, want %v", tt.text, got, tt.want)
		}
	}
}

func TestParseErrors(t *testing.T) {
	deep := strings.Repeat("labels.exists(a, ", 4) + "true" + strings.Repeat(")", 4)
	for text, want := range map[string]string{
		",":                        "is invalid: character 1: expected a name, as in env=prod,group!=web",
		"env=prod,":                "is invalid: character 10: expected a name",
		"=prod":                    "character 1: expected a name",
		"env=prod,é x=1":           `character 10: "é x" is not a valid name`,
		"é=1,é x=1":                `character 5: "é x" is not a valid name`,
		"!env=prod":                "character 1: a comparison cannot start with !; use env!=VALUE",
		"env!":                     "character 4: expected != after \"env\"",
		`env="prod`:                "character 5: the closing quotation mark is missing",
		`env="prod"x`:              `character 11: expected a comma before "x"`,
		"label.env=prod":           `character 1: unknown prefix "label"; did you mean "labels"?`,
		"queues=mail":              `character 1: use the singular form of "queues"; did you mean "queue"?`,
		"queue":                    "queue needs a value, as in queue=mail",
		"queue>a":                  "queue supports only the operators = and !=",
		"gauges.gpus=many":         `a gauge must be compared with a single number, not "many"`,
		"gpus<1|2":                 "gpus must be compared with a single number or version",
		"id=a1|":                   "character 7: expected a value",
		"env=|prod":                "character 5: expected a value",
		"group=web,id!=":           "character 15: expected a value",
		"gpus<":                    "gpus must be compared with a single number or version",
		"env=prod && group=web":    "is invalid: line 1, column 4: use == in a CEL selector; a single = works only in the short form, as in env=prod,group=web",
		`label.env == "a" && true`: `is invalid: line 1, column 1: unknown variable "label"; did you mean "labels"?`,
		`env == "prod" && true`:    `unknown variable "env"; use labels.env for a label, or gauges.env for a gauge`,
		`(version > "1.9")`:        `character 10: this operator compares strings alphabetically; to compare versions, use version.atLeast("1.10")`,
		`(labels.env)`:             "must return a boolean, not a value of type string",
		`(labels.env == `:          "is invalid: line 1, column 16: ",
		`name.matches("(a+)+b")`:   "matches() is not available here",
		"[[1]]" + strings.Repeat(".map(a,[a,a,a,a,a,a,a,a])", 12) + ".all(a,a==a)": "a selector cannot build lists or maps",
		`{"a": 1}.a == 1`:                       "a selector cannot build lists or maps",
		deep:                                    "is too expensive to evaluate for each agent",
		strings.Repeat("(", 50) + "a":           "is invalid: ",
		strings.Repeat("a", MaxSelectorBytes+1): "is 2001 bytes long; the limit is 2000",
		"env=\xff":                              "is not valid UTF-8",
	} {
		if s, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Parse(%.60s) = %v, %v, want error %q", text, s, err, want)
		}
	}
}

func TestSelectIsBounded(t *testing.T) {
	a := webAgent()
	a.Capabilities = slices.Repeat(a.Capabilities, 500)
	s, err := Parse("type!=a*|b*|c*|d*|f*")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := s.Select(t.Context(), []AgentAttributes{a, a}); len(got) != 2 || err != nil {
		t.Errorf("two agents: got %d matches and error %v, want 2 matches", len(got), err)
	}
	many := slices.Repeat([]AgentAttributes{a}, 10_000)
	if _, err := s.Select(t.Context(), many); job.KindOf(err) != job.Invalid {
		t.Errorf("10,000 agents: got error %v, want an Invalid error", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.Select(ctx, many); !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled context: got error %v, want context.Canceled", err)
	}
}

func TestDescribeUnknownNames(t *testing.T) {
	for text, want := range map[string]string{
		"env=dev":                        "",
		"evn=dev":                        `no agent has the label "evn"; did you mean "env"?`,
		"gruop=web":                      `no agent has the label "gruop"; did you mean "group"?`,
		"gauges.gpu_utilisation<5":       `no agent reports the gauge "gpu_utilisation"; did you mean "gpu_utilization"?`,
		"kernel<5":                       "",
		"gpus>1":                         `no agent has the label "gpus"; to test the gauge, write gauges.gpus`,
		`(labels.evn == "dev")`:          `no agent has the label "evn"; did you mean "env"?`,
		`(gauges["gpu_utilizatio"] < 5)`: `no agent reports the gauge "gpu_utilizatio"; did you mean "gpu_utilization"?`,
		"":                               "",
	} {
		s, err := Parse(text)
		if err != nil {
			t.Fatal(text, err)
		}
		if got := s.DescribeUnknownNames([]AgentAttributes{webAgent()}); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestNeedsGauges(t *testing.T) {
	for text, want := range map[string]bool{
		"": false, "env=prod": false, "cpu<5": true, "gauges.cpu=5": true,
		`(labels.env == "prod")`: false, "(gauges.cpu < 5)": true, "gauges.exists(g, true)": true,
	} {
		if s, err := Parse(text); err != nil || s.NeedsGauges() != want {
			t.Errorf("%s: NeedsGauges = %v (error %v), want %v", text, s.NeedsGauges(), err, want)
		}
	}
}

func TestCompareVersions(t *testing.T) {
	order := []string{"0", "0.9-rc.2", "0.9-rc.10", "0.9", "1.9", "1.10", "1.10.1", "v2-beta", "V2.0.0+build", "10", "2024.11", "x"}
	for i, a := range order {
		for j, b := range order {
			got := CompareVersions(a, b)
			if (got < 0) != (i < j) || (got > 0) != (i > j) {
				t.Errorf("CompareVersions(%s, %s) = %d, which has the wrong sign", a, b, got)
			}
		}
	}
	if CompareVersions("1", "v1.0.0+x") != 0 {
		t.Error("1 and v1.0.0+x compare as different, want equal")
	}
}

func TestCacheIsBounded(t *testing.T) {
	var c Cache
	for i := range maxCachedSelectors + 10 {
		text := fmt.Sprintf("env=%d", i)
		a, err := c.Parse(text)
		if b, _ := c.Parse(text); err != nil || a != b || c.selectors.Len() > maxCachedSelectors {
			t.Fatal(err, a == b, c.selectors.Len())
		}
	}
}

// FuzzParse checks that Parse returns either a selector or an error with a message, and that a
// selector matches the same agents after it is formatted and parsed again.
func FuzzParse(f *testing.F) {
	for _, text := range []string{
		"env=prod,group!=web,gauges.gpu_utilization<50", `a="x,y"|b*,!c,type=email.*`, "email.send@>=2.1-rc.1,labels.a.b='c'",
		`labels.env == "prod" && gauges.gpu_utilization < 50`, `labels.exists(k, labels[k].size() > 3)`, "!(a)", "é=\"", "a,,",
	} {
		f.Add(text)
	}
	agents := []AgentAttributes{webAgent(), {Agent: new(model.Agent)}}
	f.Fuzz(func(t *testing.T, text string) {
		s, err := Parse(text)
		if err != nil {
			if err.Error() == "" || s != nil {
				t.Fatalf("Parse = %v, %v, want a nil selector and an error with a message", s, err)
			}
			return
		}
		again, err := Parse(s.String())
		if err != nil {
			t.Fatal(err)
		}
		for _, a := range agents {
			if s.Matches(a) != again.Matches(a) {
				t.Fatalf("%q matches differently after it is parsed again", text)
			}
		}
		s.DescribeUnknownNames(agents)
	})
}

func BenchmarkParse(b *testing.B) {
	for name, text := range benchmarkSelectors {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := Parse(text); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func BenchmarkMatches(b *testing.B) {
	a := webAgent()
	for name, text := range benchmarkSelectors {
		b.Run(name, func(b *testing.B) {
			s, err := Parse(text)
			if err != nil {
				b.Fatal(err)
			}
			b.ReportAllocs()
			for b.Loop() {
				if !s.Matches(a) {
					b.Fatal("the agent does not match the selector")
				}
			}
		})
	}
}

var benchmarkSelectors = map[string]string{
	"short": "env=prod,group!=mail,gauges.gpu_utilization<50",
	"cel":   `labels.env == "prod" && group != "mail" && gauges.gpu_utilization < 50`,
}
