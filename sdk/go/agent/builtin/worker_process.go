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
	"github.com/orrery-io/orrery/internal/supervise"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// sigtermGracePeriod is how long a worker has to end after SIGTERM: it was asked before, or has nothing to do.
const sigtermGracePeriod = time.Second

// workerProcess is a process of a worker. It has one job at a time.
type workerProcess struct {
	worker    *Worker
	startedAt time.Time
	jobTypes  []string
	stdin     *os.File
	// stderrCapture keeps the last lines. Read it only after exited is closed.
	stderrCapture *outputCapture
	stopCh        chan struct{}
	// exited is closed when the process and its children have exited and exitStatus is set.
	exited     chan struct{}
	exitStatus supervise.Exit

	mu sync.Mutex
	// assignedJob is nil while the process is idle. jobMessages receives the process's messages
	// about it. jobChanged is closed when the job changes, because a different lease then applies.
	assignedJob   *agent.RawJob
	jobMessages   chan workerMessage
	jobChanged    chan struct{}
	stopRequested bool
}

// startProcess starts a process, and waits until it has said what it handles.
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
		if err := <-failed; err != nil {
			return nil, fmt.Errorf("%s cannot be started: %w", w.cfg.Argv[0], err)
		}
		return nil, fmt.Errorf("%s has ended before it said what it handles: %s", w.cfg.Argv[0], strings.TrimSpace(p.stderrCapture.lastLines()+"\n"+describeExit(p.exitStatus)))
	case <-ctx.Done():
		p.terminate()
		return nil, context.Cause(ctx)
	}
}

// buildCommand is what to run. The program is the operator's, so it gets the whole environment but for what is the
// agent's own.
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

// terminate ends the process.
func (p *workerProcess) terminate() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.stopRequested {
		p.stopRequested = true
		close(p.stopCh)
	}
}

// leaseDeadline is until when the process may live: without a job as long as the agent.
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

// eitherClosed is closed when one of two is. One of them will be: a job ends.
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

// swapJob has the process work for a job, or for none, and returns what it has worked for.
func (p *workerProcess) swapJob(j *agent.RawJob) (before *agent.RawJob) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before, p.assignedJob = p.assignedJob, j
	close(p.jobChanged)
	p.jobChanged = make(chan struct{})
	return before
}

// canTakeJob reports whether the process can have another job.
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

// runJob has the process do a job.
func (p *workerProcess) runJob(ctx context.Context, j *agent.RawJob) (any, error) {
	line, err := encodeWorkerJob(j)
	if err != nil {
		return nil, err
	}
	p.swapJob(j)
	defer p.swapJob(nil)
	go func() { _, _ = p.stdin.Write(line) }() // a program that doesn't read holds nobody up
	done, graceExpired := ctx.Done(), (<-chan time.Time)(nil)
	for {
		select {
		case msg := <-p.jobMessages:
			if !msg.isFinal() {
				msg.forwardTo(j)
				continue
			}
			return msg.outcome()
		case <-p.exited:
			if p.exitStatus.DeadlineExceeded {
				return nil, fmt.Errorf("the worker was stopped: %w", agent.ErrLeaseLost)
			}
			if cause := context.Cause(ctx); cause != nil {
				return nil, cause
			}
			return nil, newHandlerError("worker", "%s", strings.TrimSpace(p.stderrCapture.lastLines()+"\nthe worker has ended: "+describeExit(p.exitStatus)))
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

// forwardTo passes on what the program says while it works.
func (w *workerMessage) forwardTo(j *agent.RawJob) {
	switch {
	case w.Log != nil:
		j.Line(cmp.Or(w.Level, "info"), *w.Log)
	case w.Progress != nil:
		j.Progress(*w.Progress, w.Message)
	case w.Part != nil:
		_ = j.Send(w.Part) // nobody may read it any more; then the job is cancelled
	}
}

// readStdout reads the lines of the program.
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
			p.worker.cfg.Log.Warn("the worker answers a job that it has not, which doesn't count", "fence", msg.Fence)
		case msg.isFinal() && p.swapJob(nil) == nil:
			// It could be taken for the next job's.
			p.worker.cfg.Log.Error("the worker answers without a job and is started again")
			p.terminate()
		case msg.isFinal() || p.currentJob() != nil:
			p.jobMessages <- msg
		case msg.Log != nil:
			p.worker.cfg.Log.Info("the worker says", "text", *msg.Log)
		}
	}
	if lines.Err() != nil {
		p.terminate() // a line without an end
	}
	_, _ = io.Copy(io.Discard, stdout)
}

// hasJobWithFence reports whether the process has an attempt.
func (p *workerProcess) hasJobWithFence(fence job.Fence) bool {
	j := p.currentJob()
	return j != nil && j.Fence == fence
}

// workerStderr takes what the program writes to its stderr: to the log of its job, or to that of the agent.
type workerStderr struct{ process *workerProcess }

// Write implements io.Writer.
func (s *workerStderr) Write(b []byte) (int, error) {
	text := strings.TrimRight(string(b), "\r\n")
	if j := s.process.currentJob(); j != nil {
		j.Line("stderr", text)
	} else if text != "" {
		s.process.worker.cfg.Log.Info("the worker says", "text", text)
	}
	return len(b), nil
}

// Close implements io.Closer.
func (s *workerStderr) Close() error { return nil }
