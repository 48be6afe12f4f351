package local

import (
	"time"

	"github.com/orrery-io/orrery/internal/due"
	"github.com/orrery-io/orrery/internal/wire"
)

const (
	// maxReportBytes bounds a report of more than one tick.
	maxReportBytes = 128 << 10
	// A report without an answer is sent again after a time that doubles between these.
	minReportBackoff, maxReportBackoff = 2 * time.Second, 30 * time.Second
)

// tickReport is the one that is under way, or was last.
type tickReport struct {
	seq uint64
	// message is nil when it was answered.
	message  *wire.Ticks
	schedule *schedule
	sentAt   time.Time
	backoff  time.Duration
	// roundRobinIndex is the place of the schedule that reported last.
	scheduleIndex int
}

// sendRequestsAndReports asks for the schedules and reports ticks, when it is time to.
func (r *Runner) sendRequestsAndReports() {
	if time.Since(r.schedulesRequestedAt) >= scheduleRefreshInterval {
		r.schedulesRequestedAt = time.Now()
		r.cfg.Send(wire.Message{Schedules: &wire.Schedules{Version: r.schedulesVersion}})
	}
	p := &r.report
	for i := 0; i < len(r.schedules) && p.message == nil; i++ {
		p.scheduleIndex = (p.scheduleIndex + 1) % len(r.schedules)
		p.schedule, p.backoff = r.schedules[p.scheduleIndex], 0
		p.message = r.nextReport(p.schedule)
	}
	if p.message != nil && time.Since(p.sentAt) >= p.backoff {
		p.sentAt, p.backoff = time.Now(), min(max(2*p.backoff, minReportBackoff), maxReportBackoff)
		r.cfg.Send(wire.Message{Ticks: p.message})
	}
}

// nextReport returns the ticks that have ended at the head of a queue; nil when there is nothing
// to say.
func (r *Runner) nextReport(s *schedule) *wire.Ticks {
	m := &wire.Ticks{Schedule: s.Row.Name, ID: s.Row.ID, Revision: s.Row.Rev}
	size := 0
	for _, e := range s.unackedTicks {
		if !e.finished() || len(m.Ticks) == wire.MaxTicks {
			break
		}
		rec := e.storedTick
		if rec == nil {
			var err error
			if rec, _, err = r.readTick(e); err != nil {
				break
			}
		}
		if size += rec.Tick.Msgsize(); size > maxReportBytes && len(m.Ticks) > 0 {
			break
		}
		m.Ticks = append(m.Ticks, rec.Tick)
	}
	switch n := len(m.Ticks); {
	case n == 0 && s.ackedRevision == s.Row.Rev:
		return nil
	case n < len(s.unackedTicks):
		m.Next = int64(s.unackedTicks[n].planned)
	default:
		m.Next = int64(due.Next(s.rule, s.decidedThrough()))
	}
	r.report.seq++
	m.Seq = r.report.seq
	return m
}

// handleAck forgets the ticks of a report.
func (r *Runner) handleAck(ack *wire.TicksAck) {
	m, s := r.report.message, r.report.schedule
	if m == nil || m.Seq != ack.Seq {
		return
	}
	r.report.message = nil
	if ack.Reason != "" {
		r.cfg.Log.Warn("ticks refused", "schedule", m.Schedule, "count", len(m.Ticks), "reason", ack.Reason)
	}
	if !s.removed {
		s.ackedRevision = m.Revision
		r.removeTicks(s, len(m.Ticks))
	}
}
