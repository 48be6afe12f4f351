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
	// pendingInput has received bytes that are not a whole frame yet, files the received descriptors.
	pendingInput []byte
	files        []int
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
	// group is its control group, "" for none of its own.
	group string
	// killAt is when the grace ends; zero for no grace.
	killAt Time
	// killingSince is since when it is being killed; zero for not.
	killingSince Time
	killPasses   int
	// exited means that the command's own process was waited for; reported that the agent
	// was told.
	exited, reported bool
	// exitedBeforeKill means that it had ended before the killing began; left that others had to be
	// killed then.
	exitedBeforeKill, leftChildren bool
	exit                           Exit
}

func (s *supervisor) run() error {
	for {
		if err := s.wait(); err != nil {
			return err
		}
		if err := s.receive(); err != nil {
			return err
		}
		if s.cmd != nil {
			s.check()
		}
		if s.agentGone && s.cmd == nil {
			return nil
		}
	}
}

// wait waits until there is something to do.
func (s *supervisor) wait() error {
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
			if err := s.handle(f); err != nil {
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
		s.files = append(s.files, fds...)
	}
	return nil
}

// handle carries out a request of the agent.
func (s *supervisor) handle(f frame) error {
	switch f.kind {
	case cmdFiles:
		return nil
	case cmdStart:
		return s.start(f.body)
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
			s.cmd.kill(Now())
		}
		return nil
	default:
		return errMalformedFrame
	}
}

func (s *supervisor) start(body []byte) error {
	c, stdin, until, err := decodeStart(body)
	want := 2
	if stdin {
		want = 3
	}
	if err != nil || s.cmd != nil || len(s.files) != want {
		return errMalformedFrame
	}
	defer func() {
		for _, fd := range s.files {
			_ = unix.Close(fd)
		}
		s.files = nil
	}()
	files := []uintptr{0, uintptr(s.files[0]), uintptr(s.files[1])}
	if stdin {
		files[0] = uintptr(s.files[2])
	}
	pidfd := -1
	if Now() >= until { // the agent was stopped between asking for it and now
		s.send(eventFailed, []byte(formatInt(int64(errDeadlinePassed))))
		return nil
	}
	pid, err := startCommand(&c, files, &pidfd, until)
	if err != nil {
		var errno syscall.Errno
		if !errors.As(err, &errno) {
			errno = syscall.EINVAL
		}
		s.send(eventFailed, []byte(formatInt(int64(errno))))
		return nil
	}
	s.cmd = &supervisedCommand{pid: pid, pidfd: pidfd, deadline: until, group: c.Cgroup}
	s.send(eventStarted, []byte(formatInt(int64(pid))))
	return nil
}

// check waits for ended processes, and kills the command when that is due.
func (s *supervisor) check() {
	c := s.cmd
	none := c.reap()
	now := Now()
	switch {
	case none || c.killingSince != 0:
	case s.agentGone:
		c.kill(now)
	case now >= c.deadline:
		c.exit.DeadlineExceeded = !c.exited
		c.kill(now)
	case c.killAt != 0 && now >= c.killAt:
		c.kill(now)
	}
	if c.killingSince != 0 && !none {
		c.killAll()
		none = c.reap()
	}
	tried := time.Duration(now - c.killingSince)
	switch {
	case none:
		s.finish(nil)
	case c.killingSince != 0 && (tried >= orphanKillTimeout || tried >= killTimeout && !s.agentGone):
		s.finish(survivors())
	case c.exited && !c.reported:
		c.reported = true
		s.send(eventExited, encodeExit(c.exit))
	}
}

// finish reports how the command ended, and which processes could not be killed.
func (s *supervisor) finish(survivors []string) {
	if len(survivors) > 0 && s.agentGone {
		warnf("the agent has ended, and of the command %d what cannot be killed lives on: %s", s.cmd.pid, strings.Join(survivors, ", "))
	}
	if s.agentGone {
		RemoveCgroup(s.cmd.group)
	}
	s.cmd.exit.LeftChildren, s.cmd.exit.Survivors = s.cmd.leftChildren, survivors
	s.send(eventGone, encodeExit(s.cmd.exit))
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

// kill begins to end everything.
func (c *supervisedCommand) kill(now Time) {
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
	killCgroup(c.group)
	for _, d := range all {
		_ = unix.Kill(d.pid, unix.SIGKILL)
	}
	c.leftChildren = c.leftChildren || c.exitedBeforeKill && (len(all) > 0 || !canListDescendants)
}

// reap waits for what has ended, and reports whether nothing is left.
func (c *supervisedCommand) reap() (none bool) {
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

// survivors names what could not be killed.
func survivors() []string {
	var names []string
	for _, d := range descendants() {
		names = append(names, d.String())
	}
	if names == nil {
		names = []string{"a process that cannot be seen"}
	}
	return names
}
