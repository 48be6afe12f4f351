package cluster

import (
	"fmt"
	"time"

	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// hangRecheckInterval is the pause after each check of whether other nodes can take over.
const hangRecheckInterval = time.Second

// onDiskHang handles an overdue write to the log. It stops the node once the others can continue without
// it. Until then the node waits for the write, because a restart would only prolong the outage.
func (l *lifecycle) onDiskHang(err error, finished <-chan struct{}) {
	l.overdueWrites.Add(1)
	defer l.overdueWrites.Add(-1)

	ctx := l.node.runCtx()
	for first := true; ; first = false {
		canExit := l.node.membership.OthersCanTakeOver(ctx)
		if first && !canExit {
			l.log.ErrorContext(ctx, "this node is waiting for its disk, because no other node can take over; check the disk",
				obs.Err(err))
		}

		// Pause even if the others can write: storage that all nodes share may have just recovered.
		select {
		case <-finished:
			return
		case <-ctx.Done():
			l.failOnDiskHang(fmt.Errorf("%w; check the disk", err))
			return
		case <-time.After(hangRecheckInterval):
		}
		if canExit {
			l.failOnDiskHang(fmt.Errorf("%w; this process is exiting so that other nodes can take over; check the disk", err))
			return
		}
	}
}

// stallCause describes why this node's write path is stuck. It returns "" if it is not.
func (l *lifecycle) stallCause() string {
	if l.overdueWrites.Load() > 0 {
		return "the disk is not responding"
	}
	return l.stallDetector.currentStallCause()
}
