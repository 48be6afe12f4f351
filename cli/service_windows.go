package cli

import (
	"context"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/windows/svc"
	"golang.org/x/sys/windows/svc/eventlog"

	"github.com/orrery-io/orrery/cli/internal/exit"
)

// runAsService runs an agent under the service control manager. It returns false if that did not start this
// process. Trying to connect is the documented test; svc.IsWindowsService only guesses from the parent process.
func runAsService() bool {
	return slices.Contains(os.Args, "agent") && slices.Contains(os.Args, "start") && svc.Run("", windowsService{}) == nil
}

type windowsService struct{}

// Execute runs the process's command line, and treats a stop request like SIGTERM. args[0] is the service's name.
func (windowsService) Execute(args []string, requests <-chan svc.ChangeRequest,
	report chan<- svc.Status,
) (serviceSpecific bool, code uint32) {
	out := io.Discard
	if log, err := eventlog.Open(args[0]); err == nil {
		defer log.Close()
		out = eventLogWriter{log}
	}

	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	exited := make(chan int, 1)
	go func() {
		exited <- Run(ctx, Env{In: strings.NewReader(""), Out: out, Err: out, Getenv: os.Getenv}, os.Args[1:])
	}()

	status := svc.Status{State: svc.Running, Accepts: svc.AcceptStop | svc.AcceptPreShutdown}
	var draining <-chan time.Time
	for {
		report <- status
		select {
		case r := <-requests:
			if r.Cmd == svc.Stop || r.Cmd == svc.PreShutdown {
				cancel(exit.ErrInterrupted)
				status = svc.Status{State: svc.StopPending, WaitHint: uint32(agentStopMargin.Milliseconds())}
				draining = time.Tick(time.Second)
			}
		case <-draining:
			status.CheckPoint++ // Windows considers a service hung unless it reports progress
		case code := <-exited:
			if ctx.Err() != nil || code == exit.OK {
				return false, 0
			}
			return true, uint32(code) // triggers the service's recovery action
		}
	}
}

// eventLogWriter records each write as an event in the Application log.
type eventLogWriter struct{ log *eventlog.Log }

// Write ignores errors, so that a full log cannot fail the command.
func (w eventLogWriter) Write(p []byte) (int, error) {
	_ = w.log.Info(1, strings.TrimSpace(string(p)))
	return len(p), nil
}
