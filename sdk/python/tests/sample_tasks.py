"""The app for the tests of tasks."""

from __future__ import annotations

import enum
import os
import time
from dataclasses import dataclass
from datetime import datetime
from decimal import Decimal
from uuid import UUID

import pydantic

import orrery

app = orrery.App()


@app.task
def add(x: int, y: int = 1) -> int:
    return x + y


@app.task(queue="orders", priority=7)
async def repeat(order: Order, *, times: int) -> list[Order]:
    return [order] * times


@app.task(max_attempts=1)
def divide(x: float, y: float) -> float:
    return x / y


@app.task
def enqueue_add(x: int) -> int:
    return enqueue_add.current_job().step("enqueue", lambda: add.enqueue(x).id)


@app.task
async def enqueue_add_async(x: int) -> int:
    enqueue_add_async.current_job().progress(50)
    return (await add.enqueue_async(x)).id


@app.task
def pid() -> int:
    return os.getpid()


@app.task(max_attempts=1)
def spin() -> None:
    while True:
        pass


@app.task(timeout=2, max_attempts=1)
def crawl() -> str:
    try:
        time.sleep(60)
    except orrery.SoftTimeLimitExceeded as stop:
        raise RuntimeError(stop.reason.name) from None
    return "finished"


class Color(enum.Enum):
    RED = "red"


class Item(pydantic.BaseModel, strict=True):
    unit_price: Decimal = pydantic.Field(alias="unitPrice")
    color: Color


@dataclass
class Order:
    id: UUID
    placed: datetime
    items: list[Item]
    signature: bytes


ORDER = Order(UUID(int=1), datetime(2030, 1, 2), [Item(unitPrice=Decimal("0.10"), color=Color.RED)], b"\xff\x00")
