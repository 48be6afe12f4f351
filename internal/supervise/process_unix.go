//go:build unix

package supervise

import "time"

// runningCommand is a command that runs, as the agent sees it.
type runningCommand struct {
	supervisor *supervisorConn
	pid        int
	lifetime   Lifetime
	// deadlineChanged is closed when the deadline may have changed.
	deadlineChanged <-chan struct{}
	// exited means that its own process has; stopped that it was told to before.
	exited, stopRequested bool
	exit                  Exit
}

// wait waits until the supervisor reports that no process of the command is left, and passes
// on deadlines and requests to stop meanwhile.
func (p *runningCommand) wait() (exit Exit) {
	stop, drained := p.lifetime.Stop, (<-chan struct{})(nil)
	var linger, overdue <-chan time.Time
	kill := func() {
		_ = p.supervisor.send(cmdKill, nil)
		if overdue == nil {
			overdue = time.After(killTimeout + startResponseTimeout)
		}
		linger, drained = nil, nil
	}
	defer func() { exit.Stopped = p.stopRequested }()
	for {
		select {
		case f, ok := <-p.supervisor.events:
			if !ok || !p.handleFrame(f) {
				return p.supervisor.killOrphanedProcesses(p.pid)
			}
			if f.kind == eventAllExited {
				return p.exit
			}
			linger, drained = time.After(p.lifetime.Linger), p.lifetime.OutputDrained
		case <-p.deadlineChanged:
			if !p.sendDeadline() {
				kill()
			}
		case <-stop:
			stop = nil
			p.stopRequested = !p.exited
			if grace := p.lifetime.Grace(); grace > 0 {
				_ = p.supervisor.send(cmdStop, []byte(formatInt(int64(grace))))
			} else {
				kill()
			}
		case <-drained:
			kill()
		case <-linger:
			kill()
		case <-overdue:
			// Somebody has stopped it.
			_ = p.supervisor.process.Process.Kill()
			overdue = nil
		}
	}
}

// handleFrame handles a frame of the supervisor. It returns false for an invalid one.
func (p *runningCommand) handleFrame(f frame) bool {
	if f.kind != eventExited && f.kind != eventAllExited {
		return false
	}
	exit, err := decodeExit(f.body)
	if err != nil {
		return false
	}
	p.exit, p.exited = exit, true
	return true
}

// sendDeadline sends the supervisor the new deadline. It returns false when it has passed.
func (p *runningCommand) sendDeadline() bool {
	deadline, deadlineChanged := p.lifetime.Deadline()
	p.deadlineChanged = deadlineChanged
	if Now() >= deadline {
		return false
	}
	_ = p.supervisor.send(cmdDeadline, []byte(formatInt(int64(deadline))))
	return true
}
