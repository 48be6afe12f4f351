//go:build long

package cluster

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
	"time"
	"unsafe"
)

const (
	childModeEnv         = "ORRERY_TEST_WATCHDOG"
	childWatchdogTimeout = 2 * time.Second
)

// TestWatchdogChild is the child process of TestWatchdog. Depending on the mode, it freezes, hangs
// in a log write, fails without exiting, restarts its node or runs normally.
func TestWatchdogChild(t *testing.T) {
	mode := os.Getenv(childModeEnv)
	if mode == "" {
		t.Skip("runs as a child of TestWatchdog only")
	}
	cfg := Config{WatchdogTimeout: childWatchdogTimeout, LogWriteTimeout: childWatchdogTimeout}
	n, disk, ended := startWithFaultyLog(t, cfg)
	if _, err := n.Propose(t.Context(), newSubmitItem("1")); err != nil {
		t.Fatal(err)
	}
	signalReady := func() { _, _ = os.Stdout.WriteString("here\n") }
	switch mode {
	case "frozen":
		n.lifecycle.dispensable.Store(true)
		time.Sleep(childWatchdogTimeout / 2) // until the watchdog is armed
		var pipe [2]int
		if err := syscall.Pipe(pipe[:]); err != nil {
			t.Fatal(err)
		}
		runtime.GOMAXPROCS(1)
		signalReady()
		// Freeze the whole process. The Go scheduler has only one processor (P) here, and
		// RawSyscall does not release it. While the read below blocks, no other goroutine can run.
		var b [1]byte
		for {
			_, _, _ = syscall.RawSyscall(syscall.SYS_READ, uintptr(pipe[0]), uintptr(unsafe.Pointer(&b)), 1)
		}
	case "hung":
		hold := make(chan struct{})
		disk.writeGate.Store(&hold)
		go func() { _, _ = n.Propose(t.Context(), newSubmitItem("2")) }()
		time.Sleep(3 * childWatchdogTimeout) // a single node waits for its disk
		signalReady()
		os.Exit(0)
	case "failed":
		n.lifecycle.fail(errors.New("fatal error"))
		<-ended
		signalReady()
		time.Sleep(time.Hour) // until the process is killed
	case "restarted":
		n.lifecycle.fail(fmt.Errorf("diverged; %w", ErrRestartToResync))
		if err := <-ended; !errors.Is(err, ErrRestartToResync) {
			t.Fatalf("Run returned %v, want ErrRestartToResync", err)
		}
		// Start a second node in this process. The watchdog timer of the first node, which has
		// stopped, must not kill the process.
		n, _, _ = startWithFaultyLog(t, cfg)
		fallthrough
	case "healthy":
		n.lifecycle.dispensable.Store(true)
		// Run for longer than the watchdog timeout, both before and after the node is closed.
		for end := time.Now().Add(3 * childWatchdogTimeout / 2); time.Now().Before(end); {
			if _, err := n.Propose(t.Context(), newSubmitItem("3")); err != nil {
				t.Fatal(err)
			}
			time.Sleep(childWatchdogTimeout / 50)
		}
		n.Close()
		time.Sleep(3 * childWatchdogTimeout / 2)
		signalReady()
		os.Exit(0)
	}
}

func TestWatchdog(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"frozen", "hung", "failed", "restarted", "healthy"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestWatchdogChild$")
			cmd.Env = append(os.Environ(), childModeEnv+"="+mode, "TMPDIR="+t.TempDir()) // a killed child cannot remove its own files
			out, err := cmd.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			// Terminate the child if the watchdog fails to kill it.
			limit := time.AfterFunc(time.Minute, func() { _ = cmd.Process.Signal(syscall.SIGTERM) })
			defer limit.Stop()
			line, readErr := bufio.NewReader(out).ReadString('\n')
			err = cmd.Wait()
			if line != "here\n" {
				t.Fatalf("read %q, %v from the child, which exited with %v; want the ready line", line, readErr, err)
			}
			exit, _ := errors.AsType[*exec.ExitError](err)
			switch {
			case mode == "healthy", mode == "hung", mode == "restarted":
				if err != nil {
					t.Errorf("the %s child exited with %v", mode, err)
				}
			case exit == nil || exit.Sys().(syscall.WaitStatus).Signal() != syscall.SIGKILL:
				t.Errorf("the child exited with %v, want SIGKILL", err)
			}
		})
	}
}
