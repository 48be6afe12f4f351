//go:build unix

package supervise

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// idleTimeout is for how long a supervisor without a command is kept.
	idleTimeout = 10 * time.Second
	// startResponseTimeout bounds how long a supervisor may take to start a command, beyond what
	// it needs to end one: somebody may have stopped it.
	startResponseTimeout = 10 * time.Second
)

// Pool are the supervisors of a process. The zero value is ready. Its methods may be
// called by several goroutines.
type Pool struct {
	// lockSocket is nil or what Claim got, fixed before the first command.
	lockSocket *os.File

	mu sync.Mutex
	// idleSupervisors have no command, the one that had one last at the end. There are never more
	// than commands ran at once.
	idleSupervisors []*supervisorConn
}

// supervisorConn is a supervisor as the agent sees it.
type supervisorConn struct {
	supervisorCmd *exec.Cmd
	conn          *net.UnixConn
	// receivedFrames are the frames that it sends, closed when it has ended. It never sends more than
	// two without a request.
	receivedFrames chan frame
	// startedAt is when it was started at the earliest; exited is closed when it has ended.
	startedAt Time
	exited    chan struct{}
	// idleTimer ends it when it has been idle for long.
	idleTimer *time.Timer
}

// Run runs a command until none of its processes is left. The error says why it was not
// started. Exit names processes that could not be killed.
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
			exit := (&runningCommand{supervisor: conn, pid: pid, lifetime: lifetime, deadlineChanged: deadlineChanged}).wait()
			if exit.SupervisorLost || len(exit.UnkillableProcesses) > 0 {
				conn.close()
			} else {
				p.release(conn)
			}
			return exit, nil
		}
		if errno := syscall.Errno(0); errors.As(err, &errno) {
			p.release(conn)
			return Exit{DeadlineExceeded: errno == errDeadlinePassed}, &os.PathError{Op: "start", Path: c.Path, Err: errno}
		}
		conn.close()
		if errors.Is(err, errNoResponse) {
			lifetime.OnStarted() // or not; but nobody may start it once more
			return conn.killOrphanedProcesses(0), nil
		}
		// One that was kept may have been ended by somebody.
		if isNew {
			return Exit{}, fmt.Errorf("the process that looks after commands: %w", err)
		}
	}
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
	c, err = startSupervisor(p.lockSocket)
	return c, true, err
}

// release returns a supervisor to the pool.
func (p *Pool) release(c *supervisorConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idleSupervisors = append(p.idleSupervisors, c)
	c.idleTimer = time.AfterFunc(idleTimeout, func() { p.expireIdle(c) })
}

// expireIdle ends a supervisor if it is still idle.
func (p *Pool) expireIdle(l *supervisorConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, x := range p.idleSupervisors {
		if x == l {
			p.idleSupervisors = append(p.idleSupervisors[:i], p.idleSupervisors[i+1:]...)
			l.close()
			return
		}
	}
}

// startSupervisor starts a supervisor.
func startSupervisor(claim *os.File) (*supervisorConn, error) {
	path, err := executable()
	if err != nil {
		return nil, fmt.Errorf("find the program itself: %w", err)
	}
	parentEnd, childEnd, err := socketPair()
	if err != nil {
		return nil, fmt.Errorf("make a socket: %w", err)
	}
	defer childEnd.Close()
	defer parentEnd.Close()
	conn, err := net.FileConn(parentEnd)
	if err != nil {
		return nil, fmt.Errorf("make a socket: %w", err)
	}
	c := &supervisorConn{conn: conn.(*net.UnixConn), receivedFrames: make(chan frame, 4), exited: make(chan struct{})} //nolint:forcetypeassert // it was made so
	// It ends with the socket; a context would only kill it.
	c.supervisorCmd = exec.Command(path) //nolint:noctx // see above
	c.supervisorCmd.Args = []string{ProcessTitle}
	c.supervisorCmd.Env = []string{"GOMAXPROCS=1"} // nothing of the agent's, which may be secret
	c.supervisorCmd.Stderr = os.Stderr
	c.supervisorCmd.ExtraFiles = []*os.File{childEnd} // file 3: socket
	if claim != nil {
		c.supervisorCmd.ExtraFiles = append(c.supervisorCmd.ExtraFiles, claim) // to have it, nothing else
	}
	c.supervisorCmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := c.launch(); err != nil {
		_ = c.conn.Close()
		return nil, fmt.Errorf("start %s as %s: %w", path, ProcessTitle, err)
	}
	go c.readLoop()
	return c, nil
}

// socketPair returns two files that are connected.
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

// readLoop receives frames until the supervisor has ended, and waits for its process.
func (s *supervisorConn) readLoop() {
	defer func() {
		_ = s.conn.Close()
		s.waitExit()
	}()
	defer close(s.receivedFrames)
	var in []byte
	buf := make([]byte, 1<<10)
	for {
		n, err := s.conn.Read(buf)
		in = append(in, buf[:n]...)
		for {
			f, rest, ok, bad := cutFrame(in)
			if bad != nil {
				return
			}
			if !ok {
				break
			}
			s.receivedFrames <- frame{f.messageType, append([]byte(nil), f.body...)}
			in = rest
		}
		if err != nil {
			return
		}
	}
}

// close closes the connection. The supervisor then kills its command and ends.
func (s *supervisorConn) close() { _ = s.conn.Close() }

// send sends a frame to the supervisor. Its end is noticed by readLoop.
func (s *supervisorConn) send(kind byte, body []byte) error {
	_, err := s.conn.Write(appendFrame(nil, kind, body))
	return err
}

// errNoResponse means that the supervisor didn't answer the request to start a command, or that
// the answer was invalid.
var errNoResponse = errors.New("it did not answer")

func (s *supervisorConn) startCommand(c *Command, deadline Time) (pid int, err error) {
	files := []int{int(c.Stdout.Fd()), int(c.Stderr.Fd())}
	if c.Stdin != nil {
		files = append(files, int(c.Stdin.Fd()))
	}
	for _, fd := range files {
		_ = unix.SetNonblock(fd, false) // as programs expect it
	}
	_ = s.conn.SetWriteDeadline(time.Now().Add(startResponseTimeout))
	if _, _, err := s.conn.WriteMsgUnix(appendFrame(nil, cmdFiles, nil), unix.UnixRights(files...), nil); err != nil {
		return 0, err
	}
	if err := s.send(cmdStart, encodeStart(c, deadline)); err != nil {
		return 0, err
	}
	_ = s.conn.SetWriteDeadline(time.Time{})
	timer := time.NewTimer(startResponseTimeout)
	defer timer.Stop()
	select {
	case f, ok := <-s.receivedFrames:
		if !ok {
			return 0, errNoResponse
		}
		n, err := decodeNumber(f.body)
		switch {
		case err != nil:
			return 0, errNoResponse
		case f.messageType == eventStartFailed:
			return 0, syscall.Errno(n)
		case f.messageType == eventStarted:
			return int(n), nil
		default:
			return 0, errNoResponse
		}
	case <-timer.C:
		return 0, errNoResponse
	}
}
