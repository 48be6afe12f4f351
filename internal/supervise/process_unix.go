//go:build unix

package supervise

import "time"

// process is a command that runs, as the agent sees it.
type process struct {
	link *link
	pid  int
	life Lifetime
	// moved is closed when the deadline may have changed.
	moved <-chan struct{}
	// ended means that its own process has; stopped that it was told to before.
	ended, stopped bool
	exit           Exit
}

// wait waits until the supervisor reports that no process of the command is left, and passes
// on deadlines and requests to stop meanwhile.
func (p *process) wait() (exit Exit) {
	stop, drained := p.life.Stop, (<-chan struct{})(nil)
	var linger, overdue <-chan time.Time
	kill := func() {
		_ = p.link.send(cmdKill, nil)
		if overdue == nil {
			overdue = time.After(killTimeout + answerWithin)
		}
		linger, drained = nil, nil
	}
	defer func() { exit.Stopped = p.stopped }()
	for {
		select {
		case f, ok := <-p.link.events:
			if !ok || !p.handle(f) {
				return p.link.cleanUp(p.pid)
			}
			if f.kind == eventGone {
				return p.exit
			}
			linger, drained = time.After(p.life.Linger), p.life.Drained
		case <-p.moved:
			if !p.sendDeadline() {
				kill()
			}
		case <-stop:
			stop = nil
			p.stopped = !p.ended
			if grace := p.life.Grace(); grace > 0 {
				_ = p.link.send(cmdStop, []byte(number(int64(grace))))
			} else {
				kill()
			}
		case <-drained:
			kill()
		case <-linger:
			kill()
		case <-overdue:
			// Somebody has stopped it.
			_ = p.link.process.Process.Kill()
			overdue = nil
		}
	}
}

// handle handles a frame of the supervisor. It returns false for an invalid one.
func (p *process) handle(f frame) bool {
	if f.kind != eventExited && f.kind != eventGone {
		return false
	}
	exit, err := decodeExit(f.body)
	if err != nil {
		return false
	}
	p.exit, p.ended = exit, true
	return true
}

// sendDeadline sends the supervisor the new deadline. It returns false when it has passed.
func (p *process) sendDeadline() bool {
	until, moved := p.life.Deadline()
	p.moved = moved
	if Now() >= until {
		return false
	}
	_ = p.link.send(cmdUntil, []byte(number(int64(until))))
	return true
}
