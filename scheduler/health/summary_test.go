package health

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
)

func TestSummarize(t *testing.T) {
	// each returns n conditions. An @ in the type or text stands for a different word in each.
	// The text is the reason or the error. Every cause is worded differently, which must not affect the grouping.
	each := func(n int, kind, jobType string, count int64, text string) []api.Condition {
		in := &namespace{name: "ns"}
		for i := range n {
			vary := strings.NewReplacer("@", string(rune('a'+i/26))+string(rune('a'+i%26))).Replace
			c := api.Condition{Kind: kind, Severity: api.SeverityWarning, Type: vary(jobType), Queue: "q", Count: count, Since: 1500, Cause: vary("It broke because of @."), Error: vary(text)}
			if kind == api.ConditionNoAgent {
				c.Reason, c.Error = text, ""
			}
			if kind == api.ConditionScheduleFailing {
				c.Schedule = c.Type
			}
			in.add(c)
		}
		return in.conditions
	}
	type lists = [][]api.Condition
	for name, tt := range map[string]struct {
		in   lists
		want []string // a pattern for "kind merged cause fix page" of each summary
	}{
		"impact": {
			lists{each(23, "dead_letters", "d@", 1, "no @ here"), each(500, "no_agent", "t@", 400, api.HealthReasonAgentsCordoned), each(500, "backlog_old", "t@", 400, "")},
			[]string{`no_agent 1000 200000 jobs of 500 types \(taa, tab, tac, ...\) in queue q cannot start because every suitable agent is cordoned\..*state%3Dpending\+queue%3Dq&`, "21 21 jobs.*various errors.*retry --error-group GROUP ", "dead_letters 0", "dead_letters 0"},
		},
		"one error": {lists{each(9, "dead_letters", "t@", 2, "dial 10.0.0.1: connection refused")}, []string{`18 jobs.*same error.*retry --filter 'text=connection\+refused&queue=q&finished_after=1970-01-01T00:00:01.500Z' `}},
		"tree": {
			lists{each(1, "dead_letters", "leaf", 9, "bad row 7"), each(1, "dead_letters", "root", 1, `step "a": child job 5 failed: error: bad row 8`)},
			[]string{`10 jobs.*retry --filter 'type=leaf,root&queue=q&finished_after=`},
		},
		"other wrapper": {
			lists{each(1, "dead_letters", "leaf", 9, "bad row 7"), each(1, "dead_letters", "root", 1, "while importing: bad row 8")},
			[]string{`10 jobs.*same error`},
		},
		"same ending": {lists{each(2, "dead_letters", "t@", 1, "no such @: 7")}, []string{"dead_letters 0", "dead_letters 0"}},
		"offline":     {lists{each(1, "agents_offline", "", 9, ""), each(2, "no_agent", "t@", 1, api.HealthReasonAgentsOffline)}, []string{"no_agent 3"}},
		"schedules":   {lists{each(40, "schedule_failing", "s@", 1, "boom")}, []string{`40 40 schedules \((s\w\w, ){39}sbn\).*/#/schedules\?`}},
		"breaker": {
			lists{each(1, "dead_letters", "t", 7, "x"), each(1, "failure_rate", "t", 90, "x"), each(1, "circuit_open", "t", 1, "")},
			[]string{"circuit_open 3 .*7 jobs failed permanently.*/#/types/t"},
		},
		"broken alert": {
			lists{
				each(1, "dead_letters", "t", 900, "x"), each(1, "delivery_failing", "", 0, ""),
				{{ID: "b", Kind: "backup_stale", Severity: api.SeverityWarning}, {ID: "d", Kind: "disk_low", Severity: api.SeverityCritical}},
			},
			[]string{"^disk_low", "^delivery_failing", "^backup_stale", "^dead_letters"},
		},
		"unrelated": {
			lists{each(1, "no_agent", "t", 1, api.HealthReasonAgentsCordoned), each(1, "backlog_old", "t", 900, ""), each(1, "agents_offline", "", 2, "")},
			[]string{"backlog_old 0", "agents_offline 0", "no_agent 0"},
		},
	} {
		var got []string
		for _, c := range Summarize(slices.Concat(tt.in...)) {
			got = append(got, fmt.Sprintln(c.Kind, c.Merged, c.Cause, c.Fix, c.Page))
		}
		if !slices.EqualFunc(got, tt.want, func(s, pattern string) bool { return regexp.MustCompile(pattern).MatchString(s) }) {
			t.Errorf("%s: got %s, want %q", name, got, tt.want)
		}
	}
}

func TestSummaryKeepsActions(t *testing.T) {
	n := &namespace{name: "ns"}
	for _, queue := range []string{"a", "b", "c", "d"} {
		n.addPause(api.Condition{Kind: api.ConditionQueuePaused, Queue: queue, Count: 1}, "queue", job.ActionResumeQueue.On(queue))
	}
	var got []string
	for _, a := range fixOf(&Summarize(n.conditions)[0]).Actions() {
		got = append(got, a.CommandLine())
	}
	if want := []string{"orrery queue ls --namespace ns", "orrery queue resume c --namespace ns"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEveryNamespaceKindHasPageAndSummary(t *testing.T) {
	for _, kind := range namespaceKinds() {
		_, ok := summaryTexts[kind]
		neverMerged := slices.Contains([]string{
			api.ConditionAgentsOffline, api.ConditionAgentsOldCA, api.ConditionAgentIDInUse, api.ConditionJobsDeadlocked,
			api.ConditionDefinitionUnsafe, api.ConditionLockStalled,
		}, kind)
		if !ok && !neverMerged || Page(&api.Condition{Kind: kind}) == "/#/cluster" {
			t.Errorf("%s lacks a page or a summary", kind)
		}
	}
}

func TestSelectorIsEvaluatedOncePerAgent(t *testing.T) {
	c, n := New(Config{}), &namespace{findings: findings{settings: &model.Settings{}}}
	a := &model.Agent{}
	a.Status, a.Queues = job.AgentReady, []string{"q"}
	for i := range 500 {
		a.Capabilities = append(a.Capabilities, job.Capability{Type: fmt.Sprint("t", i)})
	}
	n.agents = slices.Repeat([]*model.Agent{a}, 10_000)
	work := budget.New(t.Context(), selectorBudget) // less than one step for each agent and type
	for _, h := range a.Capabilities {
		if s, err := c.supplyFor(n, "q", handler{jobType: h.Type}, "zone=us", nil, work); cmp.Or(err, work.Err()) != nil || s != (supply{mismatched: 10_000}) {
			t.Fatalf("%s: got %+v, %v, %v", h.Type, s, err, work.Err())
		}
	}
}
