package builtin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/supervise"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// WorkerConfig says which program RegisterWorker runs.
type WorkerConfig struct {
	// Argv is the program and its arguments.
	Argv []string
	// Processes is how many of them there may be; each has one job at a time. Zero means one for
	// each processor.
	Processes int
	// Grace is how long the program has to answer after it was told to stop a job, before it is
	// killed. Zero means 5 s.
	Grace time.Duration
	// Log is told what the program says while it has no job. Nil means slog.Default().
	Log *slog.Logger
}

// workerHelloTimeout bounds how long a worker may take to say what it handles.
const workerHelloTimeout = 30 * time.Second

// minStableUptime is that of a process that ends because something is wrong with it.
const minStableUptime = 10 * time.Second

// Worker is a program in any language that handles jobs: it reads them from its standard input and
// writes what becomes of them to its standard output, one line of JSON each. docs/workers.md
// describes the lines.
type Worker struct {
	cfg            WorkerConfig
	clusterEnv     []string
	supervisorPool supervise.Pool
	busyProcessSem chan struct{} // one for each process that has a job; full when all have

	mu            sync.Mutex
	idleProcesses []*workerProcess
	closed        bool
	// consecutiveCrashes counts processes in a row that have ended without having done anything; the next
	// one starts at nextStartAt.
	consecutiveCrashes int
	nextStartAt        time.Time
}

// RegisterWorker starts a program, and gives a a handler for each type of jobs that it says it
// handles. A program that ends is started again, after a pause that grows when it ends at once. Close ends
// it; so does the end of this process. It panics when main has not called Main.
func RegisterWorker(a *agent.Agent, cfg WorkerConfig) (w *Worker, err error) {
	if !supervise.Ready() {
		panic("builtin: RegisterWorker without a call of builtin.Main at the beginning of main")
	}
	cfg.Processes, cfg.Grace = cmp.Or(cfg.Processes, runtime.NumCPU()), cmp.Or(cfg.Grace, 5*time.Second)
	cfg.Log = cmp.Or(cfg.Log, slog.Default()).With("worker", filepath.Base(cfg.Argv[0]))
	w = &Worker{cfg: cfg, clusterEnv: clusterEnv(a), busyProcessSem: make(chan struct{}, cfg.Processes)}
	waitForPreviousAgent(a, &w.supervisorPool, cfg.Log)
	ctx, cancel := context.WithTimeoutCause(context.Background(), workerHelloTimeout, errNoHello)
	defer cancel()
	p, err := w.startProcess(ctx)
	if err != nil {
		return nil, err
	}
	w.releaseProcess(p)
	defer func() {
		if v := recover(); v != nil { // a type that another handler has
			w.Close()
			w, err = nil, fmt.Errorf("%v", v)
		}
	}()
	for _, typ := range p.jobTypes {
		if detail := job.ValidateName(typ); detail != "" {
			w.Close()
			return nil, fmt.Errorf("it handles the type %q, which %s", typ, detail)
		}
		agent.Handle(a, typ, w.handleJob)
	}
	return w, nil
}

// Close ends the program's processes that have no job; the others end with theirs.
func (w *Worker) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	for _, p := range w.idleProcesses {
		p.terminate()
	}
	w.idleProcesses = nil
}

// handleJob has a process do the job.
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

// acquireProcess returns a process without a job.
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
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	ctx, cancel := context.WithTimeoutCause(ctx, workerHelloTimeout, errNoHello)
	defer cancel()
	p, err := w.startProcess(ctx)
	if err != nil {
		w.recordCrashAndBackoff(true)
		return nil, newHandlerError("worker", "%s", err)
	}
	return p, nil
}

// releaseProcess takes a process back. For one that has ended another is started.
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

// handleIdleExit forgets a process that has ended while it had no job, and starts another when it was the last.
func (w *Worker) handleIdleExit(p *workerProcess) {
	w.mu.Lock()
	last := false
	for i, x := range w.idleProcesses {
		if x == p {
			w.idleProcesses = append(w.idleProcesses[:i], w.idleProcesses[i+1:]...)
			last = len(w.idleProcesses) == 0
			break
		}
	}
	closed := w.closed
	w.mu.Unlock()
	if closed || !last {
		return
	}
	wait := w.recordCrashAndBackoff(time.Since(p.startedAt) < minStableUptime)
	w.cfg.Log.Warn("the worker has ended and is started again", "exit", describeExit(p.exitStatus), "wait", wait, "stderr", p.stderrCapture.lastLines())
	time.AfterFunc(wait, w.ensureIdleProcess)
}

// ensureIdleProcess starts a process when there is none.
func (w *Worker) ensureIdleProcess() {
	select {
	case w.busyProcessSem <- struct{}{}:
	default:
		return // all of them have jobs
	}
	defer func() { <-w.busyProcessSem }()
	w.mu.Lock()
	skip := w.closed || len(w.idleProcesses) > 0
	w.mu.Unlock()
	if skip {
		return
	}
	ctx, cancel := context.WithTimeoutCause(context.Background(), workerHelloTimeout, errNoHello)
	defer cancel()
	p, err := w.startProcess(ctx)
	if err != nil {
		wait := w.recordCrashAndBackoff(true)
		w.cfg.Log.Error("the worker cannot be started", "error", err, "wait", wait)
		time.AfterFunc(wait, w.ensureIdleProcess)
		return
	}
	w.releaseProcess(p)
}

// recordCrashAndBackoff returns how long the next start has to wait: up to half a minute when processes end at once.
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

var errNoHello = errors.New(`the worker has not said what it handles; its first line must be as in {"types":["thumbnail"]}`)
