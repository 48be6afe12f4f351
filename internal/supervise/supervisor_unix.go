//go:build unix

package supervise

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// killTimeout is how long the supervisor tries to kill processes before it reports that it
	// can't; orphanKillTimeout is how long it tries when the agent is gone.
	killTimeout       = 5 * time.Second
	orphanKillTimeout = time.Minute
	// pollInterval is the polling interval on systems that don't report the end of a process.
	pollInterval = 10 * time.Millisecond
)

// supervisor is all that its process does, in one thread and one loop. It starts no further
// thread while a command runs: the command may have used up the user's limit of processes.
type supervisor struct {
	alarm alarm
	// pendingInput holds the bytes of an incomplete frame, and receivedFDs the descriptors for the
	// next command.
	pendingInput []byte
	receivedFDs  []int
	buf          [64 << 10]byte
	// agentGone means that the connection to the agent has ended.
	agentGone bool
	cmd       *supervisedCommand
}

// supervisedCommand is the command, from its start until nothing of it is left.
type supervisedCommand struct {
	pid int
	// pidfd is readable when the process has ended; -1 when the kernel has no such thing.
	pidfd    int
	deadline Time
	// cgroup is its control group, "" for none of its own.
	cgroup string
	// graceEndsAt is when the grace ends; zero for no grace.
	killAt Time
	// killingSince is since when it is being killed; zero for not.
	killingSince Time
	killPasses   int
	// mainProcessExited is set once the command's own process was reaped, and exitReported once the
	// agent was notified.
	exited, exitReported bool
	// exitedBeforeKill is set if the command's own process exited before the killing started.
	// killedLeftoverChildren is set if other processes had to be killed then.
	exitedBeforeKill, leftChildren bool
	exit                           Exit
}

func (s *supervisor) run() error {
	for {
		if err := s.waitForEvent(); err != nil {
			return err
		}
		if err := s.receive(); err != nil {
			return err
		}
		if s.cmd != nil {
			s.reapAndEnforceDeadline()
		}
		if s.agentGone && s.cmd == nil {
			return nil
		}
	}
}

// waitForEvent waits until there is something to do.
func (s *supervisor) waitForEvent() error {
	fds := make([]unix.PollFd, 0, 3)
	add := func(fd int) {
		if fd >= 0 {
			fds = append(fds, unix.PollFd{Fd: int32(fd), Events: unix.POLLIN})
		}
	}
	if !s.agentGone {
		add(socketFD)
	}
	timeout := -1
	if c := s.cmd; c != nil {
		at := c.deadline
		if c.killAt != 0 {
			at = min(at, c.killAt)
		}
		if c.killingSince != 0 {
			// What is killed takes a moment to end, and may have started others meanwhile.
			timeout = min(c.killPasses/4, 10)
		} else {
			s.alarm.set(at)
			add(s.alarm.fd)
			if !c.exited {
				add(c.pidfd)
			}
			if s.alarm.fd < 0 || !c.exited && c.pidfd < 0 {
				timeout = int(pollInterval.Milliseconds())
			}
		}
	}
	if _, err := unix.Poll(fds, timeout); err != nil && !errors.Is(err, unix.EINTR) {
		return fmt.Errorf("wait: %w", err)
	}
	return nil
}

// receive handles the frames that the agent has sent.
func (s *supervisor) receive() error {
	for !s.agentGone {
		oob := make([]byte, unix.CmsgSpace(3*4))
		n, oobn, _, _, err := unix.Recvmsg(socketFD, s.buf[:], oob, 0)
		switch {
		case errors.Is(err, unix.EAGAIN):
			return nil
		case errors.Is(err, unix.EINTR):
			continue
		case err != nil || n == 0:
			s.agentGone = true
			return nil //nolint:nilerr // whatever it is: nobody is there any more
		}
		if oobn > 0 {
			if err := s.receiveFDs(oob[:oobn]); err != nil {
				return err
			}
		}
		s.pendingInput = append(s.pendingInput, s.buf[:n]...)
		for {
			f, rest, ok, err := cutFrame(s.pendingInput)
			if err != nil {
				return err
			}
			if !ok {
				break
			}
			if err := s.handleFrame(f); err != nil {
				return err
			}
			s.pendingInput = rest
		}
		if len(s.pendingInput) == 0 {
			s.pendingInput = nil
		}
	}
	return nil
}

func (s *supervisor) receiveFDs(oob []byte) error {
	msgs, err := unix.ParseSocketControlMessage(oob)
	if err != nil {
		return fmt.Errorf("read the files: %w", err)
	}
	for i := range msgs {
		fds, err := unix.ParseUnixRights(&msgs[i])
		if err != nil {
			return fmt.Errorf("read the files: %w", err)
		}
		for _, fd := range fds {
			unix.CloseOnExec(fd)
		}
		s.receivedFDs = append(s.receivedFDs, fds...)
	}
	return nil
}

// handleFrame carries out a request of the agent.
func (s *supervisor) handleFrame(f frame) error {
	switch f.kind {
	case cmdFiles:
		return nil
	case cmdStart:
		return s.startCommand(f.body)
	case cmdDeadline, cmdStop:
		n, err := decodeNumber(f.body)
		if err != nil {
			return errMalformedFrame
		}
		if c := s.cmd; c != nil && f.kind == cmdDeadline {
			c.deadline = Time(n)
		} else if c != nil {
			c.stop(time.Duration(n))
		}
		return nil
	case cmdKill:
		if s.cmd != nil {
			s.cmd.startKilling(Now())
		}
		return nil
	default:
		return errMalformedFrame
	}
}

func (s *supervisor) startCommand(body []byte) error {
	c, stdin, deadline, err := decodeStart(body)
	want := 2
	if stdin {
		want = 3
	}
	if err != nil || s.cmd != nil || len(s.receivedFDs) != want {
		return errMalformedFrame
	}
	defer func() {
		for _, fd := range s.receivedFDs {
			_ = unix.Close(fd)
		}
		s.receivedFDs = nil
	}()
	files := []uintptr{0, uintptr(s.receivedFDs[0]), uintptr(s.receivedFDs[1])}
	if stdin {
		files[0] = uintptr(s.receivedFDs[2])
	}
	pidfd := -1
	if Now() >= deadline { // the agent was stopped between asking for it and now
		s.send(eventFailed, []byte(formatInt(int64(errDeadlinePassed))))
		return nil
	}
	pid, err := startCommand(&c, files, &pidfd, deadline)
	if err != nil {
		var errno syscall.Errno
		if !errors.As(err, &errno) {
			errno = syscall.EINVAL
		}
		s.send(eventFailed, []byte(formatInt(int64(errno))))
		return nil
	}
	s.cmd = &supervisedCommand{pid: pid, pidfd: pidfd, deadline: deadline, cgroup: c.Cgroup}
	s.send(eventStarted, []byte(formatInt(int64(pid))))
	return nil
}

// reapAndEnforceDeadline waits for ended processes, and kills the command when that is due.
func (s *supervisor) reapAndEnforceDeadline() {
	c := s.cmd
	allExited := c.reap()
	now := Now()
	switch {
	case allExited || c.killingSince != 0:
	case s.agentGone:
		c.startKilling(now)
	case now >= c.deadline:
		c.exit.DeadlineExceeded = !c.exited
		c.startKilling(now)
	case c.killAt != 0 && now >= c.killAt:
		c.startKilling(now)
	}
	if c.killingSince != 0 && !allExited {
		c.killAll()
		allExited = c.reap()
	}
	elapsed := time.Duration(now - c.killingSince)
	switch {
	case allExited:
		s.reportFinalExit(nil)
	case c.killingSince != 0 && (elapsed >= orphanKillTimeout || elapsed >= killTimeout && !s.agentGone):
		s.reportFinalExit(survivingProcessNames())
	case c.exited && !c.exitReported:
		c.exitReported = true
		s.send(eventExited, encodeExit(c.exit))
	}
}

// reportFinalExit reports how the command ended, and which processes could not be killed.
func (s *supervisor) reportFinalExit(survivors []string) {
	if len(survivors) > 0 && s.agentGone {
		warnf("the agent has ended, and of the command %d what cannot be killed lives on: %s", s.cmd.pid, strings.Join(survivors, ", "))
	}
	if s.agentGone {
		RemoveCgroup(s.cmd.cgroup)
	}
	s.cmd.exit.LeftChildren, s.cmd.exit.Survivors = s.cmd.leftChildren, survivors
	s.send(eventAllExited, encodeExit(s.cmd.exit))
	if s.cmd.pidfd >= 0 {
		_ = unix.Close(s.cmd.pidfd)
	}
	s.cmd = nil
}

// send sends a frame to the agent. An error means that the agent is gone.
func (s *supervisor) send(kind byte, body []byte) {
	if s.agentGone {
		return
	}
	b := appendFrame(nil, kind, body)
	for len(b) > 0 {
		n, err := unix.Write(socketFD, b)
		switch {
		case err == nil:
			b = b[n:]
		case errors.Is(err, unix.EINTR):
		default:
			s.agentGone = true
			return
		}
	}
}

// stop asks the command to end, and has it killed after the grace.
func (c *supervisedCommand) stop(grace time.Duration) {
	if c.killAt == 0 {
		c.killAt = Now().Add(grace)
	}
	if !c.exited {
		_ = unix.Kill(-c.pid, unix.SIGTERM)
	}
}

// startKilling begins to end everything.
func (c *supervisedCommand) startKilling(now Time) {
	if c.killingSince == 0 {
		c.killingSince, c.exitedBeforeKill = max(now, 1), c.exited
	}
}

// killAll kills all processes of the command that exist at the moment.
func (c *supervisedCommand) killAll() {
	c.killPasses++
	if !c.exited || !canListDescendants {
		_ = unix.Kill(-c.pid, unix.SIGKILL)
	}
	all := descendants()
	killCgroup(c.cgroup)
	for _, d := range all {
		_ = unix.Kill(d.pid, unix.SIGKILL)
	}
	c.leftChildren = c.leftChildren || c.exitedBeforeKill && (len(all) > 0 || !canListDescendants)
}

// reap waits for what has ended, and reports whether nothing is left.
func (c *supervisedCommand) reap() (allExited bool) {
	for {
		var status unix.WaitStatus
		pid, err := unix.Wait4(-1, &status, unix.WNOHANG, nil)
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			// There are no children, and orphans would be children too. On systems without a
			// subreaper the group may still have members.
			return c.exited && (canListDescendants || errors.Is(unix.Kill(-c.pid, 0), unix.ESRCH))
		case pid == 0:
			return false
		case pid == c.pid:
			c.exited = true
			c.exit.Code = status.ExitStatus()
			if status.Signaled() {
				c.exit.Signal = int(status.Signal())
				c.exit.Code = 128 + c.exit.Signal
			}
		}
	}
}

// survivingProcessNames names what could not be killed.
func survivingProcessNames() []string {
	var names []string
	for _, d := range descendants() {
		names = append(names, d.String())
	}
	if names == nil {
		names = []string{"a process that cannot be seen"}
	}
	return names
}
