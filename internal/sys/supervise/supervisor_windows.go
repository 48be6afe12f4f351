package supervise

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/windows"
)

// ProcessTitle is the command line of a supervisor.
const ProcessTitle = "orrery-exec"

var mainCalled atomic.Bool

// Main runs the supervisor and exits, if this process was started as one. Call it at the start of main.
func Main() {
	mainCalled.Store(true)
	if len(os.Args) == 1 && os.Args[0] == ProcessTitle {
		enforceDeadlines(os.Stdin)
		os.Exit(0)
	}
}

// Ready reports whether Main has been called.
func Ready() bool { return mainCalled.Load() }

// deadlineUpdate is the only message from the agent to the supervisor.
type deadlineUpdate struct {
	Job      uint64 // a handle in the supervisor's process
	Deadline Time
}

// unwatch is the deadline that makes the supervisor close its handle.
const unwatch Time = math.MinInt64

// enforceDeadlines kills each job object at its deadline, and all of them when the agent exits.
func enforceDeadlines(agent io.Reader) {
	updates := make(chan deadlineUpdate)
	go func() {
		defer close(updates)
		var u deadlineUpdate
		for binary.Read(agent, binary.LittleEndian, &u) == nil {
			updates <- u
		}
	}()

	deadlines := make(map[jobObject]Time)
	for ticks := time.Tick(pollInterval); ; {
		select {
		case <-ticks:
			killExpired(deadlines, Now())
		case u, ok := <-updates:
			switch job := jobObject(u.Job); {
			case !ok: // the agent has exited, so kill every job
				killExpired(deadlines, noDeadline)
				for job := range deadlines {
					job.killAndWait() // hold the claim until the processes are gone
				}
				return
			case u.Deadline == unwatch:
				delete(deadlines, job)
				job.close()
			default:
				deadlines[job] = u.Deadline
			}
		}
	}
}

func killExpired(deadlines map[jobObject]Time, now Time) {
	for job, deadline := range deadlines {
		if now >= deadline {
			job.kill()
		}
	}
}

// supervisorConn is the agent's connection to a supervisor.
type supervisorConn struct {
	process *os.Process
	updates io.Writer
}

// startSupervisor starts a supervisor that keeps claim open. claim may be nil.
func startSupervisor(claim *os.File) (*supervisorConn, error) {
	path, err := os.Executable()
	if err != nil {
		return nil, err
	}

	cmd := &exec.Cmd{
		Path:        path,
		Args:        []string{ProcessTitle},
		Env:         []string{},
		SysProcAttr: &syscall.SysProcAttr{CreationFlags: windows.DETACHED_PROCESS}, // no console, so no Ctrl-C
	}
	updates, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}

	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start the supervisor: %w", err)
	}
	go func() { _ = cmd.Wait() }()

	s := &supervisorConn{process: cmd.Process, updates: updates}
	if claim != nil {
		_, _ = s.share(windows.Handle(claim.Fd())) // the claim is only a precaution
	}
	return s, nil
}

// share copies a handle into the supervisor's process. It fails if the supervisor has exited.
func (s *supervisorConn) share(h windows.Handle) (remote windows.Handle, err error) {
	handleErr := s.process.WithHandle(func(process uintptr) { remote, err = duplicate(h, windows.Handle(process)) })
	return remote, cmp.Or(handleErr, err)
}

func duplicate(h, process windows.Handle) (copied windows.Handle, err error) {
	err = windows.DuplicateHandle(windows.CurrentProcess(), h, process, &copied, 0, false, windows.DUPLICATE_SAME_ACCESS)
	return copied, err
}

func (s *supervisorConn) watch(job jobObject) (watchedJob, error) {
	remote, err := s.share(windows.Handle(job))
	return watchedJob{supervisor: s, handle: remote}, err
}

// watchedJob is a supervisor's handle of a job object.
type watchedJob struct {
	supervisor *supervisorConn
	handle     windows.Handle
}

// setDeadline sends a job's deadline to the supervisor. The agent also enforces deadlines itself, so it can do
// without the supervisor: a failed write is ignored, and a supervisor that blocks the write for a second is
// killed.
func (w watchedJob) setDeadline(deadline Time) {
	defer time.AfterFunc(time.Second, func() { _ = w.supervisor.process.Kill() }).Stop()
	_ = binary.Write(w.supervisor.updates, binary.LittleEndian, deadlineUpdate{Job: uint64(w.handle), Deadline: deadline})
}
