"""A pytest plugin that limits and records Celery's tests. As a program, it compares two records.

A record has a line "OUTCOME TEST" for each event, and the last line for a test counts.
"""

import sys
from pathlib import Path

import pytest

TIMEOUT_SECONDS = 75  # Celery's canvas tests wait up to 60 seconds for a result.
SLOW_TIMEOUT_SECONDS = 300
SLOW_TESTS = {"test_enabling_flag_allow_error_cb_on_chord_header", "test_disabling_flag_allow_error_cb_on_chord_header"}
REQUIRED_PERCENT = 99
UNFINISHED = "unfinished"


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--outcomes", type=Path, help="file to append the outcomes to")


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(Recorder(config.getoption("outcomes")))


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Overrides Celery's markers, with which one broken test can take half an hour."""
    for item in items:
        timeout = SLOW_TIMEOUT_SECONDS if item.name in SLOW_TESTS else TIMEOUT_SECONDS
        item.add_marker(pytest.mark.timeout(timeout), append=False)
        if item.get_closest_marker("flaky"):
            item.add_marker(pytest.mark.flaky(reruns=1), append=False)
        if xfail := item.get_closest_marker("xfail"):
            item.add_marker(pytest.mark.xfail(*xfail.args, **xfail.kwargs, run=False), append=False)


class Recorder:
    """Writes each outcome immediately, so that the record is usable after a crash."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.failed = False

    def write(self, outcome: str, test: str) -> None:
        with self.path.open("a") as file:
            print(outcome, test, file=file)

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        for item in session.items:
            self.write(UNFINISHED, item.nodeid)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self) -> None:
        self.failed = False

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        # A test whose subtest failed can itself be reported as passed.
        self.failed |= report.failed
        if self.failed:
            self.write("failed", report.nodeid)
        elif not isinstance(report, pytest.SubtestReport) and (report.when == "call" or report.skipped):
            self.write(report.outcome, report.nodeid)


def read(path: str) -> dict[str, str]:
    lines = (line.split(" ", 1) for line in Path(path).read_text().splitlines())
    return {test: outcome for outcome, test in lines}


def compare(redis: dict[str, str], on_orrery: dict[str, str]) -> None:
    """Compares the tests that were selected for Orrery, and exits with an error if too few passed."""
    if missing := [test for test in on_orrery if redis.get(test, UNFINISHED) == UNFINISHED]:
        sys.exit(f"{len(missing)} tests have no outcome on Redis, such as {missing[0]}; run them with --broker redis")
    expected = [test for test in on_orrery if redis[test] == "passed"]
    if not expected:
        sys.exit("no test that passes on Redis ran on Orrery; see the logs")

    others = [test for test in expected if on_orrery[test] != "passed"]
    passed = len(expected) - len(others)
    print(f"{len(expected)} tests pass on Redis, and {passed} of them ({passed / len(expected):.1%}) pass on Orrery")
    for test in others:
        print(f"  {on_orrery[test]} on Orrery: {test}")
    if 100 * passed < REQUIRED_PERCENT * len(expected):
        sys.exit(f"at least {REQUIRED_PERCENT}% must pass")


if __name__ == "__main__":
    compare(read(sys.argv[1]), read(sys.argv[2]))
