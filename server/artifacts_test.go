package server

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/agent/builtin"
)

// The node that receives an upload deletes it after a failure. If that node crashes, the leader
// must delete the upload and release its share of the quota.
func TestUploadIsDeletedAfterCrash(t *testing.T) {
	testenv.RequireLong(t, "waits for an upload to expire")
	t.Parallel()
	c := newTestCluster(t)
	nodes := c.startAndBootstrap(3)
	receiver := c.waitForLeader(nodes...)
	survivor := nodes[(slices.Index(nodes, receiver)+1)%len(nodes)]
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", receiver.httpAddr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	const size = 32 << 20 // more than the socket buffers hold, so that some chunks are committed
	if _, err := fmt.Fprintf(conn, "PUT /v1/artifacts/sha256:%064d HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", 0, size, make([]byte, size-1)); err != nil {
		t.Fatal(err)
	}
	receiver.Kill()
	waitForUsage := func(bytes int64) {
		c.eventually(fmt.Sprint(bytes, " used bytes"), func() (bool, string) {
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+survivor.httpAddr+"/v1/artifacts?consistency=linearizable", nil)
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				return false, err.Error()
			}
			defer resp.Body.Close()
			var list api.ArtifactList
			err = json.NewDecoder(resp.Body).Decode(&list)
			return resp.StatusCode == http.StatusOK && list.UsedBytes == bytes && len(list.Artifacts) == 0, fmt.Sprint(resp.Status, list, err)
		})
	}
	waitForUsage(size)
	receiver.spawn(joinEnvFor(nodes...))
	time.Sleep(3 * time.Minute) // the idle timeout of an upload
	waitForUsage(0)
	if v, err := survivor.client.Verify(timeoutContext(t)); err != nil || !v.Equal {
		t.Errorf("got %+v, %v", v, err)
	}
}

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
