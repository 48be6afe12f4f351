package agentconn

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// ReannounceSessions pauses after each group of sessions that can wait, so that a new leader serves the
// failed node's agents first.
const (
	announceGroupSize = 32
	announcePause     = 50 * time.Millisecond
)

// announceBurstBytes is the size of the hellos after which ReannounceSessions lets the link to the
// leader drain. It is half of the smallest send queue.
const announceBurstBytes = 4 << 20

// reportSettleTime is how long after a report a heartbeat must be acknowledged for the report to count
// as handled. If the report was lost anyway, the agent resends it after its own timeout.
const reportSettleTime = time.Second

// resumeState lets the node respond to a new leader on the agent's behalf. It is guarded by session.mu.
type resumeState struct {
	leaseMillis  int64  // from the latest welcome
	restoreIndex uint64 // from the latest welcome
	heartbeat    *wire.Heartbeat
	reportedAt   time.Time // when the agent last sent the leader any other message
}

func (r *resumeState) observe(m *wire.Message, now time.Time) {
	if m.Heartbeat != nil {
		r.heartbeat = m.Heartbeat
	} else {
		r.reportedAt = now
	}
}

// ReannounceSessions announces every session to the leader again, with the attempts that its agent
// holds, and resends the final envelopes of recently closed sessions. It starts with the leases that
// expire first, and spreads out the announcements that can wait.
func (h *Hub) ReannounceSessions(ctx context.Context) {
	h.sentDeclarations.reset()
	if closed := h.closedSessions.finalEnvelopes(time.Now()); len(closed) > 0 {
		h.cfg.SendToLeader(closed)
	}

	burstBytes := 0
	for i, s := range h.sessionsByUrgency() {
		canPause := i > 0 && i%announceGroupSize == 0 && time.Now().Before(s.announceBy)
		if canPause || burstBytes >= announceBurstBytes {
			burstBytes = 0
			if !ctxutil.Sleep(ctx, announcePause) {
				return
			}
		}

		s.upstreamMu.Lock()
		if s.announcedHello != nil {
			s.announceToLeader()
			burstBytes += s.announcedHello.Msgsize()
		}
		s.upstreamMu.Unlock()
	}
}

// isQuiet reports whether a leader has handled all of the agent's reports. The node infers this from
// a heartbeat that the leader acknowledged at least reportSettleTime after the last report. s.mu must
// be held.
func (s *session) isQuiet() bool {
	return s.resume.heartbeat != nil && s.heartbeats.lastAckedAt.Sub(s.resume.reportedAt) >= reportSettleTime
}

// announceToLeader notifies the leader of this session, and sends it the list of attempts that the
// agent currently holds. s.upstreamMu must be held.
func (s *session) announceToLeader() {
	if s.closeSentToLeader {
		return
	}

	hello, snapshot := *s.announcedHello, s.snapshotAttempts()
	hello.AssignedAttempts = snapshot.queuedOrRunningAttempts
	hello.UnackedResults = snapshot.pendingResults
	// A new leader must number its dispatches above those already sent.
	hello.HighestDispatchSeq = max(hello.HighestDispatchSeq, snapshot.highestDispatchNumber)

	s.mu.Lock()
	if latest := s.resume.heartbeat; latest != nil {
		hello.Handlers = latest.Handlers
	}
	s.mu.Unlock()

	if s.hub.sentDeclarations.isDue(s.declarations.digest, time.Now()) {
		hello.Declarations = job.JSON(s.declarations.text.Value())
	}

	env := wire.Envelope{
		DeclarationsDigest: s.declarations.digest,
		OpenSessionHello:   &hello,
		Reannounced:        snapshot.welcomed,
		UnackedDispatches:  snapshot.unackedDispatches,
		Messages:           s.unackedRejects.unackedMessages(),
	}
	env.Address, _, _ = net.SplitHostPort(s.remoteAddr) // empty for a connection without an IP address
	if snapshot.welcomed && len(snapshot.pendingResults) == 0 {
		s.offerResumption(&env)
	}
	s.sendToLeader(env)
}

// offerResumption lets the leader resume the session without a round trip to the agent. If the agent
// is quiet, it adds to the announcement what the agent would otherwise send after a new welcome,
// including its latest heartbeat if that is still unacknowledged.
//
// Repeating a heartbeat is as safe as delivering it late: the agent measures its lease from the time
// that it sent the heartbeat, and the leader from a time after it arrived.
func (s *session) offerResumption(env *wire.Envelope) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isQuiet() {
		return
	}

	resume := &s.resume
	env.Resumption = &wire.Resumption{
		LeaseMillis:  resume.leaseMillis,
		RestoreIndex: resume.restoreIndex,
		Gauges:       resume.heartbeat.Gauges,
	}
	if resume.heartbeat.Seq > s.heartbeats.lastAckedSeq {
		env.Messages = append(env.Messages, wire.Message{Heartbeat: resume.heartbeat})
	}
}

type dueSession struct {
	*session
	announceBy time.Time // when half of the lease has passed; long ago for a new session
}

// sessionsByUrgency returns all sessions, starting with the one that must be announced first.
func (h *Hub) sessionsByUrgency() (due []dueSession) {
	for _, s := range h.listSessions() {
		s.mu.Lock()
		lease := time.Duration(s.resume.leaseMillis) * time.Millisecond
		due = append(due, dueSession{session: s, announceBy: s.heartbeats.lastAckedAt.Add(lease / 2)})
		s.mu.Unlock()
	}
	slices.SortFunc(due, func(a, b dueSession) int { return a.announceBy.Compare(b.announceBy) })
	return due
}
