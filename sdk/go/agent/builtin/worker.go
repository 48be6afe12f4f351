package builtin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/sys/ctxutil"
	"github.com/orrery-io/orrery/internal/sys/supervise"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// WorkerConfig configures [RegisterWorker].
type WorkerConfig struct {
	// Argv is the program and its arguments. It must not be empty.
	Argv []string
	// Processes is the maximum number of worker processes. Each runs one job at a time. It defaults
	// to runtime.NumCPU().
	Processes int
	// Grace is how long a process has to finish a cancelled job before it is terminated. It
	// defaults to 5 seconds.
	Grace time.Duration
	// Log receives messages about process restarts and errors. It also receives any output that a
	// process writes between jobs. It defaults to slog.Default().
	Log *slog.Logger
}

// workerHelloTimeout is how long a new worker process has to announce its job types.
const workerHelloTimeout = 30 * time.Second

// minStableUptime is how long a process must run for its exit not to count as an early crash. An
// exit after this time resets the restart backoff.
const minStableUptime = 10 * time.Second

// Worker manages the processes of an external program that handles jobs. The program may be written
// in any language. It reads jobs from standard input and writes results to standard output, one
// JSON object per line. See docs/guides/worker-processes.md for the protocol.
type Worker struct {
	cfg            WorkerConfig
	clusterEnv     []string
	supervisorPool supervise.Pool
	busyProcessSem chan struct{} // limits how many processes are busy at the same time

	mu            sync.Mutex
	idleProcesses []*workerProcess
	closed        bool
	// consecutiveCrashes counts how many processes in a row have exited early or failed to start.
	// The restart backoff grows with this count. nextStartAt is when the current backoff ends, and
	// no process starts before then.
	consecutiveCrashes int
	nextStartAt        time.Time
}

// RegisterWorker starts the program cfg.Argv, which announces the job types that it supports.
// RegisterWorker then adds a handler for each type to the agent.
//
// If a worker process exits, it is restarted with exponential backoff. The processes stop when you
// call [Worker.Close] or when the agent's process exits.
//
// RegisterWorker panics if [Main] has not been called. It returns an error in these cases:
//
//   - The program cannot be started.
//   - The program does not announce its job types within 30 seconds.
//   - An announced type is invalid or already has a handler.
func RegisterWorker(a *agent.Agent, cfg WorkerConfig) (w *Worker, err error) {
	if len(cfg.Argv) == 0 {
		return nil, errors.New("no worker program specified; set WorkerConfig.Argv")
	}
	if !supervise.Ready() {
		panic("builtin: RegisterWorker requires a call to builtin.Main at the start of main")
	}
	cfg.Processes, cfg.Grace = cmp.Or(cfg.Processes, runtime.NumCPU()), cmp.Or(cfg.Grace, 5*time.Second)
	cfg.Log = cmp.Or(cfg.Log, slog.Default()).With("worker", filepath.Base(cfg.Argv[0]))
	w = &Worker{cfg: cfg, clusterEnv: clusterEnv(a), busyProcessSem: make(chan struct{}, cfg.Processes)}
	waitForPreviousAgent(a, &w.supervisorPool, cfg.Log)
	p, err := w.startProcess(context.Background())
	if err != nil {
		return nil, err
	}
	w.releaseProcess(p)
	defer func() {
		if v := recover(); v != nil { // Handle panics if the type already has a handler
			w.Close()
			w, err = nil, fmt.Errorf("%v", v)
		}
	}()
	for _, typ := range p.jobTypes {
		if detail := job.ValidateName(typ); detail != "" {
			w.Close()
			return nil, fmt.Errorf("the worker announced the job type %q, which %s", typ, detail)
		}
		agent.Handle(a, typ, w.handleJob)
	}
	return w, nil
}

// Close terminates the worker processes, without waiting for them to exit. Idle processes are
// terminated immediately. A busy process is terminated when its job finishes.
func (w *Worker) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	for _, p := range w.idleProcesses {
		p.terminate()
	}
	w.idleProcesses = nil
}

// handleJob runs a job in a worker process. If all processes are busy, it first waits for a process
// to become free.
func (w *Worker) handleJob(ctx context.Context, j *agent.Job[[]byte]) (any, error) {
	select {
	case w.busyProcessSem <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	defer func() { <-w.busyProcessSem }()
	p, err := w.acquireProcess(ctx)
	if err != nil {
		return nil, err
	}
	defer w.releaseProcess(p)
	return p.runJob(ctx, j.RawJob)
}

// acquireProcess returns an idle process. If no process is idle, it waits for the restart backoff
// to end and then starts a new process.
func (w *Worker) acquireProcess(ctx context.Context) (*workerProcess, error) {
	w.mu.Lock()
	for n := len(w.idleProcesses); n > 0; n = len(w.idleProcesses) {
		p := w.idleProcesses[n-1]
		w.idleProcesses = w.idleProcesses[:n-1]
		if p.canTakeJob() {
			w.mu.Unlock()
			return p, nil
		}
	}
	wait := time.Until(w.nextStartAt)
	w.mu.Unlock()
	if wait > 0 {
		if !ctxutil.Sleep(ctx, wait) {
			return nil, context.Cause(ctx)
		}
	}
	p, err := w.startProcess(ctx)
	if err != nil {
		w.recordCrashAndBackoff(true)
		return nil, newHandlerError("worker", "%s", err)
	}
	return p, nil
}

// releaseProcess returns the process to the idle pool. If the process has exited or is stopping,
// releaseProcess schedules the start of a new process instead.
func (w *Worker) releaseProcess(p *workerProcess) {
	w.mu.Lock()
	switch {
	case w.closed:
		p.terminate()
	case p.canTakeJob():
		w.consecutiveCrashes = 0
		w.idleProcesses = append(w.idleProcesses, p)
	default:
		defer func() {
			time.AfterFunc(w.recordCrashAndBackoff(time.Since(p.startedAt) < minStableUptime), w.ensureIdleProcess)
		}()
	}
	w.mu.Unlock()
}

// handleIdleExit removes an exited process from the idle pool. If this leaves the pool empty,
// handleIdleExit schedules the start of a new process.
func (w *Worker) handleIdleExit(p *workerProcess) {
	w.mu.Lock()
	last := len(w.idleProcesses) == 1 && w.idleProcesses[0] == p
	w.idleProcesses = slices.DeleteFunc(w.idleProcesses, func(idle *workerProcess) bool { return idle == p })
	closed := w.closed
	w.mu.Unlock()
	if closed || !last {
		return
	}
	wait := w.recordCrashAndBackoff(time.Since(p.startedAt) < minStableUptime)
	w.cfg.Log.Warn("worker process exited; restarting it", "exit", describeExit(p.exitStatus), "wait", wait, "stderr", p.stderrCapture.lastLines())
	time.AfterFunc(wait, w.ensureIdleProcess)
}

// ensureIdleProcess starts a process if none is idle and the process limit allows it.
func (w *Worker) ensureIdleProcess() {
	select {
	case w.busyProcessSem <- struct{}{}:
	default:
		return // all processes are busy
	}
	defer func() { <-w.busyProcessSem }()
	w.mu.Lock()
	skip := w.closed || len(w.idleProcesses) > 0
	w.mu.Unlock()
	if skip {
		return
	}
	p, err := w.startProcess(context.Background())
	if err != nil {
		wait := w.recordCrashAndBackoff(true)
		w.cfg.Log.Error("cannot start the worker", "error", err, "wait", wait)
		time.AfterFunc(wait, w.ensureIdleProcess)
		return
	}
	w.releaseProcess(p)
}

// recordCrashAndBackoff records that a process exited or failed to start. It returns how long to
// wait before starting another process. The delay doubles with each consecutive early crash, up to
// 30 seconds.
func (w *Worker) recordCrashAndBackoff(crashedEarly bool) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !crashedEarly {
		w.consecutiveCrashes = 0
	}
	wait := min(250*time.Millisecond<<min(w.consecutiveCrashes, 10), 30*time.Second)
	w.consecutiveCrashes++
	w.nextStartAt = time.Now().Add(wait)
	return wait
}

var errNoHello = errors.New(`the worker did not announce its job types; its first line must look like {"types":["thumbnail"]}`)
