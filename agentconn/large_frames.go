package agentconn

import (
	"context"
	"net"
	"time"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

const (
	// largeFrameTimeout is how long an agent may take to send a large frame. The time starts when
	// the node reserves memory for the frame. Within this limit, the node extends the read deadline
	// whenever more of the frame arrives.
	largeFrameTimeout = 30 * time.Second
	// maxUnthrottledFrameBytes is the size of the largest frame that is exempt from backpressure.
	// After such a frame, the reader does not pause, even if the leader is congested.
	maxUnthrottledFrameBytes = 4 << 10
	// maxResultBacklogWait limits how long the reader pauses after a large frame while the leader
	// is congested. The frame's memory stays reserved during the pause. congestionPollInterval is
	// how often the reader checks whether the congestion has cleared.
	maxResultBacklogWait   = 5 * time.Second
	congestionPollInterval = 5 * time.Millisecond
)

// frameReservation tracks the frame that the reader is handling.
type frameReservation struct {
	isLarge    bool // the frame counts toward Config.MaxLargeFrames
	frameBytes int  // set once the whole frame has been read
	// Until readDeadline, the socket's read deadline is extended whenever more of the frame arrives.
	readDeadline time.Time
}

// reserveLargeFrame waits until the hub may read another large frame.
//
// During the wait, the node does not read from the agent and therefore sees no heartbeats.
// reserveLargeFrame keeps extending the read deadline, so that the agent is not disconnected for
// missing heartbeats.
func (s *session) reserveLargeFrame() error {
	for !s.currentFrame.isLarge {
		select {
		case s.hub.largeFrames <- struct{}{}:
			s.currentFrame = frameReservation{isLarge: true, readDeadline: time.Now().Add(largeFrameTimeout)}
		case <-time.After(time.Second):
			if s.isClosing() {
				return net.ErrClosed
			}
			s.extendReadDeadline()
		}
	}
	return nil
}

// throttleAndReleaseFrame releases the memory of a frame that has been forwarded. If the leader is
// congested and the frame is larger than maxUnthrottledFrameBytes, it first waits for the
// congestion to clear. The wait lasts at most maxResultBacklogWait.
func (s *session) throttleAndReleaseFrame(ctx context.Context) {
	frame := s.currentFrame
	s.currentFrame = frameReservation{}
	if frame.isLarge {
		defer func() { <-s.hub.largeFrames }()
	}

	if frame.frameBytes <= maxUnthrottledFrameBytes || !s.hub.cfg.LeaderCongested() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxResultBacklogWait)
	defer cancel()
	ctxutil.Poll(ctx, congestionPollInterval, func() bool { return !s.hub.cfg.LeaderCongested() || s.isClosing() })
}

func (s *session) isClosing() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closeReason != nil
}
