"""Copies the records of the logging module to the log of the current job."""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Iterator

from ...job import LogHandler


class _LastResort(logging.Handler):
    """Prints warnings that no other handler receives, as logging would without the LogHandler."""

    def emit(self, record: logging.LogRecord) -> None:
        logger: logging.Logger | None = logging.getLogger(record.name)
        while logger is not None:
            if any(not isinstance(handler, (LogHandler, _LastResort)) for handler in logger.handlers):
                return
            logger = logger.parent
        if logging.lastResort is not None:
            logging.lastResort.handle(record)


@contextlib.contextmanager
def capture_logging(enabled: bool = True, level: int | None = None) -> Iterator[None]:
    """Adds a LogHandler to the root logger, and lowers that logger's level to `level`.

    If the application has not configured the root logger, the level defaults to INFO.
    """
    root = logging.getLogger()
    with contextlib.ExitStack() as restore:
        if enabled:
            handlers: list[logging.Handler] = [LogHandler()]
            if not root.handlers:
                handlers.append(_LastResort(logging.WARNING))
                level = level or (logging.INFO if root.level == logging.WARNING else None)
            if level is not None and level < root.level:
                restore.callback(root.setLevel, root.level)
                root.setLevel(level)
            for handler in handlers:
                root.addHandler(handler)
                restore.callback(root.removeHandler, handler)
        yield
