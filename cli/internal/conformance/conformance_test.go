package conformance

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/testenv"
)

// agentCommand returns a command that runs the test binary as an agent of the given kind.
func agentCommand(t *testing.T, kind string) []string {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return []string{"env", agentKindEnv + "=" + kind, self}
}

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
	if testing.Short() { // run only the cases with the broadest coverage
		some := []string{"calls-credit", "checkpoints", "connection-lost", "job", "log", "newer-fence", "results-are-kept", "sigterm"}
		cases = slices.DeleteFunc(cases, func(c Case) bool { return !slices.Contains(some, c.Name) })
	}
	msgpackCases := slices.DeleteFunc(slices.Clone(cases), func(c Case) bool {
		return c.Name != "messagepack" && c.Name != "log" && (!testenv.IsLongRun() || !strings.HasPrefix(c.Name, "hostile-"))
	})
	requireAllPass(t, "json", cases)
	requireAllPass(t, "msgpack", msgpackCases)
}

func requireAllPass(t *testing.T, kind string, cases []Case) {
	t.Helper()
	if err := Run(t.Context(), Config{AgentCommand: agentCommand(t, kind), MaxParallelCases: 16, OnResult: func(r Result) { requirePass(t, r) }}, cases); err != nil {
		t.Error(err)
	}
}

func requirePass(t *testing.T, r Result) {
	t.Helper()
	if r.SkipReason != "" && r.Case != "messagepack" {
		t.Errorf("%s was skipped: %s", r.Case, r.SkipReason)
	}
	if !r.Passed {
		t.Errorf("%s: %s: %v\n%s\n%s", r.Case, r.Rule, r.Violation, strings.Join(r.Transcript, "\n"), r.AgentOutputTail)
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
