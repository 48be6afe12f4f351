//go:build unix

package supervise

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// idleTimeout is how long an idle supervisor is kept for reuse.
	idleTimeout = 10 * time.Second
	// startResponseTimeout is how long the agent waits for a supervisor to respond to a start
	// request. For a kill request, the agent waits for the sum of killTimeout and
	// startResponseTimeout. These timeouts keep a suspended supervisor from blocking the agent
	// forever.
	startResponseTimeout = 10 * time.Second
)

// Pool runs commands under reusable supervisor processes. The zero value is ready to use. It is
// safe for concurrent use.
type Pool struct {
	// claim is the lock acquired by Claim, or nil. It must be set before the first command
	// runs.
	claim *os.File

	mu sync.Mutex
	// idleSupervisors is a stack with the most recently used supervisor last. Its size never
	// exceeds the peak number of concurrent commands.
	idleSupervisors []*supervisorConn
}

// supervisorConn is the agent's connection to a supervisor process.
type supervisorConn struct {
	supervisorCmd *exec.Cmd // nil if the supervisor is in a container
	conn          *net.UnixConn
	// receivedFrames delivers the supervisor's frames, and is closed when the connection ends. A
	// small buffer is enough, because a supervisor never sends more than two unsolicited frames.
	receivedFrames chan frame
	// startedAt is a time at or before the start of the supervisor process. The "exited" channel is
	// closed when that process has been reaped.
	startedAt Time
	exited    chan struct{}
	// idleTimer stops the supervisor after idleTimeout.
	idleTimer *time.Timer
}

// Run runs a command and waits until all of its processes have exited or are detached. It returns an error only if
// the command could not be started. The returned Exit lists any processes that could not be killed.
func (p *Pool) Run(c *Command, lifetime Lifetime) (Exit, error) {
	for {
		deadline, deadlineChanged := lifetime.Deadline()
		conn, isNew, err := p.acquire()
		if err != nil {
			return Exit{}, err
		}

		pid, err := conn.startCommand(c, deadline)
		if err == nil {
			lifetime.OnStarted()
			command := &runningCommand{supervisor: conn, pid: pid, lifetime: lifetime, deadlineChanged: deadlineChanged}
			return p.waitAndRelease(command), nil
		}

		// An unwrapped syscall.Errno is the supervisor's report that the command failed to start.
		// Use a type assertion and not errors.As. errors.As would also match socket errors, which
		// wrap an errno such as EPIPE.
		if errno, ok := err.(syscall.Errno); ok { //nolint:errorlint // see above
			p.release(conn)
			startErr := &os.PathError{Op: "start", Path: c.Path, Err: errno}
			return Exit{DeadlineExceeded: errno == errDeadlinePassed}, startErr
		}

		conn.close()
		if errors.Is(err, errNoResponse) {
			lifetime.OnStarted() // the command may have started, so it must not be started again
			return conn.killOrphanedProcesses(0), nil
		}

		// The request could not be sent. A reused supervisor may have been killed while it was
		// idle, so loop and try another supervisor. If this supervisor was newly started, return
		// the error instead.
		if isNew {
			return Exit{}, fmt.Errorf("send the command to its supervisor process: %w", err)
		}
	}
}

// waitAndRelease waits for a command to end, and returns its supervisor to the pool if it can be reused.
func (p *Pool) waitAndRelease(command *runningCommand) Exit {
	exit := command.wait()
	if exit.Detached {
		command.lifetime.Detach.StopReading() // the supervisor starts to read when the connection closes
	}

	if command.detachRequested || exit.SupervisorLost || len(exit.UnkillableProcesses) > 0 {
		command.supervisor.close()
	} else {
		p.release(command.supervisor)
	}
	return exit
}

func (p *Pool) acquire() (c *supervisorConn, isNew bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if n := len(p.idleSupervisors); n > 0 {
		c := p.idleSupervisors[n-1]
		p.idleSupervisors = p.idleSupervisors[:n-1]
		c.idleTimer.Stop()
		return c, false, nil
	}
	c, err = startSupervisor(p.claim)
	return c, true, err
}

// release returns a supervisor to the pool.
func (p *Pool) release(conn *supervisorConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idleSupervisors = append(p.idleSupervisors, conn)
	conn.idleTimer = time.AfterFunc(idleTimeout, func() { p.expireIdle(conn) })
}

// expireIdle stops a supervisor if it is still idle.
func (p *Pool) expireIdle(conn *supervisorConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.Index(p.idleSupervisors, conn); i >= 0 {
		p.idleSupervisors = slices.Delete(p.idleSupervisors, i, i+1)
		conn.close()
	}
}

func startSupervisor(claim *os.File) (*supervisorConn, error) {
	path, err := executable()
	if err != nil {
		return nil, fmt.Errorf("locate the current executable: %w", err)
	}

	parentEnd, childEnd, err := socketPair()
	if err != nil {
		return nil, fmt.Errorf("create the supervisor socket: %w", err)
	}
	defer childEnd.Close()
	defer parentEnd.Close()
	conn, err := net.FileConn(parentEnd)
	if err != nil {
		return nil, fmt.Errorf("create the supervisor socket: %w", err)
	}

	supervisor := &supervisorConn{
		conn:           conn.(*net.UnixConn), // socketPair creates Unix sockets
		receivedFrames: make(chan frame, 4),
		exited:         make(chan struct{}),
	}
	// Do not use exec.CommandContext, because cancelling the context would kill the supervisor
	// without cleanup. The supervisor cleans up and exits when the socket closes.
	supervisor.supervisorCmd = &exec.Cmd{
		Path:        path,
		Args:        []string{ProcessTitle},
		Stderr:      os.Stderr,
		SysProcAttr: &syscall.SysProcAttr{Setsid: true},
		Env:         []string{"GOMAXPROCS=1"}, // do not inherit the agent's environment, which may contain secrets
		ExtraFiles:  []*os.File{childEnd},     // the supervisor receives this socket as descriptor socketFD
	}
	if claim != nil {
		// The lock (see Claim) stays held while the supervisor runs.
		supervisor.supervisorCmd.ExtraFiles = append(supervisor.supervisorCmd.ExtraFiles, claim)
	}

	if err := supervisor.launch(); err != nil {
		_ = supervisor.conn.Close()
		return nil, fmt.Errorf("start %s as %s: %w", path, ProcessTitle, err)
	}
	go supervisor.readLoop()
	return supervisor, nil
}

// socketPair returns a pair of connected Unix sockets.
func socketPair() (a, b *os.File, err error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return nil, nil, err
	}
	unix.CloseOnExec(fds[0])
	unix.CloseOnExec(fds[1])
	return os.NewFile(uintptr(fds[0]), "supervisor"), os.NewFile(uintptr(fds[1]), "agent"), nil
}

// readLoop receives frames until the connection ends, and then reaps the supervisor.
func (s *supervisorConn) readLoop() {
	defer func() {
		_ = s.conn.Close()
		if s.supervisorCmd != nil {
			s.waitExit()
		}
	}()
	defer close(s.receivedFrames)

	var pending []byte
	buf := make([]byte, 1<<10)
	for {
		n, err := s.conn.Read(buf)
		pending = append(pending, buf[:n]...)
		for {
			f, rest, ok, frameErr := cutFrame(pending)
			if frameErr != nil {
				return
			}
			if !ok {
				break
			}
			s.receivedFrames <- frame{f.messageType, append([]byte(nil), f.body...)}
			pending = rest
		}
		if err != nil {
			return
		}
	}
}

// close closes the connection, which makes the supervisor kill its command and exit.
func (s *supervisorConn) close() { _ = s.conn.Close() }

// kill kills the supervisor. For one in a container, it only closes the connection, and the caller of
// RunInContainer removes the container.
func (s *supervisorConn) kill() {
	if s.supervisorCmd == nil {
		s.close()
		return
	}
	_ = s.supervisorCmd.Process.Kill()
}

// send sends a frame to the supervisor. Callers may ignore the error, because readLoop detects a
// dead supervisor.
func (s *supervisorConn) send(kind byte, body []byte) error {
	_, err := s.conn.Write(appendFrame(nil, kind, body))
	return err
}

// errNoResponse means that the supervisor's response to a start request was missing or invalid.
var errNoResponse = errors.New("the supervisor did not respond")

// startCommand asks the supervisor to start c. A bare syscall.Errno means that the command failed to start,
// and errNoResponse that it may have started. Any other error means that the request could not be sent.
func (s *supervisorConn) startCommand(c *Command, deadline Time) (pid int, err error) {
	files := []int{int(c.Stdout.Fd()), int(c.Stderr.Fd())}
	if c.Stdin != nil {
		files = append(files, int(c.Stdin.Fd()))
	}
	for _, fd := range files {
		_ = unix.SetNonblock(fd, false) // programs expect blocking standard streams
	}

	_ = s.conn.SetWriteDeadline(time.Now().Add(startResponseTimeout))
	if _, _, err := s.conn.WriteMsgUnix(appendFrame(nil, cmdFiles, nil), unix.UnixRights(files...), nil); err != nil {
		return 0, err
	}

	start := startRequest{
		Path:      c.Path,
		Dir:       c.Dir,
		CgroupDir: c.CgroupDir,
		Argv:      c.Argv,
		Env:       c.Env,
		User:      c.User,
		Limits:    c.Limits,
		Deadline:  deadline,
	}
	if err := s.send(cmdStart, encodeBody(start)); err != nil {
		return 0, err
	}
	_ = s.conn.SetWriteDeadline(time.Time{})

	select {
	case f := <-s.receivedFrames:
		n, err := decodeNumber(f.body)
		switch {
		case err != nil: // includes a closed connection
		case f.messageType == eventStartFailed:
			return 0, syscall.Errno(n)
		case f.messageType == eventStarted:
			return int(n), nil
		}
	case <-time.After(startResponseTimeout):
	}
	return 0, errNoResponse
}
