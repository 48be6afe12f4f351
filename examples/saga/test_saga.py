from orrery.testing import run_handler
from saga import fulfill


def test_order_ships():
    run = run_handler(fulfill, {"id": "A1", "address": "1 Main St"})
    assert (run.result, run.undone) == ("ship-A1", [])


def test_failed_order_is_rolled_back():
    run = run_handler(fulfill, {"id": "A1", "address": ""})
    assert (run.outcome, run.undone) == ("failed", ["reserve", "charge"])
    assert run.children["compensate: charge"][0].steps == {"refund": "refund-charge-A1"}


def test_cancelled_order_is_rolled_back():
    run = run_handler(fulfill, {"id": "A1", "address": "1 Main St"}, cancel_after=5)
    assert (run.outcome, run.undone) == ("cancelled", ["reserve", "charge"])
