"""Checks which parts of a secret are kept out of Sentry events."""

import pytest

from orrery._agent.worker import sentry


def test_credentials_in_a_json_secret_are_masked(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sentry, "_forms", set())
    sentry.prepare(['{"user":"reporting","key":"short","dbs":[{"Password":"plum-Kettle-4417"}]}', "not JSON"])

    event = ["login with plum-Kettle-4417", "reporting", "short"]
    assert sentry._mask(event, sentry._forms) == ["*** (contains a secret)", "reporting", "short"]


def test_settings_and_plain_words_are_masked_only_as_whole_secrets(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sentry, "_forms", set())
    sentry.prepare(['{"routing_key":"shop.paid","password":"orders"}', "letmein"])

    event = ["shop.paid", "/orders/17", "letmein"]
    assert sentry._mask(event, sentry._forms) == ["shop.paid", "/orders/17", "*** (contains a secret)"]
