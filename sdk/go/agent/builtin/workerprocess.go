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

// termGrace is how long a worker has to end after SIGTERM: it was asked before, or has nothing to do.
const termGrace = time.Second

// workerProcess is a process of a worker. It has one job at a time.
type workerProcess struct {
	w     *Worker
	began time.Time
	types []string
	stdin *os.File
	// stderr keeps the last lines; read after ended.
	stderr *stream
	stop   chan struct{}
	// ended is closed when nothing of the process is left, and exit is known.
	ended chan struct{}
	exit  supervise.Exit

	mu sync.Mutex
	// job is what it is doing, nil for nothing. words get what it says meanwhile, and moved is closed
	// when the job is another, because then another lease counts.
	job     *agent.RawJob
	words   chan workerWord
	moved   chan struct{}
	stopped bool
}

// start starts a process, and waits until it has said what it handles.
func (w *Worker) start(ctx context.Context) (*workerProcess, error) {
	cmd, err := w.command()
	if err != nil {
		return nil, err
	}
	p := &workerProcess{w: w, began: time.Now(), stop: make(chan struct{}), ended: make(chan struct{}), moved: make(chan struct{}), words: make(chan workerWord)}
	p.stderr = newStream(16<<10, &workerText{p})
	pipes := &pipes{drained: make(chan struct{})}
	stdout, err1 := pipes.reader()
	stderr, err2 := pipes.reader()
	stdin, in, err3 := os.Pipe()
	if err := cmp.Or(err1, err2, err3); err != nil {
		return nil, err
	}
	pipes.theirs, pipes.ours = append(pipes.theirs, stdin), append(pipes.ours, in)
	cmd.Stdin, cmd.Stdout, cmd.Stderr, p.stdin = stdin, pipes.theirs[0], pipes.theirs[1], in
	hello := make(chan []string, 1)
	var reading sync.WaitGroup
	reading.Go(func() { p.listen(stdout, hello) })
	reading.Go(func() { _, _ = io.Copy(p.stderr, stderr) })
	go func() {
		reading.Wait()
		close(pipes.drained)
	}()
	failed := make(chan error, 1)
	go func() {
		exit, err := w.pool.Run(cmd, supervise.Lifetime{
			Deadline: p.lease, Stop: p.stop, Grace: func() time.Duration { return termGrace },
			Started: pipes.handedOver, Drained: pipes.drained, Linger: time.Second,
		})
		pipes.close(time.Second)
		p.exit = exit
		failed <- err
		close(p.ended)
		w.lost(p)
	}()
	select {
	case p.types = <-hello:
		return p, nil
	case <-p.ended:
		if err := <-failed; err != nil {
			return nil, fmt.Errorf("%s cannot be started: %w", w.cfg.Argv[0], err)
		}
		return nil, fmt.Errorf("%s has ended before it said what it handles: %s", w.cfg.Argv[0], strings.TrimSpace(p.stderr.last()+"\n"+ending(p.exit)))
	case <-ctx.Done():
		p.end()
		return nil, context.Cause(ctx)
	}
}

// command is what to run. The program is the operator's, so it gets the whole environment but for what is the
// agent's own.
func (w *Worker) command() (*supervise.Command, error) {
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
	cmd.Env = append(cmd.Env, w.env...)
	return cmd, nil
}

// end ends the process.
func (p *workerProcess) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.stopped {
		p.stopped = true
		close(p.stop)
	}
}

// lease is until when the process may live: without a job as long as the agent.
func (p *workerProcess) lease() (supervise.Time, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := supervise.Now()
	if p.job == nil {
		return now.Add(1<<63 - 1), p.moved
	}
	left, changed := p.job.Lease()
	return now.Add(left), either(changed, p.moved)
}

// either is closed when one of two is. One of them will be: a job ends.
func either(a, b <-chan struct{}) <-chan struct{} {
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

// give has the process work for a job, or for none, and returns what it has worked for.
func (p *workerProcess) give(j *agent.RawJob) (before *agent.RawJob) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before, p.job = p.job, j
	close(p.moved)
	p.moved = make(chan struct{})
	return before
}

// alive reports whether the process can have another job.
func (p *workerProcess) alive() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.ended:
		return false
	default:
		return !p.stopped
	}
}

func (p *workerProcess) current() *agent.RawJob {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.job
}

// do has the process do a job.
func (p *workerProcess) do(ctx context.Context, j *agent.RawJob) (any, error) {
	line, err := workerLine(j)
	if err != nil {
		return nil, err
	}
	p.give(j)
	defer p.give(nil)
	go func() { _, _ = p.stdin.Write(line) }() // a program that doesn't read holds nobody up
	done, late := ctx.Done(), (<-chan time.Time)(nil)
	for {
		select {
		case word := <-p.words:
			if !word.ends() {
				word.tell(j)
				continue
			}
			return word.outcome()
		case <-p.ended:
			if p.exit.DeadlineExceeded {
				return nil, fmt.Errorf("the worker was stopped: %w", agent.ErrLeaseLost)
			}
			if cause := context.Cause(ctx); cause != nil {
				return nil, cause
			}
			return nil, failure("worker", "%s", strings.TrimSpace(p.stderr.last()+"\nthe worker has ended: "+ending(p.exit)))
		case <-done:
			done = nil
			grace := graceAfter(context.Cause(ctx), p.w.cfg.Grace)
			late = time.After(grace)
			why, _ := json.Marshal(map[string]string{"cancel": context.Cause(ctx).Error()})
			go func() { _, _ = p.stdin.Write(append(why, '\n')) }()
		case <-late:
			p.end()
		}
	}
}

// tell passes on what the program says while it works.
func (w *workerWord) tell(j *agent.RawJob) {
	switch {
	case w.Log != nil:
		j.Line(cmp.Or(w.Level, "info"), *w.Log)
	case w.Progress != nil:
		j.Progress(*w.Progress, w.Message)
	case w.Part != nil:
		_ = j.Send(w.Part) // nobody may read it any more; then the job is cancelled
	}
}

// listen reads the lines of the program.
func (p *workerProcess) listen(stdout io.Reader, hello chan<- []string) {
	lines := bufio.NewScanner(stdout)
	lines.Buffer(make([]byte, 0, 64<<10), maxWorkerLine)
	for lines.Scan() {
		word := parseWord(lines.Bytes())
		switch {
		case word.Types != nil:
			select {
			case hello <- word.Types:
			default:
			}
		case word.ends() && word.Fence != 0 && !p.has(word.Fence):
			p.w.cfg.Log.Warn("the worker answers a job that it has not, which doesn't count", "fence", word.Fence)
		case word.ends() && p.give(nil) == nil:
			// It could be taken for the next job's.
			p.w.cfg.Log.Error("the worker answers without a job and is started again")
			p.end()
		case word.ends() || p.current() != nil:
			p.words <- word
		case word.Log != nil:
			p.w.cfg.Log.Info("the worker says", "text", *word.Log)
		}
	}
	if lines.Err() != nil {
		p.end() // a line without an end
	}
	_, _ = io.Copy(io.Discard, stdout)
}

// has reports whether the process has an attempt.
func (p *workerProcess) has(fence job.Fence) bool {
	j := p.current()
	return j != nil && j.Fence == fence
}

// workerText takes what the program writes to its stderr: to the log of its job, or to that of the agent.
type workerText struct{ p *workerProcess }

// Write implements io.Writer.
func (t *workerText) Write(b []byte) (int, error) {
	text := strings.TrimRight(string(b), "\r\n")
	if j := t.p.current(); j != nil {
		j.Line("stderr", text)
	} else if text != "" {
		t.p.w.cfg.Log.Info("the worker says", "text", text)
	}
	return len(b), nil
}

// Close implements io.Closer.
func (t *workerText) Close() error { return nil }
