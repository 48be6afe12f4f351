//go:build unix

package supervise

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// detachedReapInterval is how often a detached supervisor checks whether its processes have exited.
const detachedReapInterval = time.Second

// requestDetach passes the read ends of the output pipes to the supervisor, and asks it to detach.
func (s *supervisorConn) requestDetach(pipes []*os.File) error {
	var fds []int
	for _, pipe := range pipes {
		raw, err := pipe.SyscallConn() // Fd would disable the pipe's deadlines
		if err != nil {
			return err
		}
		if err := raw.Control(func(fd uintptr) { fds = append(fds, int(fd)) }); err != nil {
			return err
		}
	}

	_, _, err := s.conn.WriteMsgUnix(appendFrame(nil, cmdDetach, nil), unix.UnixRights(fds...), nil)
	return err
}

// detach ends the supervision of the current command, unless it has ended or is being killed.
func (s *supervisor) detach() {
	command := s.currentCommand
	if command == nil || command.killingSince != 0 || command.reap() {
		s.closeReceivedFDs()
		return
	}

	markDetached()
	s.currentCommand = nil
	s.detachedCommand = command
	command.exitStatus.Detached = true
	s.send(eventFinished, encodeBody(command.exitStatus))
}

// outliveDetached discards the output of the detached processes until all of them have exited.
func (s *supervisor) outliveDetached() {
	releaseAgentFiles()
	var pipes []unix.PollFd
	for _, fd := range s.receivedFDs {
		pipes = append(pipes, unix.PollFd{Fd: int32(fd), Events: unix.POLLIN})
	}

	for !s.detachedCommand.reap() {
		if _, err := unix.Poll(pipes, int(detachedReapInterval.Milliseconds())); err != nil {
			continue
		}
		for i, pipe := range pipes {
			if pipe.Revents == 0 {
				continue
			}
			n, err := unix.Read(int(pipe.Fd), s.receiveBuffer[:])
			wouldRetry := errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR)
			if n <= 0 && !wouldRetry {
				pipes[i].Fd = -1 // poll ignores a negative descriptor
			}
		}
	}

	RemoveCgroup(s.detachedCommand.cgroupDir)
}

// releaseAgentFiles closes the files that others wait for. The next agent waits for the lock from
// Pool.Claim, and the reader of the agent's log waits for the end of stderr.
func releaseAgentFiles() {
	if kind, err := unix.GetsockoptInt(lockFD, unix.SOL_SOCKET, unix.SO_TYPE); err == nil && kind == unix.SOCK_DGRAM {
		_ = unix.Close(lockFD)
	}
	_ = unix.Dup2(unix.Stdout, unix.Stderr) // stdout is /dev/null
}
