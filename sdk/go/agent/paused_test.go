//go:build unix

package agent

import (
	"context"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// nodeAddrEnv passes the node's address to the subprocess of TestPausedProcess.
const nodeAddrEnv = "ORRERY_TEST_NODE"

// TestPausedProcess suspends a real agent process for longer than its lease. After it resumes, the
// agent must cancel its running job and start no queued job until the lease is renewed.
func TestPausedProcess(t *testing.T) {
	t.Parallel()
	if addr := os.Getenv(nodeAddrEnv); addr != "" {
		runAgentSubprocess(t, addr)
		return
	}
	n := newFakeWSNode(t, httptest.NewServer)
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestPausedProcess$", "-test.v")
	cmd.Env = append(os.Environ(), nodeAddrEnv+"="+n.URL)
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("agent output:\n%s", out.String())
		}
	})

	short := newWelcome()
	short.LeaseMillis, short.LeaseMarginMillis, short.HeartbeatIntervalMillis = 1500, 300, 300
	c := <-n.acceptedConns
	defer c.closeNow()
	if c.nextMessage().Hello == nil {
		t.Fatal("the first message is not a hello")
	}
	c.send(wire.Message{Welcome: short})
	c.send(dispatchMessage(1, 10, "hold"), dispatchMessage(2, 11, "hold"))
	for started, acked := false, false; !started || !acked; {
		m := c.nextMessage()
		if m.Heartbeat != nil {
			c.send(wire.Message{HeartbeatAck: &wire.HeartbeatAck{HeartbeatSeq: m.Heartbeat.Seq}})
			acked = true
		}
		started = started || m.Log != nil && m.Log.Job == 1
	}

	if err := cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	var status syscall.WaitStatus
	if _, err := syscall.Wait4(cmd.Process.Pid, &status, syscall.WUNTRACED, nil); err != nil || !status.Stopped() {
		t.Fatalf("the process is not stopped: %v, %v", status, err)
	}
	c.send(dispatchMessage(3, 12, "hold"))
	var resumed atomic.Bool
	resume := time.AfterFunc(2*time.Duration(short.LeaseMillis)*time.Millisecond, func() { // let the lease expire
		resumed.Store(true)
		if err := cmd.Process.Signal(syscall.SIGCONT); err != nil {
			t.Error(err)
		}
	})
	defer resume.Stop()

	// Do not acknowledge new heartbeats until the handler has been cancelled.
	notified := false
	for {
		switch m := c.nextMessage(); {
		case m.Log != nil && m.Log.Job == 1:
			if text := m.Log.Lines[0].Text; text != "ended: "+ErrLeaseLost.Error() {
				t.Errorf("the handler logged %q, want ErrLeaseLost as the cause", text)
			}
			notified = true
		case m.Log != nil && (!notified || m.Log.Job == 2):
			t.Fatalf("job %d started unexpectedly", m.Log.Job)
		case m.Log != nil:
			return // job 3 started, as expected: the heartbeat acknowledgement revoked only job 2
		case m.Result != nil:
			t.Fatalf("got result %+v, want none", m.Result)
		case m.Heartbeat != nil && !resumed.Load():
			// A heartbeat from before the pause is too old to renew the lease, but the agent
			// disconnects if it is not acknowledged.
			c.send(wire.Message{HeartbeatAck: &wire.HeartbeatAck{HeartbeatSeq: m.Heartbeat.Seq}})
		case m.Heartbeat != nil && notified:
			c.send(wire.Message{HeartbeatAck: &wire.HeartbeatAck{HeartbeatSeq: m.Heartbeat.Seq, RevokedAttempts: []wire.HeldAttempt{{Job: 2, Fence: 11}}}})
		}
	}
}

// runAgentSubprocess runs the agent until the parent test kills it.
func runAgentSubprocess(t *testing.T, addr string) {
	a, err := New(Config{Addrs: []string{addr}, Slots: 1})
	if err != nil {
		t.Fatal(err)
	}
	Handle(a, "hold", func(ctx context.Context, j *Job[job.JSON]) (int, error) {
		j.Logf("begun")
		<-ctx.Done()
		j.Logf("ended: %v", context.Cause(ctx))
		return 0, ctx.Err()
	})
	if err := a.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
}
