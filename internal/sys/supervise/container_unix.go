//go:build unix

package supervise

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Paths inside a container. Started as ContainerSupervisor, this executable connects to ContainerSocket,
// supervises one command and exits.
const (
	ContainerDir        = "/" + ProcessTitle
	ContainerSupervisor = ContainerDir + "/supervisor"
	ContainerSocket     = ContainerDir + "/socket"
)

// RunInContainer is like Run, but uses the supervisor that has connected from a container. The
// container ends with the command, or when conn is closed.
//
// The command's Env is added to the image's, and its Dir may be relative to the image's working directory.
// A Path without a slash is looked up in the container. If Dir does not exist, the error is ENOTDIR.
func (p *Pool) RunInContainer(conn *net.UnixConn, c *Command, lifetime Lifetime) (Exit, error) {
	// Send the lock from Claim, if any, so that it stays held while the container runs. A descriptor can be sent
	// only together with data, hence the single byte.
	var claim []byte
	if p.claim != nil {
		claim = unix.UnixRights(int(p.claim.Fd()))
	}
	if _, _, err := conn.WriteMsgUnix([]byte{0}, claim, nil); err != nil {
		return Exit{}, fmt.Errorf("contact the container: %w", err)
	}

	supervisor := &supervisorConn{conn: conn, receivedFrames: make(chan frame, 4)}
	go supervisor.readLoop()
	deadline, deadlineChanged := lifetime.Deadline()
	_, err := supervisor.startCommand(c, deadline)
	if errors.Is(err, errNoResponse) {
		return Exit{SupervisorLost: true}, nil
	}
	if err != nil {
		return Exit{DeadlineExceeded: errors.Is(err, errDeadlinePassed)}, err
	}

	lifetime.OnStarted()
	command := &runningCommand{supervisor: supervisor, lifetime: lifetime, deadlineChanged: deadlineChanged}
	return command.wait(), nil
}

// ReapOrphans reaps the exited processes that this process has adopted. Podman leaves one for each container.
func ReapOrphans() {
	supervisorPIDs.Lock()
	defer supervisorPIDs.Unlock()
	for _, process := range listProcesses()[unix.Getpid()] {
		if process.zombie && process.sessionID != ownSession() && !supervisorPIDs.pids[process.pid] {
			_, _ = unix.Wait4(process.pid, nil, unix.WNOHANG, nil)
		}
	}
}

// containerState is the state of a supervisor that is a container's first process.
type containerState struct {
	// startTimer ends the container if the agent is frozen before it sends a command with a deadline.
	startTimer   *time.Timer
	commandTried bool
}

// connectFromContainer connects the supervisor to the agent.
func (s *supervisor) connectFromContainer() (err error) {
	runtime.GOMAXPROCS(1) // threads count toward the container's process limit
	s.container = new(containerState)
	s.container.startTimer = time.AfterFunc(startResponseTimeout, func() {
		warnf("the agent did not send a command")
		os.Exit(1)
	})

	s.socket, err = unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return err
	}
	if err := unix.Connect(s.socket, &unix.SockaddrUnix{Name: ContainerSocket}); err != nil {
		return fmt.Errorf("connect to the agent at %s: %w", ContainerSocket, err)
	}

	// The first byte carries the lock from Pool.Claim, which stays open until this process exits.
	oob := make([]byte, unix.CmsgSpace(4))
	_, n, _, _, err := unix.Recvmsg(s.socket, make([]byte, 1), oob, 0)
	if err != nil {
		return err
	}
	err = s.receiveFDs(oob[:n])
	s.receivedFDs = nil // forget the lock without closing it, so that it is not taken for a command's output
	return err
}

// resolve completes a command with the image's environment and working directory. It may change those
// of this process, because no other command follows.
func (c *containerState) resolve(request *startRequest) error {
	c.startTimer.Stop()
	c.commandTried = true

	// Unless the image sets HOME, the container engine sets it to one of these directories, where only root can
	// write. Give any other user a writable home instead.
	imageDir, _ := unix.Getwd()
	isRoot := os.Getuid() == 0 && (request.User == nil || request.User.UID == 0)
	if !isRoot && slices.Contains([]string{"/root", "/", imageDir}, os.Getenv("HOME")) {
		_ = os.Setenv("HOME", "/tmp")
	}

	if request.Dir != "" && os.Chdir(request.Dir) != nil {
		return syscall.ENOTDIR
	}
	dir, err := unix.Getwd()
	if err != nil {
		return err
	}

	for _, entry := range request.Env {
		name, value, _ := strings.Cut(entry, "=")
		if name == "PWD" && value == request.Dir {
			value = dir
		}
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	request.Dir, request.Env = dir, os.Environ()

	if filepath.Base(request.Path) == request.Path {
		request.Path, _ = exec.LookPath(request.Path) // with ErrDot, the path is still valid
		if request.Path == "" {
			return syscall.ENOENT
		}
	}
	return nil
}
