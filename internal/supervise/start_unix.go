//go:build unix

package supervise

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// rlimitHelperTitle is the first argument of a process that sets limits for itself and then becomes
// the command. Limits that the supervisor set afterwards would come too late for a command that
// is quick.
const rlimitHelperTitle = ProcessTitle + "-start"

// rlimitHelperTimeout bounds how long such a process may take. Its user may be able to stop it.
const rlimitHelperTimeout = 5 * time.Second

// rlimitsByName are the numbers of limits.
var rlimitsByName = map[string]int{"cpu": unix.RLIMIT_CPU, "data": unix.RLIMIT_DATA, "fsize": unix.RLIMIT_FSIZE, "nofile": unix.RLIMIT_NOFILE}

// startCommand starts the command. Without limits that is one fork.
func startCommand(c *Command, files []uintptr, pidfd *int, deadline Time) (pid int, err error) {
	sys := sysProcAttr(pidfd)
	if c.User != nil {
		sys.Credential = &syscall.Credential{Uid: c.User.UID, Gid: c.User.GID, Groups: c.User.Groups}
	}
	cleanup, err := enterCgroup(sys, c.CgroupDir)
	if err != nil {
		return 0, err
	}
	defer cleanup()
	attr := &syscall.ProcAttr{Dir: c.Dir, Env: c.Env, Files: files, Sys: sys}
	if len(c.Limits) == 0 {
		return syscall.ForkExec(c.Path, c.Argv, attr)
	}
	var fds [2]int
	if err := unix.Pipe(fds[:]); err != nil {
		return 0, err
	}
	defer unix.Close(fds[0])
	unix.CloseOnExec(fds[0])
	unix.CloseOnExec(fds[1])
	attr.Files = append(attr.Files, uintptr(fds[1]))
	self, err := executable()
	if err != nil {
		_ = unix.Close(fds[1])
		return 0, err
	}
	pid, err = syscall.ForkExec(self, append([]string{rlimitHelperTitle, strconv.Itoa(os.Getpid()), encodeLimits(c.Limits), c.Path}, c.Argv...), attr)
	_ = unix.Close(fds[1])
	if err != nil {
		return 0, err
	}
	if err := awaitExec(fds[0], deadline); err != nil {
		_ = unix.Kill(-pid, unix.SIGKILL)
		_, _ = unix.Wait4(pid, nil, 0, nil)
		if *pidfd >= 0 {
			_ = unix.Close(*pidfd)
		}
		return 0, err
	}
	return pid, nil
}

// awaitExec waits until the other end of the pipe is closed, which is when the process has
// become the command. What comes before is the number of an error.
func awaitExec(pipe int, deadline Time) error {
	for end := min(Now().Add(rlimitHelperTimeout), deadline); ; {
		remaining := time.Duration(end - Now())
		if remaining <= 0 {
			return syscall.EBUSY
		}
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(pipe), Events: unix.POLLIN}}, int(remaining.Milliseconds())+1)
		if n == 0 || errors.Is(err, unix.EINTR) {
			continue
		}
		var number [4]byte
		if n, _ := unix.Read(pipe, number[:]); n == len(number) {
			return syscall.Errno(binary.BigEndian.Uint32(number[:]))
		}
		return nil
	}
}

// rlimitHelperMain sets the limits and becomes the command. It doesn't return.
func rlimitHelperMain() {
	const errors = 3 // the pipe of awaitExec
	unix.CloseOnExec(errors)
	runtime.LockOSThread()
	err := setRlimitsAndExec(os.Args)
	errno, ok := err.(syscall.Errno) //nolint:errorlint // it is what the kernel said
	if !ok {
		fmt.Fprintln(os.Stderr, rlimitHelperTitle+": this is a part of an agent, which starts it itself")
		errno = syscall.EINVAL
	}
	_, _ = unix.Write(errors, binary.BigEndian.AppendUint32(nil, uint32(errno)))
	os.Exit(126)
}

// setRlimitsAndExec does so by the arguments: the supervisor, the limits, the file, its arguments.
func setRlimitsAndExec(args []string) error {
	if len(args) < 5 {
		return errMalformedFrame
	}
	limits, err := decodeLimits(args[2])
	if err != nil {
		return err
	}
	// What the fork has asked for belongs to a thread, and this may be another.
	if err := dieWithParent(); err != nil {
		return err
	}
	if strconv.Itoa(os.Getppid()) != args[1] {
		return syscall.ESRCH // the supervisor has ended meanwhile
	}
	for name, limit := range limits {
		resource, ok := rlimitsByName[name]
		if !ok {
			return errMalformedFrame
		}
		var now unix.Rlimit
		if err := unix.Getrlimit(resource, &now); err != nil {
			return err
		}
		now.Cur = min(now.Max, limit)
		if name == "cpu" {
			limit++ // the signal that says why comes a second before the one that kills
		}
		now.Max = min(now.Max, limit)
		if err := unix.Setrlimit(resource, &now); err != nil {
			return err
		}
	}
	return syscall.Exec(args[3], args[4:], os.Environ())
}
