package local

import (
	"time"

	"github.com/orrery-io/orrery/internal/due"
	"github.com/orrery-io/orrery/internal/wire"
)

const (
	// reportBytes bounds a report of more than one tick.
	reportBytes = 128 << 10
	// A report without an answer is sent again after a time that doubles between these.
	minPatience, maxPatience = 2 * time.Second, 30 * time.Second
)

// report is the one that is under way, or was last.
type report struct {
	seq uint64
	// message is nil when it was answered.
	message  *wire.Ticks
	schedule *schedule
	sent     time.Time
	patience time.Duration
	// turn is the place of the schedule that reported last.
	turn int
}

// send asks for the schedules and reports ticks, when it is time to.
func (r *Runner) send() {
	if time.Since(r.asked) >= askEvery {
		r.asked = time.Now()
		r.cfg.Send(wire.Message{Schedules: &wire.Schedules{Version: r.version}})
	}
	p := &r.report
	for i := 0; i < len(r.schedules) && p.message == nil; i++ {
		p.turn = (p.turn + 1) % len(r.schedules)
		p.schedule, p.patience = r.schedules[p.turn], 0
		p.message = r.nextReport(p.schedule)
	}
	if p.message != nil && time.Since(p.sent) >= p.patience {
		p.sent, p.patience = time.Now(), min(max(2*p.patience, minPatience), maxPatience)
		r.cfg.Send(wire.Message{Ticks: p.message})
	}
}

// nextReport returns the ticks that have ended at the head of a queue; nil when there is nothing
// to say.
func (r *Runner) nextReport(s *schedule) *wire.Ticks {
	m := &wire.Ticks{Schedule: s.Row.Name, ID: s.Row.ID, Revision: s.Row.Rev}
	size := 0
	for _, e := range s.queue {
		if !e.ended() || len(m.Ticks) == wire.MaxTicks {
			break
		}
		rec := e.record
		if rec == nil {
			var err error
			if rec, _, err = r.readTick(e); err != nil {
				break
			}
		}
		if size += rec.Tick.Msgsize(); size > reportBytes && len(m.Ticks) > 0 {
			break
		}
		m.Ticks = append(m.Ticks, rec.Tick)
	}
	switch n := len(m.Ticks); {
	case n == 0 && s.announced == s.Row.Rev:
		return nil
	case n < len(s.queue):
		m.Next = int64(s.queue[n].planned)
	default:
		m.Next = int64(due.Next(s.rule, s.from()))
	}
	r.report.seq++
	m.Seq = r.report.seq
	return m
}

// acknowledged forgets the ticks of a report.
func (r *Runner) acknowledged(ack *wire.TicksAck) {
	m, s := r.report.message, r.report.schedule
	if m == nil || m.Seq != ack.Seq {
		return
	}
	r.report.message = nil
	if ack.Reason != "" {
		r.cfg.Log.Warn("ticks refused", "schedule", m.Schedule, "count", len(m.Ticks), "reason", ack.Reason)
	}
	if !s.removed {
		s.announced = m.Revision
		r.forget(s, len(m.Ticks))
	}
}
