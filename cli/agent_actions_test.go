package cli

import (
	"strings"
	"testing"
)

func TestDrainFailsForLostAgent(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.stubResponse("POST /v1/agents/drain", 200, `{"agents":["a1","a2"],"changed":2}`)
	f.stubResponse("GET /v1/agents", 200, `{"agents":[{"id":"a1","status":"left"},{"id":"a2","status":"lost","pending_stop":{"action":"drain"}}]}`)
	code, out, errs := f.runCLI("agent", "drain", "--selector", "group=web", "--wait")
	if code != 1 || strings.Contains(out, "are drained") || !strings.Contains(errs, "a2 (lost") {
		t.Errorf("got exit code %d, %q, %q", code, out, errs)
	}
}

func TestDrainFailsIfCancelled(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.stubResponse("POST /v1/agents/drain", 200, `{"agents":["a1"],"changed":1}`)
	f.stubResponse("GET /v1/agents", 200, `{"agents":[{"id":"a1","status":"ready"}]}`)
	if code, out, errs := f.runCLI("agent", "drain", "--selector", "group=web", "--wait"); code != 1 || !strings.Contains(errs, "a1 (uncordoned") {
		t.Errorf("got exit code %d, %q, %q", code, out, errs)
	}
}

func TestRestartNamesOfflineAgents(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.stubResponse("POST /v1/agents/restart", 200, `{"agents":["a1","a2"],"changed":2,"offline":["a2"]}`)
	if code, out, errs := f.runCLI("agent", "restart", "--selector", "group=web"); code != 0 || !strings.Contains(errs, "offline: a2") {
		t.Errorf("got exit code %d, %q, %q", code, out, errs)
	}
}

func TestAgentCommandsContinueAfterFailure(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const notFound = `{"status":404,"code":"agent_not_found","detail":"not found"}`
	f.stubResponse("POST /v1/agents/typo/cordon", 404, notFound)
	f.stubResponse("DELETE /v1/agents/typo", 404, notFound)
	f.stubResponse("POST /v1/agents/b3/cordon", 200, `{"id":"b3"}`)
	f.stubResponse("DELETE /v1/agents/b3", 204, "")
	for _, verb := range []string{"cordon", "rm"} {
		if code, out, errs := f.runCLI("agent", verb, "typo", "b3"); code != 1 || !strings.Contains(out, "agent b3") || !strings.Contains(errs, "typo") {
			t.Errorf("%s: got exit code %d, %q, %q", verb, code, out, errs)
		}
	}
}

func TestBulkAgentCommandFailsIfNoAgentMatches(t *testing.T) {
	f := newFixture(t)
	f.stubResponse("POST /v1/agents/drain", 200, `{"agents":[],"changed":0}`)
	for flag, want := range map[string]int{"--wait": 1, "--json": 1, "--dry-run": 0} {
		if code, out, errs := f.runCLI("agent", "drain", "--selector", "group=wbe", flag); code != want || !strings.Contains(out+errs, "no agents match") {
			t.Errorf("%s: got the exit code %d, %q and %q, want %d", flag, code, out, errs, want)
		}
	}
}
