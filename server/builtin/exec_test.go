//go:build unix

package builtin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/payloads"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/sys/supervise"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// TestMain lets the test binary act as the programs that exec runs.
func TestMain(m *testing.M) {
	Main()
	if len(os.Args) > 2 && os.Args[1] == "play" {
		runHelperProcess(os.Args[2], os.Args[3:])
		os.Exit(0)
	}
	os.Exit(testenv.RunMain(m))
}

func runHelperProcess(part string, args []string) {
	switch part {
	case "agent":
		runHelperAgent(args[0])
	case "args":
		_ = json.NewEncoder(os.Stdout).Encode(args)
	case "env":
		for _, kv := range os.Environ() {
			fmt.Println(kv)
		}
	case "parent": // starts a chain of children that ignore SIGTERM
		signal.Ignore(syscall.SIGTERM)
		depth, _ := strconv.Atoi(args[0])
		fmt.Println("pid", os.Getpid())
		if depth > 0 {
			p, err := os.StartProcess(os.Args[0], []string{os.Args[0], "play", "parent", strconv.Itoa(depth - 1)},
				&os.ProcAttr{Files: []*os.File{nil, os.Stdout, os.Stderr}})
			if err != nil {
				panic(err)
			}
			defer func() { _ = p.Release() }()
		}
		time.Sleep(time.Hour)
	case "leave": // exits successfully, leaving a child that keeps stdout open
		if _, err := os.StartProcess(os.Args[0], []string{os.Args[0], "play", "parent", "0"},
			&os.ProcAttr{Files: []*os.File{nil, os.Stdout, os.Stderr}}); err != nil {
			panic(err)
		}
		fmt.Println("done")
	case "polite": // exits successfully on SIGTERM
		c := make(chan os.Signal, 1)
		signal.Notify(c, syscall.SIGTERM)
		fmt.Println("pid", os.Getpid())
		<-c
		fmt.Println("bye")
	}
}

// runHelperAgent runs an agent with the exec handler. The handler gives each program one hour to
// exit before it kills the program.
func runHelperAgent(url string) {
	a, err := agent.New(agent.Config{Addrs: []string{url}, ID: "a", Slots: 4, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		panic(err)
	}
	Register(a)
	RegisterExec(a, ExecConfig{Grace: time.Hour})
	parent := os.Getppid()
	go func() { // exit if the test process is killed
		for os.Getppid() == parent {
			time.Sleep(100 * time.Millisecond)
		}
		os.Exit(1)
	}()
	if err := a.Run(context.Background()); err != nil {
		panic(err)
	}
}

// helperProcessPayload returns an exec payload that runs the test binary in the given helper role.
func helperProcessPayload(part string, args ...string) string {
	b, _ := json.Marshal(map[string]any{"argv": append([]string{os.Args[0], "play", part}, args...)})
	return string(b)
}

// decodedExecResult is like execResult, but decodes a missing stdout as an empty string instead of
// nil.
type decodedExecResult struct {
	execResult
	Stdout string `json:"stdout"`
	Stderr string `json:"stderr"`
}

func execResultOf(t *testing.T, o jobOutcome) decodedExecResult {
	t.Helper()
	return decodeResult[decodedExecResult](t, o)
}

func TestExec(t *testing.T) {
	n := startDefaultAgent(t)
	t.Run("output appears in the result and in the log", func(t *testing.T) {
		n.t = t
		o := n.runJob("exec", `{"argv":["/bin/sh","-c","echo out; echo err >&2; cat; exit 0"],"stdin":"in\nput"}`)
		out := execResultOf(t, o)
		if out.ExitCode != 0 || out.Stdout != "out\nin\nput" || out.Stderr != "err\n" {
			t.Errorf("got %+v", out)
		}
		got := map[string]int{}
		for _, l := range o.logLines {
			got[l.Level+" "+l.Text]++
		}
		for _, want := range []string{"stdout out", "stderr err", "stdout in", "stdout put"} {
			if got[want] != 1 {
				t.Errorf("got line %q %d times, want once", want, got[want])
			}
		}
	})
	t.Run("arguments are not interpreted by a shell", func(t *testing.T) {
		n.t = t
		out := execResultOf(t, n.runJob("exec", helperProcessPayload("args", "$HOME; `id` *", "", `"'`)))
		if out.Stdout != `["$HOME; `+"`id`"+` *","","\"'"]`+"\n" {
			t.Errorf("got %s", out.Stdout)
		}
	})
	t.Run("the environment has only standard and configured variables", func(t *testing.T) {
		t.Setenv("ORRERY_TOKEN", "secret")
		t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
		t.Setenv("LC_TIME", "de_DE")
		t.Setenv("PASSED_ON", "yes")
		n.t = t
		payload := strings.Replace(helperProcessPayload("env"), "{", `{"env":{"ADDED":"a=b","HOME":"/nowhere"},`, 1)
		out := execResultOf(t, n.runJob("exec", payload, withAttempt(2)))
		for _, want := range []string{"LC_TIME=de_DE\n", "PASSED_ON=yes\n", "ADDED=a=b\n", "HOME=/nowhere\n", "ORRERY_ATTEMPT=2\n", "ORRERY_FENCE=5\n", fmt.Sprintf("ORRERY_JOB_ID=%d\n", n.lastJobID)} {
			if !strings.Contains("\n"+out.Stdout, "\n"+want) {
				t.Errorf("%q is missing from %q", want, out.Stdout)
			}
		}
		if strings.Contains(out.Stdout, "secret") || strings.Contains(out.Stdout, "ORRERY_SCHEDULE") || strings.Contains(out.Stdout, "ORRERY_TICK") {
			t.Errorf("the environment contains a secret or a schedule variable: %s", out.Stdout)
		}
		out = execResultOf(t, n.runJob("exec", payload, withSchedule("nightly", 1798761600000)))
		if !strings.Contains(out.Stdout, "\nORRERY_SCHEDULE=nightly\nORRERY_TICK=2027-01-01T00:00:00Z\n") {
			t.Errorf("the schedule variables are missing from %s", out.Stdout)
		}
		out = execResultOf(t, n.runJob("exec", payload, withSchedule("nightly", 0)))
		if !strings.Contains(out.Stdout, "\nORRERY_SCHEDULE=nightly\n") || strings.Contains(out.Stdout, "ORRERY_TICK") {
			t.Errorf("want ORRERY_SCHEDULE but no ORRERY_TICK for a manually triggered job, got %s", out.Stdout)
		}
	})
	t.Run("dir sets the working directory", func(t *testing.T) {
		n.t = t
		dir, err := filepath.EvalSymlinks(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		out := execResultOf(t, n.runJob("exec", fmt.Sprintf(`{"argv":["pwd"],"dir":%q}`, dir)))
		if out.Stdout != dir+"\n" {
			t.Errorf("got %s", out.Stdout)
		}
		t.Setenv("PWD", "/somewhere/else")
		t.Setenv("OLDPWD", "/before")
		wd, err := os.Getwd()
		if err != nil {
			t.Fatal(err)
		}
		for payload, want := range map[string]string{
			helperProcessPayload("env"): wd,
			strings.Replace(helperProcessPayload("env"), "{", fmt.Sprintf(`{"dir":%q,`, dir), 1):                                      dir,
			strings.Replace(helperProcessPayload("env"), "{", `{"dir":"..",`, 1):                                                      filepath.Dir(wd),
			strings.Replace(helperProcessPayload("env"), "{", fmt.Sprintf(`{"dir":%q,"env":{"PWD":"/as/the/payload/says"},`, dir), 1): "/as/the/payload/says",
		} {
			out := execResultOf(t, n.runJob("exec", payload))
			if !strings.Contains("\n"+out.Stdout, "\nPWD="+want+"\n") || strings.Count("\n"+out.Stdout, "\nPWD=") != 1 || strings.Contains(out.Stdout, "OLDPWD") {
				t.Errorf("want PWD=%s in\n%s", want, out.Stdout)
			}
		}
	})
	t.Run("a nonzero exit code fails with the last lines of stderr", func(t *testing.T) {
		n.t = t
		o := n.runJob("exec", `{"argv":["sh","-c","echo no >&2; echo luck >&2; exit 3"]}`)
		if o.Outcome != "failed" || o.Error.Kind != "exit" || *o.Error.ExitCode != 3 || o.Error.Message != "luck\nno\nexit status 3" || o.Error.Permanent {
			t.Errorf("got %s, %+v", o.Outcome, o.Error)
		}
	})
	t.Run("an error on stdout leads the message", func(t *testing.T) {
		n.t = t
		o := n.runJob("exec", `{"argv":["sh","-c","echo connecting >&2; echo ERROR: disk full; echo bye; exit 3"]}`)
		if o.Error == nil || o.Error.Message != "ERROR: disk full\nconnecting\nexit status 3" {
			t.Errorf("got %s, %+v", o.Outcome, o.Error)
		}
	})
	t.Run("stderr in an error is truncated at a character boundary", func(t *testing.T) {
		n.t = t
		o := n.runJob("exec", `{"argv":["sh","-c","i=0; while [ $i -lt 900 ]; do printf äöü; i=$((i+1)); done >&2; exit 3"]}`)
		last, exitText, _ := strings.Cut(o.Error.Message, "\n")
		if exitText != "exit status 3" || len(last) > 1024 || len(last) < 1020 || strings.TrimLeft(last, "äöü") != "…" {
			t.Errorf("got %d bytes, %q", len(last), o.Error.Message)
		}
	})
	t.Run("termination by a signal is a failure", func(t *testing.T) {
		n.t = t
		o := n.runJob("exec", `{"argv":["sh","-c","kill -9 $$"]}`)
		if o.Error == nil || *o.Error.ExitCode != 137 || o.Error.Message != "terminated by signal 9 (killed)" {
			t.Errorf("got %+v", o.Error)
		}
	})
	t.Run("long output is complete in the result and in the log", func(t *testing.T) {
		n.t = t
		o := n.runJob("exec", `{"argv":["sh","-c","i=0; while [ $i -lt 10000 ]; do echo line $i of a rather long output that goes on; i=$((i+1)); done"]}`)
		out := execResultOf(t, o)
		if len(o.logLines) != 10_000 || strings.Count(out.Stdout, "\n") != 10_000 {
			t.Errorf("got %d log lines and %d bytes of stdout, want 10000 lines in both", len(o.logLines), len(out.Stdout))
		}
		for i, l := range o.logLines {
			if l.Seq != int64(i+1) {
				t.Fatalf("line %d has sequence number %d", i+1, l.Seq)
			}
		}
	})
	t.Run("numbers are passed exactly as written", func(t *testing.T) {
		n.t = t
		out := execResultOf(t, n.runJob("exec", `{"argv":["sh","-c","echo $N $1 $2 $3","sh",5,-1.50,1e3],"env":{"N":12345678901234567890}}`))
		if want := "12345678901234567890 5 -1.50 1e3\n"; out.Stdout != want {
			t.Errorf("got %q, want %q", out.Stdout, want)
		}
	})
	for _, tt := range []struct{ name, payload, kind, message string }{
		{"an object as an argument", `{"argv":["echo",{}]}`, "bad_payload", `payload/argv/1 is a JSON object`},
		{"an array as a variable", `{"argv":["ls"],"env":{"A":["b"]}}`, "bad_payload", `payload/env/A is a JSON array`},
		{"no program", `{}`, "bad_payload", "must specify a program"},
		{"an empty program", `{"argv":[""]}`, "bad_payload", "must specify a program"},
		{"a command line", `{"argv":"ls -l"}`, "bad_payload", `payload/argv is a JSON string; it must be an array`},
		{"an unknown field", `{"argv":["ls"],"cwd":"/"}`, "bad_payload", `cwd is an unknown field; valid fields: argv, env, dir, stdin, timeout, user, group, limits, raw, keep_background, files, outputs`},
		{"a misspelled field", `{"argv":["ls"],"time_out":"3s"}`, "bad_payload", `time_out is an unknown field (did you mean "timeout"?); valid fields: argv`},
		{"a NUL byte", `{"argv":["ls","a\u0000b"]}`, "bad_payload", "argv/1 contains a NUL byte"},
		{"a bad variable", `{"argv":["ls"],"env":{"A=B":"c"}}`, "bad_payload", `"A=B"`},
		{"a bad timeout", `{"argv":["ls"],"timeout":"-3s"}`, "bad_payload", "negative"},
		{"a missing program", `{"argv":["no-such-program"]}`, "not_started", "program no-such-program was not found in this agent's PATH"},
		{"a program outside env.PATH", `{"argv":["ls"],"env":{"PATH":"/missing"}}`, "not_started", "program ls was not found in the payload's env.PATH"},
		{"a huge variable", `{"argv":["ls"],"env":{"A":"` + strings.Repeat("a", 1<<20-32) + `"}}`, "not_started", `pass large values in "stdin"`},
		{"a missing directory", `{"argv":["ls"],"dir":"/no/such/folder"}`, "not_started", "directory /no/such/folder does not exist on this agent"},
		{"a directory as the program", `{"argv":["/tmp"]}`, "not_started", "permission denied"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			n.t = t
			o := n.runJob("exec", tt.payload)
			if o.Error == nil || o.Error.Kind != tt.kind || !strings.Contains(o.Error.Message, tt.message) || o.Error.Permanent != (tt.kind == "bad_payload") {
				t.Errorf("got %+v", o.Error)
			}
		})
	}
}

func TestExecTimeoutErrorIncludesStderr(t *testing.T) {
	t.Parallel()
	for cause, want := range map[error]string{
		errPayloadTimeout: "the program took longer than the payload's timeout\nstuck",
		agent.ErrTimeout:  "stuck", // the agent adds the cause
	} {
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(cause)
		p := &execProcess{stdout: new(outputCapture), stderr: newOutputCapture(100, new(closeRecorder)), exitStatus: supervise.Exit{Stopped: true}}
		fmt.Fprintln(p.stderr, "stuck")
		_, err := new(execHandler).buildResult(ctx, &payloads.Exec{}, p)
		if e, ok := errors.AsType[*agent.Error](err); !ok || e.Message != want {
			t.Errorf("got error %v, want %q", err, want)
		}
	}
}

// newPIDCollector returns a list of PIDs and a message callback that fills the list. The callback
// looks for the "pid N" log lines that helper processes write. Once it has collected "count" PIDs,
// it calls the "then" function.
func newPIDCollector(count int, then func()) (*[]int, func(wire.Message)) {
	var ids []int
	return &ids, func(m wire.Message) {
		if m.Log == nil {
			return
		}
		for _, l := range m.Log.Lines {
			if pid, ok := strings.CutPrefix(l.Text, "pid "); ok {
				id, _ := strconv.Atoi(pid)
				if ids = append(ids, id); len(ids) == count {
					then()
				}
			}
		}
	}
}

// expectProcessesDead fails the test if any of the processes is still running. It polls, because a
// killed process can take a moment to exit.
func expectProcessesDead(t *testing.T, ids []int) {
	t.Helper()
	for _, id := range ids {
		for try := 0; ; try++ {
			if !processAlive(id) {
				break
			}
			if try == 20_000 {
				_ = syscall.Kill(id, syscall.SIGKILL)
				t.Errorf("process %d is still running", id)
				break
			}
			time.Sleep(5 * time.Millisecond)
		}
	}
}

// processAlive reports whether a process is running. A zombie does not count as running.
func processAlive(id int) bool {
	if syscall.Kill(id, 0) != nil {
		return false
	}
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", id))
	if err != nil {
		return !os.IsNotExist(err) && syscall.Kill(id, 0) == nil
	}
	_, rest, _ := strings.Cut(string(stat), ") ")
	return !strings.HasPrefix(rest, "Z")
}

func TestExecKillsProcessGroup(t *testing.T) {
	t.Parallel()
	t.Run("on cancel, with children that ignore SIGTERM", func(t *testing.T) {
		t.Parallel()
		n := startDefaultAgent(t)
		id := n.dispatchJob("exec", helperProcessPayload("parent", "2"))
		ids, seen := newPIDCollector(3, func() { n.sendCancel(id) })
		o := n.waitForOutcome(seen)
		if o.Outcome != "cancelled" {
			t.Errorf("got %s, %+v", o.Outcome, o.Error)
		}
		expectProcessesDead(t, *ids)
	})
	t.Run("on the payload's timeout", func(t *testing.T) {
		t.Parallel()
		n := startDefaultAgent(t)
		n.dispatchJob("exec", strings.Replace(helperProcessPayload("parent", "1"), "{", `{"timeout":"500ms",`, 1))
		ids, seen := newPIDCollector(2, func() {})
		o := n.waitForOutcome(seen)
		if o.Outcome != "failed" || o.Error.Kind != "timeout" {
			t.Errorf("got %s, %+v", o.Outcome, o.Error)
		}
		expectProcessesDead(t, *ids)
	})
	t.Run("on the job's timeout", func(t *testing.T) {
		t.Parallel()
		n := startDefaultAgent(t)
		n.dispatchJob("exec", helperProcessPayload("parent", "1"), func(d *wire.Dispatch) { d.TimeoutMillis = 500 })
		ids, seen := newPIDCollector(2, func() {})
		o := n.waitForOutcome(seen)
		if o.Outcome != "timed_out" || o.Error.Kind != "timeout" {
			t.Errorf("got %s, %+v", o.Outcome, o.Error)
		}
		expectProcessesDead(t, *ids)
	})
	t.Run("on a successful exit that leaves a child with stdout open", func(t *testing.T) {
		t.Parallel()
		n := startDefaultAgent(t)
		n.dispatchJob("exec", strings.Replace(helperProcessPayload("leave"), "{", `{"keep_background":false,`, 1))
		ids, seen := newPIDCollector(1, func() {})
		o := n.waitForOutcome(seen)
		if out := execResultOf(t, o); !strings.Contains(out.Stdout, "done\n") {
			t.Errorf("got %+v", out)
		}
		if last := o.logLines[len(o.logLines)-1]; last.Level != "warn" || last.Text != o.Warning || !strings.Contains(last.Text, "background processes were killed") {
			t.Errorf("got last log line %+v, want a warning about leftover processes", last)
		}
		expectProcessesDead(t, *ids)
	})
	t.Run("a call's result reports killed background processes", func(t *testing.T) {
		t.Parallel()
		n := startDefaultAgent(t)
		n.toAgent <- wire.Message{Call: &wire.Call{
			CallID:             1,
			Type:               "exec",
			Payload:            []byte(strings.Replace(helperProcessPayload("leave"), "{", `{"files":{"a":""},`, 1)),
			InitialCreditBytes: 1 << 20,
		}}
		for m := range n.fromAgent {
			if m.Reply == nil {
				continue
			}
			if !strings.Contains(string(m.Reply.Result), `"warning":"background processes were killed`) {
				t.Errorf("got %s, want a warning", m.Reply.Result)
			}
			return
		}
	})
	t.Run("a program that obeys SIGTERM may finish", func(t *testing.T) {
		t.Parallel()
		n := startAgentWithHandlers(t, func(a *agent.Agent) { RegisterExec(a, ExecConfig{Grace: time.Minute}) })
		id := n.dispatchJob("exec", helperProcessPayload("polite"))
		ids, seen := newPIDCollector(1, func() { n.sendCancel(id) })
		o := n.waitForOutcome(seen)
		if o.Outcome != "cancelled" || !slices.ContainsFunc(o.logLines, func(l wire.LogLine) bool { return l.Text == "bye" }) {
			t.Errorf("got %s, %+v", o.Outcome, o.logLines)
		}
		expectProcessesDead(t, *ids)
	})
}

func TestExecReportsUnkillableProcesses(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	h := &execHandler{cfg: ExecConfig{MaxOutput: 100, Log: slog.New(slog.NewTextHandler(&log, nil))}}
	p := &execProcess{job: &agent.RawJob{ID: 7}, stdout: newOutputCapture(100, new(closeRecorder)), stderr: newOutputCapture(100, new(closeRecorder)), exitStatus: supervise.Exit{UnkillableProcesses: []string{"12 (su)", "15 (sleep)"}}}
	if _, err := h.buildResult(t.Context(), &payloads.Exec{}, p); err != nil || !strings.Contains(log.String(), "still running") || !strings.Contains(log.String(), "12 (su), 15 (sleep)") {
		t.Errorf("want no error and a log entry about the processes, got error %v and log %s", err, &log)
	}
}
