package agentconn

import (
	"context"
	"errors"
	"time"
)

const (
	// frameTime is how long an agent may take for the rest of a large frame, once there
	// is memory for it, before its silence counts.
	frameTime = 30 * time.Second
	// largeCopies is how often what is in a large frame is in memory: as it was read,
	// and decoded.
	largeCopies = 2
	// smallFrame is the size in bytes up to which a frame never waits for a congested leader.
	smallFrame = 4 << 10
	// congestedFor bounds how long a large frame waits for the leader, and holds its
	// memory meanwhile; lookAgain is how often it looks.
	congestedFor = 5 * time.Second
	lookAgain    = 5 * time.Millisecond
)

// largeFrame is the memory that the reader has taken for the present frame.
type largeFrame struct {
	taken int64     // of Config.In
	size  int       // in bytes, once it has been read
	by    time.Time // when the rest of the frame must be there
}

// takeLarge takes memory for a frame that turns out to be large. It waits until there is some.
// The agent can't send meanwhile, so its silence doesn't count.
func (s *session) takeLarge(ctx context.Context) error {
	if s.frame.taken > 0 || s.hub.cfg.In == nil {
		return nil
	}
	n := int64(largeCopies * s.hub.cfg.MaxFrame)
	for {
		limit, cancel := context.WithTimeout(ctx, time.Second)
		err := s.hub.cfg.In.AcquireWait(limit, n)
		cancel()
		switch {
		case err == nil:
			s.frame.taken, s.frame.by = n, time.Now().Add(frameTime)
			return nil
		case ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) || s.ended():
			return err
		}
		s.touch()
	}
}

// finishFrame is called when a frame has been passed on. Unless the frame was small, it waits until
// the leader can take more. Then it releases the memory of a large frame.
func (s *session) finishFrame(ctx context.Context) {
	frame := s.frame
	s.frame = largeFrame{}
	defer s.hub.cfg.In.Release(frame.taken)
	if frame.taken == 0 && frame.size <= smallFrame || !s.hub.cfg.Congested() {
		return
	}
	tick := time.NewTicker(lookAgain)
	defer tick.Stop()
	for until := time.Now().Add(congestedFor); s.hub.cfg.Congested() && time.Now().Before(until) && !s.ended(); {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// ended reports whether the session is about to end.
func (s *session) ended() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ending != nil
}
