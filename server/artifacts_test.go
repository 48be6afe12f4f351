package server

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/agent/builtin"
)

func TestExecPassesFilesAsArtifacts(t *testing.T) {
	cache := t.TempDir()
	t.Setenv("XDG_CACHE_HOME", cache)
	t.Setenv("HOME", cache) // macOS ignores XDG_CACHE_HOME
	ctx, node := timeoutContext(t), newTestCluster(t).startAndBootstrap(1)[0]
	c := newClient(t, "http://"+node.httpAddr)
	runAgent(t, c, "http://"+node.httpAddr, "a1", func(a *agent.Agent) { builtin.RegisterExec(a, builtin.ExecConfig{}) })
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
			if err := c.DeleteArtifact(ctx, digest); err != nil {
				t.Fatal(err)
			}
		}
	}
}
