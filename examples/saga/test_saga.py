from orrery.testing import run_handler
from saga import fulfill


def actions(run):
    return [line.text.split()[0] for line in run.logs]


def test_order_ships():
    run = run_handler(fulfill, {"id": "A1", "address": "1 Main St"})
    assert run.result == "ship-A1"
    assert actions(run) == ["charge", "reserve", "ship"]


def test_failed_order_is_rolled_back():
    run = run_handler(fulfill, {"id": "A1", "address": ""})
    assert run.outcome == "failed"
    assert actions(run) == ["charge", "reserve", "release", "refund"]


def test_cancelled_order_is_rolled_back():
    run = run_handler(fulfill, {"id": "A1", "address": "1 Main St"}, cancel_after=5)
    assert run.outcome == "cancelled"
    assert actions(run) == ["charge", "reserve", "release", "refund"]
