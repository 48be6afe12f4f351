package compat

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/processtest"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// agentProcessID is the ID of the agent process, and the name of its queue.
const agentProcessID = "machine"

// agentProcess is an `orrery agent start` process that runs commands. Unlike an agent inside the
// test, it can be of another version.
type agentProcess struct {
	t       *testing.T
	client  *client.Client
	dir     string // the working directory of the commands
	path    string // a symbolic link to the installed program
	process *processtest.Process

	completedJobs atomic.Int64
}

func startAgentProcess(t *testing.T, program string, urls []string, log io.Writer) *agentProcess {
	a := &agentProcess{
		t:      t,
		client: newClient(t, urls...),
		dir:    t.TempDir(),
		path:   filepath.Join(t.TempDir(), "orrery"),
	}
	check(t, os.Symlink(program, a.path))

	args := []string{
		"agent", "start", "--exec",
		"--addr", strings.Join(urls, ","),
		"--id", agentProcessID,
		"--queues", agentProcessID,
		"--slots", "4",
		"--log-level", "warn",
	}
	a.process = startProcess(t, a.path, args, log)
	return a
}

// submitScript enqueues a shell script. The script can run only once, because it first creates a
// directory with the given name.
func (a *agentProcess) submitScript(ctx context.Context, name, script string) (job.ID, error) {
	submitted, err := a.client.Submit(ctx, api.Submission{
		Type:    "exec",
		Queue:   agentProcessID,
		Timeout: time.Hour,
		Payload: map[string]any{
			"argv": []string{"sh", "-ec", fmt.Sprintf("mkdir %[1]s; %[2]s; printf %[1]s", name, script)},
			"dir":  a.dir,
		},
		MaxAttempts: 2, // with one attempt, a dispatch that is lost in transit fails the job
	})
	if err != nil {
		return 0, err
	}
	return submitted.ID, nil
}

// waitForScript returns an error unless the script completes, and prints its name.
func (a *agentProcess) waitForScript(ctx context.Context, name string, id job.ID) error {
	j, err := a.client.Wait(ctx, id)
	if err != nil {
		return err
	}
	if j.State != job.Completed || !strings.Contains(string(j.Result), `"stdout":`+strconv.Quote(name)) {
		return fmt.Errorf("job %d is %s with the result %s and the error %+v, want the output %q", id, j.State, j.Result, j.Error, name)
	}
	return nil
}

// startLoad runs one short job after another.
func (a *agentProcess) startLoad() (stop func()) {
	ctx, cancel := context.WithCancel(a.t.Context())
	var submitter sync.WaitGroup
	submitter.Go(func() {
		for {
			name := fmt.Sprintf("short-%d", a.completedJobs.Load())
			id, err := a.submitScript(ctx, name, "sleep 0.05")
			if err == nil {
				err = a.waitForScript(ctx, name, id)
			}

			switch {
			case ctx.Err() != nil:
				return
			case err != nil:
				a.t.Errorf("a job of the agent process failed: %v", err)
				return
			}
			a.completedJobs.Add(1)
		}
	})

	return func() {
		cancel()
		submitter.Wait()
		a.t.Logf("the agent process completed %d jobs", a.completedJobs.Load())
	}
}

// startLongJob starts a job that runs until finish is called, and must then complete.
func (a *agentProcess) startLongJob() (finish func()) {
	const name = "long"
	t := a.t
	id, err := a.submitScript(t.Context(), name, "until test -e finish; do sleep 0.2; done")
	check(t, err)
	a.waitFor("the long job to start", func() bool {
		_, err := os.Stat(filepath.Join(a.dir, name))
		return err == nil
	})

	return func() {
		writeFile(t, filepath.Join(a.dir, "finish"), nil)
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		check(t, a.waitForScript(ctx, name, id))
	}
}

// waitForProgress waits for two jobs, because the first may have been dispatched earlier.
func (a *agentProcess) waitForProgress() {
	target := a.completedJobs.Load() + 2
	a.waitFor("the agent process to complete more jobs", func() bool { return a.completedJobs.Load() >= target })
}

// checkCall calls the agent through the node at url.
func (a *agentProcess) checkCall(url string) {
	opts := client.CallOptions{Agent: agentProcessID, Offline: "wait"}
	reply, err := client.Invoke[string](a.t.Context(), newClient(a.t, url), "echo", url, opts)
	if err != nil || reply != url {
		a.t.Fatalf("a call to the agent process returned %q and the error %v, want %q", reply, err, url)
	}
}

// requestUpgrade installs the program, and does what `orrery agent restart` does.
func (a *agentProcess) requestUpgrade(program string) {
	check(a.t, os.Remove(a.path))
	check(a.t, os.Symlink(program, a.path))

	_, err := a.client.Agents.Stop(a.t.Context(), agentProcessID, job.StopRestart, api.AgentStopRequest{})
	check(a.t, err)
}

// version returns the version that the agent reported when it last connected.
func (a *agentProcess) version() string {
	info, err := a.client.Agents.Get(a.t.Context(), agentProcessID)
	check(a.t, err)
	return info.Version
}

// waitFor fails the test if the agent exits first. A restart keeps the process.
func (a *agentProcess) waitFor(what string, done func() bool) {
	a.t.Helper()
	waitFor(a.t, what, func() bool {
		if !a.process.Alive() {
			a.t.Fatalf("the agent process exited: %v", a.process.ExitErr)
		}
		return done()
	})
}
