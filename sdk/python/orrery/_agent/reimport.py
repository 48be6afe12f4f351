"""Restarts the worker command inside a worker process, which then imports the app and opens its own connections.

Only that command is safe to repeat. A program that calls Agent.run may do anything before the call.
"""

from __future__ import annotations

import json
import os
import signal
import sys
from typing import NamedTuple, NoReturn

from . import signals
from .supervisor import WorkerLink

_VARIABLE = "ORRERY_PYTHON_WORKER"


class Handoff(NamedTuple):
    """The state that a worker keeps across exec."""

    agent_id: str
    agent_pid: int
    link: WorkerLink
    variables: dict[str, str]  # those that list the worker's units


class Launcher:
    """Repeats this process's command. Create it before the app can change the directory or environment."""

    def __init__(self) -> None:
        self._directory = os.getcwd()
        self._environment = dict(os.environ)

    def exec(self, handoff: Handoff) -> NoReturn:
        signal.pthread_sigmask(signal.SIG_BLOCK, signals.AGENT_SIGNALS)  # exec resets their handlers
        handoff.link.set_inheritable(True)
        os.chdir(self._directory)
        environment = {**self._environment, **handoff.variables, _VARIABLE: json.dumps(handoff)}
        os.execve(sys.executable, [sys.executable, *sys.orig_argv[1:]], environment)


def take_handoff() -> Handoff | None:
    """Returns the argument of Launcher.exec, or None if this process is not a worker."""
    if _VARIABLE not in os.environ:
        return None
    agent_id, agent_pid, link, variables = json.loads(os.environ.pop(_VARIABLE))
    handoff = Handoff(agent_id, agent_pid, WorkerLink(*link), variables)
    handoff.link.set_inheritable(False)
    signals.ignore_shutdown()
    signal.pthread_sigmask(signal.SIG_UNBLOCK, signals.AGENT_SIGNALS)
    return handoff
