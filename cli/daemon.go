package cli

import (
	"context"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/internal/shared/logqueue"
)

// startupInterruptGrace is how long a node or an agent may continue starting up after an interrupt.
const startupInterruptGrace = 5 * time.Second

// daemonOutput holds the queues that buffer the stdout and stderr of a node or an agent.
type daemonOutput struct {
	// These are the original streams, without a queue. Child processes write to them directly.
	unqueuedStdout, unqueuedStderr io.Writer
	// Stdout and stderr have separate queues, so that a blocked stream does not delay the other
	// stream.
	outQueue, errQueue *logqueue.Queue
}

// initDaemonOutput sets up the output of a long-running command and returns the command's logger.
// After the call, writes to stdout and stderr go through queues, so a blocked or closed stream
// cannot stall or kill the process.
//
// It also makes sure that an interrupt ends the process during startup, when the command might be
// stuck reading a file. If ctx is cancelled and startup does not finish within
// startupInterruptGrace, the process is forced to exit. The command must call a.markStarted as soon
// as it can react to cancellation by itself.
func (a *app) initDaemonOutput(ctx context.Context, logs *logFlags) *slog.Logger {
	if a.ownsProcess {
		// Catch SIGPIPE so that a closed pipe does not kill the process. Do not use signal.Ignore,
		// because child processes would then ignore the signal too.
		signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	}

	log, queue := logqueue.Wrap(logs.logger(a.out.Stderr))
	streams := &daemonOutput{
		unqueuedStdout: a.out.Stdout,
		unqueuedStderr: a.out.Stderr,
		outQueue:       new(logqueue.Queue),
		errQueue:       queue,
	}
	a.out.Stdout = streams.outQueue.Writer(streams.unqueuedStdout)
	a.out.Stderr = streams.errQueue.Writer(streams.unqueuedStderr)
	a.daemonOutput.Store(streams)

	starting, started := context.WithCancel(context.WithoutCancel(ctx))
	a.endStartup = started
	context.AfterFunc(ctx, func() {
		select {
		case <-starting.Done():
		case <-time.After(startupInterruptGrace):
			printError(a.out.Stderr, "interrupted during startup", "")
			a.flushAndExit(exit.Interrupted)
		}
	})
	return log
}

// markStarted ends the startup phase. During startup, an interrupt forces the process to exit.
// After this call, it no longer does. See initDaemonOutput.
func (a *app) markStarted() {
	if a.endStartup != nil {
		a.endStartup()
	}
}

// flushOutput writes any queued output. It waits at most a second for each stream.
func (a *app) flushOutput() {
	if streams := a.daemonOutput.Load(); streams != nil {
		streams.errQueue.Flush()
		streams.outQueue.Flush()
	}
}

// flushAndExit ends the process without an orderly shutdown. Any goroutine may call it.
func (a *app) flushAndExit(code int) {
	a.flushOutput()
	os.Exit(code)
}
