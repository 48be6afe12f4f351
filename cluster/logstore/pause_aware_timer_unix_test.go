//go:build unix && long

package logstore

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

// TestTimerIgnoresProcessPause pauses a child process for longer than its timer's timeout. The
// pause has to take real time, so this test sleeps.
func TestTimerIgnoresProcessPause(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestPausedProcessChild$")
	cmd.Env = append(os.Environ(), pausedChildEnv+"=1")
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(stdout)
	if !lines.Scan() || lines.Text() != "waiting" {
		t.Fatalf("the child printed %q, want \"waiting\"", lines.Text())
	}
	if err := cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	time.Sleep(pausedChildTimeout + time.Second)
	if err := cmd.Process.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	_, _ = io.WriteString(stdin, "done\n")
	if !lines.Scan() || lines.Text() != "in time" {
		t.Errorf("after the pause, the child printed %q, want \"in time\"", lines.Text())
	}
	_, _ = io.Copy(io.Discard, stdout)
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
}

const pausedChildEnv = "ORRERY_TEST_OVERDUE"

// pausedChildTimeout is the timeout of the child's timer. The child is paused for longer than that.
const pausedChildTimeout = 2 * time.Second

// TestPausedProcessChild is the child process of TestTimerIgnoresProcessPause. It starts a timer
// and stops it when a line arrives on standard input.
func TestPausedProcessChild(t *testing.T) {
	if os.Getenv(pausedChildEnv) == "" {
		t.Skip("runs as a child of TestTimerIgnoresProcessPause only")
	}
	timer := newPauseAwareTimer(pausedChildTimeout, func() { fmt.Println("late"); os.Exit(0) })
	fmt.Println("waiting")
	_, _ = bufio.NewReader(os.Stdin).ReadString('\n')
	timer.stop()
	fmt.Println("in time")
}
