"""Sends heartbeats and runs the agent's other periodic tasks."""

from __future__ import annotations

import math
from typing import Any, NamedTuple

from . import clock
from .attempt import AttemptState, Phase
from .executor import Executor
from .gauges import Gauges
from .lease import LeaseTerms

# All durations are in seconds.
_REPORT_START_AFTER = 1.0  # how long an attempt runs before its start is reported
# How long an attempt may wait for a free slot before the agent rejects it, which hands it back to
# the cluster. If all slots are busy and no handler has started for this long, the agent rejects
# the whole queue.
#
# The queue exists because the cluster dispatches more jobs than the agent has slots when it
# expects them to be short. If the jobs turn out to be long, the cluster can give the rejected jobs
# to an idle agent.
_REJECT_QUEUED_AFTER = 2.0
_TICK_INTERVAL = 0.1  # longest time between periodic checks (ticks) while the agent has attempts
_LOG_RESEND_INTERVAL = 5.0  # minimum wait for an acknowledgment before log lines are resent
_MIN_HEARTBEAT_INTERVAL = 0.2  # an early heartbeat waits until this long after the previous heartbeat
_ACK_GRACE = 0.3  # how long a heartbeat acknowledgment may be overdue before the node is considered unresponsive

# Once the agent has had no attempts for this many consecutive ticks, it runs its periodic checks
# only when a heartbeat is due.
_IDLE_TICKS = 20


class TickResult(NamedTuple):
    """The actions that the connection must take after a tick."""

    send_heartbeat: bool
    node_unresponsive: bool  # a heartbeat acknowledgment is overdue
    next_tick_in: float  # seconds; infinite if the agent is idle and disconnected


class Heartbeats:
    """Schedules heartbeats and checks leases."""

    def __init__(self, executor: Executor, gauges: Gauges) -> None:
        self._executor = executor
        self._gauges = gauges
        self._send_now = False  # send a heartbeat on the next tick
        self._idle_ticks = 0  # consecutive ticks without attempts
        self._ack_overdue_since: float | None = None  # when an acknowledgment was first found to be overdue
        self._reported: list[dict[str, Any]] = []  # the kept_running field of the latest heartbeat
        self._reported_at = 0  # its number

    def tick(self) -> TickResult:
        """Runs the periodic checks for each attempt and plans the next tick."""
        e = self._executor
        e.ticks_paused = False
        now = clock.now()
        attempts = list(e.attempts)
        for attempt in attempts:
            if attempt.phase is Phase.RUNNING:
                self._check_running_attempt(attempt, now)
            elif attempt.phase is Phase.FINISHED:
                self._resend_result(attempt, now)
        if e.connected and e.queue:
            e.fill_slots()
            self._reject_stuck_attempts(now)
            self._reject_attempts_without_units(now)
        self._idle_ticks = 0 if attempts else self._idle_ticks + 1
        return self._plan_next_tick(now)

    def _resend_result(self, attempt: AttemptState, now: float) -> None:
        """Resends a result whose acknowledgment is overdue, for example after a leader change.

        Resending is safe, because the cluster recognizes a duplicate result by its fencing
        token.
        """
        if self._executor.connected and now - attempt.sent_at > max(
            2 * self._executor.lease.terms.heartbeat_interval, 1
        ):
            attempt.sent_at = now
            attempt.log_buffer.resend()
            self._executor.send_queue.queue_result(attempt)

    def _check_running_attempt(self, attempt: AttemptState, now: float) -> None:
        """Checks the lease of a running attempt, and sends the attempt's start message, progress
        and logs to the node.
        """
        e = self._executor
        if not attempt.lease_lost and not e.lease.valid(attempt.lease, now):
            e.expire_lease(attempt)
        elapsed = 0 if attempt.awaiting_worker or attempt.run.started_at is None else now - attempt.run.started_at
        if e.connected and not attempt.start_sent and elapsed >= _REPORT_START_AFTER and not attempt.revoked:
            attempt.start_sent = True
            e.send_queue.send("start", **attempt.key, running_ms=int(elapsed * 1000))
        if e.connected:
            attempt.log_buffer.resend(max(2 * e.lease.terms.heartbeat_interval, _LOG_RESEND_INTERVAL))
        e.send_queue.queue_logs(attempt)

    def _reject_stuck_attempts(self, now: float) -> None:
        """Rejects queued attempts that have waited too long for a slot or for outbox space."""
        e = self._executor
        if e.slots_full:
            reason = "all slots have been busy for too long"
        elif e.attempts.outbox_full:
            reason = "too many results are waiting to be acknowledged"
        else:
            return
        if e.lease.valid(0, now):
            reject_all = now - e.last_start_at >= _REJECT_QUEUED_AFTER
            e.reject_queued(
                reason,
                lambda attempt: attempt in e.queue
                and (reject_all or now - attempt.received_at >= _REJECT_QUEUED_AFTER),
            )

    def _reject_attempts_without_units(self, now: float) -> None:
        """Rejects queued attempts that have waited too long for the units of a resource."""
        e = self._executor

        def is_overdue(attempt: AttemptState) -> bool:
            lacks_units = attempt in e.queue and not e.resources.fits(attempt.needs)
            return lacks_units and now - attempt.received_at >= _REJECT_QUEUED_AFTER

        if e.lease.valid(0, now):
            e.reject_queued("an earlier attempt that has not stopped yet still holds the resources", is_overdue)

    def _plan_next_tick(self, now: float) -> TickResult:
        """Determines whether a heartbeat is due and when the next tick should run."""
        e, wait, heartbeat, unresponsive = self._executor, math.inf, False, False
        if e.connected:
            interval, since = e.lease.terms.heartbeat_interval, now - e.lease.last_sent_at
            heartbeat = (
                since >= interval or self._send_now or (e.heartbeat_requested and since >= _MIN_HEARTBEAT_INTERVAL)
            )
            wait = interval if heartbeat else interval - since
            sent = e.lease.oldest_unacked()
            unresponsive = self._timed_out(now, sent is not None and now - sent >= max(interval, 1))
        if self._idle_ticks < _IDLE_TICKS or e.heartbeat_requested or self._ack_overdue_since is not None:
            wait = min(wait, _TICK_INTERVAL, max(e.lease.terms.margin / 4, 0.01))
        else:
            e.ticks_paused = True
        return TickResult(heartbeat, unresponsive, wait)

    def _timed_out(self, now: float, missing: bool) -> bool:
        """Reports whether an acknowledgment has been overdue for longer than the grace period.

        If this process was paused, the acknowledgment may have arrived but not been read yet.
        The grace period allows time to read it, which avoids a false timeout.
        """
        if not missing:
            self._ack_overdue_since = None
            return False
        if self._ack_overdue_since is None:
            self._ack_overdue_since = now
        return now - self._ack_overdue_since >= _ACK_GRACE

    def send(self) -> None:
        """Sends a heartbeat if the agent is connected."""
        e = self._executor
        if not e.connected:
            return
        self._send_now = e.heartbeat_requested = False
        # Record the time before sending the heartbeat. When the acknowledgment arrives, the
        # lease is measured from this time. An early timestamp is safe, because it only
        # shortens the lease. A late timestamp could let jobs keep running after the lease has
        # expired on the leader.
        seq = e.lease.record_heartbeat(clock.now())
        self._reported_at, self._reported = seq, list(e.pool.kept_running)
        reports = {"kept_running": self._reported} if self._reported else {}
        e.send_queue.send("heartbeat", seq=seq, **e.attempt_lists(), **reports, gauges=self._gauges.latest)

    def handle_ack(self, ack: dict[str, Any]) -> None:
        """Handles a heartbeat acknowledgment, which renews the lease and may revoke attempts."""
        e = self._executor
        e.last_message_number = max(e.last_message_number, ack.get("dispatch_seq", 0))
        e.revoke_all(ack.get("drop") or ())  # revoke before renewing the lease, so that a revoked attempt cannot start
        if not e.lease.valid(0, now := clock.now()):
            e.last_start_at = now  # no handler could start while the lease was invalid, so don't count that time as waiting for a slot
        e.lease.handle_ack(ack.get("seq", 0))
        for grown in ack.get("leases") or ():
            e.extend_lease(grown)
        if ack.get("seq") == self._reported_at:
            e.pool.kept_running = [key for key in e.pool.kept_running if key not in self._reported]
        e.pool.publish_deadlines()
        e.fill_slots()

    def handle_welcome(self, w: dict[str, Any], sent: float) -> None:
        """Starts a session. The `sent` argument is the time at which the hello message was sent."""
        e = self._executor
        e.last_message_number = max(e.last_message_number, w.get("dispatch_seq", 0))
        e.cluster_id = w.get("cluster") or ""
        e.revoke_all(w.get("drop") or ())
        e.lease.renew(LeaseTerms.from_welcome(w), sent)
        e.pool.publish_deadlines()
        e.connected, e.heartbeat_requested = True, False
        self._send_now = True  # the leader is waiting for the first heartbeat, which lists the attempts
        output = self._resend_output()
        e.send_queue.start_session(self._resend_all(), output)
        if e.draining:
            e.send_queue.send("drain")
        e.fill_slots()
        e.trigger_tick()

    def handle_new_leader(self, w: dict[str, Any]) -> None:
        """Handles a new leader's welcome on an existing connection.

        The agent resends its start messages, unacknowledged logs and unacknowledged results.
        They were sent to the previous leader, so the new leader may not have received them.
        """
        e = self._executor
        e.last_message_number = max(e.last_message_number, w.get("dispatch_seq", 0))
        e.revoke_all(w.get("drop") or ())
        e.lease.update_terms(LeaseTerms.from_welcome(w))
        e.pool.publish_deadlines()
        e.send_queue.requeue_results(self._resend_all())
        e.fill_slots()
        e.request_heartbeat()

    def _resend_output(self) -> list[bytes]:
        """Returns the attempts' recent chunks, and charges them to the new connection's credit."""
        messages = []
        for attempt in self._executor.attempts:
            if attempt.recent_output and not attempt.revoked:
                attempt.credit -= attempt.recent_output.cost
                messages += attempt.recent_output.messages()
        return messages

    def _resend_all(self) -> list[AttemptState]:
        """Arranges for each attempt's "start" message and unacknowledged log lines to be sent
        again.

        Returns the attempts whose results are unacknowledged.
        """
        for attempt in self._executor.attempts:
            attempt.start_sent = False
            attempt.log_buffer.resend()
            self._executor.send_queue.queue_logs(attempt)
        outbox = self._executor.attempts.outbox()
        for attempt in outbox:
            attempt.sent_at = clock.now()
        return outbox
