package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/internal/testing/processtest"
)

// serverGroup holds the processes of one system and their temporary directory.
type serverGroup struct {
	dir string
	// onExit is called when a process exits.
	onExit  func(error)
	running []*process
	// log is the logger for client libraries. Its output is printed only after a failure.
	log     *slog.Logger
	logFile *os.File
}

// command describes how to start a server.
type command struct {
	program string
	args    []string
	// env holds additional environment variables.
	env []string
	// files are passed to the process as descriptors 3 and higher.
	files []*os.File
	// isClient excludes the process from the servers' CPU time.
	isClient bool
	// user is the user to run as, or nil for the current user.
	user *syscall.Credential
	// stopSignal is the signal that ends the process immediately. Zero means SIGKILL. Set a
	// different signal if SIGKILL would leave resources behind outside the data directory.
	stopSignal syscall.Signal
}

type process struct {
	*processtest.Process
	isClient   bool
	stopSignal syscall.Signal
}

// readyTimeout is how long a system may take to become ready. stopTimeout is how long a process may
// take to exit. attemptTimeout limits each readiness check, because a server that is still starting
// may never respond.
const (
	readyTimeout   = time.Minute
	attemptTimeout = 2 * time.Second
	stopTimeout    = 10 * time.Second
)

// newServerGroup creates a serverGroup with a new temporary directory. Some servers run as a
// different user, so the directory's permissions allow other users to enter it.
func newServerGroup(parent string, onExit func(error)) (*serverGroup, error) {
	dir, err := os.MkdirTemp(parent, "orrery-peers.")
	if err != nil {
		return nil, err
	}
	s := &serverGroup{dir: dir, onExit: onExit}
	if err := os.Chmod(dir, 0o711); err != nil {
		return nil, errors.Join(err, s.close())
	}
	if s.logFile, err = os.Create(filepath.Join(dir, "client.log")); err != nil {
		return nil, errors.Join(err, s.close())
	}
	s.log = slog.New(slog.NewTextHandler(s.logFile, &slog.HandlerOptions{Level: slog.LevelWarn}))
	return s, nil
}

// makeDataDir creates a data directory that belongs to owner, or to the current user if owner is
// nil.
func (s *serverGroup) makeDataDir(name string, owner *syscall.Credential) (string, error) {
	dir := filepath.Join(s.dir, name)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return "", err
	}
	if owner == nil {
		return dir, nil
	}
	return dir, os.Chown(dir, int(owner.Uid), int(owner.Gid))
}

// start starts a server, which runs until close is called.
func (s *serverGroup) start(c command) error {
	path, err := exec.LookPath(c.program)
	if err != nil {
		return err
	}
	name := fmt.Sprintf("%s-%d", filepath.Base(c.program), len(s.running)+1)
	log, err := os.Create(filepath.Join(s.dir, name+".log"))
	if err != nil {
		return err
	}
	defer log.Close()
	if c.stopSignal == 0 {
		c.stopSignal = syscall.SIGKILL
	}
	cmd := exec.Command(path, c.args...) //nolint:noctx // close stops the server with stopSignal
	cmd.Dir, cmd.Stdout, cmd.Stderr = s.dir, log, log
	cmd.Env, cmd.ExtraFiles = append(os.Environ(), c.env...), c.files
	// Start the server in its own process group, so that Ctrl-C does not reach it directly. The
	// clients can then be stopped before the server. Pdeathsig stops the server if this process
	// exits unexpectedly.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: c.stopSignal, Credential: c.user}
	p, err := processtest.Start(cmd, nil)
	if err != nil {
		return fmt.Errorf("start %s: %w", path, err)
	}
	s.running = append(s.running, &process{p, c.isClient, c.stopSignal})
	go func() {
		<-p.Exited
		s.onExit(errors.Join(fmt.Errorf("%s exited", name), p.ExitErr))
	}()
	return nil
}

// runCommand runs a program and waits for it to exit.
func (s *serverGroup) runCommand(ctx context.Context, c command) error {
	path, err := exec.LookPath(c.program)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, path, c.args...)
	cmd.Dir = s.dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Credential: c.user}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", c.program, err, lastLines(out, 3))
	}
	return nil
}

// retryUntilReady calls the try function until it succeeds. It fails if ctx ends or
// readyTimeout passes.
func retryUntilReady(ctx context.Context, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	for {
		attempt, endAttempt := context.WithTimeout(ctx, attemptTimeout)
		err := try(attempt)
		endAttempt()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the servers are not ready: %w", errors.Join(context.Cause(ctx), err))
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// cpu returns the total CPU time of the servers and their descendants.
func (s *serverGroup) cpu() (time.Duration, error) {
	var pids []int
	for _, p := range s.running {
		if !p.isClient {
			pids = append(pids, p.PID())
		}
	}
	return cpuTime("/proc", pids)
}

// close stops the group's processes and removes its directory.
func (s *serverGroup) close() error {
	for _, p := range s.running {
		_ = syscall.Kill(-p.PID(), p.stopSignal) // an error means that the process group has already exited
	}
	deadline := time.Now().Add(stopTimeout)
	for _, p := range s.running {
		p.WaitExit(time.Until(deadline))
		p.Kill()
	}
	if s.logFile != nil {
		_ = s.logFile.Close()
	}
	return os.RemoveAll(s.dir)
}

// logTails returns the last lines of the server and client logs, to help diagnose a failure.
func (s *serverGroup) logTails() string {
	var b strings.Builder
	logs, _ := filepath.Glob(filepath.Join(s.dir, "*.log")) // Glob fails only for an invalid pattern
	for _, name := range logs {
		text, err := os.ReadFile(name)
		if err == nil && len(text) > 0 {
			fmt.Fprintf(&b, "  %s:\n    %s\n", filepath.Base(name), strings.ReplaceAll(lastLines(text, 15), "\n", "\n    "))
		}
	}
	return b.String()
}

func lastLines(text []byte, n int) string {
	lines := bytes.Split(bytes.TrimSpace(text), []byte("\n"))
	return string(bytes.Join(lines[max(0, len(lines)-n):], []byte("\n")))
}

// rejectRAMDisk returns an error if dir is on an in-memory file system, where fsync does no I/O.
func rejectRAMDisk(dir string) error {
	const tmpfs, ramfs = 0x01021994, 0x858458f6 // file system magic numbers from statfs(2)
	var fs syscall.Statfs_t
	if err := syscall.Statfs(dir, &fs); err != nil {
		return fmt.Errorf("--dir %s: %w", dir, err)
	}
	if fs.Type == tmpfs || fs.Type == ramfs {
		return fmt.Errorf("--dir %s is a RAM disk, where fsync does no I/O; choose a directory on a real disk", dir)
	}
	return nil
}
