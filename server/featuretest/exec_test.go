package featuretest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/builtin"
)

// The tests in this file cannot run in virtual time, because their agents start programs.

// startRealNode runs a node on a real port until the test ends.
func startRealNode(t *testing.T, cfg server.Config) *server.Server {
	t.Helper()
	cfg.Data, cfg.HTTP = t.TempDir(), "127.0.0.1:0"
	s := succeeds(server.New(cfg))(t)
	runUntilCleanup(t, s.Run)
	receive(t, s.Ready())
	return s
}

func startRealAgent(t *testing.T, url string, register func(*agent.Agent)) {
	t.Helper()
	a := succeeds(agent.New(agent.Config{Addrs: []string{url}, Log: slog.New(slog.DiscardHandler)}))(t)
	register(a)
	runUntilCleanup(t, a.Run)
}

func runUntilCleanup(t *testing.T, run func(context.Context) error) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	ended := make(chan error, 1)
	go func() { ended <- run(ctx) }()
	t.Cleanup(func() {
		cancel()
		mustSucceed(t, receive(t, ended))
	})
}

// startExecAgent starts a node and an agent with the exec and http handlers.
func startExecAgent(t *testing.T, cfg builtin.ExecConfig) *client.Client {
	t.Helper()
	s := startRealNode(t, server.Config{SecretsKeyFile: tempFile(t, secret.GenerateKey())})
	c := succeeds(client.New(client.Config{Addr: s.URL()}))(t)
	changeSetting(t, c, "lease", "2m")
	startRealAgent(t, s.URL(), func(a *agent.Agent) {
		builtin.RegisterExec(a, cfg)
		mustSucceed(t, builtin.RegisterHTTP(a, builtin.HTTPConfig{Allow: []string{"127.0.0.1"}}))
	})
	return c
}

func TestExecPassesFilesAsArtifacts(t *testing.T) {
	cache := t.TempDir()
	t.Setenv("XDG_CACHE_HOME", cache)
	t.Setenv("HOME", cache) // macOS ignores XDG_CACHE_HOME
	ctx, c := t.Context(), startExecAgent(t, builtin.ExecConfig{})
	run := func(payload string) (result struct {
		Stdout    string
		Artifacts map[string]string
	},
	) {
		t.Helper()
		j, err := c.Submit(ctx, api.Submission{Type: "exec", Payload: job.JSON(payload)})
		if err == nil {
			j, err = c.Wait(ctx, j.ID)
		}
		if err != nil || json.Unmarshal(j.Result, &result) != nil {
			t.Fatalf("%+v, %v", j, err)
		}
		return result
	}
	digest := run(`{"argv":["sh","-c","echo hello > out"],"artifacts":["out"]}`).Artifacts["out"]
	for i := range 3 {
		got := run(`{"argv":["sh","-c","cat in/x; echo changed > in/x"],"inputs":{"in/x":"` + digest + `"}}`).Stdout
		if strings.TrimSpace(got) != "hello" {
			t.Errorf("job %d read %q", i, got)
		}
		if i == 0 { // the second job must replace a damaged cache file
			run(`{"argv":["find","` + cache + `","-type","f","-exec","cp","/dev/null","{}",";"]}`)
		}
		if i == 1 { // the third job must use the cache
			mustSucceed(t, c.Artifacts.Delete(ctx, digest))
		}
	}

	const build = `mkdir -p dist/bin; : >dist/.empty; echo 'echo ran' >dist/bin/app; ln -s bin/app dist/link; echo z >a-1.zip; : >other`
	files := run(fmt.Sprintf(`{"argv":["sh","-c",%q],"artifacts":["./dist/","*.zip","dist/bin/*"]}`, build)).Artifacts
	got := run(fmt.Sprintf(`{"argv":["sh","-c","dist/link; find . -type f | LC_ALL=C sort"],"inputs":%s}`, succeeds(json.Marshal(files))(t))).Stdout
	if want := "ran\n./a-1.zip\n./dist/.empty\n./dist/bin/app\n./dist/link\n"; got != want {
		t.Errorf("got %q from patterns and a directory, want %q", got, want)
	}
}

func TestExecOutputIsMaskedAfterTruncationAndEncoding(t *testing.T) {
	ctx, c := t.Context(), startExecAgent(t, builtin.ExecConfig{MaxOutput: 8000})
	succeeds(c.Secrets.Put(ctx, "K", "ab"+canaryMarker+"'yz"))(t)
	for script, want := range map[string]string{
		`printf '%01009d%s%0100d' 0 $K 0 >&2; exit 1`:  `0***…`,
		`printf '%08000d%s%03988d' 0 $K 0 >&2; exit 1`: `…***0`,
		`printf '%03988d%s%s%03988d' 0 $K $K 0; : >f`:  `0***\n[… 2 bytes omitted …]\n***0`,
		`printf '\377%s\377\377\377\377' $K >f`:        `"result_discarded":true`,
	} {
		payload := job.JSON(fmt.Sprintf(`{"argv":["sh","-c",%q],"outputs":["f"]}`, script))
		j, err := c.SubmitAndWait(ctx, api.Submission{Type: "exec", Secrets: []string{"K"}, MaxAttempts: 1, Payload: payload})
		mustSucceed(t, err)
		text := succeeds(json.Marshal(j))(t)
		for line, err := range c.Jobs.Logs(ctx, j.ID, client.LogOptions{}) {
			text = append(text, succeeds(line, err)(t).Text...)
		}
		if !strings.Contains(string(text), want) || containsCanary(text) {
			t.Errorf("%s: want %q and no canary; got %s", script, want, text)
		}
	}
}

func TestMaskedRawOutputDiscardsTheResult(t *testing.T) {
	ctx, c := t.Context(), startExecAgent(t, builtin.ExecConfig{})
	succeeds(c.Secrets.Put(ctx, "K", canaryMarker))(t)
	for script, want := range map[string]bool{`printf $K`: true, `echo harmless`: false} {
		payload := job.JSON(fmt.Sprintf(`{"argv":["sh","-c",%q],"raw":true}`, script))
		j := succeeds(c.SubmitAndWait(ctx, api.Submission{Type: "exec", Secrets: []string{"K"}, Payload: payload}))(t)
		if strings.Contains(j.Warning, "streamed output") != want || j.ResultDiscarded != want {
			t.Errorf("%s: got the warning %q", script, j.Warning)
		}
	}
}
