package cli

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/sdk/go/client"
)

func TestExecNamesOfflineAgents(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.stubMux.HandleFunc("POST /v1/call/exec", func(w http.ResponseWriter, r *http.Request) {
		status := "skipped"
		if r.URL.Query().Get("offline") != "skip" {
			status = "unreachable"
			_, _ = io.WriteString(w, `{"agent":"a2","reply":{"agent":"a2","outcome":"failed","error":{"kind":"agent_not_connected"}}}`)
		}
		_, _ = io.WriteString(w, `{"end":{"end_reason":"all_replied","agents_called":1,"targets":[{"agent":"a2","status":"`+status+`","reason":"not connected"}]}}`)
	})
	for offline, want := range map[string]struct {
		code int
		text string
	}{"fail": {1, "unreachable (not connected): a2"}, "skip": {0, "skipped (not connected): a2"}} {
		code, _, errs := f.runCLI("exec", "--on", "id=a1|a2", "--offline", offline, "--", "true")
		if code != want.code || !strings.Contains(errs, want.text) {
			t.Errorf("--offline %s: got exit code %d and %q, want %+v", offline, code, errs, want)
		}
	}
}

func TestExecChoosesAgents(t *testing.T) {
	t.Parallel()
	agents := func(second string) string {
		return `{"agents":[{"id":"a","status":"ready","capabilities":[{"type":"exec"}]},{"id":"b",` + second + `}]}`
	}
	const exec = `"capabilities":[{"type":"exec"}],`
	several := agents(exec + `"status":"disconnected"`)

	for name, c := range map[string]struct {
		flags string
		// agents is the list of agents. If it is empty, the user may not list them.
		agents string
		// Either the call has wantQuery, or the command fails with wantError and makes no call.
		wantQuery, wantError string
	}{
		"selector":            {flags: "--selector web", wantQuery: "selector=web&target=all&"},
		"selector and target": {flags: "--selector web --target 2", wantQuery: "selector=web&target=2&"},
		"placement":           {flags: "--selector web --placement pack", wantQuery: "placement=pack&selector=web&"},
		"any agent":           {flags: "--target 1", wantQuery: "target=1&"},
		"several agents":      {agents: several, wantError: "several agents could run it: a"},
		"one agent with exec": {agents: agents(`"capabilities":[{"type":"*"}],"status":"ready"`)},
		"a retired agent":     {agents: agents(exec + `"status":"left","generated_id":true`)},
		"a stopped agent":     {agents: agents(exec + `"status":"left"`), wantError: "several agents"},
		"a lost agent":        {agents: agents(exec + `"status":"lost"`), wantError: "several agents"},
		"hidden agents":       {wantError: "may not list the agents"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.stubResponse("POST /v1/call/exec", 200, `{"end":{}}`)
			if c.agents == "" {
				f.stubResponse("GET /v1/agents", 403, `{"code":"permission_denied"}`)
			} else {
				f.stubResponse("GET /v1/agents", 200, c.agents)
			}

			code, _, errs := f.runCLI(strings.Fields("exec " + c.flags + " -- true")...)
			requests := strings.Join(f.requests(), "\n")
			if c.wantError == "" {
				if code != 0 || !strings.Contains(requests, "POST /v1/call/exec?"+c.wantQuery+"timeout=") {
					t.Errorf("got exit code %d, %q and the requests %q", code, errs, requests)
				}
			} else if code != 2 || !strings.Contains(errs, c.wantError) || strings.Contains(requests, "POST") {
				t.Errorf("got exit code %d, %q and the requests %q", code, errs, requests)
			}
		})
	}
}

func TestFireAndForgetDoesNotClaimSuccess(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.stubResponse("POST /v1/call/exec", 200, `{"agent":"a1","reply":{"agent":"a1","outcome":"completed"}}
{"agent":"a2","reply":{"agent":"a2","outcome":"failed","error":{"kind":"agent_not_connected"}}}
{"end":{"targets":[{"agent":"a1","status":"unknown"},{"agent":"a2","status":"unreachable"}]}}`)
	code, _, errs := f.runCLI("exec", "--all", "--fire-and-forget", "--offline", "wait", "--", "true")
	if code != 1 || !strings.Contains(errs, "was sent to 1 of") || strings.Contains(errs, "--offline wait") {
		t.Errorf("got exit code %d and %q", code, errs)
	}
}

func TestTimedOutCallSuggestsTimeout(t *testing.T) {
	t.Parallel()
	for _, target := range []string{"1", "all"} {
		f := newFixture(t)
		f.stubResponse("POST /v1/call/slow", 200, `{"agent":"a","reply":{"agent":"a","outcome":"timed_out","error":{"kind":"timeout"}}}
{"end":{}}`)
		if code, _, errs := f.runCLI("call", "slow", "--target", target); code != 1 || !strings.Contains(errs, "--timeout") {
			t.Errorf("--target %s: got exit code %d and %q", target, code, errs)
		}
	}
}

func TestCallKeepsLinesWhole(t *testing.T) {
	t.Parallel()
	const parts = `{"agent":"a","line":{"level":"stdout","text":"12","continued":true}}
{"agent":"a","line":{"level":"stderr","text":"warning"}}
{"agent":"a","line":{"level":"stdout","text":"34"}}
{"agent":"a","data_bytes":"NQ=="}
{"agent":"a","data_bytes":"Ngo3"}
{"end":{}}`
	for target, want := range map[string]string{"1": "1234\n56\n7", "all": "a  1234\na  56\na  7\n"} {
		f := newFixture(t)
		f.stubResponse("POST /v1/call/exec", 200, parts)
		if _, out, _ := f.runCLI("call", "exec", "--target", target); out != want {
			t.Errorf("--target %s: got %q, want %q", target, out, want)
		}
	}
}

func TestConflictingCallFlagsAreNamed(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for command, flag := range map[string]string{
		"call echo --on a --target 3":                   "--target",
		"call echo --on a --placement pack":             "--placement",
		"call echo --fire-and-forget --idle-timeout 1s": "--idle-timeout",
		"call echo --timeout -1s":                       "--timeout",
		"exec --on a --target 3 -- true":                "--target",
	} {
		code, _, errs := f.runCLI(strings.Fields(command)...)
		if code != 2 || !strings.Contains(errs, flag) {
			t.Errorf("%s: got exit code %d and %q, want a usage error about %s", command, code, errs, flag)
		}
	}
}

func TestTrustSettingsAreKeptOnlyForHTTPS(t *testing.T) {
	t.Parallel()
	for addr, want := range map[string]bool{"http://a": false, "https://a": true} {
		cfg := withoutUnusedTrust(client.Config{Addrs: []string{addr}, CAFile: "ca.pem", Pins: []string{"pin"}})
		if (cfg.CAFile != "") != want || (cfg.Pins != nil) != want {
			t.Errorf("%s: got the CA file %q and the pins %q", addr, cfg.CAFile, cfg.Pins)
		}
	}
}

func TestUnusedRetryFlagIsRejected(t *testing.T) {
	t.Parallel()
	code, _, errs := newFixture(t).runCLI("job", "submit", "echo", "--retry-backoff", "fixed", "--retry-max", "1m")
	if code != 2 || !strings.Contains(errs, "--retry-max has no effect") {
		t.Errorf("got exit code %d and %q, want a usage error about --retry-max", code, errs)
	}
}
