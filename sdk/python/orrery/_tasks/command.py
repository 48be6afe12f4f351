"""The worker command. Django's management command shares its flags and run()."""

from __future__ import annotations

import argparse
import importlib
import logging
import os
import re
import sys
from collections.abc import Callable, Mapping
from typing import Any

from .._agent import reimport
from .._agent.files import OpenFileError
from .._agent.health import ListenError
from .._agent.resources import ResourceOptions
from ..agent import RejectedError
from ..errors import Error
from . import reloader
from .app import App

log = logging.getLogger("orrery.worker")

_DESCRIPTION = """\
Run the tasks of an orrery.App.

On Ctrl-C or SIGTERM, the worker accepts no more jobs and waits for its running
jobs. A second signal stops those jobs, and the cluster runs them again."""

_EPILOG = """\
examples:
  orrery-worker tasks:app --reload
  orrery-worker shop.tasks:app --queues mail,reports --slots 8 --label zone=eu
  orrery-worker train:app --resource gpu=4,env=CUDA_VISIBLE_DEVICES

To authenticate, set ORRERY_TOKEN or ORRERY_TOKEN_FILE."""

# These flags are passed on as keyword arguments of the same name.
_CONNECTION_FLAGS = ("addresses", "namespace")
_AGENT_FLAGS = (
    "id",
    "key_file",
    "group",
    "queues",
    "slots",
    "labels",
    "resources",
    "drain_timeout",
    "health_addr",
    "max_jobs_per_worker",
    "max_worker_memory",
)
_REPEATED_FLAGS = {"labels": "--label", "resources": "--resource"}

_SIZE_UNITS = {"kb": 10**3, "mb": 10**6, "gb": 10**9, "kib": 2**10, "mib": 2**20, "gib": 2**30}


class AppNotFound(Exception):
    """An import path does not refer to an App."""


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="orrery-worker",
        usage="%(prog)s MODULE[:APP] [options]",
        description=_DESCRIPTION,
        epilog=_EPILOG,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("app", metavar="MODULE[:APP]", help="module to import, and the name of its App (default: app)")
    add_flags(parser)
    flags = parser.parse_args()
    sys.path.insert(0, os.getcwd())
    try:
        run(lambda: load_app(flags.app), vars(flags))
    except AppNotFound as exc:
        parser.error(str(exc))
    except KeyboardInterrupt:  # the agent has not installed its signal handlers yet
        sys.exit(130)


def add_flags(parser: argparse.ArgumentParser) -> None:
    def add(flag: str, metavar: str, help: str, **details: Any) -> None:
        parser.add_argument(flag, metavar=metavar, help=help, **details)

    add("--addr", "URLS", "comma-separated node URLs (default: the app's, or ORRERY_ADDR)", dest="addresses")
    add("--namespace", "NAME", "namespace to join (default: the app's, or ORRERY_NAMESPACE)")
    add("--queues", "NAMES", 'comma-separated queues (default: "default" and those set on tasks)', type=_names)
    add("--slots", "N", "maximum number of concurrent jobs (default: the number of CPUs)", type=_positive)
    add("--id", "ID", "agent ID (default: the host name with a random suffix)")
    add("--key-file", "FILE", "file that stores the agent's key after it enrolls with a join token; needs --id")
    add("--group", "NAME", "group that the agent belongs to")
    add("--label", "KEY=VALUE", "agent label; may be repeated", type=_label, action="append", dest="labels")
    add(
        "--resource",
        "NAME=N[,env=VAR]",
        "offer N units of a resource, and list a job's units in the variable VAR; may be repeated",
        type=_resource,
        action="append",
        dest="resources",
    )
    add("--max-jobs-per-worker", "N", "replace a worker process after N jobs (default: no limit)", type=_positive)
    add("--max-worker-memory", "SIZE", "replace a worker process that exceeds SIZE, such as 512MiB", type=_size)
    add("--drain-timeout", "SECONDS", "time to wait for running jobs at shutdown (default: 30)", type=_seconds)
    add("--health-addr", "ADDR", "serve GET /readyz at ADDR, such as :7790 (default: ORRERY_AGENT_HEALTH_ADDR)")
    add("--apply-schedules", "NAME", "replace the stored schedules of the app NAME (such as shop), and exit")
    levels = ("debug", "info", "warning", "error")
    add("--log-level", "LEVEL", "%(choices)s (default: info)", choices=levels, type=str.lower)
    parser.add_argument(
        "--reload", action="store_true", help="restart when a Python file in the working directory changes"
    )


def run(load: Callable[[], App], flags: Mapping[str, Any], from_command_line: bool = True) -> None:
    """Runs a worker until it is stopped. With --reload, only the child process calls `load`."""
    if flags["apply_schedules"] is not None:
        _reject_worker_flags(flags)
    handoff = reimport.take_handoff()
    if flags["reload"] and not reloader.is_child():
        reloader.Reloader().run()
        return
    launcher = reimport.Launcher() if from_command_line else None
    app = load()
    if not app.tasks:
        sys.exit("orrery-worker: the app has no tasks; import the modules that define them")
    _configure_logging(flags["log_level"])
    app._clients.configure({**app._clients.settings, **_select(flags, _CONNECTION_FLAGS)})
    if flags["apply_schedules"] is not None:
        return _apply_schedules(app, flags["apply_schedules"])
    options = {"queues": app.queues, **_select(flags, _CONNECTION_FLAGS + _AGENT_FLAGS)}
    if app._agent_options.get("isolate") not in (None, True):
        options["exit_on_stuck_handler"] = app._agent_options.get("exit_on_stuck_handler", True)
    if "labels" in options:
        options["labels"] = dict(options["labels"])
    try:
        if handoff:  # a worker's variables list only its own units
            options["resources"] = None
        elif "resources" in options:
            options["resources"] = _by_name(options["resources"])
        agent = app.agent(**options)
    except (TypeError, ValueError) as exc:
        log.debug("cannot create the agent", exc_info=True)
        sys.exit(f"orrery-worker: {exc}")
    if handoff:
        agent._run_as_worker(handoff)
    log.info("queues: %s; tasks: %s", ", ".join(options["queues"]), ", ".join(sorted(app.tasks)))
    if app._schedules:
        log.info("schedules: %s; workers do not store them, so run --apply-schedules", ", ".join(app._schedules))
    try:
        agent._run(launcher)
    except (RejectedError, ListenError, OpenFileError, NotImplementedError) as exc:
        sys.exit(f"orrery-worker: {exc}")


def _reject_worker_flags(flags: Mapping[str, Any]) -> None:
    given = [*_select(flags, _AGENT_FLAGS), *(["reload"] if flags["reload"] else [])]
    if given:
        names = ", ".join(_REPEATED_FLAGS.get(name, "--" + name.replace("_", "-")) for name in given)
        sys.exit(f"orrery-worker: --apply-schedules starts no worker; remove {names}")


def _apply_schedules(app: App, app_name: str) -> None:
    try:
        changes = app.apply_schedules(app_name)
    except (Error, TypeError, ValueError) as exc:
        sys.exit(f"orrery-worker: {exc}")
    for change in changes:
        print(change["action"], change["kind"], change.get("name", ""))
        for warning in change.get("warnings", ()):
            print("  warning:", warning)
    print(f"{len(changes)} changed")


def load_app(path: str) -> App:
    """Imports "module:attribute". Errors in the module's own code propagate unchanged."""
    module_name, _, attribute = path.partition(":")
    attribute = attribute or "app"
    if not re.fullmatch(r"\w[\w.-]*", module_name) or module_name.endswith(".py"):
        raise AppNotFound(f"{module_name!r} is not a module name; for shop/tasks.py, use shop.tasks:app")
    try:
        module = importlib.import_module(module_name)
    except ModuleNotFoundError as exc:
        if not f"{module_name}.".startswith(f"{exc.name}."):
            raise
        raise AppNotFound(f"cannot find the module {module_name!r} in {os.getcwd()} or on PYTHONPATH") from None
    except SystemExit as exc:
        if exc.code not in (0, None):
            raise
        # A service manager would treat status 0 as a clean shutdown.
        raise AppNotFound(f"the module {module_name!r} called sys.exit(0) during import; remove that call") from None
    app = getattr(module, attribute, None)
    if not isinstance(app, App):
        raise AppNotFound(f"{module_name} has no orrery.App named {attribute!r}; specify it as {module_name}:NAME")
    return app


def _configure_logging(level: str | None) -> None:
    """Logs to stderr, unless the application has already configured the root logger."""
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(name)s: %(message)s")
    if level:
        logging.getLogger().setLevel(level.upper())


def _select(flags: Mapping[str, Any], names: tuple[str, ...]) -> dict[str, Any]:
    return {name: flags[name] for name in names if flags[name] is not None}


def _match(pattern: str, text: str, expected: str) -> re.Match[str]:
    if match := re.fullmatch(pattern, text, re.IGNORECASE):
        return match
    raise argparse.ArgumentTypeError(f"expected {expected}, got {text!r}")


def _names(text: str) -> list[str]:
    return _match(r"[^,\s]+(,[^,\s]+)*", text, "names such as mail,reports")[0].split(",")


def _positive(text: str) -> int:
    return int(_match(r"[1-9]\d*", text, "a positive integer")[0])


def _seconds(text: str) -> float:
    return float(_match(r"(\d+(?:\.\d+)?)s?", text, "a number of seconds")[1])


def _label(text: str) -> tuple[str, ...]:
    return _match(r"([^=]+)=(.*)", text, "KEY=VALUE").groups()


def _resource(text: str) -> tuple[str, ResourceOptions]:
    expected = "NAME=N or NAME=N,env=VARIABLE, such as gpu=4,env=CUDA_VISIBLE_DEVICES"
    name, units, env = _match(r"([^=,]+)=(\d+)(?:,env=([^,]+))?", text, expected).groups("")
    return name, {"units": int(units), "env": env}


def _by_name(resources: list[tuple[str, ResourceOptions]]) -> dict[str, ResourceOptions]:
    by_name: dict[str, ResourceOptions] = {}
    for name, options in resources:
        if name in by_name:
            raise ValueError(f"the resource {name} is declared twice; remove one --resource")
        by_name[name] = options
    return by_name


def _size(text: str) -> int:
    number, unit = _match(r"(\d+(?:\.\d+)?) ?([kmg]i?b)", text, "a size such as 512MiB or 2GB").groups()
    return int(float(number) * _SIZE_UNITS[unit.lower()])
