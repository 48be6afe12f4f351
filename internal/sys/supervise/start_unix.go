//go:build unix

package supervise

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// rlimitHelperTitle is the argv[0] of a helper process that sets its own resource limits and then
// execs the command. Without the helper, the supervisor would have to set the limits after starting
// the command. By then, a fast command might already have exceeded them.
const rlimitHelperTitle = ProcessTitle + "-start"

// rlimitHelperTimeout limits how long the helper may take to exec the command. The helper runs as
// the command's user, so that user may be able to suspend the helper. The timeout keeps the
// supervisor from waiting forever.
const rlimitHelperTimeout = 5 * time.Second

var rlimitsByName = map[string]int{
	"cpu":    unix.RLIMIT_CPU,
	"data":   unix.RLIMIT_DATA,
	"fsize":  unix.RLIMIT_FSIZE,
	"nofile": unix.RLIMIT_NOFILE,
}

// startCommand starts the command, through the rlimit helper if it has resource limits.
func startCommand(request *startRequest, files []uintptr, pidfd *int) (pid int, err error) {
	sys := sysProcAttr(pidfd)
	if request.User != nil {
		sys.Credential = &syscall.Credential{Uid: request.User.UID, Gid: request.User.GID, Groups: request.User.Groups}
	}
	cleanup, err := enterCgroup(sys, request.CgroupDir)
	if err != nil {
		return 0, err
	}
	defer cleanup()

	attr := &syscall.ProcAttr{Dir: request.Dir, Env: request.Env, Files: files, Sys: sys}
	if len(request.Limits) == 0 {
		return syscall.ForkExec(request.Path, request.Argv, attr)
	}
	return startWithLimits(request, attr, pidfd)
}

// startWithLimits starts the rlimit helper, and waits until it has become the command.
func startWithLimits(request *startRequest, attr *syscall.ProcAttr, pidfd *int) (pid int, err error) {
	// The helper reports a failure through this pipe; see awaitExec.
	var fds [2]int
	if err := unix.Pipe(fds[:]); err != nil {
		return 0, err
	}
	readEnd, writeEnd := fds[0], fds[1]
	defer unix.Close(readEnd)
	unix.CloseOnExec(readEnd)
	unix.CloseOnExec(writeEnd)
	attr.Files = append(attr.Files, uintptr(writeEnd))

	self, err := executable()
	if err != nil {
		_ = unix.Close(writeEnd)
		return 0, err
	}

	limits, _ := json.Marshal(request.Limits) // a map of numbers is always encodable
	argv := append([]string{rlimitHelperTitle, strconv.Itoa(os.Getpid()), string(limits), request.Path}, request.Argv...)
	pid, err = syscall.ForkExec(self, argv, attr)
	_ = unix.Close(writeEnd)
	if err != nil {
		return 0, err
	}

	if err := awaitExec(readEnd, request.Deadline); err != nil {
		_ = unix.Kill(-pid, unix.SIGKILL)
		_, _ = unix.Wait4(pid, nil, 0, nil)
		if *pidfd >= 0 {
			_ = unix.Close(*pidfd)
		}
		return 0, err
	}
	return pid, nil
}

// awaitExec waits until the rlimit helper has execed the command. A successful exec closes the
// helper's end of the pipe. If the helper fails, it writes an errno to the pipe instead, and
// awaitExec returns that errno. If the wait times out, awaitExec returns EBUSY.
func awaitExec(pipe int, deadline Time) error {
	end := min(Now().Add(rlimitHelperTimeout), deadline)
	for {
		remaining := time.Duration(end - Now())
		if remaining <= 0 {
			return syscall.EBUSY
		}

		// Round the timeout up, so that the last fraction of a millisecond is not spent spinning.
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(pipe), Events: unix.POLLIN}}, int(remaining.Milliseconds())+1)
		if n == 0 || errors.Is(err, unix.EINTR) {
			continue
		}

		var errno [4]byte
		if n, _ := unix.Read(pipe, errno[:]); n == len(errno) {
			return syscall.Errno(binary.BigEndian.Uint32(errno[:]))
		}
		return nil
	}
}

// rlimitHelperMain sets the resource limits and execs the command. It never returns.
func rlimitHelperMain() {
	const errorPipeFD = 3 // the pipe that awaitExec reads
	unix.CloseOnExec(errorPipeFD)
	runtime.LockOSThread()

	err := setRlimitsAndExec(os.Args)
	errno, ok := err.(syscall.Errno) //nolint:errorlint // system call errors are not wrapped
	if !ok {
		fmt.Fprintln(os.Stderr, rlimitHelperTitle+": this is an internal helper that the agent starts; do not run it directly")
		errno = syscall.EINVAL
	}
	_, _ = unix.Write(errorPipeFD, binary.BigEndian.AppendUint32(nil, uint32(errno)))
	os.Exit(126)
}

// setRlimitsAndExec applies the resource limits and execs the command. The args slice holds, in
// order: the program name, the supervisor's PID, the encoded limits, the command's path and the
// command's argv.
func setRlimitsAndExec(args []string) error {
	if len(args) < 5 {
		return errMalformedFrame
	}
	var limits map[string]uint64
	if err := json.Unmarshal([]byte(args[2]), &limits); err != nil {
		return err
	}

	// Set the parent-death signal again. The setting belongs to a thread, and so far only this
	// process's initial thread has it. The exec below may run on a different thread, in which case
	// the command would lose the setting.
	if err := dieWithParent(); err != nil {
		return err
	}
	if strconv.Itoa(os.Getppid()) != args[1] {
		return syscall.ESRCH // the supervisor has already exited
	}

	for name, limit := range limits {
		resource, ok := rlimitsByName[name]
		if !ok {
			return errMalformedFrame
		}

		var rlimit unix.Rlimit
		if err := unix.Getrlimit(resource, &rlimit); err != nil {
			return err
		}
		rlimit.Cur = min(rlimit.Max, limit)
		if name == "cpu" {
			limit++ // set the hard limit one second above the soft limit, so that SIGXCPU arrives before SIGKILL
		}
		rlimit.Max = min(rlimit.Max, limit)
		if err := unix.Setrlimit(resource, &rlimit); err != nil {
			return err
		}
	}

	return syscall.Exec(args[3], args[4:], os.Environ())
}
