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
)

// ProcessTitle is the argument by which a process of this program knows that it is a
// supervisor, and what a list of processes shows.
const ProcessTitle = "orrery-exec"

// socketFD is the file by which the supervisor speaks with the agent.
const socketFD = 3

var mainCalled atomic.Bool

// Main returns at once, unless this process was started to be a supervisor, or to become a
// command with limits: then it is one, and exits. It belongs to the very beginning of main.
func Main() {
	mainCalled.Store(true)
	if len(os.Args) > 0 && os.Args[0] == rlimitHelperTitle {
		rlimitHelperMain()
	}
	if len(os.Args) != 1 || os.Args[0] != ProcessTitle {
		return
	}
	if kind, err := unix.GetsockoptInt(socketFD, unix.SOL_SOCKET, unix.SO_TYPE); err != nil || kind != unix.SOCK_STREAM {
		fmt.Fprintln(os.Stderr, ProcessTitle+": this is a part of an agent, which starts it itself")
		os.Exit(2)
	}
	// The command gets its parent's death as a signal, and parent means thread.
	runtime.LockOSThread()
	// Who means to end the agent in good order also says so to this process. Ignoring
	// the signals would make the commands ignore them as well.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGPIPE, syscall.SIGTSTP)
	s := &supervisor{alarm: newAlarm()}
	err := HideProcess()
	if err == nil {
		err = initSupervisorProcess()
	}
	if err == nil {
		err = unix.SetNonblock(socketFD, true)
	}
	if err == nil {
		unix.CloseOnExec(socketFD)
		unix.CloseOnExec(socketFD + 1) // the claim, if there is one
		err = s.run()
	}
	if err != nil {
		warnf("%s", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// warnf writes a line to the stderr shared with the agent. It waits at most a second, because a
// blocked log must not keep the supervisor from cleaning up and exiting.
func warnf(format string, args ...any) {
	written := make(chan struct{})
	go func() {
		defer close(written)
		fmt.Fprintf(os.Stderr, "%s: %s\n", ProcessTitle, fmt.Sprintf(format, args...))
	}()
	select {
	case <-written:
	case <-time.After(time.Second):
	}
}

// Ready reports whether Main was called, so that supervisors can be started.
func Ready() bool { return mainCalled.Load() }
