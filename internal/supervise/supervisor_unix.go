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
	// lookEvery is the polling interval on systems that don't report the end of a process.
	lookEvery = 10 * time.Millisecond
)

// supervisor is all that its process does, in one thread and one loop. It starts no further
// thread while a command runs: the command may have used up the user's limit of processes.
type supervisor struct {
	alarm alarm
	// in has received bytes that are not a whole frame yet, files the received descriptors.
	in    []byte
	files []int
	buf   [64 << 10]byte
	// agentGone means that the connection to the agent has ended.
	agentGone bool
	cmd       *supervised
}

// supervised is the command, from its start until nothing of it is left.
type supervised struct {
	pid int
	// pidfd is readable when the process has ended; -1 when the kernel has no such thing.
	pidfd int
	until Time
	// group is its control group, "" for none of its own.
	group string
	// killAt is when the grace ends; zero for no grace.
	killAt Time
	// killing is since when it is being killed; zero for not.
	killing Time
	passes  int
	// ended means that the command's own process was waited for; reported that the agent
	// was told.
	ended, reported bool
	// before means that it had ended before the killing began; left that others had to be
	// killed then.
	before, left bool
	exit         Exit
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
		add(socket)
	}
	timeout := -1
	if c := s.cmd; c != nil {
		at := c.until
		if c.killAt != 0 {
			at = min(at, c.killAt)
		}
		if c.killing != 0 {
			// What is killed takes a moment to end, and may have started others meanwhile.
			timeout = min(c.passes/4, 10)
		} else {
			s.alarm.set(at)
			add(s.alarm.fd)
			if !c.ended {
				add(c.pidfd)
			}
			if s.alarm.fd < 0 || !c.ended && c.pidfd < 0 {
				timeout = int(lookEvery.Milliseconds())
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
		n, oobn, _, _, err := unix.Recvmsg(socket, s.buf[:], oob, 0)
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
			if err := s.unpack(oob[:oobn]); err != nil {
				return err
			}
		}
		s.in = append(s.in, s.buf[:n]...)
		for {
			f, rest, ok, err := cutFrame(s.in)
			if err != nil {
				return err
			}
			if !ok {
				break
			}
			if err := s.handle(f); err != nil {
				return err
			}
			s.in = rest
		}
		if len(s.in) == 0 {
			s.in = nil
		}
	}
	return nil
}

func (s *supervisor) unpack(oob []byte) error {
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
	case cmdUntil, cmdStop:
		n, err := decodeNumber(f.body)
		if err != nil {
			return errFrame
		}
		if c := s.cmd; c != nil && f.kind == cmdUntil {
			c.until = Time(n)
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
		return errFrame
	}
}

func (s *supervisor) start(body []byte) error {
	c, stdin, until, err := decodeStart(body)
	want := 2
	if stdin {
		want = 3
	}
	if err != nil || s.cmd != nil || len(s.files) != want {
		return errFrame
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
		s.send(eventFailed, []byte(number(int64(errLate))))
		return nil
	}
	pid, err := startCommand(&c, files, &pidfd, until)
	if err != nil {
		var errno syscall.Errno
		if !errors.As(err, &errno) {
			errno = syscall.EINVAL
		}
		s.send(eventFailed, []byte(number(int64(errno))))
		return nil
	}
	s.cmd = &supervised{pid: pid, pidfd: pidfd, until: until, group: c.Cgroup}
	s.send(eventStarted, []byte(number(int64(pid))))
	return nil
}

// check waits for ended processes, and kills the command when that is due.
func (s *supervisor) check() {
	c := s.cmd
	none := c.reap()
	now := Now()
	switch {
	case none || c.killing != 0:
	case s.agentGone:
		c.kill(now)
	case now >= c.until:
		c.exit.DeadlineExceeded = !c.ended
		c.kill(now)
	case c.killAt != 0 && now >= c.killAt:
		c.kill(now)
	}
	if c.killing != 0 && !none {
		c.killAll()
		none = c.reap()
	}
	tried := time.Duration(now - c.killing)
	switch {
	case none:
		s.finish(nil)
	case c.killing != 0 && (tried >= orphanKillTimeout || tried >= killTimeout && !s.agentGone):
		s.finish(survivors())
	case c.ended && !c.reported:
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
	s.cmd.exit.LeftChildren, s.cmd.exit.Survivors = s.cmd.left, survivors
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
		n, err := unix.Write(socket, b)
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
func (c *supervised) stop(grace time.Duration) {
	if c.killAt == 0 {
		c.killAt = Now().Add(grace)
	}
	if !c.ended {
		_ = unix.Kill(-c.pid, unix.SIGTERM)
	}
}

// kill begins to end everything.
func (c *supervised) kill(now Time) {
	if c.killing == 0 {
		c.killing, c.before = max(now, 1), c.ended
	}
}

// killAll kills all processes of the command that exist at the moment.
func (c *supervised) killAll() {
	c.passes++
	if !c.ended || !hasTree {
		_ = unix.Kill(-c.pid, unix.SIGKILL)
	}
	all := descendants()
	killGroup(c.group)
	for _, d := range all {
		_ = unix.Kill(d.pid, unix.SIGKILL)
	}
	c.left = c.left || c.before && (len(all) > 0 || !hasTree)
}

// reap waits for what has ended, and reports whether nothing is left.
func (c *supervised) reap() (none bool) {
	for {
		var status unix.WaitStatus
		pid, err := unix.Wait4(-1, &status, unix.WNOHANG, nil)
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			// There are no children, and orphans would be children too. On systems without a
			// subreaper the group may still have members.
			return c.ended && (hasTree || errors.Is(unix.Kill(-c.pid, 0), unix.ESRCH))
		case pid == 0:
			return false
		case pid == c.pid:
			c.ended = true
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
