package builtin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/sys/supervise"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// WorkerConfig configures [RegisterWorker].
type WorkerConfig struct {
	// Argv is the program and its arguments. It must not be empty.
	Argv []string
	// MaxCalls is the number of calls that run concurrently, each in a process of its own. Further
	// calls wait. It defaults to runtime.GOMAXPROCS(0). Jobs are limited only by the agent's slots.
	MaxCalls int
	// Grace is how long a process has to finish a cancelled job before it is terminated. It
	// defaults to 5 seconds.
	Grace time.Duration
	// Log receives messages about process restarts and errors. It also receives any output that a
	// process writes between jobs. It defaults to slog.Default().
	Log *slog.Logger
}

// Worker manages the processes of an external program that handles jobs. The program may be written
// in any language. It reads jobs from standard input and writes results to standard output, one
// JSON object per line. See docs/guides/worker-processes.md for the protocol.
type Worker struct {
	cfg            WorkerConfig
	agent          *agent.Agent
	supervisorPool supervise.Pool
	callSem        chan struct{}

	mu sync.Mutex
	// idle is a stack of the processes without a job, including any that are still starting.
	idle    []*workerProcess
	running int // idle and busy processes
	closed  bool
}

// RegisterWorker starts the program cfg.Argv, which announces the job types that it supports.
// RegisterWorker then adds a handler for each type to the agent.
//
// Processes start as needed. While the program cannot start, its jobs stay pending. The processes stop
// when you call [Worker.Close] or when the agent's process exits. A job that has resources gets a new
// process, in which the variable of each [agent.Resource] lists its units. In other processes, it is empty.
//
// RegisterWorker panics if [Main] has not been called. It returns an error in these cases:
//
//   - The program cannot be started.
//   - The program does not announce its job types within 30 seconds.
//   - An announced type is invalid or already has a handler.
func RegisterWorker(a *agent.Agent, cfg WorkerConfig) (*Worker, error) {
	if len(cfg.Argv) == 0 {
		return nil, errors.New("no worker program specified; set WorkerConfig.Argv")
	}
	if !supervise.Ready() {
		panic("builtin: RegisterWorker requires a call to builtin.Main at the start of main")
	}

	cfg.MaxCalls = cmp.Or(cfg.MaxCalls, runtime.GOMAXPROCS(0))
	cfg.Grace = cmp.Or(cfg.Grace, 5*time.Second)
	cfg.Log = cmp.Or(cfg.Log, slog.Default()).With("worker", filepath.Base(cfg.Argv[0]))

	w := &Worker{cfg: cfg, agent: a, callSem: make(chan struct{}, cfg.MaxCalls)}
	waitForPreviousAgent(a, &w.supervisorPool, cfg.Log)
	if err := w.addHandlers(a); err != nil {
		w.Close()
		return nil, err
	}
	return w, nil
}

// addHandlers starts the first process and adds a handler for each type that it announces.
func (w *Worker) addHandlers(a *agent.Agent) (err error) {
	proc, err := w.acquire()
	if err != nil {
		return err
	}
	defer w.release(proc)
	if err := proc.waitReady(context.Background()); err != nil {
		return err
	}

	defer recoverDuplicateHandler(&err)
	for _, jobType := range proc.jobTypes {
		if detail := job.ValidateName(jobType); detail != "" {
			return fmt.Errorf("the worker announced the job type %q, which %s", jobType, detail)
		}
		w.addHandler(a, jobType)
	}
	return nil
}

// recoverDuplicateHandler stores the panic of agent.Handle in err. It must be deferred.
func recoverDuplicateHandler(err *error) {
	if v := recover(); v != nil {
		*err = fmt.Errorf("%v", v)
	}
}

// Close terminates the worker processes, without waiting for them to exit. Idle processes are
// terminated immediately. A busy process is terminated when its job finishes.
func (w *Worker) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	for _, p := range w.idle {
		p.terminate()
	}
	w.idle = nil
}

// handleJob runs a job or call in a worker process.
func (w *Worker) handleJob(ctx context.Context, j *agent.Job[[]byte], readiness *agent.Readiness) (any, error) {
	if len(j.Resources) > 0 {
		return w.runInDedicatedProcess(ctx, j.RawJob)
	}
	if j.IsCall() {
		if !chanutil.Acquire(ctx, w.callSem) {
			return nil, context.Cause(ctx)
		}
		defer func() { <-w.callSem }()
	}

	for {
		proc, err := w.acquire()
		if err != nil {
			return nil, readiness.NotStarted(err)
		}
		outcome := proc.runJob(ctx, j.RawJob)
		w.release(proc)

		switch outcome.delivery {
		case jobDelivered:
			return outcome.result, outcome.err
		case workerNotReady:
			if ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			return nil, readiness.NotStarted(outcome.err)
		case workerRecycled: // try another process
		}
	}
}

// runInDedicatedProcess runs a job that has resources. It needs a new process, because a library such as CUDA
// reads its variable only once. It returns when that process is dead, and so no longer uses the units.
func (w *Worker) runInDedicatedProcess(ctx context.Context, j *agent.RawJob) (any, error) {
	w.mu.Lock()
	proc, err := w.startProcessLocked(j.Resources)
	w.mu.Unlock()
	if err != nil {
		return nil, newHandlerError("worker", "%s", err)
	}

	outcome := proc.runJob(ctx, j)
	proc.terminate()
	<-proc.exited

	switch {
	case outcome.delivery == jobDelivered:
		return outcome.result, outcome.err
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	}
	// A probe's process has no units, so it could not show when the program is able to start with them.
	return nil, newHandlerError("worker", "%s", outcome.err)
}

// addHandler adds the handler for a job type. Each type has its own readiness, because a new version of the
// program may drop one type and keep the others.
func (w *Worker) addHandler(a *agent.Agent, jobType string) {
	// The agent probes when it starts. A process has only just announced the type, so skip that first probe.
	justAnnounced := true
	readiness := a.NewReadiness(func(ctx context.Context) error {
		if justAnnounced {
			justAnnounced = false
			return nil
		}
		return w.probe(ctx, jobType)
	}, jobType)

	agent.Handle(a, jobType, func(ctx context.Context, j *agent.Job[[]byte]) (any, error) {
		return w.handleJob(ctx, j, readiness)
	})
}

// probe returns an error unless a process announces the job type.
func (w *Worker) probe(ctx context.Context, jobType string) error {
	proc, err := w.acquire()
	if err != nil {
		return err
	}
	defer w.release(proc)
	return proc.waitReadyFor(ctx, jobType)
}

// acquire returns an idle or new process, which may not be ready yet.
func (w *Worker) acquire() (*workerProcess, error) {
	w.mu.Lock()
	defer w.mu.Unlock()

	n := len(w.idle)
	if n == 0 {
		return w.startProcessLocked(nil)
	}
	proc := w.idle[n-1]
	w.idle = w.idle[:n-1]
	return proc, nil
}

// release returns a process to the pool, unless it is stopping.
func (w *Worker) release(proc *workerProcess) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		proc.terminate()
	}
	if !chanutil.IsClosed(proc.stopping) {
		w.idle = append(w.idle, proc)
	}
}

// remove removes an exited process from the pool. It replaces the last process ahead of the next job,
// but only if that process finished a job, so that a broken program does not restart in a loop.
func (w *Worker) remove(proc *workerProcess) {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.idle = sliceutil.Remove(w.idle, proc)
	w.running--
	if w.closed {
		return
	}

	if proc.exitStatus.Code != 0 && !proc.isDedicated {
		w.cfg.Log.Warn("worker process exited", "exit", describeExit(proc.exitStatus))
	}
	if w.running == 0 && proc.lastJob != nil {
		if next, err := w.startProcessLocked(nil); err == nil { // otherwise, the next job reports the error
			w.idle = append(w.idle, next)
		}
	}
}

// buildCommand returns the command that starts a worker process. The process inherits the agent's
// whole environment, except for the ORRERY_* variables. This is safe because the operator chose the
// program.
func (w *Worker) buildCommand(units map[string][]string) (*supervise.Command, error) {
	path, err := exec.LookPath(w.cfg.Argv[0])
	if err != nil {
		return nil, err
	}
	path, err = filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	dir, err := os.Getwd()
	if err != nil {
		return nil, err
	}

	cmd := &supervise.Command{Path: path, Argv: w.cfg.Argv, Dir: dir}
	for _, entry := range os.Environ() {
		if !strings.HasPrefix(foldEnvName(entry), "ORRERY_") {
			cmd.Env = append(cmd.Env, entry)
		}
	}
	cmd.Env = append(cmd.Env, clusterEnv(w.agent)...)
	cmd.Env = withUnits(cmd.Env, w.agent.Resources(), units)
	return cmd, nil
}
