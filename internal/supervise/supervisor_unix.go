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
	pendingInput  []byte
	receivedFDs   []int
	receiveBuffer [64 << 10]byte
	// agentGone means that the connection to the agent has ended.
	agentGone      bool
	currentCommand *supervisedCommand
}

// supervisedCommand is the command, from its start until nothing of it is left.
type supervisedCommand struct {
	pid int
	// pidfd is readable when the process has ended; -1 when the kernel has no such thing.
	pidfd    int
	deadline Time
	// cgroupDir is its control group, "" for none of its own.
	cgroupDir string
	// graceEndsAt is when the grace ends; zero for no grace.
	graceEndsAt Time
	// killingSince is since when it is being killed; zero for not.
	killingSince  Time
	killPassCount int
	// mainProcessExited is set once the command's own process was reaped, and exitReported once the
	// agent was notified.
	mainProcessExited, exitReported bool
	// exitedBeforeKill is set if the command's own process exited before the killing started.
	// killedLeftoverChildren is set if other processes had to be killed then.
	exitedBeforeKill, killedLeftoverChildren bool
	exitStatus                               Exit
}

func (s *supervisor) run() error {
	for {
		if err := s.waitForEvent(); err != nil {
			return err
		}
		if err := s.receive(); err != nil {
			return err
		}
		if s.currentCommand != nil {
			s.reapAndEnforceDeadline()
		}
		if s.agentGone && s.currentCommand == nil {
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
	if c := s.currentCommand; c != nil {
		at := c.deadline
		if c.graceEndsAt != 0 {
			at = min(at, c.graceEndsAt)
		}
		if c.killingSince != 0 {
			// What is killed takes a moment to end, and may have started others meanwhile.
			timeout = min(c.killPassCount/4, 10)
		} else {
			s.alarm.set(at)
			add(s.alarm.fd)
			if !c.mainProcessExited {
				add(c.pidfd)
			}
			if s.alarm.fd < 0 || !c.mainProcessExited && c.pidfd < 0 {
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
		n, oobn, _, _, err := unix.Recvmsg(socketFD, s.receiveBuffer[:], oob, 0)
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
		s.pendingInput = append(s.pendingInput, s.receiveBuffer[:n]...)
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
	switch f.messageType {
	case cmdFiles:
		return nil
	case cmdStart:
		return s.startCommand(f.body)
	case cmdDeadline, cmdStop:
		n, err := decodeNumber(f.body)
		if err != nil {
			return errMalformedFrame
		}
		if c := s.currentCommand; c != nil && f.messageType == cmdDeadline {
			c.deadline = Time(n)
		} else if c != nil {
			c.terminateWithGrace(time.Duration(n))
		}
		return nil
	case cmdKill:
		if s.currentCommand != nil {
			s.currentCommand.startKilling(Now())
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
	if err != nil || s.currentCommand != nil || len(s.receivedFDs) != want {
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
		s.send(eventStartFailed, []byte(formatInt(int64(errDeadlinePassed))))
		return nil
	}
	pid, err := startCommand(&c, files, &pidfd, deadline)
	if err != nil {
		var errno syscall.Errno
		if !errors.As(err, &errno) {
			errno = syscall.EINVAL
		}
		s.send(eventStartFailed, []byte(formatInt(int64(errno))))
		return nil
	}
	s.currentCommand = &supervisedCommand{pid: pid, pidfd: pidfd, deadline: deadline, cgroupDir: c.CgroupDir}
	s.send(eventStarted, []byte(formatInt(int64(pid))))
	return nil
}

// reapAndEnforceDeadline waits for ended processes, and kills the command when that is due.
func (s *supervisor) reapAndEnforceDeadline() {
	c := s.currentCommand
	allExited := c.reap()
	now := Now()
	switch {
	case allExited || c.killingSince != 0:
	case s.agentGone:
		c.startKilling(now)
	case now >= c.deadline:
		c.exitStatus.DeadlineExceeded = !c.mainProcessExited
		c.startKilling(now)
	case c.graceEndsAt != 0 && now >= c.graceEndsAt:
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
	case c.mainProcessExited && !c.exitReported:
		c.exitReported = true
		s.send(eventMainProcessExited, encodeExit(c.exitStatus))
	}
}

// reportFinalExit reports how the command ended, and which processes could not be killed.
func (s *supervisor) reportFinalExit(survivors []string) {
	if len(survivors) > 0 && s.agentGone {
		warnf("the agent has ended, and of the command %d what cannot be killed lives on: %s", s.currentCommand.pid, strings.Join(survivors, ", "))
	}
	if s.agentGone {
		RemoveCgroup(s.currentCommand.cgroupDir)
	}
	s.currentCommand.exitStatus.KilledLeftoverChildren, s.currentCommand.exitStatus.UnkillableProcesses = s.currentCommand.killedLeftoverChildren, survivors
	s.send(eventAllExited, encodeExit(s.currentCommand.exitStatus))
	if s.currentCommand.pidfd >= 0 {
		_ = unix.Close(s.currentCommand.pidfd)
	}
	s.currentCommand = nil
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

// terminateWithGrace asks the command to end, and has it killed after the grace.
func (c *supervisedCommand) terminateWithGrace(grace time.Duration) {
	if c.graceEndsAt == 0 {
		c.graceEndsAt = Now().Add(grace)
	}
	if !c.mainProcessExited {
		_ = unix.Kill(-c.pid, unix.SIGTERM)
	}
}

// startKilling begins to end everything.
func (c *supervisedCommand) startKilling(now Time) {
	if c.killingSince == 0 {
		c.killingSince, c.exitedBeforeKill = max(now, 1), c.mainProcessExited
	}
}

// killAll kills all processes of the command that exist at the moment.
func (c *supervisedCommand) killAll() {
	c.killPassCount++
	if !c.mainProcessExited || !canListDescendants {
		_ = unix.Kill(-c.pid, unix.SIGKILL)
	}
	all := liveDescendants()
	killCgroup(c.cgroupDir)
	for _, i := range all {
		_ = unix.Kill(i.pid, unix.SIGKILL)
	}
	c.killedLeftoverChildren = c.killedLeftoverChildren || c.exitedBeforeKill && (len(all) > 0 || !canListDescendants)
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
			return c.mainProcessExited && (canListDescendants || errors.Is(unix.Kill(-c.pid, 0), unix.ESRCH))
		case pid == 0:
			return false
		case pid == c.pid:
			c.mainProcessExited = true
			c.exitStatus.Code = status.ExitStatus()
			if status.Signaled() {
				c.exitStatus.Signal = int(status.Signal())
				c.exitStatus.Code = 128 + c.exitStatus.Signal
			}
		}
	}
}

// survivingProcessNames names what could not be killed.
func survivingProcessNames() []string {
	var names []string
	for _, i := range liveDescendants() {
		names = append(names, i.String())
	}
	if names == nil {
		names = []string{"a process that cannot be seen"}
	}
	return names
}
