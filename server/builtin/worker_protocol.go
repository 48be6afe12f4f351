package builtin

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/sys/supervise"
)

// prefixVariable is the environment variable with the random string that starts each message.
const prefixVariable = "ORRERY_MESSAGE_PREFIX"

// connect gives cmd its message prefix and its pipes, and starts reading the output.
//
// The agent keeps two of the process's own pipe ends open. cmd.Stdin shows whether an exited process
// had read its job. A marker written to cmd.Stderr separates the output of consecutive jobs.
func (p *workerProcess) connect(cmd *supervise.Command) (*stdioPipes, error) {
	pipes, err := newStdioPipes(cmd)
	if err != nil {
		return nil, err
	}
	stdout, stderr := pipes.parentEnds[0], pipes.parentEnds[1]
	cmd.Stdin, p.stdin, err = os.Pipe()
	if err != nil {
		pipes.closeAll()
		return nil, err
	}
	pipes.parentEnds = append(pipes.parentEnds, p.stdin)

	prefix := "@" + rand.Text() + ":"
	marker := "\x00" + rand.Text()
	cmd.Env = append(cmd.Env, prefixVariable+"="+prefix)

	// stdout and stderr are read independently, so a job's last stderr output may still be in the pipe when
	// its result arrives. Once the reader reaches a marker, it has logged everything that came before it.
	synced := make(chan struct{})
	p.syncStderr = func() {
		_, _ = cmd.Stderr.WriteString(marker) // fails only after the exit, and synced is then closed
		<-synced
	}

	go p.readStderr(stderr, prefix, marker, synced)
	go func() {
		p.readStdout(stdout, prefix)
		time.AfterFunc(sigtermGracePeriod, p.terminate) // a process without stdout can never send a result
		_ = cmd.Stderr.Close()
		<-synced
		close(pipes.outputDrained)
	}()
	return pipes, nil
}

// readStderr logs stderr without the prefix. It signals synced at each marker, and closes it at the end.
func (p *workerProcess) readStderr(pipe *os.File, prefix, marker string, synced chan<- struct{}) {
	defer close(synced)
	defer pipe.Close()

	prefixRemover := &splitter{
		separator:   []byte(prefix),
		onSeparator: func() {},
		onText: func(b []byte) {
			current := p.assignment.Load()
			_, _ = current.stderr.Write(current.mask(b))
		},
	}
	markerFinder := &splitter{
		separator: []byte(marker),
		onText:    prefixRemover.split,
		onSeparator: func() {
			prefixRemover.flush()
			synced <- struct{}{}
		},
	}

	copyOutput(markerFinder, pipe)
	markerFinder.flush()
	prefixRemover.flush()
}

// readStdout handles the messages on stdout, and logs the rest.
func (p *workerProcess) readStdout(pipe *os.File, prefix string) {
	scanner := &messageScanner{
		onMessage: p.receive,
		onOutput: func(b []byte) {
			current := p.assignment.Load()
			_, _ = current.stdout.Write(current.mask(b))
		},
	}
	messages := &splitter{separator: []byte(prefix), onSeparator: scanner.start, onText: scanner.scan}

	copyOutput(messages, pipe)
	messages.flush()
	scanner.end()
}

// receive handles a message. After an invalid one, it stops the process, which might otherwise continue
// a job that has failed.
func (p *workerProcess) receive(line []byte) {
	if p.fault != nil {
		return
	}

	current := p.assignment.Load()
	msg, err := parseMessage(line, decodeMessage)
	if msg.Log != nil {
		*msg.Log = string(current.mask([]byte(*msg.Log)))
	}

	// A process without a job is starting until it has announced its job types, and idle afterward.
	hasJob := current.job != nil
	if !hasJob && chanutil.IsClosed(p.ready) {
		p.cfg.Log.Warn("ignoring a message from an idle worker", "log", *cmp.Or(msg.Log, new("")))
		return
	}

	switch {
	case err != nil: // handled below
	case !hasJob:
		err = p.handleHello(&msg)
	default:
		err = p.handleJobMessage(current, &msg)
	}
	if err != nil {
		p.fault = fmt.Errorf("the worker sent an invalid message: %w", err)
		p.terminate()
	}
}

// handleHello handles a message from a process that is starting.
func (p *workerProcess) handleHello(msg *message) error {
	switch {
	case len(msg.Types) > 0:
		p.syncStderr()
		p.jobTypes = msg.Types
		close(p.ready)
	case msg.Log != nil:
		p.cfg.Log.Info("worker output", "text", *msg.Log)
	default:
		return errors.New(`it must first announce at least one job type in "types"`)
	}
	return nil
}

// handleJobMessage handles a message from a process that is running a job.
func (p *workerProcess) handleJobMessage(current *assignment, msg *message) error {
	switch {
	case msg.Types != nil:
		return errors.New(`it announced "types" again; to restart, exit the process`)
	case msg.ID == 0 && msg.needsID():
		return errors.New(`it has no "id"; copy the "id" of the job`)
	case msg.matches(current): // recorded below
	case p.lastJob != nil && msg.matches(p.lastJob):
		p.cfg.Log.Warn("ignoring a worker's message about a finished job", "job_id", int64(p.lastJob.id))
		return nil
	default:
		return errors.New(`its "id" or "fence" differs from the job's`)
	}

	current.reporter.record(context.Background(), current.job, msg) // returns when the attempt ends
	if msg.isFinal() {
		result, err := msg.outcome()
		current.outcome.result = result
		current.outcome.err = cmp.Or(err, current.reporter.outputErr)
		p.lastJob = current
		p.syncStderr()
		p.becomeIdle()
	}
	return nil
}

// splitter is a writer that splits a stream at a separator, which may span writes. The separator's
// first byte must not occur in it again.
type splitter struct {
	separator   []byte
	onSeparator func()
	onText      func([]byte)
	held        []byte // may be the start of a separator
}

// Write implements io.Writer.
func (s *splitter) Write(b []byte) (int, error) {
	s.split(b)
	return len(b), nil
}

func (s *splitter) split(b []byte) {
	text, rest, found := bytes.Cut(append(s.held, b...), s.separator)
	for found {
		s.onText(text)
		s.onSeparator()
		text, rest, found = bytes.Cut(rest, s.separator)
	}

	// If the text ends with what may be the start of a separator, hold that part back until the next write.
	end := bytes.LastIndexByte(text, s.separator[0])
	if end < 0 || !bytes.HasPrefix(s.separator, text[end:]) {
		end = len(text)
	}
	s.onText(text[:end])
	s.held = text[end:]
}

func (s *splitter) flush() {
	s.onText(s.held)
	s.held = nil
}

// messageScanner separates messages from ordinary output. A message extends from a prefix to the end
// of the line. It counts even if it is empty, as it is when PHP cannot encode a value.
type messageScanner struct {
	onMessage, onOutput func([]byte)
	inMessage           bool
	message             []byte // at most maxMessageBytes and a tail
	recentOutput        []byte
}

// start handles a prefix. Inside a message, it has no effect.
func (s *messageScanner) start() { s.inMessage = true }

// scan handles text without a prefix.
func (s *messageScanner) scan(text []byte) {
	if s.inMessage && len(text) > 0 {
		// A process that prints its environment also prints the prefix, which then starts no message.
		isEnvironmentDump := text[0] != '{' && bytes.Contains(s.recentOutput, []byte(prefixVariable))
		s.inMessage = !isEnvironmentDump
		s.recentOutput = nil
	}

	if s.inMessage {
		line, rest, complete := bytes.Cut(text, []byte("\n"))
		s.message = append(s.message, line...)
		if tail := len(s.message) - messageTailBytes; tail > maxMessageBytes { // drop the middle of an oversized message
			s.message = slices.Delete(s.message, maxMessageBytes, tail)
		}
		text = rest
		if complete {
			s.end()
		}
	}

	// Remember the end of the ordinary output, in which the next prefix looks for the variable's name.
	const window = 256 // the most bytes from a variable's name to its value
	s.recentOutput = append(s.recentOutput, text...)
	s.recentOutput = s.recentOutput[max(0, len(s.recentOutput)-window):]
	s.onOutput(text)
}

// end delivers the current message, if there is one.
func (s *messageScanner) end() {
	if s.inMessage {
		s.onMessage(s.message)
	}
	s.inMessage = false
	s.message = nil
}

// idleOutput writes the output of a process without a job to the agent's log.
type idleOutput struct{ log *slog.Logger }

// Write implements io.Writer.
func (o idleOutput) Write(b []byte) (int, error) {
	if text := strings.TrimRight(string(b), "\r\n"); text != "" {
		o.log.Info("worker output", "text", text)
	}
	return len(b), nil
}

// Close implements io.Closer.
func (idleOutput) Close() error { return nil }
