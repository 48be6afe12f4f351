package scheduler

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// Config.MaxPendingLogBytes limits the size of uncommitted log lines. The leader drops lines that
// exceed the limit, and counts them in a metric. The agent still has the dropped lines and resends
// them later.
const (
	// logResendInterval is the minimum time between two requests that ask the agent to resend an
	// attempt's log lines. The interval does not apply if the missing lines are holding up the
	// attempt's result.
	logResendInterval = time.Second
	// maxLogResends is how many times the leader requests missing log lines. After that, the leader
	// commits the result without the lines.
	maxLogResends = 5
	// lateLogWindow is roughly how long log lines are still accepted after their attempt has
	// finished.
	lateLogWindow = job.Minute
)

func (t *leaderTerm) handleLog(a *agent, m *wire.Log, now time.Duration, fx *deferredEffects) {
	if att := t.attempts.findOwnedByAgent(a, m.Job, m.Fence); att != nil {
		t.reportProposer.proposeNewLogLines(att, m, now, fx)
	} else {
		t.handleLateLog(a, m, fx)
	}
}

// proposeNewLogLines proposes the lines in m that come after the last accepted line. If their
// sequence numbers leave a gap, it asks the agent to resend the missing lines. Proposals commit in
// order, so these lines are stored before the attempt's outcome.
func (rp *reportProposer) proposeNewLogLines(att *attempt, m *wire.Log, now time.Duration, fx *deferredEffects) {
	if att.phase.finishingOrFinished() {
		return // drop the lines: either they are duplicates, or the agent will resend them with its result
	}

	lines, size, gap := logLinesAfter(rp.markLinesLostInRestore(att, m.Lines), att.acceptedLogSeq)
	if gap && now >= att.nextLogResendAt {
		att.nextLogResendAt = now + logResendInterval
		fx.sendToAgent(att.agent, wire.Message{LogAck: &wire.LogAck{
			Job:             att.jobID,
			Fence:           att.fence,
			AckedThroughSeq: att.acceptedLogSeq,
			Resend:          true,
		}})
	}

	if len(lines) == 0 {
		return
	}
	if !rp.fits(size) {
		rp.droppedLogLinesCounter.Add(float64(len(lines)))
		return
	}

	last := lines[len(lines)-1].Seq
	att.acceptedLogSeq = last
	att.logResendCount = 0
	appendLog := &command.AppendLog{Job: att.jobID, Fence: att.fence, Lines: lines}
	rp.proposeAppendLog(appendLog, size, fx, func(recorded int64, known bool, fx *deferredEffects) {
		if !known || recorded < last {
			// The agent resends the lines that were not committed.
			att.acceptedLogSeq = min(att.acceptedLogSeq, max(recorded, att.committedLogSeq))
			return
		}

		att.committedLogSeq = max(att.committedLogSeq, recorded)
		if !att.phase.finishingOrFinished() { // otherwise, the acknowledgment of the result covers the lines
			fx.sendToAgent(att.agent, wire.Message{LogAck: &wire.LogAck{
				Job:             att.jobID,
				Fence:           att.fence,
				AckedThroughSeq: recorded,
			}})
		}
	})
}

// markLinesLostInRestore returns the received lines, with any preceding lines that a restore or
// recovery discarded counted as dropped. The agent cannot resend those lines, because it deleted
// them when they were acknowledged.
//
// A gap may also be a message that was lost in transit, so the gap is accepted only when the agent
// resends its lines. A resend starts with the oldest line that the agent still has.
func (rp *reportProposer) markLinesLostInRestore(att *attempt, lines []wire.LogLine) []wire.LogLine {
	if len(lines) == 0 || !rp.predatesRestore(att.fence) {
		return lines
	}

	firstSeq := lines[0].Seq - lines[0].DroppedLinesBefore
	// New messages start at ever higher lines, so one that goes back to the lowest line received is a resend.
	isResend := firstSeq <= att.lowestReceivedLogSeq
	if isResend || att.lowestReceivedLogSeq == 0 {
		att.lowestReceivedLogSeq = firstSeq
	}

	if lost := firstSeq - att.acceptedLogSeq - 1; isResend && lost > 0 {
		lines = slices.Clone(lines)
		lines[0].DroppedLinesBefore += lost
	}
	return lines
}

// handleLateLog handles log lines of an attempt that the agent no longer owns. The lines are stored
// only if the attempt ran on this agent and finished within lateLogWindow.
func (t *leaderTerm) handleLateLog(a *agent, m *wire.Log, fx *deferredEffects) {
	if len(m.Lines) == 0 {
		return
	}
	fx.afterUnlock = append(fx.afterUnlock, func(ctx context.Context) {
		row, err := t.scheduler.machine.Job(ctx, m.Job)
		if err != nil && !errors.Is(err, job.ErrJobNotFound) {
			t.log.WarnContext(ctx, "cannot read job to store late log lines", obs.JobID(m.Job), obs.Fence(m.Fence), obs.Err(err))
			return // the agent resends the lines if it still has them
		}

		recent := false
		if err == nil && !t.attempts.predatesForeignRestore(m.Fence) {
			i := slices.IndexFunc(row.Attempts, func(attempt job.Attempt) bool {
				return attempt.Fence == m.Fence && model.KeyOf(row.Namespace, attempt.Agent) == a.key
			})
			if i >= 0 && row.Attempts[i].FinishedAt == 0 {
				return // the stored attempt is still unfinished; send no acknowledgment, so that the agent resends the lines
			}
			recent = i >= 0 && row.Attempts[i].FinishedAt.Add(lateLogWindow) >= t.scheduler.machine.Now()
		}

		t.withLockThenRunEffects(ctx, func(fx *deferredEffects) { t.reportProposer.recordLateLog(a, m, recent, fx) })
	})
}

// recordLateLog proposes log lines that arrived after their attempt finished. The state machine may
// still reject them.
//
// The "recent" argument indicates that the attempt finished no more than lateLogWindow ago. If it
// is false, recordLateLog acknowledges the lines to the agent and discards them.
func (rp *reportProposer) recordLateLog(a *agent, m *wire.Log, recent bool, fx *deferredEffects) {
	ackLines := func(fx *deferredEffects) {
		fx.sendToAgent(a, wire.Message{LogAck: &wire.LogAck{
			Job:             m.Job,
			Fence:           m.Fence,
			AckedThroughSeq: m.Lines[len(m.Lines)-1].Seq,
		}})
	}

	if !recent {
		ackLines(fx)
		return
	}

	appendLog := &command.AppendLog{Job: m.Job, Fence: m.Fence, Agent: a.id, Lines: make([]job.LogLine, len(m.Lines))}
	size := 0
	for i := range m.Lines {
		appendLog.Lines[i] = LogLineFromWire(&m.Lines[i])
		size += logLineBytes(&m.Lines[i])
	}
	if rp.predatesRestore(m.Fence) {
		// The restore may have discarded any of the earlier lines. The state machine reduces this
		// count to the lines that it lacks.
		appendLog.Lines[0].DroppedLines = max(0, appendLog.Lines[0].Seq-1)
	}

	if !rp.fits(size) {
		rp.droppedLogLinesCounter.Add(float64(len(m.Lines)))
		return
	}
	rp.proposeAppendLog(appendLog, size, fx, func(_ int64, known bool, fx *deferredEffects) {
		if known { // the lines were stored or permanently rejected
			ackLines(fx)
		}
	})
}

// proposeAppendLog proposes log lines and passes the outcome to the callback:
//
//   - If the lines were committed, "recorded" is the sequence number of the last stored line, and
//     "known" is true.
//   - If the state machine rejected the lines, they are reported as committed, so that the agent
//     does not resend them.
//   - If the proposal returned an error, "known" is false.
func (rp *reportProposer) proposeAppendLog(
	c *command.AppendLog, size int, fx *deferredEffects, done func(recorded int64, known bool, fx *deferredEffects),
) {
	rp.usedBytes += size
	last := c.Lines[len(c.Lines)-1].Seq
	fx.queueProposal(c, func(r command.Result, err error, fx *deferredEffects) {
		rp.usedBytes -= size
		if att := rp.attempts.byJobID[c.Job]; att != nil && att.fence == c.Fence {
			att.diskFullRejections.logRejected = leader.IsDiskFull(err)
		}
		switch {
		case err != nil:
			done(0, false, fx)
		case r.Err != nil:
			done(last, true, fx) // report rejected lines as committed, so that the agent does not resend them
		default:
			done(r.LastLogLineSeq, true, fx)
		}
	})
}

// requestMissingLogLines checks whether the leader lacks log lines that precede an attempt's
// result. If so, it asks the agent to resend those lines and returns true, which means that the
// result must wait.
func (rp *reportProposer) requestMissingLogLines(att *attempt, from wire.Envelope, res *wire.Result, fx *deferredEffects) bool {
	if res.LastLogSeq <= att.acceptedLogSeq || att.diskFullRejections.logRejected {
		return false
	}

	att.logResendCount++
	if att.logResendCount > maxLogResends {
		rp.log.Warn("log lines are missing; storing the result without them",
			obs.JobID(att.jobID), obs.Fence(att.fence), obs.Count(int(res.LastLogSeq-att.acceptedLogSeq)))
		return false
	}
	fx.sendToSession(from, resendRequest(att))
	return true
}

// resendRequest returns a message that makes the agent resend an attempt's missing log lines, and then its result.
func resendRequest(att *attempt) wire.Message {
	return wire.Message{LogAck: &wire.LogAck{
		Job:             att.jobID,
		Fence:           att.fence,
		AckedThroughSeq: att.acceptedLogSeq,
		Resend:          true,
	}}
}

// logLinesAfter returns the lines whose sequence numbers are greater than "last", and their total
// size in bytes. If a sequence number is missing, it returns only the lines before that gap and
// sets the gap result to true. Lines that the agent reports as dropped do not count as a gap.
func logLinesAfter(received []wire.LogLine, last int64) (lines []job.LogLine, size int, gap bool) {
	for i := range received {
		line := &received[i]
		missing := line.Seq - last - 1
		switch {
		case missing < 0:
			continue // duplicate
		case missing > line.DroppedLinesBefore:
			return lines, size, true
		}

		if lines == nil {
			lines = make([]job.LogLine, 0, len(received)-i)
		}
		last = line.Seq
		lines = append(lines, LogLineFromWire(line))
		size += logLineBytes(line)
	}
	return lines, size, false
}

// LogLineFromWire converts a log line from its protocol form to its stored form.
func LogLineFromWire(l *wire.LogLine) job.LogLine {
	return job.LogLine{
		Seq:          l.Seq,
		Time:         job.Time(l.UnixMillis),
		Level:        l.Level,
		Text:         l.Text,
		Continued:    l.Continued,
		DroppedLines: l.DroppedLinesBefore,
		DroppedBytes: l.DroppedBytesBefore,
	}
}

// logLineBytes returns the number of bytes charged for l against Config.MaxPendingLogBytes: its text, plus
// an estimate for the other fields.
func logLineBytes(l *wire.LogLine) int { return len(l.Text) + 32 }
