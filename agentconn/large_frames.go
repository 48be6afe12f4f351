package agentconn

import (
	"context"
	"errors"
	"time"

	"github.com/orrery-io/orrery/internal/share"
	"github.com/orrery-io/orrery/internal/wire"
)

const (
	// largeFrameTimeout is how long an agent may take to send a large frame. The time starts when
	// the node reserves memory for the frame. Within this limit, the node extends the read deadline
	// whenever more of the frame arrives.
	largeFrameTimeout = 30 * time.Second
	// largeFrameCopies is how many copies of a large frame are held in memory: one raw and one
	// decoded.
	largeFrameCopies = 2
	// maxUnthrottledFrameBytes is the size of the largest frame that is exempt from backpressure.
	// After such a frame, the reader does not pause, even if the leader is congested.
	maxUnthrottledFrameBytes = 4 << 10
	// maxResultBacklogWait limits how long the reader pauses after a large frame while the leader
	// is congested. The frame's memory stays reserved during the pause. congestionPollInterval is
	// how often the reader checks whether the congestion has cleared.
	maxResultBacklogWait   = 5 * time.Second
	congestionPollInterval = 5 * time.Millisecond
)

// frameReservation tracks the memory that the reader has reserved for the current frame.
type frameReservation struct {
	reservedBytes int64     // reserved from Config.InboundMemory
	frameBytes    int       // set once the whole frame has been read
	readDeadline  time.Time // until this time, the socket's read deadline is extended whenever more of the frame arrives
}

// reserveLargeFrame reserves memory for a large frame, waiting if necessary.
//
// During the wait, the node does not read from the agent and therefore sees no heartbeats.
// reserveLargeFrame keeps extending the read deadline, so that the agent is not disconnected for
// missing heartbeats.
func (s *session) reserveLargeFrame(ctx context.Context) error {
	if s.currentFrameReservation.reservedBytes > 0 || s.hub.cfg.InboundMemory == nil {
		return nil
	}
	n := int64(largeFrameCopies * wire.MaxFrameSize)
	for {
		limit, cancel := context.WithTimeout(ctx, time.Second)
		err := s.hub.cfg.InboundMemory.For(s.hub.tenant(s.namespace)).AcquireWait(limit, n)
		cancel()
		switch {
		case err == nil:
			s.currentFrameReservation.reservedBytes, s.currentFrameReservation.readDeadline = n, time.Now().Add(largeFrameTimeout)
			return nil
		case ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) || s.isClosing():
			return err
		}
		s.extendReadDeadline()
	}
}

// throttleAndReleaseFrame releases the memory of a frame that has been forwarded. If the leader is
// congested and the frame is larger than maxUnthrottledFrameBytes, it first waits for the
// congestion to clear. The wait lasts at most maxResultBacklogWait.
func (s *session) throttleAndReleaseFrame(ctx context.Context) {
	frame := s.currentFrameReservation
	s.currentFrameReservation = frameReservation{}
	defer s.hub.cfg.InboundMemory.For(share.Tenant{Name: s.namespace}).Release(frame.reservedBytes)
	if frame.reservedBytes == 0 && frame.frameBytes <= maxUnthrottledFrameBytes || !s.hub.cfg.LeaderCongested() {
		return
	}
	tick := time.NewTicker(congestionPollInterval)
	defer tick.Stop()
	for until := time.Now().Add(maxResultBacklogWait); s.hub.cfg.LeaderCongested() && time.Now().Before(until) && !s.isClosing(); {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

func (s *session) isClosing() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closeReason != nil
}
