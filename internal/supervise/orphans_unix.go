//go:build unix

package supervise

import (
	"fmt"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// supervisorPIDs are those of this process that were not waited for. Locked while one is
// started, so that none is taken for an orphan.
var supervisorPIDs = struct {
	sync.Mutex
	pids map[int]bool
}{pids: map[int]bool{}}

// enableSubreaper makes this process the one to which the orphans of its supervisors fall, and reports
// whether they do.
var enableSubreaper = sync.OnceValue(func() bool { return canListDescendants && becomeSubreaper() == nil })

// launch starts the process of a supervisor.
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

// waitExit waits for the end of the supervisor.
func (s *supervisorConn) waitExit() {
	_ = s.supervisorCmd.Wait()
	supervisorPIDs.Lock()
	defer supervisorPIDs.Unlock()
	delete(supervisorPIDs.pids, s.supervisorCmd.Process.Pid)
	close(s.exited)
}

// killOrphanedProcesses kills what the supervisor looked after, when the supervisor is gone or no longer
// answers. The process group of the command is zero when it is not known.
func (s *supervisorConn) killOrphanedProcesses(group int) Exit {
	_ = s.supervisorCmd.Process.Kill() // it may be alive, and have sent something invalid
	if group > 0 {
		_ = unix.Kill(-group, unix.SIGKILL)
	}
	exit := Exit{SupervisorLost: true, MayHaveOrphans: true}
	if !enableSubreaper() {
		return exit
	}
	// Its files are closed before its children get a new parent.
	timeout := time.NewTimer(killTimeout)
	defer timeout.Stop()
	select {
	case <-s.exited:
	case <-timeout.C:
		return exit
	}
	exit.MayHaveOrphans = false
	for end := Now().Add(killTimeout); ; time.Sleep(time.Millisecond) {
		survivors, allExited := killOrphans(s.startedAt)
		if allExited || Now() >= end {
			exit.UnkillableProcesses = survivors
			return exit
		}
	}
}

// killOrphans kills the orphans of supervisors that were started at that time or later, and
// all below them. It names those that had not ended, and reports whether there are no orphans:
// then there is nothing below them either, since only this process waits for them.
func killOrphans(since Time) (survivors []string, allExited bool) {
	supervisorPIDs.Lock()
	defer supervisorPIDs.Unlock()
	all, session := listProcesses(), ownSession()
	var first []processInfo
	for _, i := range all[unix.Getpid()] {
		// Whatever a supervisor starts is in another session than this process, and can't
		// come back. What this process starts itself is not, unless it asks for that.
		if i.sessionID != session && i.startedAt >= since && !supervisorPIDs.pids[i.pid] {
			first = append(first, i)
		}
	}
	for _, i := range all.withDescendants(first) {
		if i.zombie {
			continue
		}
		_ = unix.Kill(i.pid, unix.SIGKILL)
		survivors = append(survivors, i.String())
	}
	for _, i := range first {
		_, _ = unix.Wait4(i.pid, nil, unix.WNOHANG, nil)
	}
	return survivors, len(first) == 0
}

// processInfo is a process below this one.
type processInfo struct {
	pid       int
	name      string
	zombie    bool // and nobody has asked how
	sessionID int
	// startedAt is when it was started, or up to a tick of the system later.
	startedAt Time
}

func (d processInfo) String() string { return fmt.Sprintf("%d (%s)", d.pid, d.name) }

// processTree is all processes, by the parent of each.
type processTree map[int][]processInfo

// withDescendants returns these processes and all below them.
func (t processTree) withDescendants(first []processInfo) []processInfo {
	all := append([]processInfo(nil), first...)
	for i := 0; i < len(all); i++ {
		all = append(all, t[all[i].pid]...)
	}
	return all
}

// liveDescendants lists the processes below this one that have not ended.
func liveDescendants() (all []processInfo) {
	f := listProcesses()
	for _, i := range f.withDescendants(f[unix.Getpid()]) {
		if !i.zombie {
			all = append(all, i)
		}
	}
	return all
}
