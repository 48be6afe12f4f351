package server

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// TestRestoredAttemptIsNotClaimedInAnotherCluster runs a job with the same ID, fencing token and
// agent ID in two clusters, and restores the first cluster's backup into the second cluster. The
// restore must require AllowIDReuse, and the agent's attempt must not be mistaken for the restored
// attempt.
func TestRestoredAttemptIsNotClaimedInAnotherCluster(t *testing.T) {
	t.Parallel()
	c, dir := newTestCluster(t), t.TempDir()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	waitFor := func(n *testNode, id job.ID, what string, done func(*job.Job) bool) (j *job.Job) {
		t.Helper()
		c.eventually(what, func() (bool, string) {
			var err error
			j, err = n.client.Get(timeoutContext(t), id)
			return err == nil && done(j), fmt.Sprint(j, err)
		})
		return j
	}
	runInNewCluster := func(releaseFile string) (*testNode, *childProcess, *job.Job) {
		t.Helper()
		n := c.addNodes(1)[0]
		n.spawn(bootstrapExpectEnvFor(1), leaseEnv+"=15s") // a stall must not expire the job's only attempt
		waitForNodesReady(t, n)
		agent := startChild(t, "agent", httpAddrEnv+"="+n.httpAddr, agentIDEnv+"=a")
		n.waitForResponse("/v1/agents", `"id":"a"`)
		j, err := n.client.Submit(timeoutContext(t), api.Submission{Type: "hold", MaxAttempts: 1, Payload: holdPayload{ReleaseFile: releaseFile}})
		must(j, err)
		return n, agent, waitFor(n, j.ID, "the job runs", func(j *job.Job) bool { return j.State == job.Running })
	}

	backup, release := filepath.Join(dir, "backup.db"), filepath.Join(dir, "release")
	var second *testNode
	var agent *childProcess
	var original, other *job.Job
	// Background writes can shift the tokens, so repeat the setup until they are equal.
	for try := 0; other == nil || other.ID != original.ID || other.Fence != original.Fence; try++ {
		if try == 5 {
			t.Fatalf("job %d with token %d does not collide with job %d with token %d", other.ID, other.Fence, original.ID, original.Fence)
		}
		var first *testNode
		first, _, original = runInNewCluster(filepath.Join(dir, "never"))
		must(first.client.Backup(timeoutContext(t), backup, nil))
		first.Kill()
		second, agent, other = runInNewCluster(release)
	}

	_, err := second.client.Restore(timeoutContext(t), backup, client.RestoreOptions{})
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != "backup_unrelated" || !strings.Contains(e.Error(), "--allow-id-reuse") || !strings.Contains(e.Error(), rebuildStepsPattern) {
		t.Fatalf("Restore() = %v, want backup_unrelated, the rebuild steps and the name of the override", err)
	}
	if j, err := second.client.Get(timeoutContext(t), other.ID); err != nil || j.State != job.Running || !strings.Contains(string(j.Payload), release) {
		t.Fatalf("after the rejected restore: got %+v, %v; want the cluster's own job", j, err)
	}
	must(second.client.Restore(timeoutContext(t), backup, client.RestoreOptions{AllowIDReuse: true}))
	must(nil, os.WriteFile(release, nil, 0o600))
	j := waitFor(second, original.ID, "the restored attempt ends", func(j *job.Job) bool { return j.State != job.Running })
	if j.State != job.Failed || j.Error == nil || j.Error.Kind != "lost" {
		t.Errorf("the restored job is %s with result %s and error %v, want a lost attempt", j.State, j.Result, j.Error)
	}
	if log := agent.stderr.String(); strings.Contains(log, "another process is using") {
		t.Errorf("the only agent reported a duplicate ID:\n%s", log)
	}
}
