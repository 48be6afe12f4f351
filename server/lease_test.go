package server

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// overlapDetectorScript is a shell script that detects concurrent attempts of a job. Each attempt
// writes its process ID to a file in the directory $1. If the process of another attempt is still
// running, the script creates the file $1/overlap. The script exits when $1/end appears.
const overlapDetectorScript = `
echo $$ >"$1/attempt-$ORRERY_FENCE.new" && mv "$1/attempt-$ORRERY_FENCE.new" "$1/attempt-$ORRERY_FENCE"
for f in "$1"/attempt-*; do
	p=$(cat "$f")
	[ "$p" != $$ ] && kill -0 "$p" 2>/dev/null && : >"$1/overlap"
done
while [ ! -e "$1/end" ]; do sleep 0.05; done`

// TestGrantedLeaseSurvivesShorterSettingAndRestart checks that shortening the lease setting does
// not shorten a lease that was already granted. An agent that has not received the new setting
// still relies on its old lease. The nodes must honor that lease even after all of them have
// restarted.
func TestGrantedLeaseSurvivesShorterSettingAndRestart(t *testing.T) {
	t.Parallel()
	ctx := timeoutContext(t)
	c := newTestCluster(t)
	list := c.addNodes(3)
	for _, node := range list {
		node.spawn(joinEnvFor(list...), bootstrapExpectEnvFor(3), leaseEnv+"=7s")
	}
	waitForNodesReady(t, list...)
	c.waitForAgreement(3, list...)

	dir := t.TempDir()
	attemptsStarted := func(n int) func() (bool, string) {
		return func() (bool, string) {
			files, err := filepath.Glob(filepath.Join(dir, "attempt-*[0-9]"))
			if err != nil {
				t.Fatal(err)
			}
			return len(files) == n, ""
		}
	}
	first := startChild(t, "worker", httpAddrEnv+"="+list[0].httpAddr, agentIDEnv+"=first")
	j, err := list[0].client.Submit(ctx, api.Submission{
		Type: "exec", Payload: map[string]any{"argv": []string{"sh", "-c", overlapDetectorScript, "sh", dir}},
	})
	if err != nil {
		t.Fatal(err)
	}
	c.eventually("the program is running", attemptsStarted(1))
	first.signal(sigstop)
	if err := setLease(ctx, client.Config{Addr: "http://" + list[1].httpAddr}, testLease); err != nil {
		t.Fatal(err)
	}
	for _, node := range list {
		node.Kill()
	}
	for _, node := range list {
		node.spawn()
	}
	startChild(t, "worker", httpAddrEnv+"="+list[1].httpAddr, agentIDEnv+"=second")
	c.eventually("the program has exited because its agent's lease expired", func() (bool, string) {
		files, err := filepath.Glob(filepath.Join(dir, "attempt-*[0-9]"))
		if err != nil || len(files) != 1 {
			return true, "" // stop waiting; the checks below report the failure
		}
		pid, err := os.ReadFile(files[0])
		if err != nil {
			t.Fatal(err)
		}
		return exec.CommandContext(ctx, "sh", "-c", "kill -0 "+strings.TrimSpace(string(pid))).Run() != nil, ""
	})
	first.signal(sigcont) // the agent now reports that it no longer has the job
	c.eventually("the second attempt is running", attemptsStarted(2))
	if _, err := os.Stat(filepath.Join(dir, "overlap")); err == nil {
		t.Error("two agents executed the job at the same time")
	}
	writeFile(t, filepath.Join(dir, "end"), "")
	var ended *job.Job
	c.eventually("the job has finished", func() (bool, string) {
		ended, err = list[1].client.Get(ctx, j.ID)
		return err == nil && ended.State.Terminal(), ""
	})
	if ended.State != job.Completed || len(ended.Attempts) < 2 {
		t.Errorf("got state %s on agent %s with attempts %+v, want completed after at least 2 attempts", ended.State, ended.Agent, ended.Attempts)
	}
}
