"""Runs attempts, from their dispatch until their results are acknowledged."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import functools
import threading
from collections import OrderedDict
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from .. import _text
from .._timeout import with_timeout
from ..job import Job
from ..outcomes import StopReason
from . import clock, result
from .attempt import AttemptState, Phase, job_from_dispatch
from .attempt_registry import AttemptRegistry
from .chunks import CREDIT_WINDOW, EncodedChunk
from .lease import Lease
from .log import log
from .log_buffer import MAX_PROGRESS_BYTES, LogUsage
from .notifier import Notifier
from .runner import Handler, HandlerRun, HandlerRunner
from .send_queue import SendQueue

# How long to wait for an acknowledgment before resending a checkpoint, in seconds. A checkpoint
# message can be lost in a disconnect or leader change.
_CHECKPOINT_RETRY_INTERVAL = 1.0

_MISSED_START_DEADLINE = "the attempt missed the start deadline set by its rate limit"


class Executor:
    """Runs one attempt per slot and queues the other attempts in arrival order.

    The executor may be used from any thread. The `lock` attribute guards its state. If a
    method does not acquire the lock itself, the caller must hold the lock.
    """

    def __init__(
        self,
        handlers: Mapping[str, Handler],
        slots: int,
        runner: HandlerRunner,
        wake_writer: Callable[[], None],
        wake_ticks: Callable[[], None],
    ) -> None:
        self.lock = threading.RLock()
        self.send_queue = SendQueue(wake_writer)
        self.lease = Lease()
        self.attempts = AttemptRegistry()
        # The cluster that the attempts belong to, or "" until the agent is welcomed.
        self.cluster_id = ""
        # The highest dispatch sequence number received on any connection.
        self.last_message_number = 0
        # True from the welcome message until the connection is lost.
        self.connected = False
        # While `draining` is true, the agent rejects new dispatches. While `closed` is true, the
        # agent rejects new dispatches and also stops starting queued attempts.
        self.draining = self.closed = False
        self.running = 0
        self.last_start_at = 0.0  # when the most recent handler started
        self.queue: OrderedDict[AttemptState, None] = OrderedDict()
        # True while the agent is idle. An idle agent runs its periodic checks (ticks) only when a
        # heartbeat is due. Starting an attempt restores the normal tick rate.
        self.ticks_paused = False
        # True if the next heartbeat should be sent early.
        self.heartbeat_requested = False
        self._handlers = handlers
        self._slots = slots
        self._runner = runner
        self.trigger_tick = wake_ticks
        self._log_usage = LogUsage()
        self._changes = Notifier(runner.loop)

    # Dispatch handling.

    def handle_dispatch(self, d: dict[str, Any]) -> None:
        """Acknowledges and queues a dispatch. A duplicate is acknowledged again but does not
        run.
        """
        self.last_message_number = max(self.last_message_number, d.get("dispatch_seq", 0))
        job, fence = d["job"], d["fence"]
        if self.attempts.has_seen(job, fence):
            self.send_queue.send("ack", job=job, fence=fence)
            return
        if any(attempt.fence > fence for attempt in self.attempts.for_job(job)):
            return  # superseded by a newer attempt
        if self.draining or self.closed:
            self.send_queue.send("reject", job=job, fence=fence, reason="the agent is draining")
            return
        if d["type"] not in self._handlers:
            reason = f"the agent has no handler for type {d['type']!r}"
            self.send_queue.send("reject", job=job, fence=fence, reason=reason)
            return
        attempt = AttemptState(d, self._log_usage, clock.now())
        attempt.job = job_from_dispatch(d, _AttemptSink(self, attempt))
        if (start_within_ms := d.get("start_within_ms")) and self.lease.renewed_at is not None:
            attempt.start_deadline = self.lease.renewed_at + start_within_ms / 1000
        # The cluster has abandoned all older attempts of this job, so revoke the unfinished ones.
        # If an older attempt is still running, the new attempt waits until the older attempt's
        # handler returns. This keeps the job from running twice concurrently.
        predecessor = None
        for old in self.attempts.for_job(job):
            if old.phase is Phase.RUNNING:
                predecessor = old
            if old.phase is not Phase.FINISHED:
                self._revoke(old)
        self.attempts.add(attempt)
        self.send_queue.send("ack", **attempt.key)
        if predecessor is not None:
            predecessor.successor = attempt
            return
        self.queue[attempt] = None
        self.fill_slots()

    def fill_slots(self) -> None:
        """Starts queued attempts while there are free slots."""
        runs: list[HandlerRun] = []
        while not self.slots_full and (attempt := self._start_next()) is not None:
            runs.append(self._create_run(attempt))
        self._runner.start(runs)

    def _start_next(self) -> AttemptState | None:
        """Dequeues the next attempt and marks it as running.

        Returns None if no attempt can start.

        If an attempt's lease may have expired, the attempt stays queued until a heartbeat
        acknowledgment renews the lease. This can happen after a process pause or a
        disconnect.
        """
        while not (self.closed or self.attempts.outbox_full) and self.queue:
            now = clock.now()
            for attempt in self.queue:
                late = attempt.start_deadline is not None and now > attempt.start_deadline
                # Choose the first attempt that has a valid lease. While the agent is disconnected,
                # skip attempts that missed their start deadline. Those attempts must be rejected,
                # and the agent cannot send a rejection without a connection.
                if self.lease.valid(attempt.lease, now) and (self.connected or not late):
                    break
            else:
                self.request_heartbeat()
                return None
            del self.queue[attempt]
            if late:
                # The job is rate limited and had to start before a deadline, but this process or
                # the node stalled. Other jobs may have started in the meantime, so starting this
                # job now could exceed the rate limit. Hand the attempt back to the cluster.
                self._reject(attempt, _MISSED_START_DEADLINE)
                continue
            attempt.phase, attempt.started_at = Phase.RUNNING, now
            self.last_start_at = now
            self.running += 1
            if self.ticks_paused:
                self.ticks_paused = False
                self.trigger_tick()
            return attempt
        return None

    def _create_run(self, attempt: AttemptState) -> HandlerRun:
        handler = self._handlers[attempt.job.type]
        if attempt.start_deadline is not None:
            attempt.awaiting_loop = True
            handler = functools.partial(self._call_before_deadline, attempt, attempt.start_deadline, handler)
        attempt.run = HandlerRun(handler, attempt.job, functools.partial(self._finish, attempt), self.wake_waiters)
        return attempt.run

    async def _call_before_deadline(self, attempt: AttemptState, deadline: float, handler: Handler, job: Job) -> Any:
        """Calls the handler of a rate-limited job, or rejects the attempt if it is too late.

        Attempts accumulate while the application's event loop is blocked. Without this second
        check of the deadline, they would all start together.
        """
        with self.lock:
            attempt.awaiting_loop = False
            if clock.now() > deadline:
                self._reject(attempt, _MISSED_START_DEADLINE)
                return None
        return await handler(job)

    def _finish(self, attempt: AttemptState, value: Any, error: BaseException | None) -> None:
        """Finishes an attempt whose handler has returned. It runs on the application's event
        loop.
        """
        assert attempt.run is not None
        outcome = result.build_outcome(value, error, attempt.run.stop_cause, attempt.run.reason)
        with self.lock:
            attempt.log_buffer.close()
            attempt.awaiting_loop = False
            self.running -= 1
            successor, attempt.successor = attempt.successor, None
            if attempt.abandoned:
                self._changes.notify_all()
            else:
                self._queue_result(attempt, outcome)
            if successor is not None:
                self.queue[successor] = None
                self.queue.move_to_end(successor, last=False)
            self.fill_slots()

    def _queue_result(self, attempt: AttemptState, outcome: result.Outcome | None) -> None:
        """Queues the attempt's result for sending, and keeps it until the cluster acknowledges
        it.

        If the attempt was revoked or `outcome` is None, there is no result to send, so the
        attempt is removed from the registry. In both cases, the attempt's remaining log lines
        are still sent.
        """
        attempt.phase = Phase.FINISHED
        del attempt.job  # free the payload, because the result may stay in the outbox for a long time
        if attempt.revoked:
            self._revoke(attempt)
            self.request_heartbeat()  # send a heartbeat now, because the cluster may be waiting to learn that this handler has stopped
        elif outcome is None:
            self._remove_attempt(attempt)
            self.request_heartbeat()  # report promptly that the agent no longer holds the attempt
        else:
            if attempt.log_buffer.seq:
                outcome.fields["log_seq"] = attempt.log_buffer.seq
            if attempt.output_bytes:
                outcome.fields["output_size"] = attempt.output_bytes
            self.attempts.add_result(attempt, outcome.message("result", attempt.key))
            attempt.sent_at = clock.now()
            self.send_queue.queue_result(attempt)
        self._changes.notify_all()

    # Messages from the node.

    def handle_result_ack(self, ack: dict[str, Any]) -> None:
        """Removes a result from the outbox after the cluster has accepted or rejected it."""
        attempt = self.attempts.find(ack["job"], ack["fence"])
        if attempt is None or attempt.phase is not Phase.FINISHED:
            return
        if not ack.get("accepted"):
            log.info("result rejected: job %d, fence %d: %s", attempt.id, attempt.fence, ack.get("reason"))
        full = self.attempts.outbox_full
        self._remove_attempt(attempt)
        self._changes.notify_all()
        if full and not self.attempts.outbox_full:
            self.fill_slots()

    def handle_log_ack(self, ack: dict[str, Any]) -> None:
        """Discards acknowledged log lines, and resends the rest if the node requests it."""
        attempt = self.attempts.find(ack["job"], ack["fence"])
        if attempt is None:
            return
        resend = bool(ack.get("resend"))
        attempt.log_buffer.acknowledge(ack["seq"], resend)
        self.send_queue.queue_logs(attempt)
        if resend and self.connected and attempt.result:
            attempt.sent_at = clock.now()
            self.send_queue.queue_result(attempt)

    def handle_checkpoint_ack(self, ack: dict[str, Any]) -> None:
        attempt = self.attempts.find(ack["job"], ack["fence"])
        if attempt is not None and ack["seq"] == attempt.checkpoint_seq:
            attempt.checkpoint_ack = ack.get("reason", "")
            self._changes.notify_all()

    def handle_credit(self, credit: dict[str, Any]) -> None:
        """Adds flow control credit for an attempt's output."""
        if (attempt := self.attempts.find(credit["job"], credit["fence"])) is not None:
            attempt.credit += credit.get("bytes", 0)
            self._changes.notify_all()

    def handle_cancel(self, c: dict[str, Any]) -> None:
        """Handles a cancel message.

        Normally, the attempt is stopped and reports a result. If the message has "drop" set,
        the attempt is revoked instead, so it reports no result.
        """
        attempt = self.attempts.find(c["job"], c["fence"])
        if attempt is None:
            return
        if c.get("drop"):
            self._revoke(attempt)
            self._changes.notify_all()
        elif attempt.phase is Phase.RUNNING:
            self.stop_handler(attempt, StopReason.CANCELLED, c.get("reason", ""))
        elif attempt.phase is Phase.QUEUED:
            self._remove_from_queue(attempt)
            self._queue_result(attempt, result.cancelled(c.get("reason", "")))

    def revoke_all(self, held: Iterable[dict[str, Any]]) -> None:
        """Revokes the attempts listed in `held`. The leader no longer considers these attempts
        to belong to this agent.
        """
        for ref in held:
            if (attempt := self.attempts.find(ref["job"], ref["fence"])) is not None:
                self._revoke(attempt)
        self._changes.notify_all()

    # Waiting for state changes.

    def wake_waiters(self) -> None:
        """Makes each wait_until() call check its condition again."""
        with self.lock:
            self._changes.notify_all()

    async def wait_until(self, condition: Callable[[], bool]) -> None:
        """Waits on the application's event loop until condition() returns true.

        The lock is held during each call to condition().
        """
        while True:
            with self.lock:
                if condition():
                    return
                change = self._changes.next_change()
            await change

    # Stopping and removing attempts.

    def _revoke(self, attempt: AttemptState) -> None:
        """Marks an attempt as revoked, so that it reports no result.

        If the attempt is running, its handler is asked to stop. Otherwise, the attempt is
        removed immediately.
        """
        if attempt.revoked_at is None:
            attempt.revoked_at = clock.now()
            if attempt.phase is Phase.RUNNING:
                self.stop_handler(attempt, StopReason.DROPPED)
        if attempt.phase is Phase.RUNNING:
            return
        if attempt.phase is Phase.QUEUED:
            self._remove_from_queue(attempt)
        attempt.log_buffer.detach(resend=True)  # the node accepts log lines for a short time after an attempt ends
        self._remove_attempt(attempt)

    def expire_lease(self, attempt: AttemptState) -> None:
        """Stops the handler of an attempt whose lease has expired."""
        attempt.lease_lost = True
        log.warning("lease expired; stopping the attempt: job %d, fence %d", attempt.id, attempt.fence)
        self.stop_handler(attempt, StopReason.LEASE_LOST)

    def _reject(self, attempt: AttemptState, reason: str) -> None:
        """Hands an attempt that has not started back to the cluster."""
        self.send_queue.send("reject", **attempt.key, reason=reason)
        self._revoke(attempt)

    def reject_queued(self, reason: str, predicate: Callable[[AttemptState], bool] = lambda _: True) -> None:
        """Rejects the queued attempts that match the predicate."""
        for attempt in [attempt for attempt in self.attempts if attempt.phase is Phase.QUEUED and predicate(attempt)]:
            self._reject(attempt, reason)

    def _remove_from_queue(self, attempt: AttemptState) -> None:
        """Removes a waiting attempt so that it does not start.

        The attempt is either in the queue, or stored as the `successor` of an older attempt
        that is still running. This method handles both cases.
        """
        self.queue.pop(attempt, None)
        for old in self.attempts.for_job(attempt.id):
            if old.successor is attempt:
                old.successor = None

    def _remove_attempt(self, attempt: AttemptState) -> None:
        attempt.phase = Phase.FINISHED
        attempt.log_buffer.detach(resend=False)
        self.send_queue.queue_logs(attempt)
        self.attempts.remove(attempt)

    def stop_handler(self, attempt: AttemptState, cause: StopReason, reason: str = "") -> None:
        if attempt.run is not None:
            self._runner.stop(attempt.run, cause, reason)

    def drain(self, reason: str) -> None:
        """Stops accepting dispatches and rejects the attempts that have not started."""
        with self.lock:
            if not self.draining:
                self.draining = True
                self.send_queue.send("drain", reason=reason)
                self.reject_queued("the agent is draining")
                self._changes.notify_all()

    def cancel_all(self) -> None:
        """Asks all running handlers to stop and prevents new ones from starting."""
        with self.lock:
            self.closed = True
            for attempt in self.attempts:
                if attempt.phase is Phase.RUNNING:
                    self.stop_handler(attempt, StopReason.SHUTDOWN)

    def abandon_attempts(self) -> None:
        """Revokes and removes all attempts, because the agent is moving to an unrelated cluster.

        That cluster may issue the same job IDs and fencing tokens. A handler that is still
        running keeps its slot until it returns. The agent must be disconnected.
        """
        with self.lock:
            attempts = list(self.attempts)
            log.warning(
                "the node belongs to a different cluster; discarding %d attempts and results of cluster %s",
                len(attempts),
                self.cluster_id,
            )
            for attempt in attempts:
                attempt.abandoned = True
                self._revoke(attempt)
                attempt.log_buffer.detach(resend=False)
                self.send_queue.queue_logs(attempt)
            self.send_queue.discard_logs()
            self.attempts, self.cluster_id = AttemptRegistry(), ""
            self._changes.notify_all()

    def handle_disconnect(self) -> None:
        """Ends the session. Handlers keep running until their leases expire."""
        with self.lock:
            self.connected = False
            self.send_queue.end_session()
            for attempt in self.attempts:
                attempt.credit = CREDIT_WINDOW
            self._changes.notify_all()
            self.trigger_tick()

    # Status.

    @property
    def slots_full(self) -> bool:
        return self.running >= self._slots

    @property
    def results_delivered(self) -> bool:
        """Whether the agent can stop waiting for its results to be acknowledged.

        It is true if all results have been acknowledged. It is also true while the agent is
        disconnected, because no acknowledgment can arrive.
        """
        return not self.connected or not self.attempts.outbox()

    def attempt_lists(self) -> dict[str, Any]:
        """Returns the fields that describe the agent's attempts in a heartbeat or hello message.

        The fields are "held", "outbox" and "last_dispatch_seq".
        """
        return {**self.attempts.attempt_lists(self.lease.terms.margin), "last_dispatch_seq": self.last_message_number}

    def request_heartbeat(self) -> None:
        """Requests that the next heartbeat be sent soon, without waiting for the regular
        interval.
        """
        if not self.heartbeat_requested:
            self.heartbeat_requested = True
            self.trigger_tick()


class _AttemptSink:
    """Implements job.HandlerSink for a job: forwards the handler's logs, progress, checkpoints and output."""

    def __init__(self, executor: Executor, attempt: AttemptState) -> None:
        self._executor = executor
        self._attempt = attempt
        self._checkpoint_position = -1  # the position of the last checkpoint in the send queue

    @property
    def stop_cause(self) -> StopReason | None:
        run = self._attempt.run
        return run.stop_cause if run else None

    @property
    def _has_ended(self) -> bool:
        """Whether the handler has returned or was asked to stop.

        Cancelling the handler's task does not end all waits. The handler may have caught the
        cancellation, or may wait in another task.
        """
        return self.stop_cause is not None or self._attempt.phase is not Phase.RUNNING

    def write_log(self, level: str, text: str) -> None:
        e, attempt = self._executor, self._attempt
        for line in _text.split_lines(text):
            with e.lock:  # locked per line, so that a long text does not delay heartbeats
                attempt.log_buffer.add(level, line)
                e.send_queue.queue_logs(attempt)

    def report_progress(self, progress: dict[str, Any]) -> None:
        e, attempt = self._executor, self._attempt
        progress["message"] = _text.truncate(progress["message"], MAX_PROGRESS_BYTES)
        with e.lock:
            attempt.log_buffer.set_progress({name: value for name, value in progress.items() if value})
            if attempt.log_buffer.progress_due():
                e.send_queue.queue_logs(attempt)

    @property
    def log_full(self) -> bool:
        """Whether the handler should wait before logging more.

        It is false while the agent is disconnected, because waiting would not free any space
        in the log buffer.
        """
        return self._attempt.log_buffer.full and self._executor.connected

    async def wait_for_log_space(self) -> None:
        await self._executor.wait_until(lambda: not self.log_full or self._has_ended)

    async def save_checkpoint(self, data: bytes) -> None:
        """Sends a checkpoint repeatedly until the cluster acknowledges it."""
        e, attempt = self._executor, self._attempt
        encoded = base64.b64encode(data).decode()
        deadline = clock.now() + _CHECKPOINT_RETRY_INTERVAL  # applies only after the handler must stop
        async with attempt.checkpoint_lock:
            attempt.checkpoint_ack, attempt.checkpoint_seq = None, attempt.checkpoint_seq + 1
            while attempt.checkpoint_ack is None:
                timeout = deadline - clock.now() if self._has_ended else _CHECKPOINT_RETRY_INTERVAL
                if timeout <= 0:
                    raise asyncio.CancelledError
                message = _text.encode_json(
                    {"checkpoint": {**attempt.key, "seq": attempt.checkpoint_seq, "data": encoded}}
                )
                with e.lock:
                    if attempt.abandoned:
                        raise ValueError("the checkpoint was not saved, because the agent has moved to another cluster")
                    self._checkpoint_position = e.send_queue.replace(self._checkpoint_position, message)
                with contextlib.suppress(asyncio.TimeoutError):
                    await with_timeout(timeout, e.wait_until(lambda: attempt.checkpoint_ack is not None))
            if attempt.checkpoint_ack:
                raise ValueError(f"the checkpoint was rejected: {attempt.checkpoint_ack}")

    async def send(self, part: Any) -> None:
        """Sends output as soon as there is credit. Output produced while disconnected is dropped."""
        e, attempt, encoded = self._executor, self._attempt, EncodedChunk.encode(part)
        await e.wait_until(lambda: attempt.credit > 0 or attempt.revoked or self._has_ended)
        with e.lock:
            if attempt.credit <= 0 and not attempt.revoked:
                raise asyncio.CancelledError
            if e.connected and encoded.length and attempt.phase is Phase.RUNNING and not attempt.revoked:
                attempt.credit -= encoded.cost
                e.send_queue.send_encoded(
                    encoded.message(**attempt.key, offset=attempt.output_bytes, log_seq=attempt.log_buffer.seq)
                )
            attempt.output_bytes += encoded.length

    async def read_input(self) -> list[Any]:
        """Returns an empty list. Only calls have streamed input; jobs do not."""
        return []
