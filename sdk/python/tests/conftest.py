"""Adds the --shard option, with which several processes can share a slow test file."""

from __future__ import annotations

import pytest
import runtime


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--shard", default="1/1", metavar="I/N", help="run every Nth test, starting with test I")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    index, count = map(int, config.getoption("shard").split("/"))
    items[:] = items[index - 1 :: count]
