//go:build unix

package supervise

import (
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

// ProcessTitle is the argv[0] that makes this executable run as a supervisor. It also appears in
// process listings.
const ProcessTitle = "orrery-exec"

// cleanupTitle is the argv[0] with which deploy/systemd/orrery-agent.service runs cleanUpService.
const cleanupTitle = ProcessTitle + "-cleanup"

// socketFD is the file descriptor of the supervisor's socket to the agent.
const socketFD = 3

// lockFD is the file descriptor of the lock socket from Pool.Claim, if there is one.
const lockFD = socketFD + 1

var mainCalled atomic.Bool

// Main must be called at the very start of the program's main function. If the process was started
// as a supervisor or as one of its helpers, Main runs that role and never
// returns. Otherwise it returns immediately.
func Main() {
	mainCalled.Store(true)

	var title string
	if len(os.Args) > 0 {
		title = os.Args[0]
	}

	var err error
	s := &supervisor{socket: socketFD}
	switch {
	case title == rlimitHelperTitle:
		rlimitHelperMain()
	case title == cleanupTitle && len(os.Args) == 1:
		err = cleanUpService()
	case title == ProcessTitle && len(os.Args) == 1:
		err = s.serve()
	case title == ContainerSupervisor:
		err = s.connectFromContainer()
		if err == nil {
			err = s.serve()
		}
	default:
		return
	}

	if err != nil {
		warnf("%s", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// serve sets up this process as a supervisor and runs its event loop.
func (s *supervisor) serve() error {
	if kind, err := unix.GetsockoptInt(s.socket, unix.SOL_SOCKET, unix.SO_TYPE); err != nil || kind != unix.SOCK_STREAM {
		fmt.Fprintln(os.Stderr, ProcessTitle+": this is an internal helper that the agent starts; do not run it directly")
		os.Exit(2)
	}

	// Keep this goroutine on one thread. The kernel sends the parent-death signal (SIGKILL) to a
	// command when the thread that forked the command exits, even if the supervisor is still
	// running.
	runtime.LockOSThread()

	// Catch and discard the signals that gracefully stop the agent. They may be sent to the
	// supervisor too, and the supervisor must keep running. Do not use signal.Ignore, because
	// commands would inherit that setting.
	signal.Notify(make(chan os.Signal, 1),
		syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGPIPE, syscall.SIGTSTP)

	s.alarm = newAlarm()
	if err := HideProcess(); err != nil {
		return err
	}
	if err := initSupervisorProcess(); err != nil {
		return err
	}

	if err := unix.SetNonblock(s.socket, true); err != nil {
		return err
	}
	unix.CloseOnExec(s.socket)
	unix.CloseOnExec(lockFD)
	return s.run()
}

// warnf writes a line to the stderr shared with the agent. It waits at most a second, because a
// blocked log must not keep the supervisor from cleaning up and exiting.
func warnf(format string, args ...any) {
	written := make(chan struct{})
	go func() {
		defer close(written)
		fmt.Fprintf(os.Stderr, "%s: %s\n", ProcessTitle, fmt.Sprintf(format, args...))
	}()
	chanutil.WaitTimeout(written, time.Second)
}

// Ready reports whether Main has been called. Supervisors can be started only if it has.
func Ready() bool { return mainCalled.Load() }
