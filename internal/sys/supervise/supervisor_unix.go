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
	// killTimeout is how long the supervisor keeps trying to kill processes before it gives up and
	// reports them as unkillable. The longer orphanKillTimeout applies if the agent has exited.
	killTimeout       = 5 * time.Second
	orphanKillTimeout = time.Minute
	// pollInterval is the polling interval on systems without pidfd or timerfd.
	pollInterval = 10 * time.Millisecond
)

// supervisor is the state of a supervisor process, which runs a single event loop on one thread.
// The supervisor starts no new threads while a command runs. Starting a thread could fail, because
// the command may have exhausted the user's process limit.
type supervisor struct {
	socket int // connected to the agent
	alarm  alarm
	// container is nil unless this is a container's first process.
	container *containerState
	// pendingInput holds the bytes of an incomplete frame. receivedFDs holds the file descriptors
	// for the next command.
	pendingInput  []byte
	receivedFDs   []int
	receiveBuffer [64 << 10]byte
	// agentGone is set when the connection to the agent has closed.
	agentGone      bool
	currentCommand *supervisedCommand
	// detachedCommand is a command whose background processes live on. No other command follows it.
	detachedCommand *supervisedCommand
}

// supervisedCommand tracks a command from its start until all of its processes have exited.
type supervisedCommand struct {
	pid int
	// pidfd becomes readable when the process exits. It is -1 if the kernel does not support
	// pidfds.
	pidfd    int
	deadline Time
	// cgroupDir is the command's own cgroup, or "" if it has none.
	cgroupDir string
	// graceEndsAt is the end of the grace period, or zero if none has started.
	graceEndsAt Time
	// killingSince is when the supervisor started killing the command, or zero if it has not.
	killingSince  Time
	killPassCount int
	// mainProcessExited is set once the command's own process has been reaped. exitReported is set
	// once that exit has been reported to the agent.
	mainProcessExited, exitReported bool
	// exitedBeforeKill is set if the command's main process had already exited when the supervisor
	// began to kill the command's processes.
	exitedBeforeKill bool
	exitStatus       Exit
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

		// A container ends with its command, even if the agent is frozen.
		isLast := s.agentGone || s.container != nil && s.container.commandTried
		if isLast && s.currentCommand == nil {
			if s.detachedCommand != nil {
				s.outliveDetached()
			}
			return nil
		}
	}
}

// waitForEvent waits for a frame from the agent, the command's exit or a deadline.
func (s *supervisor) waitForEvent() error {
	fds := make([]unix.PollFd, 0, 3)
	add := func(fd int) {
		if fd >= 0 {
			fds = append(fds, unix.PollFd{Fd: int32(fd), Events: unix.POLLIN})
		}
	}

	if !s.agentGone {
		add(s.socket)
	}

	timeout := -1 // in milliseconds; -1 waits forever
	command := s.currentCommand
	switch {
	case command == nil:
	case command.killingSince != 0:
		// The command is being killed, so check it repeatedly, at growing intervals. Killed
		// processes take time to exit, and may have forked new processes before the signal
		// arrived.
		timeout = min(command.killPassCount/4, 10)
	default:
		wakeAt := command.deadline
		if command.graceEndsAt != 0 {
			wakeAt = min(wakeAt, command.graceEndsAt)
		}
		s.alarm.set(wakeAt)
		add(s.alarm.fd)
		if !command.mainProcessExited {
			add(command.pidfd)
		}

		mustPoll := s.alarm.fd < 0 || (!command.mainProcessExited && command.pidfd < 0)
		if mustPoll {
			timeout = int(pollInterval.Milliseconds())
		}
	}

	if _, err := unix.Poll(fds, timeout); err != nil && !errors.Is(err, unix.EINTR) {
		return fmt.Errorf("poll for events: %w", err)
	}
	return nil
}

// receive handles the frames that the agent has sent.
func (s *supervisor) receive() error {
	for !s.agentGone {
		oob := make([]byte, unix.CmsgSpace(3*4)) // room for three descriptors
		n, oobn, _, _, err := unix.Recvmsg(s.socket, s.receiveBuffer[:], oob, 0)
		switch {
		case errors.Is(err, unix.EAGAIN):
			return nil
		case errors.Is(err, unix.EINTR):
			continue
		case err != nil || n == 0:
			s.agentGone = true
			return nil //nolint:nilerr // any error means that the agent is gone
		}

		if oobn > 0 {
			if err := s.receiveFDs(oob[:oobn]); err != nil {
				return err
			}
		}
		s.pendingInput = append(s.pendingInput, s.receiveBuffer[:n]...)
		if err := s.handlePendingFrames(); err != nil {
			return err
		}
	}
	return nil
}

// handlePendingFrames handles the complete frames in pendingInput.
func (s *supervisor) handlePendingFrames() error {
	for len(s.pendingInput) > 0 {
		f, rest, ok, err := cutFrame(s.pendingInput)
		if err != nil || !ok {
			return err
		}
		if err := s.handleFrame(f); err != nil {
			return err
		}
		s.pendingInput = rest
	}
	s.pendingInput = nil
	return nil
}

func (s *supervisor) receiveFDs(oob []byte) error {
	msgs, err := unix.ParseSocketControlMessage(oob)
	if err != nil {
		return fmt.Errorf("receive file descriptors: %w", err)
	}
	for i := range msgs {
		fds, err := unix.ParseUnixRights(&msgs[i])
		if err != nil {
			return fmt.Errorf("receive file descriptors: %w", err)
		}
		for _, fd := range fds {
			unix.CloseOnExec(fd)
		}
		s.receivedFDs = append(s.receivedFDs, fds...)
	}
	return nil
}

func (s *supervisor) closeReceivedFDs() {
	for _, fd := range s.receivedFDs {
		_ = unix.Close(fd)
	}
	s.receivedFDs = nil
}

// handleFrame executes a request from the agent.
func (s *supervisor) handleFrame(f frame) error {
	switch f.messageType {
	case cmdFiles: // the frame only carries descriptors, which receive has already stored
		return nil
	case cmdStart:
		return s.startCommand(f.body)
	case cmdDeadline, cmdStop:
		n, err := decodeNumber(f.body)
		if err != nil {
			return errMalformedFrame
		}
		if s.currentCommand == nil {
			return nil
		}
		if f.messageType == cmdDeadline {
			s.currentCommand.deadline = Time(n)
		} else {
			s.currentCommand.terminateWithGrace(time.Duration(n))
		}
		return nil
	case cmdDetach:
		s.detach()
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
	request, err := decodeBody[startRequest](body)
	if err != nil || s.currentCommand != nil || len(s.receivedFDs) < 2 {
		return errMalformedFrame
	}
	defer s.closeReceivedFDs()

	// The agent sends stdout, stderr and optionally stdin, in that order.
	files := []uintptr{0, uintptr(s.receivedFDs[0]), uintptr(s.receivedFDs[1])}
	if len(s.receivedFDs) > 2 {
		files[0] = uintptr(s.receivedFDs[2])
	}

	if s.container != nil {
		err = s.container.resolve(&request)
	}
	pid, pidfd := 0, -1
	// The deadline may already have passed if the agent was suspended while it sent the request.
	if Now() >= request.Deadline {
		s.send(eventStartFailed, encodeNumber(int64(errDeadlinePassed)))
		return nil
	}
	if err == nil {
		pid, err = startCommand(&request, files, &pidfd)
	}

	if err != nil {
		var errno syscall.Errno
		if !errors.As(err, &errno) {
			errno = syscall.EINVAL
		}
		s.send(eventStartFailed, encodeNumber(int64(errno)))
		return nil
	}

	s.currentCommand = &supervisedCommand{
		pid:       pid,
		pidfd:     pidfd,
		deadline:  request.Deadline,
		cgroupDir: request.CgroupDir,
	}
	s.send(eventStarted, encodeNumber(int64(pid)))
	return nil
}

// reapAndEnforceDeadline reaps exited processes and reports the command's exit. It kills the
// command if the agent has exited, or if the deadline or the grace period has expired.
func (s *supervisor) reapAndEnforceDeadline() {
	command := s.currentCommand
	allExited := command.reap()
	now := Now()
	switch {
	case allExited || command.killingSince != 0: // nothing is left to kill, or the killing has begun
	case s.agentGone:
		command.startKilling(now)
	case now >= command.deadline:
		command.exitStatus.DeadlineExceeded = !command.mainProcessExited
		command.startKilling(now)
	case command.graceEndsAt != 0 && now >= command.graceEndsAt:
		command.startKilling(now)
	}

	if command.killingSince != 0 && !allExited {
		command.killAll()
		allExited = command.reap()
	}

	timeout := killTimeout
	if s.agentGone {
		timeout = orphanKillTimeout
	}
	switch {
	case allExited:
		s.reportFinalExit(nil)
	case command.killingSince != 0 && now >= command.killingSince.Add(timeout):
		s.reportFinalExit(survivingProcessNames())
	case command.mainProcessExited && !command.exitReported:
		command.exitReported = true
		s.send(eventMainProcessExited, encodeBody(command.exitStatus))
	}
}

// reportFinalExit reports how the command ended, and which processes could not be killed.
func (s *supervisor) reportFinalExit(survivors []string) {
	command := s.currentCommand
	if s.agentGone {
		if len(survivors) > 0 {
			warnf("the agent has exited, but these processes of command %d could not be killed: %s",
				command.pid, strings.Join(survivors, ", "))
		}
		RemoveCgroup(command.cgroupDir)
	}

	command.exitStatus.UnkillableProcesses = survivors
	command.exitStatus.ContainerOutOfMemory = s.container != nil && OutOfMemory("/sys/fs/cgroup")
	s.send(eventFinished, encodeBody(command.exitStatus))

	if command.pidfd >= 0 {
		_ = unix.Close(command.pidfd)
	}
	s.currentCommand = nil
}

// send sends a frame to the agent, and sets agentGone if the write fails.
func (s *supervisor) send(kind byte, body []byte) {
	if s.agentGone {
		return
	}

	unsent := appendFrame(nil, kind, body)
	for len(unsent) > 0 {
		n, err := unix.Write(s.socket, unsent)
		switch {
		case err == nil:
			unsent = unsent[n:]
		case errors.Is(err, unix.EINTR):
		default:
			s.agentGone = true
			return
		}
	}
}

// terminateWithGrace sends SIGTERM to the command's process group and starts the grace period,
// after which the command is killed.
func (c *supervisedCommand) terminateWithGrace(grace time.Duration) {
	if c.graceEndsAt == 0 {
		c.graceEndsAt = Now().Add(grace)
	}
	if !c.mainProcessExited {
		_ = unix.Kill(-c.pid, unix.SIGTERM)
	}
}

// startKilling marks the command to be killed by reapAndEnforceDeadline.
func (c *supervisedCommand) startKilling(now Time) {
	if c.killingSince == 0 {
		c.killingSince = max(now, 1) // zero would mean that it has not started
		c.exitedBeforeKill = c.mainProcessExited
	}
}

// killAll sends SIGKILL to all current processes of the command.
func (c *supervisedCommand) killAll() {
	c.killPassCount++
	// Once the main process has been reaped, its ID may be reused, so signal its process group only if there is no
	// other way to find the descendants.
	if !c.mainProcessExited || !canListDescendants {
		_ = unix.Kill(-c.pid, unix.SIGKILL)
	}

	descendants := liveDescendants()
	killCgroup(c.cgroupDir)
	for _, process := range descendants {
		_ = unix.Kill(process.pid, unix.SIGKILL)
	}
	if c.exitedBeforeKill && (len(descendants) > 0 || !canListDescendants) {
		c.exitStatus.KilledLeftoverChildren = true
	}
}

// reap reaps exited children without blocking, and reports whether all of the command's processes
// have exited.
func (c *supervisedCommand) reap() (allExited bool) {
	for {
		var status unix.WaitStatus
		pid, err := unix.Wait4(-1, &status, unix.WNOHANG, nil)
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			// The supervisor has no children left. On Linux, the supervisor adopts orphans, so this
			// means that it has no descendants either. On other systems, also check that the
			// command's process group is empty.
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

// survivingProcessNames returns the names of the processes that could not be killed.
func survivingProcessNames() []string {
	var names []string
	for _, process := range liveDescendants() {
		names = append(names, process.String())
	}
	if names == nil {
		names = []string{"an unidentified process"}
	}
	return names
}
