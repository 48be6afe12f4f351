package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/testing/processtest"
)

// environment holds the processes of one trial and their temporary directory. Servers and clients
// log to standard error, which spawnTrial prints only after a failure.
type environment struct {
	dir   string
	shape shape
	cloud bool
	// fail ends the trial with an error. Any goroutine may call it.
	fail    func(error)
	running []*process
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
	// isWorker includes the process in the worker's memory.
	isWorker bool
	// user is the user to run as, or nil for the current user.
	user *syscall.Credential
	// stopSignal is the signal that ends the process immediately. Zero means SIGKILL. Set a
	// different signal if SIGKILL would leave resources behind outside the data directory.
	stopSignal syscall.Signal
}

type process struct {
	*processtest.Process
	isClient   bool
	isWorker   bool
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

// start starts a server, which runs until close is called.
func (env *environment) start(spec command) error {
	spec.stopSignal = cmp.Or(spec.stopSignal, syscall.SIGKILL)
	cmd := exec.Command(spec.program, spec.args...) //nolint:noctx // close stops the server with stopSignal
	cmd.Dir = env.dir
	cmd.Stdout = os.Stderr
	cmd.Stderr = os.Stderr
	cmd.Env = append(os.Environ(), spec.env...)
	cmd.ExtraFiles = spec.files

	// Start the server in its own process group, so that Ctrl-C does not reach it directly. The
	// clients can then be stopped before the server. Pdeathsig stops the server if this process
	// exits unexpectedly.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: spec.stopSignal, Credential: spec.user}
	p, err := processtest.Start(cmd, nil)
	if err != nil {
		return err
	}

	env.running = append(env.running, &process{
		Process:    p,
		isClient:   spec.isClient,
		isWorker:   spec.isWorker,
		stopSignal: spec.stopSignal,
	})
	go func() {
		<-p.Exited
		env.fail(errors.Join(fmt.Errorf("%s exited", spec.program), p.ExitErr))
	}()
	return nil
}

// retryUntilReady calls the try function until it succeeds. It fails if ctx ends or
// readyTimeout passes.
func retryUntilReady(ctx context.Context, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()

	for {
		attemptCtx, endAttempt := context.WithTimeout(ctx, attemptTimeout)
		err := try(attemptCtx)
		endAttempt()
		if err == nil {
			return nil
		}
		if !ctxutil.Sleep(ctx, 20*time.Millisecond) {
			return fmt.Errorf("the servers are not ready: %w", errors.Join(context.Cause(ctx), err))
		}
	}
}

// cpu returns the total CPU time of the servers and their descendants.
func (env *environment) cpu() (time.Duration, error) {
	var pids []int
	for _, p := range env.running {
		if !p.isClient {
			pids = append(pids, p.PID())
		}
	}
	return cpuTime("/proc", pids)
}

// workerMiB returns the memory of the worker and its descendants. It is zero for a worker in Go,
// which runs in this process.
func (env *environment) workerMiB() (float64, error) {
	var pids []int
	for _, p := range env.running {
		if p.isWorker {
			pids = append(pids, p.PID())
		}
	}
	bytes, err := proportionalMemory("/proc", pids)
	return math.Round(float64(bytes) / (1 << 20)), err
}

// close stops the processes and removes their directory.
func (env *environment) close() error {
	for _, p := range env.running {
		_ = syscall.Kill(-p.PID(), p.stopSignal) // an error means that the process group has already exited
	}

	deadline := time.Now().Add(stopTimeout)
	for _, p := range env.running {
		p.WaitExit(time.Until(deadline))
		p.Kill()
	}
	return os.RemoveAll(env.dir)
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
