package local

import (
	"time"

	"github.com/orrery-io/orrery/internal/shared/due"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

const (
	// maxReportBytes limits the size of a report. A tick that is larger than the limit is sent in a
	// report of its own.
	maxReportBytes = 128 << 10
	// An unacknowledged report is resent with a delay that grows exponentially from
	// minReportBackoff to maxReportBackoff.
	minReportBackoff, maxReportBackoff = 2 * time.Second, 30 * time.Second
)

// tickReport tracks the latest message in which the agent reported ticks to the cluster. At most
// one such report is in flight at a time.
type tickReport struct {
	lastSeq uint64
	// unackedMessage is the report in flight, or nil.
	unackedMessage *wire.TickReport
	schedule       *schedule
	sentAt         time.Time
	resendBackoff  time.Duration
	// lastReportedScheduleIndex is the index in Runner.schedules of the schedule that was reported
	// last. Schedules are reported in round-robin order, so the search for the next report starts
	// after this index.
	lastReportedScheduleIndex int
}

// sendRequestsAndReports sends the messages that are due. It periodically requests the schedule
// list from the leader. It also sends the next tick report, or resends a report that is still
// unacknowledged.
func (r *Runner) sendRequestsAndReports() {
	if time.Since(r.schedulesRequestedAt) >= scheduleRefreshInterval {
		r.schedulesRequestedAt = time.Now()
		r.cfg.SendToNode(wire.Message{Schedules: &wire.ScheduleSync{ListVersion: r.scheduleListVersion}})
	}
	report := &r.currentReport
	for i := 0; i < len(r.schedules) && report.unackedMessage == nil; i++ {
		report.lastReportedScheduleIndex = (report.lastReportedScheduleIndex + 1) % len(r.schedules)
		report.schedule = r.schedules[report.lastReportedScheduleIndex]
		report.resendBackoff = 0
		report.unackedMessage = r.nextReport(report.schedule)
	}
	if report.unackedMessage != nil && time.Since(report.sentAt) >= report.resendBackoff {
		report.sentAt = time.Now()
		report.resendBackoff = min(max(2*report.resendBackoff, minReportBackoff), maxReportBackoff)
		r.cfg.SendToNode(wire.Message{Ticks: report.unackedMessage})
	}
}

// nextReport returns the next report for a schedule, or nil if there is nothing to report. Ticks
// must be reported in order, so the report includes only the ticks that come before the first
// unfinished tick.
func (r *Runner) nextReport(s *schedule) *wire.TickReport {
	m := &wire.TickReport{ScheduleName: s.Row.Name, ScheduleID: s.Row.ID, ScheduleCreatedMillis: int64(s.Row.CreatedAt), ScheduleRevision: s.Row.Rev}
	size := 0
	for _, e := range s.unackedTicks {
		if !e.finished() || len(m.Ticks) == wire.MaxTicksPerReport {
			break
		}
		rec := e.storedTick
		if rec == nil {
			var err error
			rec, _, err = r.readTick(e)
			if err != nil {
				break
			}
		}
		size += rec.Tick.Msgsize()
		if size > maxReportBytes && len(m.Ticks) > 0 {
			break
		}
		m.Ticks = append(m.Ticks, rec.Tick)
	}
	switch n := len(m.Ticks); {
	case n == 0 && s.ackedRevision == s.Row.Rev:
		return nil
	case n < len(s.unackedTicks):
		m.NextPlannedMillis = int64(s.unackedTicks[n].plannedAt)
	default:
		m.NextPlannedMillis = int64(due.NextTick(s.cronRule, s.decidedThrough()))
	}
	r.currentReport.lastSeq++
	m.ReportSeq = r.currentReport.lastSeq
	return m
}

// handleAck handles the cluster's acknowledgement of the report in flight. It deletes the reported
// ticks, even if the cluster rejected them.
func (r *Runner) handleAck(ack *wire.TickReportAck) {
	m, s := r.currentReport.unackedMessage, r.currentReport.schedule
	if m == nil || m.ReportSeq != ack.ReportSeq {
		return
	}
	r.currentReport.unackedMessage = nil
	if ack.RejectionReason != "" && len(m.Ticks) > 0 {
		s.rejectedTicks += len(m.Ticks)
		r.cfg.Log.Warn("the cluster rejected ticks of a local schedule", "schedule", m.ScheduleName, "count", len(m.Ticks), "reason", ack.RejectionReason)
	}
	if !s.removed {
		s.ackedRevision = m.ScheduleRevision
		r.removeTicks(s, len(m.Ticks))
	}
}
