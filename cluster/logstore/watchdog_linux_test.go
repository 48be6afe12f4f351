package logstore

import (
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

func TestWatchdogKillsProcessThatFailsToExit(t *testing.T) {
	const childEnv = "ORRERY_TEST_WATCHDOG"
	if os.Getenv(childEnv) != "" {
		stop := StartWatchdog(t.Context(), 10*time.Millisecond, func() bool { return true }, slog.Default())
		stop(true)
		time.Sleep(time.Minute)
		return
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), childEnv+"=1")
	out, err := cmd.CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.Sys().(syscall.WaitStatus).Signal() != syscall.SIGKILL {
		t.Errorf("the child exited with %v, want SIGKILL\n%s", err, out)
	}
}
