package builtin

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/sys/supervise"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// sigtermGracePeriod is how long a worker process has to exit after SIGTERM. The period can be
// short, because the process normally has no work to finish. Either it is idle, or it has already
// ignored a request to cancel its job.
const sigtermGracePeriod = time.Second

// workerProcess is one process of a Worker. It runs one job at a time.
type workerProcess struct {
	worker    *Worker
	startedAt time.Time
	jobTypes  []string
	stdin     *os.File
	// stderrCapture keeps the last lines of the process's stderr. Read it only after the exited
	// channel is closed.
	stderrCapture *outputCapture
	stopCh        chan struct{}
	// exited is closed when the process and its children have exited and exitStatus is set.
	exited     chan struct{}
	exitStatus supervise.Exit
	// receivedSecrets is set once the process has run a job with secrets. Only runJob uses it.
	receivedSecrets bool

	mu sync.Mutex
	// assignedJob is the job that the process is running, or nil while the process is idle.
	// jobMessages receives the process's messages about that job.
	//
	// jobChanged is closed when assignedJob changes. The process must be killed at a deadline that
	// depends on the job's lease. When the channel closes, the callers of leaseDeadline must
	// therefore get a new deadline.
	assignedJob   *agent.RawJob
	jobMessages   chan workerMessage
	jobChanged    chan struct{}
	stopRequested bool
	// jobStderr writes to the log of assignedJob. It is nil while the process is idle.
	jobStderr io.WriteCloser
}

// startProcess starts a process and waits for it to announce its job types.
func (w *Worker) startProcess(ctx context.Context) (*workerProcess, error) {
	cmd, err := w.buildCommand()
	if err != nil {
		return nil, err
	}
	p := &workerProcess{worker: w, startedAt: time.Now(), stopCh: make(chan struct{}), exited: make(chan struct{}), jobChanged: make(chan struct{}), jobMessages: make(chan workerMessage)}
	p.stderrCapture = newOutputCapture(16<<10, &workerStderr{p})
	pipes := &stdioPipes{outputDrained: make(chan struct{})}
	stdout, err1 := pipes.newOutputPipe()
	stderr, err2 := pipes.newOutputPipe()
	stdin, in, err3 := os.Pipe()
	if err := cmp.Or(err1, err2, err3); err != nil {
		return nil, err
	}
	pipes.childEnds, pipes.parentEnds = append(pipes.childEnds, stdin), append(pipes.parentEnds, in)
	cmd.Stdin, cmd.Stdout, cmd.Stderr, p.stdin = stdin, pipes.childEnds[0], pipes.childEnds[1], in
	hello := make(chan []string, 1)
	var reading sync.WaitGroup
	reading.Go(func() { p.readStdout(stdout, hello) })
	reading.Go(func() { _, _ = io.Copy(p.stderrCapture, stderr) })
	go func() {
		reading.Wait()
		close(pipes.outputDrained)
	}()
	failed := make(chan error, 1)
	go func() {
		exit, err := w.supervisorPool.Run(cmd, supervise.Lifetime{
			Deadline: p.leaseDeadline, Stop: p.stopCh, StopGrace: func() time.Duration { return sigtermGracePeriod },
			OnStarted: pipes.closeChildEnds, OutputDrained: pipes.outputDrained, OutputDrainTimeout: time.Second,
		})
		pipes.drainAndClose(time.Second)
		p.exitStatus = exit
		failed <- err
		close(p.exited)
		w.handleIdleExit(p)
	}()
	select {
	case p.jobTypes = <-hello:
		return p, nil
	case <-p.exited:
		if len(hello) > 0 { // the process announced its types and then exited
			p.jobTypes = <-hello
			return p, nil
		}
		if err := <-failed; err != nil {
			return nil, fmt.Errorf("cannot start %s: %w", w.cfg.Argv[0], err)
		}
		return nil, fmt.Errorf("%s exited before announcing its job types: %s", w.cfg.Argv[0], strings.TrimSpace(p.stderrCapture.lastLines()+"\n"+describeExit(p.exitStatus)))
	case <-time.After(workerHelloTimeout):
		p.terminate()
		return nil, errNoHello
	case <-ctx.Done():
		p.terminate()
		return nil, context.Cause(ctx)
	}
}

// buildCommand returns the command that starts a worker process. The process inherits the agent's
// whole environment, except for the ORRERY_* variables. This is safe because the operator chose the
// program.
func (w *Worker) buildCommand() (*supervise.Command, error) {
	path, err := exec.LookPath(w.cfg.Argv[0])
	if err != nil {
		return nil, err
	}
	if path, err = filepath.Abs(path); err != nil {
		return nil, err
	}
	dir, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	cmd := &supervise.Command{Path: path, Argv: w.cfg.Argv, Dir: dir}
	for _, kv := range os.Environ() {
		if !strings.HasPrefix(kv, "ORRERY_") {
			cmd.Env = append(cmd.Env, kv)
		}
	}
	cmd.Env = append(cmd.Env, w.clusterEnv...)
	return cmd, nil
}

// terminate asks the supervisor to stop the process. It does not wait.
func (p *workerProcess) terminate() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.stopRequested {
		p.stopRequested = true
		close(p.stopCh)
	}
}

// leaseDeadline returns the time at which the process must be killed, and a channel that is closed
// when that time may have changed. An idle process has no deadline.
func (p *workerProcess) leaseDeadline() (supervise.Time, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := supervise.Now()
	if p.assignedJob == nil {
		return now.Add(1<<63 - 1), p.jobChanged
	}
	left, changed := p.assignedJob.Lease()
	return now.Add(left), eitherClosed(changed, p.jobChanged)
}

// eitherClosed returns a channel that is closed as soon as a or b is closed.
//
// It starts a goroutine that runs until then. The goroutine does not leak, because the caller
// passes jobChanged, which is closed when the current job finishes.
func eitherClosed(a, b <-chan struct{}) <-chan struct{} {
	c := make(chan struct{})
	go func() {
		defer close(c)
		select {
		case <-a:
		case <-b:
		}
	}()
	return c
}

// swapJob assigns a job to the process and returns the previous job. Pass nil to mark the process
// as idle.
func (p *workerProcess) swapJob(j *agent.RawJob) (before *agent.RawJob) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before, p.assignedJob = p.assignedJob, j
	if before != nil {
		_ = p.jobStderr.Close()
	}
	if p.jobStderr = nil; j != nil {
		p.jobStderr = j.LogWriter("stderr")
	}
	close(p.jobChanged)
	p.jobChanged = make(chan struct{})
	return before
}

// canTakeJob reports whether the process is running and has not been asked to stop.
func (p *workerProcess) canTakeJob() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.exited:
		return false
	default:
		return !p.stopRequested
	}
}

func (p *workerProcess) currentJob() *agent.RawJob {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.assignedJob
}

// runJob sends a job to the process and waits for the result.
func (p *workerProcess) runJob(ctx context.Context, j *agent.RawJob) (any, error) {
	line, err := encodeWorkerJob(j)
	if err != nil {
		return nil, err
	}
	p.swapJob(j)
	defer p.swapJob(nil)
	defer func() { p.receivedSecrets = p.receivedSecrets || len(j.Secrets()) > 0 }()
	go func() { _, _ = p.stdin.Write(line) }() // write in the background, in case the program is not reading
	done, graceExpired := ctx.Done(), (<-chan time.Time)(nil)
	var outputErr error // set if a cancellation may have made Send drop a part
	for {
		select {
		case msg := <-p.jobMessages:
			if !msg.isFinal() {
				if msg.forwardTo(j); msg.Part != nil {
					outputErr = context.Cause(ctx)
				}
				continue
			}
			result, err := msg.outcome()
			return result, cmp.Or(err, outputErr)
		case <-p.exited:
			if p.exitStatus.DeadlineExceeded {
				return nil, fmt.Errorf("the worker was stopped: %w", agent.ErrLeaseLost)
			}
			if cause := context.Cause(ctx); cause != nil {
				return nil, cause
			}
			return nil, newHandlerError("worker", "%s", p.crashMessage())
		case <-done:
			done = nil
			grace := gracePeriodFor(context.Cause(ctx), p.worker.cfg.Grace)
			graceExpired = time.After(grace)
			cancelLine, _ := json.Marshal(map[string]string{"cancel": context.Cause(ctx).Error()})
			go func() { _, _ = p.stdin.Write(append(cancelLine, '\n')) }()
		case <-graceExpired:
			p.terminate()
		}
	}
}

// crashMessage describes an exit during a job. It omits stderr if that may contain an earlier job's
// secrets, because the node masks only the secrets of the current job.
func (p *workerProcess) crashMessage() string {
	message := "the worker exited: " + describeExit(p.exitStatus)
	if p.receivedSecrets {
		return message
	}
	return strings.TrimSpace(p.stderrCapture.lastLines() + "\n" + message)
}

// forwardTo passes a log line, progress report or output part from the worker to j.
func (w *workerMessage) forwardTo(j *agent.RawJob) {
	switch {
	case w.Log != nil:
		j.LogLine(cmp.Or(w.Level, "info"), *w.Log)
	case w.Progress != nil:
		j.Progress(*w.Progress, w.Message)
	case w.Part != nil:
		_ = j.Send(w.Part) // runJob checks for a cancellation
	}
}

// readStdout handles the process's protocol messages until its stdout is closed.
func (p *workerProcess) readStdout(stdout io.Reader, hello chan<- []string) {
	lines := bufio.NewScanner(stdout)
	lines.Buffer(make([]byte, 0, 64<<10), maxWorkerLineBytes)
	for lines.Scan() {
		msg := parseWorkerMessage(lines.Bytes())
		switch {
		case msg.Types != nil:
			select {
			case hello <- msg.Types:
			default:
			}
		case msg.isFinal() && msg.Fence != 0 && !p.hasJobWithFence(msg.Fence):
			p.worker.cfg.Log.Warn("ignoring a worker result for a job that the process is not running", "fence", msg.Fence)
		case msg.isFinal() && p.swapJob(nil) == nil:
			// The worker sent a result although it has no job. Restart the worker, because a stray
			// result like this could be mistaken for the result of the next job.
			p.worker.cfg.Log.Error("worker sent a result while idle; restarting it")
			p.terminate()
		case msg.isFinal() || p.currentJob() != nil:
			p.jobMessages <- msg
		case msg.Log != nil:
			p.worker.cfg.Log.Info("worker output", "text", *msg.Log)
		}
	}
	if lines.Err() != nil {
		p.terminate() // the line was too long or unreadable
	}
	_, _ = io.Copy(io.Discard, stdout)
	time.AfterFunc(sigtermGracePeriod, p.terminate) // a process without stdout can never send a result
}

// hasJobWithFence reports whether the process is running the attempt with the given fencing token.
func (p *workerProcess) hasJobWithFence(fence job.Fence) bool {
	j := p.currentJob()
	return j != nil && j.Fence == fence
}

// workerStderr writes a process's stderr to the log of its current job, or to the agent's log while
// the process is idle.
type workerStderr struct{ process *workerProcess }

// Write implements io.Writer.
func (s *workerStderr) Write(b []byte) (int, error) {
	s.process.mu.Lock()
	if w := s.process.jobStderr; w != nil {
		defer s.process.mu.Unlock()
		return w.Write(b)
	}
	s.process.mu.Unlock()
	if text := strings.TrimRight(string(b), "\r\n"); text != "" {
		s.process.worker.cfg.Log.Info("worker output", "text", text)
	}
	return len(b), nil
}

// Close implements io.Closer.
func (s *workerStderr) Close() error { return nil }
