package agent

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

const (
	// startReportDelay is how long an attempt must run before the agent tells the cluster that it
	// has started.
	startReportDelay = time.Second
	// maxSlotWait is how long a queued attempt may wait for a slot before the agent hands it back
	// to the cluster. If the agent has not started any handler for this long, it hands back every
	// queued attempt.
	//
	// When an agent finishes jobs quickly, the cluster sends it more jobs than it has slots, and
	// the agent queues the extra jobs. If the running jobs then turn out to be slow, the queued
	// jobs are stuck. Handing them back lets an idle agent run them sooner.
	maxSlotWait = 2 * time.Second
	// busyTickInterval is the time between ticks while the agent holds attempts. A tick is one
	// iteration of the loop in runHeartbeats.
	busyTickInterval = 100 * time.Millisecond
	// logResendInterval is the minimum time to wait for an acknowledgement before resending log
	// lines.
	logResendInterval = 5 * time.Second
	// idleTicksBeforeSleep is the number of consecutive idle ticks after which the agent slows down
	// and ticks only when a heartbeat is due. A tick is idle if the agent holds no attempts.
	idleTicksBeforeSleep = 20
	// minHeartbeatInterval is the minimum time between the previous heartbeat and an early
	// heartbeat (see requestHeartbeat).
	minHeartbeatInterval = 200 * time.Millisecond
	// heartbeatAckGrace is the extra time that the agent waits for an overdue heartbeat
	// acknowledgement before it closes the connection.
	heartbeatAckGrace = 300 * time.Millisecond
	// maxGauges is the maximum number of gauges that a node accepts in a heartbeat.
	maxGauges = 64
	// idleTickInterval is the tick interval while the agent is idle and disconnected.
	idleTickInterval = time.Hour
)

// heartbeatState determines when the agent sends its next heartbeat and when its periodic timer
// next ticks.
type heartbeatState struct {
	// earlySendRequested asks for a heartbeat as soon as minHeartbeatInterval has passed since the
	// previous heartbeat. immediateSendRequested asks for a heartbeat on the next tick.
	earlySendRequested, immediateSendRequested bool
	// ticksPaused is true while the idle agent ticks only when a heartbeat is due. Starting a job
	// resumes the frequent ticks.
	ticksPaused bool
	// idleTickCount counts the consecutive timer ticks during which the agent had no attempts.
	idleTickCount int
	// ackOverdueSince is when the agent first noticed that a heartbeat acknowledgement was overdue.
	// It is zero if no acknowledgement is overdue.
	ackOverdueSince time.Time
	// gauges is the latest sample.
	gauges map[string]float64
}

// requestHeartbeat requests a heartbeat ahead of schedule. The caller holds e.mu.
func (e *executor) requestHeartbeat() {
	if !e.heartbeatState.earlySendRequested {
		e.heartbeatState.earlySendRequested = true
		e.triggerTick()
	}
}

// runHeartbeats sends heartbeats until ctx is done. It also does the periodic work for all
// attempts, so that attempts do not need their own timers. This work includes checking leases,
// reporting that handlers have started, reporting progress and resending results. Each iteration of
// the loop is called a tick.
func (a *Agent) runHeartbeats(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	gauges := gaugeSampler{read: a.cfg.Gauges, log: a.log}
	var closers sync.WaitGroup
	defer closers.Wait()

	for {
		select {
		case <-ctx.Done():
			return
		case <-a.tickRequested:
		case <-timer.C:
		}

		current := a.currentSession.Load()
		actions := a.executor.runPeriodicChecks()
		if actions.heartbeatDue {
			a.executor.sendHeartbeat(a.collectGauges(&gauges))
		}
		if current != nil {
			wasOverdue := current.heartbeatAckOverdue.Swap(actions.nodeUnresponsive)
			if actions.nodeUnresponsive && !wasOverdue {
				closers.Go(func() { current.closeIfUnresponsive(ctx) })
			}
		}
		timer.Reset(actions.nextTickIn)
	}
}

// collectGauges returns the values of Config.Gauges, plus the number of dropped log lines if
// there are any.
func (a *Agent) collectGauges(sampler *gaugeSampler) map[string]float64 {
	gauges := sampler.sample()
	dropped := a.logQueue.DroppedLines()
	if dropped == 0 || len(gauges) >= maxGauges {
		return gauges
	}
	all := map[string]float64{"log_lines_dropped": float64(dropped)}
	maps.Copy(all, gauges)
	return all
}

// heartbeatActions describes the work that runHeartbeats must do after a tick.
type heartbeatActions struct {
	heartbeatDue bool
	// nodeUnresponsive is set if the node did not acknowledge a heartbeat in time.
	nodeUnresponsive bool
	nextTickIn       time.Duration
}

// runPeriodicChecks performs the time-based checks for every attempt and plans the next tick.
func (e *executor) runPeriodicChecks() heartbeatActions {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.heartbeatState.ticksPaused = false
	now := e.now()
	e.forEachAttempt(func(at *attempt) {
		switch at.phase {
		case phaseRunning:
			e.checkRunningAttempt(at, now)
		case phaseFinished:
			e.checkFinishedAttempt(at, now)
		case phaseQueued:
		}
	})

	if e.connected && len(e.startQueue) > 0 {
		e.startQueuedAttempts()
		e.rejectOverdueAttempts(now)
		e.rejectAttemptsWithoutUnits(now)
	}

	if len(e.newestAttemptByJob) > 0 {
		e.heartbeatState.idleTickCount = 0
	} else {
		e.heartbeatState.idleTickCount++
	}
	return e.planNextTick(now)
}

// checkFinishedAttempt stores and resends a result that is still unacknowledged. The result or its
// acknowledgement may have been lost in a leader change. Resending is safe, because the cluster uses the
// fencing token to detect duplicate results.
func (e *executor) checkFinishedAttempt(at *attempt, now time.Time) {
	unackedFor := now.Sub(at.resultSentAt)
	if !at.spooled && unackedFor >= unackedSpoolDelay {
		chanutil.Notify(e.spool.writeRequested)
	}
	if e.connected && unackedFor > max(2*e.lease.heartbeatInterval, time.Second) {
		at.resultSentAt = now
		at.resendLogLines(0)
		e.sendQueue.queueResult(at)
	}
}

// rejectOverdueAttempts hands queued attempts back to the cluster if they cannot start; see maxSlotWait.
func (e *executor) rejectOverdueAttempts(now time.Time) {
	reason := e.startBlockedReason()
	if reason == "" || !e.lease.validAt(0, now) {
		return
	}

	isStalled := now.Sub(e.lastHandlerStartAt) >= maxSlotWait
	e.rejectQueued(reason, func(at *attempt) bool {
		isOverdue := isStalled || now.Sub(at.receivedAt) >= maxSlotWait
		// A queued attempt outside startQueue is waiting for an older attempt of its job, not for a slot.
		return isOverdue && slices.Contains(e.startQueue, at)
	})
}

// startBlockedReason explains why no attempt can start: either all slots are busy or the outbox is
// full. If neither is the case, it returns "".
func (e *executor) startBlockedReason() string {
	switch {
	case e.runningHandlerCount >= e.slotCount:
		return "all slots have been busy for too long"
	case e.outbox.full():
		return "too many results are awaiting acknowledgement"
	}
	return ""
}

// checkRunningAttempt does the periodic work for a running attempt. It cancels the handler if the
// lease has expired. It also sends any start report, progress report or log lines that are due.
func (e *executor) checkRunningAttempt(at *attempt, now time.Time) {
	if !at.leaseLost && !e.lease.validAt(at.leaseDuration, now) {
		at.leaseLost = true
		e.notifyLeaseChange()
		at.cancelHandler(&stopCause{sentinel: ErrLeaseLost})
		e.log.With(at.rawJob.traceAttr()).Warn("lease expired; cancelling the attempt",
			"job_id", int64(at.id()), "fence", uint64(at.fence()))
	}

	e.checkStuckHandler(at, now)
	at.queuePendingProgress()
	if !e.connected {
		return
	}

	ran := now.Sub(at.startedAt)
	if !at.startSent && ran >= startReportDelay && !at.revoked.Load() {
		at.startSent = true
		e.sendQueue.queueControl(wire.Message{Start: &wire.AttemptStarted{
			Job:           at.id(),
			Fence:         at.fence(),
			ElapsedMillis: ran.Milliseconds(),
		}})
	}
	at.resendLogLines(max(2*e.lease.heartbeatInterval, logResendInterval))
}

// planNextTick decides whether a heartbeat is due and when to tick next.
func (e *executor) planNextTick(now time.Time) heartbeatActions {
	actions := heartbeatActions{nextTickIn: idleTickInterval}
	if e.connected {
		interval := e.lease.heartbeatInterval
		actions.nextTickIn = interval
		sinceHeartbeat := now.Sub(e.lease.lastHeartbeatAt)
		dueEarly := e.heartbeatState.earlySendRequested && sinceHeartbeat >= minHeartbeatInterval
		actions.heartbeatDue = sinceHeartbeat >= interval || dueEarly || e.heartbeatState.immediateSendRequested
		if !actions.heartbeatDue {
			actions.nextTickIn = interval - sinceHeartbeat
		}

		sentAt, unacked := e.lease.oldestUnackedSentAt()
		isAckOverdue := unacked && now.Sub(sentAt) >= max(interval, time.Second)
		actions.nodeUnresponsive = e.heartbeatTimedOut(now, isAckOverdue)
	}

	isBusy := e.heartbeatState.idleTickCount < idleTicksBeforeSleep ||
		e.heartbeatState.earlySendRequested ||
		!e.heartbeatState.ackOverdueSince.IsZero()
	if isBusy {
		// Ticks detect expired leases, so several of them must fit within the lease's safety margin.
		leaseCheckInterval := max(e.lease.safetyMargin/4, 10*time.Millisecond)
		actions.nextTickIn = min(actions.nextTickIn, busyTickInterval, leaseCheckInterval)
	} else {
		e.heartbeatState.ticksPaused = true
	}
	return actions
}

// heartbeatTimedOut reports whether a heartbeat acknowledgment has been overdue for at least
// heartbeatAckGrace. Pass missing=true if an acknowledgment is overdue now.
//
// The grace period matters when this process resumes after a pause. The acknowledgment may have
// arrived during the pause, and the agent needs time to read it.
func (e *executor) heartbeatTimedOut(now time.Time, missing bool) bool {
	if !missing {
		e.heartbeatState.ackOverdueSince = time.Time{}
		return false
	}
	if e.heartbeatState.ackOverdueSince.IsZero() {
		e.heartbeatState.ackOverdueSince = now
	}
	return now.Sub(e.heartbeatState.ackOverdueSince) >= heartbeatAckGrace
}

// sendHeartbeat queues a heartbeat if the agent is connected.
func (e *executor) sendHeartbeat(gauges map[string]float64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.heartbeatState.gauges = gauges
	e.heartbeatState.earlySendRequested = false
	e.heartbeatState.immediateSendRequested = false
	e.queueHeartbeat()
}

// queueHeartbeat is like sendHeartbeat, but repeats the previous gauges. The caller holds e.mu.
func (e *executor) queueHeartbeat() {
	if !e.connected {
		return
	}
	// Record the time before sending the heartbeat. The agent measures its lease from this time, so
	// the agent's estimate of the expiry is never later than the leader's.
	seq := e.lease.recordHeartbeat(e.now())
	assigned, outbox := e.listAssignedAndUnacked()
	e.sendQueue.queueControl(wire.Message{Heartbeat: &wire.Heartbeat{
		Seq:                seq,
		AssignedAttempts:   assigned,
		UnackedResults:     outbox,
		KeptRunning:        e.keptRunning.list(seq),
		HighestDispatchSeq: e.highestDispatchSeq,
		Handlers:           e.handlerStatuses(),
		Gauges:             e.heartbeatState.gauges,
	}})
}

// handleIDInUse revokes the attempts of a rejected hello. The process that has taken the agent's ID
// may already be retrying them, and their leases can last for minutes.
func (e *executor) handleIDInUse(attempts []wire.AssignedAttempt) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.revokeListed(attempts)
}

// handleHeartbeatAck renews the lease. It also revokes the attempts that are listed in the
// acknowledgement's RevokedAttempts field.
func (e *executor) handleHeartbeatAck(beat *wire.HeartbeatAck) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.highestDispatchSeq = max(e.highestDispatchSeq, beat.DispatchSeq)
	e.revokeListed(beat.RevokedAttempts) // revoke before renewing the lease, so that a revoked attempt cannot start

	if now := e.now(); !e.lease.validAt(0, now) {
		e.lastHandlerStartAt = now // restart the maxSlotWait timer, because no handler could start while the lease was invalid
	}

	e.lease.handleAck(beat.HeartbeatSeq)
	e.extendLeases(beat.Leases)
	e.probeAwaited(beat.AwaitedTypes)
	e.keptRunning.acknowledge(beat.HeartbeatSeq)
	e.notifyLeaseChange()
	e.startQueuedAttempts()
}

// handleWelcome starts a session. The sent argument is the time at which the agent sent its hello
// message.
func (e *executor) handleWelcome(welcome *wire.Welcome, sent time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.highestDispatchSeq = max(e.highestDispatchSeq, welcome.DispatchSeq)
	e.clusterID = welcome.ClusterID
	e.revokeListed(welcome.RevokedAttempts)

	length, margin, heartbeat := leaseFromWelcome(welcome)
	e.lease.startSession(length, margin, heartbeat, sent)
	e.notifyLeaseChange()

	e.connected = true
	e.heartbeatState.earlySendRequested = false
	e.heartbeatState.immediateSendRequested = true // the protocol requires a heartbeat immediately after the welcome
	e.startSending()
	if e.draining {
		e.sendQueue.queueControl(wire.Message{Drain: &wire.Drain{}})
	}
	e.startQueuedAttempts()
	e.triggerTick()
}

// handleNewLeader handles a welcome message that a new leader sends on an existing connection. The
// new leader may not know what the agent sent to the old leader. handleNewLeader therefore resends
// start reports, unacknowledged log lines and unacknowledged results.
func (e *executor) handleNewLeader(welcome *wire.Welcome) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.highestDispatchSeq = max(e.highestDispatchSeq, welcome.DispatchSeq)
	e.revokeListed(welcome.RevokedAttempts)
	e.lease.updateDurations(leaseFromWelcome(welcome))
	e.notifyLeaseChange()
	e.sendQueue.requeueResults(e.markAllForResend())
	e.startQueuedAttempts()
	e.requestHeartbeat()
}

// leaseFromWelcome returns the lease length, safety margin and heartbeat interval from a welcome
// message. If the interval is zero, it returns a default instead, because a zero interval would
// cause a busy loop.
func leaseFromWelcome(w *wire.Welcome) (length, margin, heartbeat time.Duration) {
	length, margin = durationFromMillis(w.LeaseMillis), durationFromMillis(w.LeaseMarginMillis)
	return length, margin, cmp.Or(durationFromMillis(w.HeartbeatIntervalMillis), max(length/3, busyTickInterval))
}

// markAllForResend marks each attempt's start report and unacknowledged log lines as unsent, so
// that they are sent again. It returns the attempts with unacknowledged results, in the order that
// they finished. The caller must resend those results.
func (e *executor) markAllForResend() (outbox []*attempt) {
	now := e.now()
	e.forEachAttempt(func(at *attempt) {
		at.startSent = false
		at.resendLogLines(0)
		if at.phase == phaseFinished && !at.revoked.Load() {
			at.resultSentAt = now
			outbox = append(outbox, at)
		}
	})
	sortByOutboxSeq(outbox)
	return outbox
}

// handleDisconnect ends the session. Handlers keep running until their lease expires.
func (e *executor) handleDisconnect() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.connected = false
	e.sendQueue.endSession()
	e.notifyWaiters()
	e.triggerTick()
}

// startDraining stops accepting dispatches and rejects the attempts that have not started.
func (e *executor) startDraining(reason string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.draining {
		return
	}

	e.draining = true
	e.sendQueue.queueControl(wire.Message{Drain: &wire.Drain{Reason: reason}})
	e.rejectQueued("the agent is draining", func(*attempt) bool { return true })
	e.notifyWaiters()
}

// rejectQueued rejects the queued attempts for which the predicate returns true.
func (e *executor) rejectQueued(reason string, matches func(*attempt) bool) {
	var rejected []*attempt
	e.forEachAttempt(func(at *attempt) {
		if at.phase == phaseQueued && matches(at) {
			rejected = append(rejected, at)
		}
	})
	for _, at := range rejected {
		e.sendReject(at.id(), at.fence(), reason)
		e.revoke(at)
	}
}

// cancelAll cancels every running handler. Call startDraining first, so that no new handler starts.
func (e *executor) cancelAll() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.forEachAttempt(func(at *attempt) {
		if at.phase == phaseRunning {
			at.cancelHandler(&stopCause{sentinel: ErrStopped})
		}
	})
}

func (e *executor) countRunningAndUnacked() (running, unacked int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.runningHandlerCount, e.outbox.resultCount
}
