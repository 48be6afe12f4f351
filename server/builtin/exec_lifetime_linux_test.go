package builtin

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// agentProcess is an agent in a separate process, which a test can kill or suspend.
type agentProcess struct {
	*fakeNode
	cmd *exec.Cmd
	// argvMarker appears in the arguments of every process that the agent's programs start.
	argvMarker string
}

// shortLease returns the lease for tests that wait for it to expire.
func shortLease() time.Duration { return testenv.NormalOrLong(1500*time.Millisecond, 5*time.Second) }

// startAgentProcess starts an agent. Because of the safety margin, the agent treats its lease as
// expired after half of the given time.
func startAgentProcess(t *testing.T, lease time.Duration, change func(*exec.Cmd)) *agentProcess {
	t.Helper()
	n, url := newFakeNode(t)
	n.mu.Lock()
	n.welcome.LeaseMillis, n.welcome.LeaseMarginMillis, n.welcome.HeartbeatIntervalMillis = lease.Milliseconds(), lease.Milliseconds()/2, lease.Milliseconds()/15
	n.mu.Unlock()
	p := &agentProcess{fakeNode: n, argvMarker: fmt.Sprintf("3600.%09d", rand.IntN(1e9))}
	p.cmd = exec.Command("/proc/self/exe", "play", "agent", url)
	p.cmd.Stderr = os.Stderr
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if change != nil {
		change(p.cmd)
	}
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = p.cmd.Process.Kill()
		_ = p.cmd.Wait()
		for _, pid := range p.livePIDs() {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	})
	<-n.fromAgent // wait for the hello before sending anything
	return p
}

// shellScriptPayload returns an exec payload that runs a shell script. It replaces MARK in the
// script with argvMarker, so "sleep MARK" starts a process that livePIDs can find. The script's own
// text is passed as $0, so that the script can start copies of itself.
func (p *agentProcess) shellScriptPayload(text string) string {
	text = strings.ReplaceAll(text, "MARK", p.argvMarker)
	return fmt.Sprintf(`{"argv":["sh","-c",%q,%q]}`, text, text)
}

// livePIDs returns the running processes whose arguments contain argvMarker.
func (p *agentProcess) livePIDs() (pids []int) {
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, f := range files {
		var pid int
		if _, err := fmt.Sscanf(f, "/proc/%d/", &pid); err != nil {
			continue
		}
		if b, err := os.ReadFile(f); err == nil && strings.Contains(string(b), p.argvMarker) && processAlive(pid) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// waitForProcesses waits until at least count processes that have argvMarker in their arguments are
// running, or may have been killed with the lease. If count is 0,
// it waits until no such process is running.
func (p *agentProcess) waitForProcesses(count int) {
	p.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		n := len(p.livePIDs())
		started := n >= count || p.leaseMayHaveLapsed()
		if count == 0 && n == 0 || count > 0 && started {
			return
		}
		if time.Now().After(deadline) {
			p.t.Fatalf("got %d running processes, want %d", n, count)
		}
	}
}

// runawayScript creates 6 processes that try to survive termination. It ignores SIGTERM and hides
// its children in three ways: in a new session, as a daemon with redirected streams, and with an
// empty environment.
const runawayScript = `trap '' TERM
setsid sh -c 'trap "" TERM; sleep MARK; :' &
setsid sh -c '(setsid sleep MARK </dev/null >/dev/null 2>&1 &)' &
env -i sleep MARK &
exec >&- 2>&-
while :; do sleep MARK; done`

// forkBombScript starts 63 shells, each in a separate session.
const forkBombScript = `trap '' TERM
n=$((${1:-5}-1))
[ $n -lt 0 ] || { setsid sh -c "$0" "$0" $n & setsid sh -c "$0" "$0" $n & }
sleep MARK; :`

func TestExecStopsWithAgentBeforeLeaseExpires(t *testing.T) {
	testenv.RequireProgram(t, "setsid")
	t.Parallel()
	for _, tt := range []struct {
		name, script string
		processes    int
		lease        time.Duration
		end          func(*agentProcess)
	}{
		{"when the agent is killed", runawayScript, 6, time.Hour, func(p *agentProcess) { _ = p.cmd.Process.Kill() }},
		{"when the agent's whole process group is killed", runawayScript, 6, time.Hour, func(p *agentProcess) { _ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL) }},
		{"when the agent is stopped", runawayScript, 6, shortLease(), func(p *agentProcess) { _ = p.cmd.Process.Signal(syscall.SIGSTOP) }},
		{"when the agent's whole process group is stopped", runawayScript, 6, shortLease(), func(p *agentProcess) { _ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGSTOP) }},
		{"when the cluster stops responding", runawayScript, 6, shortLease(), func(p *agentProcess) { p.stopHeartbeatAcks() }},
		{"when the job is cancelled and the cluster stops responding", runawayScript, 6, shortLease(), func(p *agentProcess) {
			p.sendCancel(1)
			p.stopHeartbeatAcks()
		}},
		{"when the job is cancelled and then revoked", runawayScript, 6, time.Hour, func(p *agentProcess) {
			p.sendCancel(1)
			p.toAgent <- wire.Message{Cancel: &wire.Cancel{Job: 1, Fence: 5, Revoked: true}}
		}},
		{"when the agent is killed with many processes running", forkBombScript, 63, time.Hour, func(p *agentProcess) { _ = p.cmd.Process.Kill() }},
		{"when the agent is killed while processes are forking", forkBombScript, 20, time.Hour, func(p *agentProcess) { _ = p.cmd.Process.Kill() }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			p := startAgentProcess(t, tt.lease, nil)
			p.dispatchJob("exec", p.shellScriptPayload(tt.script))
			p.waitForProcesses(tt.processes)
			tt.end(p)
			p.waitForProcesses(0)
			// The grace period is an hour, so it did not end the processes. The exact time is
			// meaningful only on a machine that does not stall.
			if late := time.Since(p.leaseExpiry()); late > 0 && testenv.IsLongRun() {
				t.Errorf("the last process exited %s after the lease expired", late)
			}
		})
	}
}

func TestExecCannotReadAgentSecrets(t *testing.T) {
	t.Parallel()
	const secret = "orr_not_for_programs"
	inherited, err := os.Create(filepath.Join(t.TempDir(), secret))
	if err != nil {
		t.Fatal(err)
	}
	defer inherited.Close()
	run := func(t *testing.T, user *syscall.Credential, script string) decodedExecResult {
		p := startAgentProcess(t, time.Hour, func(cmd *exec.Cmd) {
			cmd.Env = append(os.Environ(), "ORRERY_TOKEN="+secret)
			cmd.ExtraFiles = []*os.File{inherited, inherited, inherited}
			cmd.SysProcAttr.Credential = user
			cmd.Dir = "/"
		})
		return execResultOf(t, p.runJob("exec", strings.Replace(p.shellScriptPayload(script), "{", fmt.Sprintf(`{"env":{"AGENT":"%d"},`, p.cmd.Process.Pid), 1)))
	}
	users := map[string]*syscall.Credential{"as the test's user": nil}
	if os.Geteuid() == 0 {
		users["as another user"] = &syscall.Credential{Uid: 65534, Gid: 65534}
	}
	for name, user := range users {
		t.Run(name, func(t *testing.T) {
			out := run(t, user, `env
ls -l /proc/self/fd
for p in self $PPID $AGENT; do
	tr '\0' '\n' </proc/$p/environ
	tr '\0' ' ' </proc/$p/cmdline
done; :`)
			if strings.Contains(out.Stdout, secret) || !strings.Contains(out.Stdout, "ORRERY_JOB_ID=1") || !strings.Contains(out.Stdout, "orrery-exec") {
				t.Errorf("the program can see the token, or its output is incomplete:\n%s\n%s", out.Stdout, out.Stderr)
			}
			if user == nil && os.Geteuid() == 0 {
				return // skip the permission checks below, because root can inspect any process
			}
			out = run(t, user, `for p in $PPID $AGENT; do head -c1 /proc/$p/environ; ls /proc/$p/fd/; head -c1 /proc/$p/mem; done; :`)
			if out.Stdout != "" || strings.Count(out.Stderr, "ermission denied") != 6 {
				t.Errorf("want 6 permission errors and no stdout, got %q\n%s", out.Stdout, out.Stderr)
			}
		})
	}
}

func TestExecAfterAStopReportsNothing(t *testing.T) {
	t.Parallel()
	p := startAgentProcess(t, shortLease(), nil)
	p.dispatchJob("exec", p.shellScriptPayload("sleep MARK"), func(d *wire.Dispatch) { d.DispatchSeq = 1 })
	p.waitForProcesses(1)
	stalled := len(p.livePIDs()) == 0 // the lease lapsed before the test could stop the agent
	_ = p.cmd.Process.Signal(syscall.SIGSTOP)
	p.waitForProcesses(0)
	_ = p.cmd.Process.Signal(syscall.SIGCONT)
	// The lease expired while the agent was suspended, so the program was killed. The agent must
	// not report a result for that job, even if it renews its lease before it notices the kill. To
	// check this, wait for a heartbeat that follows the dispatch and no longer lists the job.
	for m := range p.fromAgent {
		if m.Result != nil {
			t.Fatalf("result %+v, %+v", m.Result, m.Result.Error)
		}
		hb := m.Heartbeat
		dropped := hb != nil && hb.HighestDispatchSeq > 0 && len(hb.AssignedAttempts)+len(hb.UnackedResults) == 0
		if dropped || stalled {
			return
		}
	}
}

// supervisorKillingScripts holds shell scripts that kill their own supervisor. Some of them also
// start processes that detach from the program.
var supervisorKillingScripts = map[string]string{
	"immediately":              `kill -9 $PPID; sleep MARK; :`,
	"after detaching children": strings.Replace(runawayScript, "exec >&-", "kill -9 $PPID\nexec >&-", 1),
	"with many children":       `[ -n "$1" ] || kill -9 $PPID` + "\n" + forkBombScript,
}

func TestExecEndsWhenItsSupervisorIsKilled(t *testing.T) {
	testenv.RequireProgram(t, "setsid")
	t.Parallel()
	for name, script := range supervisorKillingScripts {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := startAgentProcess(t, time.Hour, nil)
			if o := p.runJob("exec", p.shellScriptPayload(script)); o.Error == nil || o.Error.Kind != "supervisor_killed" || strings.Contains(o.Error.Message, "may still be running") {
				t.Errorf("got %+v", o.Error)
			}
			if left := p.livePIDs(); len(left) > 0 {
				t.Errorf("%d processes are still running", len(left))
			}
			if out := execResultOf(t, p.runJob("exec", `{"argv":["echo","again"]}`)); out.Stdout != "again\n" {
				t.Errorf("unexpected result of the next job: %+v", out)
			}
		})
	}
}

func TestExecWaitsForPreviousAgentProcesses(t *testing.T) {
	testenv.RequireProgram(t, "setsid")
	t.Parallel()
	p := startAgentProcess(t, time.Hour, nil)
	p.dispatchJob("exec", p.shellScriptPayload(forkBombScript))
	p.waitForProcesses(20)
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()
	again := exec.Command("/proc/self/exe", p.cmd.Args[1:]...)
	again.Stderr = os.Stderr
	if err := again.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = again.Process.Kill()
		_ = again.Wait()
	}()
	for m := range p.fromAgent {
		if m.Hello != nil {
			break
		}
	}
	if left := p.livePIDs(); len(left) > 0 {
		t.Errorf("the new agent connected while %d processes of the previous agent were still running", len(left))
	}
}

func TestKeptBackgroundWorkOutlivesLaterJobsAndTheAgent(t *testing.T) {
	t.Parallel()
	p := startAgentProcess(t, time.Hour, nil)
	dir := t.TempDir()
	script := "(until [ -e go ]; do sleep 0.05; done; seq 100000 && seq 100000 >&2 && touch done) & echo started"
	// The timeout ends the wait for output, which would otherwise last as long as this agent's grace period.
	o := p.runJob("exec", fmt.Sprintf(`{"argv":["sh","-c",%q,%q],"dir":%q,"timeout":"8s"}`, script, p.argvMarker, dir))
	if o.Outcome != "completed" || !strings.Contains(o.Warning, lateOutputWarning) {
		t.Fatalf("got %+v, want a completion with a warning about later output", o)
	}
	if o := p.runJob("exec", p.shellScriptPayload("sleep MARK >&- 2>&- & exit 1")); o.Outcome != "failed" || o.Warning == "" {
		t.Errorf("with a nonzero exit code, got %+v, want a failure with a warning", o)
	}
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()
	if err := os.WriteFile(filepath.Join(dir, "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	p.waitForProcesses(0)
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		_, err := os.Stat(filepath.Join(dir, "done"))
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the background work did not finish: %v", err)
		}
	}
}

func TestTimeoutKillsKeptBackgroundWork(t *testing.T) {
	t.Parallel()
	p := startAgentProcess(t, time.Hour, nil)
	script := "trap 'exit 0' TERM; (trap '' TERM; sleep $0) >&- 2>&- & wait"
	o := p.runJob("exec", fmt.Sprintf(`{"argv":["sh","-c",%q,%q],"timeout":"300ms","keep_background":true}`, script, p.argvMarker))
	if alive := p.livePIDs(); o.Error == nil || o.Error.Kind != "timeout" || len(alive) > 0 {
		t.Errorf("got %+v and the processes %v, want a timeout and none", o.Error, alive)
	}
}

func TestInterruptionKillsKeptBackgroundWork(t *testing.T) {
	testenv.RequireProgram(t, "setsid")
	t.Parallel()
	for _, tt := range []struct {
		name  string
		lease time.Duration
		end   func(*agentProcess)
	}{
		{"cancellation", time.Hour, func(p *agentProcess) { p.sendCancel(1) }},
		{"lost lease", shortLease(), func(p *agentProcess) { p.stopHeartbeatAcks() }},
		{"frozen agent", shortLease(), func(p *agentProcess) { _ = p.cmd.Process.Signal(syscall.SIGSTOP) }},
		{"killed agent", time.Hour, func(p *agentProcess) { _ = p.cmd.Process.Kill() }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			p := startAgentProcess(t, tt.lease, nil)
			// The script turns SIGTERM into a normal exit, and its children never receive the signal.
			script := `trap 'exit 0' TERM; setsid sh -c "sleep $0; :" >&- 2>&- & wait`
			p.dispatchJob("exec", fmt.Sprintf(`{"argv":["sh","-c",%q,%q],"keep_background":true}`, script, p.argvMarker))
			p.waitForProcesses(3)
			tt.end(p)
			p.waitForProcesses(0)
		})
	}
}
