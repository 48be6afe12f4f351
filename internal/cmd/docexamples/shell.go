//go:build unix

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"syscall"
	"time"
)

// shell is a Bash process that preserves variables, the working directory and background jobs
// between commands. It is the leader of a process group that contains every process the page
// starts.
type shell struct {
	cmd     *exec.Cmd
	stdin   io.Writer
	replies chan int
}

func startShell(ctx context.Context, dir string, env []string) (*shell, error) {
	cmd := exec.CommandContext(context.WithoutCancel(ctx), "bash", "--norc", "-o", "pipefail", "-s")
	cmd.Dir = dir
	cmd.Env = env
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}

	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}

	sh := &shell{cmd: cmd, stdin: stdin, replies: make(chan int, 1)}
	go func() {
		defer close(sh.replies)
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			if n, err := strconv.Atoi(lines.Text()); err == nil {
				sh.replies <- n
			}
		}
	}()

	// Trap SIGTERM so that the shell survives the signal and can reap its children. Ignore a write
	// error here, because the next call to evalInt will fail and report the problem.
	_, _ = fmt.Fprintln(stdin, "trap : TERM")
	return sh, nil
}

// evalInt runs a line of Bash that prints one number, and returns the number.
func (sh *shell) evalInt(ctx context.Context, line string) (int, error) {
	if _, err := fmt.Fprintln(sh.stdin, line); err != nil {
		return 0, err
	}
	select {
	case n, ok := <-sh.replies:
		if !ok {
			return 0, errors.New("the shell exited")
		}
		return n, nil
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

// stop sends SIGTERM to the process group. It waits up to two seconds for the background processes
// to exit, so that they can stop their own children, and then sends SIGKILL.
func (sh *shell) stop(background []backgroundProcess) {
	group := -sh.cmd.Process.Pid
	_ = syscall.Kill(group, syscall.SIGTERM)

	deadline := time.Now().Add(2 * time.Second)
	for _, p := range background {
		for p.pid != 0 && syscall.Kill(p.pid, 0) == nil && time.Now().Before(deadline) {
			time.Sleep(10 * time.Millisecond)
		}
	}

	_ = syscall.Kill(group, syscall.SIGKILL)
	_ = sh.cmd.Wait()
}
