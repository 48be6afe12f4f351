package smoke

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

const timeout = time.Minute

var self, _ = os.Executable()

// TestMain lets the test binary act as a job's program. A child lives until its TCP connection is closed.
func TestMain(m *testing.M) {
	if len(os.Args) != 3 || strings.HasPrefix(os.Args[1], "-") {
		os.Exit(m.Run())
	}
	child := exec.Command(self, "child", os.Args[2])
	switch os.Args[1] {
	case "getenv":
		fmt.Printf("[%s]\n", os.Getenv(os.Args[2]))
	case "worker":
		fmt.Println(os.Getenv("ORRERY_MESSAGE_PREFIX") + `{"types":["work"]}`)
		if bufio.NewScanner(os.Stdin).Scan() {
			_ = child.Run()
		}
	case "wait":
		_ = child.Run()
	case "leave":
		child.Stdout = os.Stdout // the other children must not die of a broken pipe
		_ = child.Start()
	case "child":
		conn, _ := net.Dial("tcp", os.Args[2])
		_, _ = io.Copy(io.MultiWriter(os.Stdout, conn), conn)
	}
}

func requireEnv(t *testing.T, name string) string {
	t.Helper()
	if os.Getenv(name) == "" {
		t.Skipf("%s is not set; see scripts/integration/platforms/smoke.sh", name)
	}
	return os.Getenv(name)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func command(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*timeout)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, requireEnv(t, "ORRERY_SMOKE_BINARY"), args...)
	cmd.WaitDelay = time.Second
	return cmd
}

// orrery runs a command that must succeed, and returns its standard output.
func orrery(t *testing.T, args ...string) string {
	t.Helper()
	cmd := command(t, args...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("orrery %q: %v\n%s", args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// name returns the ID and the queue of the test's agent.
func name(t *testing.T) string { return strings.ReplaceAll(t.Name(), "/", "-") }

func agentArgs(t *testing.T, flags ...string) []string {
	return append([]string{"agent", "start", "--id", name(t), "--queues", name(t), "--slots=1"}, flags...)
}

func startAgent(t *testing.T, flags ...string) *os.Process {
	t.Helper()
	cmd := command(t, agentArgs(t, flags...)...)
	cmd.Stderr = t.Output()
	check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	return cmd.Process
}

func submit(t *testing.T, args ...string) string {
	t.Helper()
	return orrery(t, append([]string{"job", "submit", "--queue", name(t)}, args...)...)
}

func eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(timeout); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func awaitFile(t *testing.T, path string) {
	t.Helper()
	eventually(t, path, func() bool {
		_, err := os.Stat(path)
		return err == nil
	})
}

// listenForChildren returns the address for child processes, and a function that waits for the next child.
func listenForChildren(t *testing.T) (addr string, next func() net.Conn) {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	check(t, err)
	t.Cleanup(func() { l.Close() })
	return l.Addr().String(), func() net.Conn {
		check(t, l.SetDeadline(time.Now().Add(timeout)))
		conn, err := l.Accept()
		check(t, err)
		t.Cleanup(func() { conn.Close() })
		return conn
	}
}

// isAlive reports whether a child can still write to its standard output and reply.
func isAlive(t *testing.T, child net.Conn) bool {
	t.Helper()
	check(t, child.SetDeadline(time.Now().Add(timeout)))
	fmt.Fprintln(child)
	_, err := child.Read(make([]byte, 1))
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal("the child is blocked")
	}
	return err == nil
}

// tempDir is like t.TempDir, but tolerates that os.RemoveAll fails under Wine 8.
func tempDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "orrery-smoke") //nolint:usetesting // see above
	check(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}
