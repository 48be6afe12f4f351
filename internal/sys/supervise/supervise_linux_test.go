package supervise

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func TestMain(m *testing.M) {
	Main()
	os.Exit(m.Run())
}

// runningScript is a shell script running under a supervisor.
type runningScript struct {
	t      *testing.T
	stdout *bufio.Reader
	stop   chan struct{}
	// outputDrained is closed to signal that no process holds the output open.
	outputDrained chan struct{}
	// grace is how long the script has to exit after the stop channel is closed.
	grace  time.Duration
	exitCh chan Exit
	// expire is closed to move the deadline to the near future.
	expire chan struct{}
}

func startScript(t *testing.T, p *Pool, grace time.Duration, script string) *runningScript {
	t.Helper()
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = out.Close() })
	r := &runningScript{t: t, stdout: bufio.NewReader(out), stop: make(chan struct{}), outputDrained: make(chan struct{}), expire: make(chan struct{}), grace: grace, exitCh: make(chan Exit, 1)}
	go func() {
		defer in.Close()
		exit, err := p.Run(&Command{Path: "/bin/sh", Argv: []string{"sh", "-c", script}, Env: os.Environ(), Dir: "/", Stdout: in, Stderr: in}, Lifetime{
			Deadline:           r.deadline,
			Stop:               r.stop,
			StopGrace:          func() time.Duration { return r.grace },
			OnStarted:          func() { _ = in.Close() },
			OutputDrained:      r.outputDrained,
			OutputDrainTimeout: time.Hour,
		})
		if err != nil {
			t.Errorf("Run: %v", err)
		}
		r.exitCh <- exit
	}()
	return r
}

func (r *runningScript) deadline() (Time, <-chan struct{}) {
	select {
	case <-r.expire:
		return Now().Add(20 * time.Millisecond), nil
	default:
		return Now().Add(time.Hour), r.expire
	}
}

// readLine returns the next line of the script's output.
func (r *runningScript) readLine() string {
	r.t.Helper()
	text, err := r.stdout.ReadString('\n')
	if err != nil {
		r.t.Fatalf("reading a line of output: got %q, %v", text, err)
	}
	return strings.TrimSuffix(text, "\n")
}

func (r *runningScript) wantNoSurvivors() {
	r.t.Helper()
	if text, err := r.stdout.ReadString('\n'); text != "" || err == nil {
		r.t.Errorf("a process survived and wrote %q", text)
	}
}

// detachedChildScript starts a child process that ignores SIGTERM and runs in its own session.
const detachedChildScript = "trap '' TERM; setsid sh -c 'trap \"\" TERM; echo there; while :; do sleep 3600; done' & "

func TestRun(t *testing.T) {
	testenv.RequireProgram(t, "setsid")
	for _, tt := range []struct {
		name, script string
		grace        time.Duration
		lines        int
		end          func(r *runningScript)
		want         Exit
	}{
		{name: "an exit code", script: "exit 7", want: Exit{Code: 7}},
		{name: "a signal", script: "kill -15 $$", want: Exit{Code: 128 + 15, Signal: 15}},
		// The inner shell prints a line, and the test waits for that line before it sends SIGTERM.
		// An earlier signal could be lost, because the child process keeps the outer shell's trap
		// between fork and exec.
		//
		// The trap calls wait so that the inner shell exits before the script does. Otherwise Run
		// would treat the inner shell as a leftover process and wait for OutputDrained.
		{name: "exits within the grace period", script: "trap 'wait; exit 3' TERM; sh -c 'echo there; exec sleep 3600' & wait", lines: 1, grace: time.Hour, end: func(r *runningScript) { close(r.stop) }, want: Exit{Code: 3, Stopped: true}},
		{name: "is killed after the grace period", script: detachedChildScript + "wait", lines: 1, grace: time.Millisecond, end: func(r *runningScript) { close(r.stop) }, want: Exit{Code: 128 + 9, Signal: 9, Stopped: true}},
		{name: "is killed without a grace period", script: detachedChildScript + "wait", lines: 1, end: func(r *runningScript) { close(r.stop) }, want: Exit{Code: 128 + 9, Signal: 9, Stopped: true}},
		{name: "leftover processes are killed", script: detachedChildScript + "exit 2", lines: 1, want: Exit{Code: 2, KilledLeftoverChildren: true}, end: func(r *runningScript) { close(r.outputDrained) }},
		{name: "past the deadline", script: detachedChildScript + "wait", lines: 1, end: func(r *runningScript) { close(r.expire) }, want: Exit{Code: 128 + 9, Signal: 9, DeadlineExceeded: true}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			var p Pool
			r := startScript(t, &p, tt.grace, tt.script)
			for range tt.lines {
				r.readLine()
			}
			if tt.end != nil {
				tt.end(r)
			}
			got := <-r.exitCh
			if fmt.Sprint(got) != fmt.Sprint(tt.want) {
				t.Errorf("got %+v, want %+v", got, tt.want)
			}
			r.wantNoSurvivors()
		})
	}
}

func TestRunStartsNothingPastTheDeadline(t *testing.T) {
	var p Pool
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	exit, err := p.Run(&Command{Path: "/bin/echo", Argv: []string{"echo", "started"}, Dir: "/", Stdout: in, Stderr: in}, Lifetime{
		Deadline: func() (Time, <-chan struct{}) { return Now(), nil },
	})
	_ = in.Close()
	if text, _ := bufio.NewReader(out).ReadString('\n'); text != "" || !exit.DeadlineExceeded || !errors.Is(err, errDeadlinePassed) {
		t.Errorf("got output %q, %+v, %v; want no output and errDeadlinePassed", text, exit, err)
	}
}

func TestSupervisorIsReusedUnlessKilled(t *testing.T) {
	var p Pool
	parent := func(script string) (string, Exit) {
		r := startScript(t, &p, 0, "echo $PPID; "+script)
		return r.readLine(), <-r.exitCh
	}
	first, _ := parent("")
	if second, _ := parent(""); second != first {
		t.Errorf("the second command used supervisor %s, want %s", second, first)
	}
	if third, exit := parent("kill -9 $PPID; sleep 3600"); third != first || !exit.SupervisorLost || exit.MayHaveOrphans || len(exit.UnkillableProcesses) > 0 {
		t.Errorf("after killing the supervisor: got supervisor %s, %+v; want SupervisorLost and no survivors", third, exit)
	}
	if fourth, exit := parent(""); fourth == first || exit.Code != 0 || exit.SupervisorLost {
		t.Errorf("next command: got supervisor %s, %+v; want a new supervisor and exit code 0", fourth, exit)
	}
}

// This process's own children must not be mistaken for a dead supervisor's orphans.
func TestKilledSupervisorSparesUnrelatedProcesses(t *testing.T) {
	testenv.RequireProgram(t, "setsid")
	var p Pool
	own, err := syscall.ForkExec("/bin/sleep", []string{"sleep", "3600"}, &syscall.ProcAttr{Files: []uintptr{0, 1, 2}})
	if err != nil {
		t.Fatal(err)
	}
	other := startScript(t, &p, 0, detachedChildScript+"wait")
	other.readLine()
	killed := startScript(t, &p, 0, detachedChildScript+"sleep 0.01; kill -9 $PPID; wait")
	if exit := <-killed.exitCh; !exit.SupervisorLost || exit.MayHaveOrphans || len(exit.UnkillableProcesses) > 0 {
		t.Errorf("got %+v", exit)
	}
	var status syscall.WaitStatus
	if pid, err := syscall.Wait4(own, &status, syscall.WNOHANG, nil); pid != 0 || err != nil {
		t.Errorf("the agent's own child process exited: status %d, %v", status, err)
	}
	select {
	case exit := <-other.exitCh:
		t.Errorf("an unrelated command exited: %+v", exit)
	default:
	}
	close(other.stop)
	<-other.exitCh
	_ = syscall.Kill(own, syscall.SIGKILL)
	_, _ = syscall.Wait4(own, &status, 0, nil)
}

func TestParseStat(t *testing.T) {
	const text = "77 (a) b (c) S 5 6 9 0 -1 4194560 1 2 3 4 5 6 7 8 20 0 1 0 1234 99 1"
	parent, i, ok := parseStat(text)
	if !ok || parent != 5 || i.name != "a) b (c" || i.sessionID != 9 || i.zombie || i.startedAt != Time(1235*10*time.Millisecond) {
		t.Errorf("parseStat returned the wrong fields: %d, %+v, %t", parent, i, ok)
	}
	for n := range text {
		_, _, _ = parseStat(text[:n])
	}
}

func TestRunReplacesKilledIdleSupervisor(t *testing.T) {
	// Simulate a supervisor that was killed while idle, before readLoop has noticed. To do that,
	// put a connection in the pool whose other end is already closed.
	agentEnd, supervisorEnd, err := socketPair()
	if err != nil {
		t.Fatal(err)
	}
	defer agentEnd.Close()
	_ = supervisorEnd.Close()
	conn, err := net.FileConn(agentEnd)
	if err != nil {
		t.Fatal(err)
	}
	var p Pool
	p.release(&supervisorConn{conn: conn.(*net.UnixConn)})
	if exit := <-startScript(t, &p, 0, "exit 7").exitCh; exit.Code != 7 {
		t.Errorf("got %+v, want exit code 7", exit)
	}
}
