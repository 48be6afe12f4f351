//go:build unix

package supervise

import (
	"fmt"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

// supervisorPIDs holds the PIDs of the supervisors that this process has started and not yet
// reaped. Hold its lock while starting a supervisor. Otherwise killOrphans could see the new
// process before its PID is added, and mistake it for an orphan.
var supervisorPIDs = struct {
	sync.Mutex
	pids map[int]bool
}{pids: map[int]bool{}}

// enableSubreaper makes this process adopt the descendants of a supervisor that dies. It reports
// whether the setting could be enabled.
var enableSubreaper = sync.OnceValue(func() bool { return canListDescendants && becomeSubreaper() == nil })

// launch starts the supervisor process and registers its PID.
func (s *supervisorConn) launch() error {
	enableSubreaper()
	supervisorPIDs.Lock()
	defer supervisorPIDs.Unlock()

	s.startedAt = Now()
	if err := s.supervisorCmd.Start(); err != nil {
		return err
	}
	supervisorPIDs.pids[s.supervisorCmd.Process.Pid] = true
	return nil
}

// waitExit reaps the supervisor process and unregisters its PID.
func (s *supervisorConn) waitExit() {
	_ = s.supervisorCmd.Wait()
	supervisorPIDs.Lock()
	defer supervisorPIDs.Unlock()
	delete(supervisorPIDs.pids, s.supervisorCmd.Process.Pid)
	close(s.exited)
}

// killOrphanedProcesses kills the command's processes after the supervisor has died or stopped
// responding. group is the command's process group, or zero if it is unknown.
func (s *supervisorConn) killOrphanedProcesses(group int) Exit {
	s.kill() // the supervisor may still be alive, for example if it sent an invalid frame
	if s.supervisorCmd == nil {
		return Exit{SupervisorLost: true} // a container's processes die with its first one
	}
	if group > 0 {
		_ = unix.Kill(-group, unix.SIGKILL)
	}

	exit := Exit{SupervisorLost: true, MayHaveOrphans: true}
	if !enableSubreaper() {
		return exit
	}

	// Wait for the supervisor to exit completely before looking for orphans. A closed socket is not
	// enough, because the kernel closes the socket before it makes the supervisor's children the
	// children of this process.
	if !chanutil.WaitTimeout(s.exited, killTimeout) {
		return exit
	}
	exit.MayHaveOrphans = false

	deadline := Now().Add(killTimeout)
	for {
		survivors, allExited := killOrphans(s.startedAt)
		if allExited || Now() >= deadline {
			exit.UnkillableProcesses = survivors
			return exit
		}
		time.Sleep(time.Millisecond)
	}
}

// killOrphans sends SIGKILL to the orphans that this process has adopted, and to their descendants.
// It skips orphans that started before the given time. It returns the names of the signaled
// processes, which may not have exited yet.
//
// allExited is true if the scan found no orphans, which proves that none of their descendants
// remain. The scan cannot miss an orphan that exits in the meantime, because that orphan stays a
// zombie until this process reaps it.
func killOrphans(since Time) (survivors []string, allExited bool) {
	supervisorPIDs.Lock()
	defer supervisorPIDs.Unlock()

	tree, session := listProcesses(), ownSession()
	var orphans []processInfo
	for _, process := range tree[unix.Getpid()] {
		// A child of this process is either an adopted orphan or a process that this process
		// started itself. The session ID tells them apart. An orphan descends from a supervisor, so
		// it is in a different session. A child that this process started shares its session,
		// unless the child calls setsid.
		if process.sessionID != session && process.startedAt >= since && !supervisorPIDs.pids[process.pid] {
			orphans = append(orphans, process)
		}
	}

	for _, process := range tree.withDescendants(orphans) {
		if process.zombie {
			continue
		}
		_ = unix.Kill(process.pid, unix.SIGKILL)
		survivors = append(survivors, process.String())
	}
	for _, process := range orphans {
		_, _ = unix.Wait4(process.pid, nil, unix.WNOHANG, nil)
	}
	return survivors, len(orphans) == 0
}

// processInfo describes a process in the system's process table.
type processInfo struct {
	pid       int
	name      string
	zombie    bool // exited but not yet reaped
	sessionID int
	// startedAt is the process's start time, rounded up to the next clock tick.
	startedAt Time
}

func (p processInfo) String() string { return fmt.Sprintf("%d (%s)", p.pid, p.name) }

// processTree maps each PID to its child processes.
type processTree map[int][]processInfo

// withDescendants returns the given processes and all of their descendants.
func (t processTree) withDescendants(roots []processInfo) []processInfo {
	processes := append([]processInfo(nil), roots...)
	for i := 0; i < len(processes); i++ {
		processes = append(processes, t[processes[i].pid]...)
	}
	return processes
}

// liveDescendants returns the descendants of this process, excluding zombies.
func liveDescendants() (live []processInfo) {
	tree := listProcesses()
	for _, process := range tree.withDescendants(tree[unix.Getpid()]) {
		if !process.zombie {
			live = append(live, process)
		}
	}
	return live
}
