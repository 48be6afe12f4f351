"""Durable steps. This code runs in the worker, next to the handler.

A job's methods call `operations`, which registers each step with the `coordinator` and blocks. The
coordinator is a state machine that never blocks: it starts steps, hands their outcomes to the
handler in recorded order, and ends the attempt. It delays `failures` while other work is in progress.
One of the `drivers` advances it, from the event loop or from the handler's blocked threads.
"""
