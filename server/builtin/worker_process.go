package builtin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/sys/supervise"
	"github.com/orrery-io/orrery/internal/text/errorline"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// sigtermGracePeriod is how long a worker process has to exit after SIGTERM. The period can be
// short, because the process normally has no work to finish. Either it is idle, or it has already
// ignored a request to cancel its job.
const sigtermGracePeriod = time.Second

// workerHelloTimeout is how long a new worker process has to announce its job types.
const workerHelloTimeout = 30 * time.Second

const helloHint = `it must print the value of $` + prefixVariable + `, a message such as {"types":["thumbnail"]} and a newline, and flush its standard output`

// workerProcess is one process of a Worker. It runs one job at a time.
type workerProcess struct {
	cfg        *WorkerConfig
	assignment atomic.Pointer[assignment]
	offered    job.ID // the number of jobs and calls so far
	secrets    secretHistory
	// isDedicated is set if the process runs only one job, which has resources.
	isDedicated bool

	stdin     *os.File
	lastWrite chan struct{} // closed when the latest write to stdin has ended
	// syncStderr waits until everything that the process has written to stderr is logged.
	syncStderr func()

	// terminate closes stopping, which asks the supervisor to stop the process.
	terminate func()
	stopping  chan struct{}

	// ready is closed when jobTypes is set.
	ready    chan struct{}
	jobTypes []string

	// exited is closed when the process and its children have exited and their output is handled.
	// Until then, each of the fields below it belongs to the goroutine that sets it.
	exited      chan struct{}
	exitStatus  supervise.Exit
	fault       error       // why the process could not start, or how it violated the protocol
	lastJob     *assignment // the last job that the process finished
	unreadBytes int64       // the input that the process left in its stdin
}

// assignment is the period in which a process runs one job, or is idle.
type assignment struct {
	job      *agent.RawJob  // nil while idle
	id       job.ID         // the ID that the process received
	masker   *secret.Masker // nil unless earlier jobs had other secrets
	stdout   io.WriteCloser
	stderr   *outputCapture
	reporter reporter
	// ended is closed when the next assignment starts. For a job, outcome is then final.
	ended   chan struct{}
	outcome workerOutcome
}

// workerOutcome is the outcome of offering a job to a process.
type workerOutcome struct {
	delivery workerDelivery
	result   any
	err      error
}

// workerDelivery specifies whether a process received a job.
type workerDelivery int

const (
	jobDelivered   workerDelivery = iota // the process may have started the job
	workerRecycled                       // the process exited after an earlier job, without reading this one
	workerNotReady                       // the program is unable to receive the job
)

// startProcessLocked starts a process without waiting for it. units is nil unless the process is for one job.
func (w *Worker) startProcessLocked(units map[string][]string) (*workerProcess, error) {
	cmd, err := w.buildCommand(units)
	if err != nil {
		return nil, err
	}

	proc := &workerProcess{
		cfg:         &w.cfg,
		isDedicated: units != nil,
		stopping:    make(chan struct{}),
		ready:       make(chan struct{}),
		exited:      make(chan struct{}),
	}
	proc.terminate = sync.OnceFunc(func() { close(proc.stopping) })
	proc.becomeIdle()
	pipes, err := proc.connect(cmd)
	if err != nil {
		return nil, err
	}

	w.running++
	go func() {
		proc.supervise(&w.supervisorPool, cmd, pipes)
		w.remove(proc)
		close(proc.exited)
	}()
	return proc, nil
}

// supervise runs the process until it exits.
func (p *workerProcess) supervise(pool *supervise.Pool, cmd *supervise.Command, pipes *stdioPipes) {
	helloTimer := time.AfterFunc(workerHelloTimeout, func() {
		if !chanutil.IsClosed(p.ready) {
			p.terminate()
		}
	})
	defer helloTimer.Stop()

	exit, err := pool.Run(cmd, supervise.Lifetime{
		Deadline:           p.leaseDeadline,
		Stop:               p.stopping,
		StopGrace:          func() time.Duration { return sigtermGracePeriod },
		OnStarted:          func() { _ = cmd.Stdout.Close() }, // the agent keeps its copies of stdin and stderr; see connect
		OutputDrained:      pipes.outputDrained,
		OutputDrainTimeout: time.Second,
	})

	p.terminate()
	pipes.drainAndClose(time.Second)
	p.exitStatus = exit
	p.fault = cmp.Or(err, p.fault)
	p.unreadBytes, _ = io.Copy(io.Discard, cmd.Stdin)
	_ = cmd.Stdin.Close()
}

// waitReady waits until the process has announced its job types.
func (p *workerProcess) waitReady(ctx context.Context) error {
	select {
	case <-p.ready:
	case <-p.exited:
	case <-ctx.Done():
	}

	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case chanutil.IsClosed(p.ready):
		return nil
	case p.fault != nil:
		return p.fault
	case p.exitStatus.Stopped, p.exitStatus.Code == 0:
		return errors.New("the worker did not announce its job types; " + helloHint)
	}
	return p.exitError("the worker exited before announcing its job types")
}

// waitReadyFor is like waitReady, but the process must announce jobType.
func (p *workerProcess) waitReadyFor(ctx context.Context, jobType string) error {
	if err := p.waitReady(ctx); err != nil {
		return err
	}
	if !slices.Contains(p.jobTypes, jobType) {
		return fmt.Errorf("the worker no longer announces the job type %q; restart the agent", jobType)
	}
	return nil
}

// exitError returns an error with the failure that the process printed during the current assignment, and its exit.
func (p *workerProcess) exitError(summary string) error {
	output := errorline.Find("", p.assignment.Load().stderr.lastLines())
	return errors.New(exitMessage(p.exitStatus, summary+": "+describeExit(p.exitStatus), output))
}

// becomeIdle ends the current assignment. The process's output then goes to the agent's log.
func (p *workerProcess) becomeIdle() { p.assign(nil, 0) }

// assign ends the current assignment and starts one for j, which is nil for an idle period.
func (p *workerProcess) assign(j *agent.RawJob, id job.ID) *assignment {
	var stdout, stderr io.WriteCloser = idleOutput{p.cfg.Log}, idleOutput{p.cfg.Log}
	var secrets map[string]string
	if j != nil {
		secrets = j.Secrets()
		stdout, stderr = j.LogWriter("stdout"), j.LogWriter("stderr")
	}

	next := &assignment{
		job:    j,
		id:     id,
		masker: p.secrets.advance(secrets),
		stdout: stdout,
		stderr: newOutputCapture(16<<10, stderr),
		ended:  make(chan struct{}),
	}

	if previous := p.assignment.Swap(next); previous != nil {
		_ = previous.stdout.Close()
		_ = previous.stderr.logWriter.Close()
		close(previous.ended)
	}
	return next
}

// runJob sends a job to the process and waits for the result, or for the process to exit.
// If ctx ends, it asks the process to cancel the job, and terminates the process after the grace period.
func (p *workerProcess) runJob(ctx context.Context, j *agent.RawJob) workerOutcome {
	if err := p.waitReadyFor(ctx, j.Type); err != nil {
		return workerOutcome{delivery: workerNotReady, err: err}
	}

	p.offered++
	id := cmp.Or(j.ID, -p.offered) // a call has no ID of its own
	line, err := encodeJobLine(ctx, j, id)
	if err != nil {
		return workerOutcome{err: err}
	}

	current := p.assign(j, id)
	written := p.send(line)

	cancelled := ctx.Done()
	var graceExpired <-chan time.Time
	for {
		select {
		case <-current.ended:
			return current.outcome
		case <-p.exited:
			if !chanutil.IsClosed(current.ended) {
				current.outcome = p.exitOutcome(ctx, <-written)
				p.becomeIdle()
			}
			return current.outcome
		case <-cancelled:
			cancelled = nil // send the cancellation only once
			graceExpired = time.After(gracePeriodFor(context.Cause(ctx), p.cfg.Grace))
			line, _ := json.Marshal(map[string]string{"cancel": context.Cause(ctx).Error()})
			p.send(line)
		case <-graceExpired:
			p.terminate()
		}
	}
}

// exitOutcome returns the outcome of a job whose process exited after jobBytes of it were written.
//
// If the process read none of the job, the job has not started. If that process had finished an earlier
// job, it probably exited on purpose, and another one can take the job. Otherwise the program is broken.
func (p *workerProcess) exitOutcome(ctx context.Context, jobBytes int) workerOutcome {
	err := cmp.Or(p.fault, p.exitError("the worker exited"))
	switch {
	case p.exitStatus.DeadlineExceeded:
		return workerOutcome{err: fmt.Errorf("the worker was stopped: %w", agent.ErrLeaseLost)}
	case ctx.Err() != nil:
		return workerOutcome{err: context.Cause(ctx)}
	case p.unreadBytes < int64(jobBytes): // the process read at least a part of the job
		return workerOutcome{err: newHandlerError("worker", "%s", err)}
	case p.lastJob != nil:
		return workerOutcome{delivery: workerRecycled}
	}
	return workerOutcome{delivery: workerNotReady, err: err}
}

// send writes a line to stdin after all earlier lines. It does not block, because the process may not
// be reading. The channel receives the number of bytes written.
func (p *workerProcess) send(line []byte) <-chan int {
	previous := p.lastWrite
	ended := make(chan struct{})
	written := make(chan int, 1)
	p.lastWrite = ended

	go func() {
		defer close(ended)
		if previous != nil {
			<-previous
		}
		n, _ := p.stdin.Write(append(line, '\n'))
		written <- n
	}()
	return written
}

// leaseDeadline returns the time at which the process must be killed, and a channel that is closed
// when that time may have changed. An idle process has no deadline.
func (p *workerProcess) leaseDeadline() (supervise.Time, <-chan struct{}) {
	current := p.assignment.Load()
	now := supervise.Now()
	left, renewed := current.job.Lease()
	if renewed == nil {
		return now.Add(left), current.ended
	}

	changed := make(chan struct{})
	go func() {
		defer close(changed)
		select {
		case <-renewed:
		case <-current.ended:
		}
	}()
	return now.Add(left), changed
}
