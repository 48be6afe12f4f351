package agentconn

import (
	"context"
	"errors"
	"time"
)

const (
	// largeFrameTimeout is how long an agent may take for the rest of a large frame, once there
	// is memory for it, before its silence counts.
	largeFrameTimeout = 30 * time.Second
	// largeFrameCopies is how often what is in a large frame is in memory: as it was read,
	// and decoded.
	largeFrameCopies = 2
	// maxUnthrottledFrameBytes is the size in bytes up to which a frame never waits for a congested leader.
	maxUnthrottledFrameBytes = 4 << 10
	// maxResultBacklogWait bounds how long a large frame waits for the leader, and holds its
	// memory meanwhile; congestionPollInterval is how often it looks.
	maxResultBacklogWait   = 5 * time.Second
	congestionPollInterval = 5 * time.Millisecond
)

// frameReservation is the memory that the reader has taken for the present frame.
type frameReservation struct {
	reservedBytes int64     // of Config.InboundMemory
	frameBytes    int       // in bytes, once it has been read
	readDeadline  time.Time // when the rest of the frame must be there
}

// reserveLargeFrame takes memory for a frame that turns out to be large. It waits until there is some.
// The agent can't send meanwhile, so its silence doesn't count.
func (s *session) reserveLargeFrame(ctx context.Context) error {
	if s.currentFrameReservation.reservedBytes > 0 || s.hub.cfg.InboundMemory == nil {
		return nil
	}
	n := int64(largeFrameCopies * s.hub.cfg.MaxFrameSize)
	for {
		limit, cancel := context.WithTimeout(ctx, time.Second)
		err := s.hub.cfg.InboundMemory.AcquireWait(limit, n)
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

// throttleAndReleaseFrame is called when a frame has been passed on. Unless the frame was small, it waits until
// the leader can take more. Then it releases the memory of a large frame.
func (s *session) throttleAndReleaseFrame(ctx context.Context) {
	frame := s.currentFrameReservation
	s.currentFrameReservation = frameReservation{}
	defer s.hub.cfg.InboundMemory.Release(frame.reservedBytes)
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

// isClosing reports whether the session is about to end.
func (s *session) isClosing() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closeReason != nil
}
