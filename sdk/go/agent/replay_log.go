package agent

import (
	"sync"
	"sync/atomic"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// maxWithheldLines bounds replayLog.withheld.
const maxWithheldLines = 32

// replayLog drops the lines that a handler logs again while it is replayed. It is safe for concurrent use.
type replayLog struct {
	isMuted atomic.Bool

	mu sync.Mutex
	// withheld holds the last lines since the latest step. If the handler returns instead of reaching the
	// next step, they are probably new, and explain why.
	withheld []wire.LogLine
}

func (l *replayLog) mute() { l.isMuted.Store(true) }

// withhold reports whether the line must not be logged now.
func (l *replayLog) withhold(line wire.LogLine) bool {
	if !l.isMuted.Load() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.withheld) == maxWithheldLines {
		l.withheld = l.withheld[1:]
	}
	l.withheld = append(l.withheld, line)
	return true
}

// reachStep discards the withheld lines, which an earlier attempt has logged on its way to the same step.
func (l *replayLog) reachStep(endsReplay bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.withheld = nil
	if endsReplay {
		l.isMuted.Store(false)
	}
}

// unmute returns the withheld lines.
func (l *replayLog) unmute() []wire.LogLine {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isMuted.Store(false)
	return l.withheld
}
