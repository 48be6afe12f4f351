package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func allCases(t *testing.T) []Case {
	t.Helper()
	cases, err := LoadCases()
	if err != nil {
		t.Fatal(err)
	}
	return cases
}

// TestGoAgent runs the conformance cases against the Go SDK.
func TestGoAgent(t *testing.T) {
	t.Parallel()
	cases := allCases(t)
	if testing.Short() { // large frames are slow under the race detector
		cases = slices.DeleteFunc(cases, func(c Case) bool { return c.Name == "large-frames" || strings.HasPrefix(c.Name, "hostile-") })
	}
	for _, c := range cases {
		t.Run(c.Name, func(t *testing.T) {
			t.Parallel()
			requirePass(t, runSimulated(t, &c, wire.JSON, nil))
			if strings.HasSuffix(c.Name, "messagepack") || c.Name == "log" || testenv.IsLongRun() && strings.HasPrefix(c.Name, "hostile-") {
				requirePass(t, runSimulated(t, &c, wire.Msgpack, nil))
			}
		})
	}
}

func requirePass(t *testing.T, r Result) {
	t.Helper()
	if r.SkipReason != "" && !strings.HasSuffix(r.Case, "messagepack") {
		t.Errorf("%s was skipped: %s", r.Case, r.SkipReason)
	}
	if !r.Passed {
		t.Errorf("%s: %s: %v\n%s\n%s", r.Case, r.Rule, r.Violation, strings.Join(r.Transcript, "\n"), r.AgentOutputTail)
	}
}

func TestAgentMayTryNextAddressImmediately(t *testing.T) {
	rejectedAt := func(millis ...int64) (events []connEvent) {
		nodes := []*fakeNode{{}, {}}
		for i, ms := range millis {
			events = append(events, connEvent{node: nodes[i%2], at: time.UnixMilli(ms)})
		}
		return events
	}
	if err := checkReconnects(rejectedAt(0, 1, 415, 416, 825, 826, 1119, 1120)); err != nil {
		t.Errorf("rounds with jitter were rejected: %v", err)
	}
	if checkReconnects(rejectedAt(0, 30, 400, 430, 800, 830, 1200, 1230)) == nil {
		t.Error("rounds without jitter were accepted")
	}
}

func TestCheckBackoff(t *testing.T) {
	tests := []struct {
		name   string
		pauses []time.Duration
		fine   bool
	}{
		{"random delays", []time.Duration{1, 180, 420, 390}, true},
		{"none", []time.Duration{1, 1, 2, 1}, false},
		{"constant delay", []time.Duration{0, 1001, 1003, 1000}, false},
		{"exponential without jitter", []time.Duration{1, 100, 201, 402}, false},
		{"linear without jitter", []time.Duration{100, 200, 301, 401}, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			for i := range tt.pauses {
				tt.pauses[i] *= time.Millisecond
			}
			if err := checkBackoff(tt.pauses); (err == nil) != tt.fine {
				t.Errorf("checkBackoff() = %v, want the opposite result", err)
			}
		})
	}
}
