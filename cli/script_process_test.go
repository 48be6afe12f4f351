package cli

import (
	"context"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/rogpeppe/go-internal/testscript"
)

// scriptProcess is a command that a script runs in the background.
type scriptProcess struct {
	outputFile string // path of the file that captures stdout and stderr
	outputRead int    // number of bytes that waitForLine has consumed
	signal     func(syscall.Signal) error
	exited     chan struct{} // closed after exitCode is set
	exitCode   int
}

// scriptVariables returns a copy of the variables that programs and background commands inherit.
func scriptVariables(ts *testscript.TestScript) map[string]string {
	values := map[string]string{}
	for _, name := range []string{
		"PATH", "HOME", "TMPDIR", "XDG_CONFIG_HOME", "GOCOVERDIR", "ORRERY_ADDR", "ORRERY_NAMESPACE", "ORRERY_TOKEN", "ORRERY_TOKEN_FILE",
		"ORRERY_CA_FILE", "ORRERY_CONFIG", "ORRERY_JOIN", "ORRERY_BOOTSTRAP_EXPECT", "ORRERY_CLUSTER_KEY_FILE", "ORRERY_GROUP", "ORRERY_ID",
		"ORRERY_DEV_HTTP",
	} {
		values[name] = ts.Getenv(name)
	}
	return values
}

// startProgram starts a real process in the script's directory.
func startProgram(ts *testscript.TestScript, args []string, stdout, stderr io.Writer) *exec.Cmd {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = ts.MkAbs("."), stdout, stderr
	for name, value := range scriptVariables(ts) {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	ts.Check(cmd.Start())
	return cmd
}

// simulateProcess returns a function that runs a command line in the test process, and one that
// simulates a signal. SIGKILL disconnects the command before it stops, so its peers see a crash.
func simulateProcess(ts *testscript.TestScript, args []string, output io.Writer) (run func() int, send func(syscall.Signal) error) {
	ctx, cancel := context.WithCancelCause(context.Background())
	host, variables := scriptOf(ts).network.Host("127.0.0.1"), scriptVariables(ts)
	env := Env{
		In: strings.NewReader(""), Out: output, Err: output,
		Getenv: func(name string) string { return variables[name] }, HangupHandler: new(SIGHUPHandler),
	}
	var killed atomic.Bool
	run = func() int {
		if code := runOnHost(ctx, host, env, args); !killed.Load() {
			return code
		}
		return -1
	}
	return run, func(sig syscall.Signal) error {
		if sig == syscall.SIGKILL {
			killed.Store(true)
			host.Close()
		}
		if sig != syscall.SIGHUP || !env.HangupHandler.tryReload() {
			cancel(exit.ErrInterrupted)
		}
		return nil
	}
}

func cmdSpawn(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: spawn NAME COMMAND...")
	}
	p := &scriptProcess{outputFile: ts.MkAbs(args[0] + ".out"), exited: make(chan struct{})}
	file, err := os.Create(p.outputFile)
	ts.Check(err)
	var run func() int
	if args[1] == "cli" {
		run, p.signal = simulateProcess(ts, args[2:], file)
	} else {
		cmd := startProgram(ts, args[1:], file, file)
		run = func() int { _ = cmd.Wait(); return cmd.ProcessState.ExitCode() }
		p.signal = func(sig syscall.Signal) error { return cmd.Process.Signal(sig) }
	}
	go func() {
		defer close(p.exited)
		defer file.Close()
		p.exitCode = run()
	}()
	scriptOf(ts).processes[args[0]] = p
	ts.Defer(func() {
		_ = p.signal(syscall.SIGKILL)
		<-p.exited
	})
}

func cmdStartProcess(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 3 {
		ts.Fatalf("usage: start NAME LINE COMMAND...")
	}
	cmdSpawn(ts, false, slices.Concat(args[:1], args[2:]))
	line := processByName(ts, args[0]).waitForLine(ts, args[1])
	for name, pattern := range map[string]string{"ORRERY_ADDR": `ready at ([^,\s]+)`, "CLUSTER": `, cluster port ([^,\s]+)`} {
		if m := regexp.MustCompile(pattern).FindStringSubmatch(line); m != nil {
			ts.Setenv(name, m[1])
		}
	}
}

// waitForLine waits for the next output line that starts with text, and returns it.
func (p *scriptProcess) waitForLine(ts *testscript.TestScript, text string) string {
	for running, deadline := true, time.Now().Add(scriptTimeout); running && time.Now().Before(deadline); {
		select {
		case <-p.exited:
			running = false
		case <-time.After(10 * time.Millisecond):
		}
		unread := ts.ReadFile(p.outputFile)[p.outputRead:]
		for line := range strings.Lines(unread[:strings.LastIndex(unread, "\n")+1]) {
			p.outputRead += len(line)
			if strings.HasPrefix(line, text) {
				return line
			}
		}
	}
	ts.Fatalf("%q was not printed:\n%s", text, ts.ReadFile(p.outputFile))
	return ""
}

func cmdSignalAndWaitForLine(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: signal NAME SIGNAL LINE")
	}
	p, sig := processByName(ts, args[0]), parseSignal(ts, args[1])
	ts.Check(p.signal(sig))
	p.waitForLine(ts, args[2])
}

func processByName(ts *testscript.TestScript, name string) *scriptProcess {
	p := scriptOf(ts).processes[name]
	if p == nil {
		ts.Fatalf("no process named %s was started", name)
	}
	return p
}

func parseSignal(ts *testscript.TestScript, name string) syscall.Signal {
	sig, ok := map[string]syscall.Signal{"INT": syscall.SIGINT, "TERM": syscall.SIGTERM, "HUP": syscall.SIGHUP, "KILL": syscall.SIGKILL}[name]
	if !ok {
		ts.Fatalf("%s is not INT, TERM, HUP or KILL", name)
	}
	return sig
}

func cmdSignalAndWaitForExit(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 || len(args) > 3 {
		ts.Fatalf("usage: halt NAME SIGNAL [CODE]")
	}
	p, sig := processByName(ts, args[0]), parseSignal(ts, args[1])
	want := "0"
	if sig == syscall.SIGKILL {
		want = "-1"
	}
	if len(args) == 3 {
		want = args[2]
	}
	ts.Check(p.signal(sig))
	cmdWaitForExit(ts, false, []string{args[0], want})
}

func cmdWaitForExit(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: ends NAME CODE")
	}
	p := processByName(ts, args[0])
	select {
	case <-p.exited:
	case <-time.After(scriptTimeout):
		ts.Fatalf("%s did not exit:\n%s", args[0], ts.ReadFile(p.outputFile))
	}
	if got := strconv.Itoa(p.exitCode); got != args[1] {
		ts.Fatalf("%s exited with code %s, want %s:\n%s", args[0], got, args[1], ts.ReadFile(p.outputFile))
	}
}
