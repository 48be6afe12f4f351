package builtin

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

const lateOutputWarning = "later output is not captured"

func TestExecWaitsForLateOutput(t *testing.T) {
	t.Parallel()
	for name, script := range map[string]string{
		"parallel children":             `for n in 0 2; do (sleep $n; echo $n) & done`,
		"a daemon with its own streams": `sleep MARK >/dev/null 2>&1 & echo 0; (sleep 2; echo 2) &`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := startAgentProcess(t, time.Hour, nil)
			o := p.runJob("exec", p.shellScriptPayload(script))
			if got := execResultOf(t, o).Stdout; len(got) != len("0\n2\n") || strings.Contains(o.Warning, lateOutputWarning) {
				t.Errorf("got the output %q and the warning %q, want two lines and no warning", got, o.Warning)
			}
		})
	}
}

func TestCallWarnsAboutLateOutput(t *testing.T) {
	t.Parallel()
	n := startAgentWithHandlers(t, func(a *agent.Agent) { RegisterExec(a, ExecConfig{Grace: time.Millisecond}) })
	// The loop ends when the test's directory is removed.
	payload := `{"argv":["sh","-c","echo early; while [ -d $0 ]; do sleep 0.1; done &","` + t.TempDir() + `"]}`
	n.toAgent <- wire.Message{Call: &wire.Call{CallID: 1, Type: "exec", Payload: []byte(payload), InitialCreditBytes: 1 << 20}}
	for m := range n.fromAgent {
		if m.Reply == nil {
			continue
		}
		if got := string(m.Reply.Result); !strings.Contains(got, `"stdout":"early\n"`) || !strings.Contains(got, lateOutputWarning) {
			t.Errorf("got %s, want stdout and a warning", got)
		}
		return
	}
}

func TestWaitForLateOutputEndsEarly(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, outcome string
		timeout       time.Duration
		message       *wire.Message
	}{
		{name: "timeout", outcome: "completed", timeout: 8 * time.Second},
		{name: "drain", outcome: "completed", message: &wire.Message{Drain: &wire.Drain{Reason: "test"}}},
		{name: "cancellation", outcome: "cancelled", message: &wire.Message{Cancel: &wire.Cancel{Job: 1, Fence: 5}}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			p := startAgentProcess(t, time.Hour, nil)
			// The child prints once the script has exited.
			script := `(while kill -0 $$ 2>/dev/null; do sleep 0.05; done; sleep 0.5; echo late; exec sleep MARK) &`
			p.dispatchJob("exec", p.shellScriptPayload(script), func(d *wire.Dispatch) { d.TimeoutMillis = tt.timeout.Milliseconds() })
			pending := tt.message
			o := p.waitForOutcome(func(m wire.Message) {
				if m.Log != nil && pending != nil {
					p.toAgent <- *pending
					pending = nil
				}
			})

			if o.Outcome != tt.outcome || !strings.Contains(o.Warning, lateOutputWarning) {
				t.Errorf("got %+v, want the outcome %s and a warning about later output", o.Result, tt.outcome)
			}
			_ = p.cmd.Process.Signal(syscall.SIGKILL)
			_ = p.cmd.Wait()
			if len(p.livePIDs()) == 0 {
				t.Error("the background process was killed, want it kept")
			}
		})
	}
}
