package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/processtest"
	"github.com/orrery-io/orrery/internal/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent/builtin"
	"github.com/rogpeppe/go-internal/testscript"
)

func TestMain(m *testing.M) {
	builtin.Main()
	testscript.Main(parallelTestMain{m}, map[string]func(){"orrery": func() { os.Exit(Main()) }})
}

// parallelTestMain runs the tests with a higher limit on parallelism, so that several test scripts
// can share one CPU. The scripts spend most of their time waiting for other processes.
type parallelTestMain struct{ m *testing.M }

func (p parallelTestMain) Run() int { return testenv.RunMainWithParallelism(p.m, 6) }

// TestScripts runs the scripts in testdata/cli against real nodes and agents. In addition to the standard
// testscript commands, scripts can use:
//
//	cli ARGS...                      run orrery in the test process (see runInTestProcess);
//	                                 exits and until also accept cli in place of orrery
//	start NAME LINE orrery ARGS...   start a process and wait for an output line that
//	                                 starts with LINE; addresses in that line are
//	                                 stored in $ORRERY_ADDR and $CLUSTER
//	signal NAME SIGNAL LINE          send a signal and wait for such a line
//	halt NAME SIGNAL [CODE]          send INT, TERM, HUP or KILL and expect the exit
//	                                 code (default 0, or -1 for KILL)
//	ends NAME CODE                   wait for a process to exit with CODE
//	exits CODE orrery ARGS...        run a command and expect it to exit with CODE
//	until TEXT orrery ARGS...        repeat a command until its output contains TEXT
//	                                 or, with the ! prefix, no longer contains it
//	certificate NAME                 create NAME.pem and NAME.key for localhost, and
//	                                 the certificate of their CA in NAME-ca.pem
//	publish DIR                      sign the files in DIR with the key of key.pub,
//	                                 and serve them at the URL $PUBLISHED
//	gunzip FILE                      print the content of a gzip file
//	freeport NAME...                 set each variable to a free port
//	let NAME REGEXP                  set a variable to the first group that REGEXP
//	                                 captures from the last command's stdout
func TestScripts(t *testing.T) {
	if signal.Ignored(syscall.SIGHUP) { // nohup ignores SIGHUP, and child processes would inherit that; installing a handler prevents it
		hups := make(chan os.Signal, 1)
		signal.Notify(hups, syscall.SIGHUP)
		t.Cleanup(func() { signal.Stop(hups) })
	}
	dir, files := filepath.Join("..", "testdata", "cli"), []string(nil)
	if testing.Short() { // short mode is used with the race detector, so run only the scripts that involve the most concurrency
		for _, name := range []string{"batches", "calls", "cluster", "jobs", "limits", "signals"} {
			files = append(files, filepath.Join(dir, name+".txtar"))
		}
		dir = ""
	}
	testscript.Run(t, testscript.Params{
		Dir: dir, Files: files,
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"start": cmdStartProcess, "signal": cmdSignalAndWaitForLine, "halt": cmdSignalAndWaitForExit, "ends": cmdWaitForExit, "exits": cmdExpectExitCode, "until": cmdPollUntilOutput, "let": cmdCaptureVariable, "freeport": cmdFindFreePorts,
			"certificate": cmdCreateCertificate, "cli": cmdRunInTestProcess, "publish": cmdPublishUpdates, "gunzip": cmdGunzip,
		},
		Setup: func(env *testscript.Env) error {
			env.Values[scriptProcessesEnvKey{}] = map[string]*scriptProcess{}
			env.Setenv("TMPDIR", filepath.Join(env.WorkDir, ".tmp"))
			return nil
		},
		RequireExplicitExec: true,
		RequireUniqueNames:  true,
		UpdateScripts:       os.Getenv("UPDATE_SCRIPTS") != "",
	})
}

// scriptProcessesEnvKey is the key under which a script's testscript.Env stores the map of the
// processes that the script has started.
type scriptProcessesEnvKey struct{}

type scriptProcess struct {
	cmd          *exec.Cmd
	outputFile   string // path of the file that captures stdout and stderr
	outputLineCh chan string
	exited       chan struct{}
}

func getScriptProcessMap(ts *testscript.TestScript) map[string]*scriptProcess {
	all, _ := ts.Value(scriptProcessesEnvKey{}).(map[string]*scriptProcess)
	return all
}

// newExecCmdForScript returns a command that uses the script's working directory and environment.
func newExecCmdForScript(ts *testscript.TestScript, args []string) *exec.Cmd {
	path, err := exec.LookPath(args[0])
	ts.Check(err)
	cmd := exec.Command(path, args[1:]...)
	cmd.Dir = ts.MkAbs(".")
	for _, name := range []string{"PATH", "HOME", "TMPDIR", "ORRERY_ADDR", "ORRERY_NAMESPACE", "ORRERY_TOKEN", "ORRERY_TOKEN_FILE", "ORRERY_CA_FILE", "ORRERY_PIN", "ORRERY_CONFIG", "ORRERY_JOIN", "ORRERY_BOOTSTRAP_EXPECT", "ORRERY_CLUSTER_KEY_FILE"} {
		cmd.Env = append(cmd.Env, name+"="+ts.Getenv(name))
	}
	return cmd
}

// runInTestProcess runs a command line with the script's environment variables, and returns its
// exit code. This saves starting a process, which costs much more CPU time than most commands do.
//
// The command does not run in the script's directory. Use a real process for a command that uses
// files, stdin or signals.
func runInTestProcess(ts *testscript.TestScript, args []string, stdout, stderr io.Writer) int {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	return Run(ctx, Env{In: strings.NewReader(""), Out: stdout, Err: stderr, Getenv: ts.Getenv}, args)
}

func cmdRunInTestProcess(ts *testscript.TestScript, neg bool, args []string) {
	if code := runInTestProcess(ts, args, ts.Stdout(), ts.Stderr()); (code != 0) != neg {
		ts.Fatalf("unexpected exit code %d", code)
	}
}

func cmdStartProcess(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 3 {
		ts.Fatalf("usage: start NAME LINE PROGRAM [ARGS...]")
	}
	name, line := args[0], args[1]
	p := &scriptProcess{cmd: newExecCmdForScript(ts, args[2:]), outputFile: ts.MkAbs(name + ".out"), exited: make(chan struct{})}
	file, err := os.Create(p.outputFile)
	ts.Check(err)
	r, w, err := os.Pipe()
	ts.Check(err)
	p.cmd.Stdout, p.cmd.Stderr = w, w
	ts.Check(p.cmd.Start())
	_ = w.Close()
	p.outputLineCh = make(chan string, 1000)
	go func() {
		defer close(p.exited)
		defer file.Close()
		defer close(p.outputLineCh)
		s := bufio.NewScanner(io.TeeReader(r, file))
		for s.Scan() {
			select {
			case p.outputLineCh <- s.Text():
			default: // drop the line if the script is not reading
			}
		}
		_ = p.cmd.Wait()
	}()
	getScriptProcessMap(ts)[name] = p
	ts.Defer(func() {
		_ = p.cmd.Process.Kill()
		<-p.exited
	})
	text := p.waitForLine(ts, line)
	for before, name := range map[string]string{"http://": "ORRERY_ADDR", "https://": "ORRERY_ADDR", "cluster port ": "CLUSTER"} {
		if _, addr, ok := strings.Cut(text, before); ok && !strings.HasPrefix(text, "time=") {
			addr = addr[:strings.IndexFunc(addr+" ", func(r rune) bool { return r == ',' || r == ' ' })]
			ts.Setenv(name, strings.TrimPrefix(before+addr, "cluster port "))
		}
	}
}

// waitForLine waits for an output line that starts with text, and returns it.
func (p *scriptProcess) waitForLine(ts *testscript.TestScript, text string) string {
	limit := time.After(time.Minute)
	for {
		select {
		case <-limit:
			ts.Fatalf("%q was not printed within a minute:\n%s", text, ts.ReadFile(p.outputFile))
		case line, ok := <-p.outputLineCh:
			if !ok {
				ts.Fatalf("the process exited without printing %q:\n%s", text, ts.ReadFile(p.outputFile))
			}
			if strings.HasPrefix(line, text) {
				return line
			}
		}
	}
}

func cmdSignalAndWaitForLine(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: signal NAME SIGNAL LINE")
	}
	p, sig := processByName(ts, args[0]), parseSignal(ts, args[1])
	ts.Check(p.cmd.Process.Signal(sig))
	p.waitForLine(ts, args[2])
}

func processByName(ts *testscript.TestScript, name string) *scriptProcess {
	p := getScriptProcessMap(ts)[name]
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
	ts.Check(p.cmd.Process.Signal(sig))
	cmdWaitForExit(ts, false, []string{args[0], want})
}

func cmdWaitForExit(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: ends NAME CODE")
	}
	p := processByName(ts, args[0])
	select {
	case <-p.exited:
	case <-time.After(time.Minute):
		ts.Fatalf("%s did not exit within a minute:\n%s", args[0], ts.ReadFile(p.outputFile))
	}
	if got := strconv.Itoa(p.cmd.ProcessState.ExitCode()); got != args[1] {
		ts.Fatalf("%s exited with code %s, want %s:\n%s", args[0], got, args[1], ts.ReadFile(p.outputFile))
	}
}

func cmdExpectExitCode(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE PROGRAM [ARGS...]")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	got := 0
	if args[1] == "cli" {
		got = runInTestProcess(ts, args[2:], ts.Stdout(), ts.Stderr())
	} else if err := ts.Exec(args[1], args[2:]...); err != nil {
		exit, ok := errors.AsType[*exec.ExitError](err)
		if !ok {
			ts.Fatalf("%v", err)
		}
		got = exit.ExitCode()
	}
	if got != want {
		ts.Fatalf("got exit code %d, want %d", got, want)
	}
}

// combinedOutput runs a program, or cli, and returns its stdout and stderr.
func combinedOutput(ts *testscript.TestScript, args []string) ([]byte, error) {
	if args[0] != "cli" {
		return newExecCmdForScript(ts, args).CombinedOutput()
	}
	var out testenv.LogBuffer
	if code := runInTestProcess(ts, args[1:], &out, &out); code != 0 {
		return []byte(out.String()), fmt.Errorf("exit status %d", code)
	}
	return []byte(out.String()), nil
}

func cmdPollUntilOutput(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) < 2 {
		ts.Fatalf("usage: [!] until TEXT PROGRAM [ARGS...]")
	}
	limit := time.After(time.Minute)
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		out, err := combinedOutput(ts, args[1:])
		if strings.Contains(string(out), args[0]) != neg && (err == nil || !neg) {
			_, _ = ts.Stdout().Write(out)
			return
		}
		select {
		case <-limit:
			ts.Fatalf("timed out after a minute waiting for %q to appear or disappear: %v\n%s", args[0], err, out)
		case <-tick.C:
		}
	}
}

func cmdCaptureVariable(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: let NAME REGEXP")
	}
	re, err := regexp.Compile("(?m)" + args[1])
	ts.Check(err)
	m := re.FindStringSubmatch(ts.ReadFile("stdout"))
	if len(m) != 2 {
		ts.Fatalf("%s must match stdout and have exactly one capture group; stdout:\n%s", args[1], ts.ReadFile("stdout"))
	}
	ts.Setenv(args[0], m[1])
}

// cmdFindFreePorts sets each named variable to a port that is free for both TCP and UDP.
func cmdFindFreePorts(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) == 0 {
		ts.Fatalf("usage: freeport NAME...")
	}
	ports, err := processtest.FreePorts(len(args))
	ts.Check(err)
	for i, name := range args {
		ts.Setenv(name, ports[i])
	}
}
