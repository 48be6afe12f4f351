package server

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// TestRebuildWithClientsAndAgentRunning rebuilds a cluster from a backup while an agent runs a job
// and two clients wait. One client waits for that job, and the other for a job that is not in the
// backup.
func TestRebuildWithClientsAndAgentRunning(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			t.Parallel()
			in := newIncident(t, size)
			first, dir := in.nodes[0], t.TempDir()
			release, backup := filepath.Join(dir, "release"), filepath.Join(dir, "backup.db")
			startChild(t, "agent", httpAddrEnv+"="+first.httpAddr, agentIDEnv+"=a")
			// The lease is long enough for the attempt to outlast the rebuild.
			held, err := first.client.Submit(timeoutContext(t), api.Submission{
				Type: "hold", MaxAttempts: 1, Lease: 2 * time.Minute, Payload: holdPayload{ReleaseFile: release},
			})
			in.must(err)
			first.waitForResponse(fmt.Sprint("/v1/jobs/", held.ID), `"state":"running"`)
			_, err = first.client.Backup(timeoutContext(t), backup, nil)
			in.must(err)
			lost, err := first.client.Submit(timeoutContext(t), api.Submission{Type: "lost"})
			in.must(err)
			heldResult, lostResult := waitInBackground(t, first.client, held.ID), waitInBackground(t, first.client, lost.ID)

			for _, n := range in.nodes {
				n.Kill()
			}
			in.rebuild(backup)

			if size > 1 {
				first.testCluster.waitForAgreement(size, in.nodes...)
			}
			next, err := first.client.Submit(timeoutContext(t), api.Submission{Type: "next"})
			if err != nil || next.ID <= lost.ID {
				t.Fatalf("got %+v, %v; want an ID above %d", next, err, lost.ID)
			}
			if r := <-lostResult; !errors.Is(r.err, job.ErrJobNotFound) {
				t.Errorf("waiting for the lost job returned %+v, %v; want ErrJobNotFound", r.job, r.err)
			}
			writeFile(t, release, "")
			if r := <-heldResult; r.err != nil || r.job.State != job.Completed {
				t.Errorf("waiting for the running job returned %+v, %v; want its only attempt to complete", r.job, r.err)
			}
			in.checkRecovered()

			// The backup's cluster is a former cluster, and remains one after a restore.
			for range 2 {
				in.must(in.restoreBackupFile(backup))
			}
		})
	}
}

type waitResult struct {
	job *job.Job
	err error
}

func waitInBackground(t *testing.T, c *client.Client, id job.ID) <-chan waitResult {
	t.Helper()
	ctx, result := timeoutContext(t), make(chan waitResult, 1)
	go func() {
		j, err := c.Wait(ctx, id)
		result <- waitResult{j, err}
	}()
	return result
}
