package supervise

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/windows"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

// TestMain lets the test binary act as an agent, a command or a command's child. The child echoes a TCP
// connection, by which the tests see whether it is alive.
func TestMain(m *testing.M) {
	Main()
	if len(os.Args) != 3 || strings.HasPrefix(os.Args[1], "-") {
		os.Exit(m.Run())
	}
	switch role, addr := os.Args[1], os.Args[2]; role {
	case "agent", "agent-without-supervisor":
		var p Pool
		p.Claim(addr, 0)
		lifetime := renewedLifetime()
		if role != "agent" {
			lifetime.OnStarted = func() { _ = p.supervisor.process.Kill() }
		}
		_, _ = p.Run(helperCommand("wait", addr), lifetime)
	case "wait", "leave":
		child := exec.Command(os.Args[0], "child", addr)
		connected, _ := child.StdoutPipe()
		_ = child.Start()
		_, _ = connected.Read(make([]byte, 1))
		if role == "wait" {
			_ = child.Wait()
		}
	case "child":
		conn, _ := net.Dial("tcp", addr)
		fmt.Println()
		_, _ = io.Copy(conn, conn)
	}
}

func helperCommand(args ...string) *Command {
	self, _ := os.Executable()
	null, _ := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	return &Command{Path: self, Argv: append([]string{self}, args...), Dir: os.TempDir(), Stdout: null, Stderr: null}
}

func renewedLifetime() Lifetime {
	return Lifetime{OnStarted: func() {}, Deadline: func() (Time, <-chan struct{}) {
		changed := make(chan struct{})
		time.AfterFunc(100*time.Millisecond, func() { close(changed) })
		return Now().Add(10 * time.Second), changed
	}}
}

// awaitChild calls start with the address for the child, and returns the child's connection.
func awaitChild(t *testing.T, start func(addr string)) net.Conn {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	defer time.AfterFunc(time.Minute, func() { l.Close() }).Stop()
	start(l.Addr().String())
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(30 * time.Second))
	return conn
}

func TestRunEndsDescendants(t *testing.T) {
	for _, tt := range []struct {
		name, role string
		want       Exit
	}{
		{"stop", "wait", Exit{Code: 1, Stopped: true}},
		{"deadline", "wait", Exit{Code: 1, DeadlineExceeded: true}},
		{"exit", "leave", Exit{KilledLeftoverChildren: true}},
		{"detach", "leave", Exit{Detached: true}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			lifetime, connected := renewedLifetime(), make(chan struct{})
			switch tt.name {
			case "stop":
				lifetime.Stop = connected
			case "detach":
				lifetime.Detach = &Detach{StopReading: func() {}}
			case "deadline":
				lifetime.Deadline = func() (Time, <-chan struct{}) {
					if chanutil.IsClosed(connected) {
						return Now(), nil
					}
					return noDeadline, connected
				}
			}
			result := make(chan string, 1)
			child := awaitChild(t, func(addr string) {
				go func() { result <- fmt.Sprint(new(Pool).Run(helperCommand(tt.role, addr), lifetime)) }()
			})
			close(connected)
			if got, want := <-result, fmt.Sprint(tt.want, nil); got != want {
				t.Errorf("Run returned %s, want %s", got, want)
			}
			if tt.want.Detached {
				time.Sleep(time.Second) // let the supervisor close its handle
			}
			fmt.Fprintln(child)
			if _, err := child.Read(make([]byte, 1)); (err == nil) != tt.want.Detached {
				t.Errorf("reading from the child returned %v", err)
			}
		})
	}
}

func TestDescendantsEndWithoutTheAgent(t *testing.T) {
	suspend := func(p *os.Process) error {
		return p.WithHandle(func(h uintptr) { _, _, _ = windows.NewLazySystemDLL("ntdll.dll").NewProc("NtSuspendProcess").Call(h) })
	}
	for _, tt := range []struct {
		name, role string
		fault      func(*os.Process) error
	}{
		{"killed", "agent", (*os.Process).Kill},
		{"suspended", "agent", suspend},
		{"killed with its supervisor", "agent-without-supervisor", (*os.Process).Kill},
	} {
		t.Run(tt.name, func(t *testing.T) {
			agent := exec.Command(helperCommand().Path, tt.role)
			child := awaitChild(t, func(addr string) {
				agent.Args = append(agent.Args, addr)
				if err := agent.Start(); err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = agent.Process.Kill() })
			})
			name := child.LocalAddr().String()
			if new(Pool).Claim(name, 0) {
				t.Error("took the claim of a running agent")
			}
			if err := tt.fault(agent.Process); err != nil {
				t.Fatal(err)
			}
			if _, err := child.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
				t.Error("the child survived")
			}
			_ = agent.Process.Kill()
			if !new(Pool).Claim(name, 30*time.Second) {
				t.Error("the claim outlived the agent")
			}
		})
	}
}

func TestShellAndBatchFileArguments(t *testing.T) {
	name, shell := fmt.Sprintf("./daily report-%d", os.Getpid()), os.Getenv("ComSpec")
	script := filepath.Join(os.TempDir(), name+".cmd")
	defer os.Remove(script) // t.TempDir cannot clean up under Wine 8
	if err := os.WriteFile(script, []byte("@exit %2\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var p Pool
	run := func(argv ...string) (Exit, error) {
		c := helperCommand()
		c.Path, c.Argv = argv[0], argv
		return p.Run(c, renewedLifetime())
	}
	for _, argv := range [][]string{
		{name, "1 2", "7"},
		{name, "1=2,3", "7"},
		{name, "", "7"},
		{shell, "/C", script, "1 2", "7"},
		{shell, "/d", "/c", `"` + script + `" "1 2" 7`},
	} {
		if exit, err := run(argv...); err != nil || exit.Code != 7 {
			t.Errorf("%q: got %+v and %v, want exit code 7", argv, exit, err)
		}
	}
	if _, err := run(name, "7&whoami"); err == nil {
		t.Error("accepted an argument that contains a command")
	}
}
