"""Tests both clients with hostile input and a faulty network."""

from __future__ import annotations

import secrets
from pathlib import Path

import pytest

import orrery
from client_fixtures import Connect, Proxy, cluster, connect, proxy  # noqa: F401
from nodes import Cluster


@pytest.mark.parametrize("value", ["a\r\nX: 1", "a\nb", "a\0", "a\x7f", "a\u2028b"])
def test_headers_cannot_be_injected(connect: Connect, proxy: Proxy, value: str) -> None:
    for create in (connect, orrery.Agent):
        with pytest.raises(ValueError, match="namespace"):
            create(proxy.address, namespace=value)
        with pytest.raises(ValueError, match="token"):
            create(proxy.address, token=value)
        with pytest.raises(ValueError, match="address"):
            create(f"{proxy.address}/{value}")
    with pytest.raises(ValueError, match="Last-Event-ID"):
        list(connect(proxy.address).events(value))
    assert proxy.requests == []


def test_names_cannot_change_the_path(connect: Connect, proxy: Proxy) -> None:
    client = connect(proxy.address)
    for name in ("", ".", ".."):
        with pytest.raises(ValueError, match="invalid name"):
            client.delete_schedule(name)
        with pytest.raises(ValueError, match="invalid name"):
            client.invoke("echo", agent=name)
    for path in ("@example.com/", "//example.com", "/v1/a/../jobs", "/v1/%2e%2e/a", "/v1/jobs HTTP/1.1\r\n"):
        with pytest.raises(ValueError, match="invalid path"):
            client.request("GET", path)
    for name, encoded in {"../jobs": "..%2Fjobs", "a?b#c": "a%3Fb%23c", "%2e": "%252e", "\r\n": "%0D%0A"}.items():
        with pytest.raises((orrery.Invalid, orrery.NotFound)):
            client.schedule(name)
        assert proxy.requests.pop() == f"GET /v1/schedules/{encoded}"
    assert proxy.requests == []


def test_whitespace_around_a_token_is_ignored(connect: Connect, cluster: Cluster) -> None:
    connect(cluster.addresses, token="secret\n").queues()
    orrery.Agent(token="secret\n")


def test_redirects_are_not_followed(connect: Connect, proxy: Proxy) -> None:
    proxy.rewrite = lambda data: data and b"HTTP/1.1 307 Moved\r\nLocation: /v1/jobs\r\nContent-Length: 0\r\n\r\n"
    with pytest.raises(orrery.Internal, match="307"):
        connect(proxy.address).queues()
    assert proxy.requests == ["GET /v1/queues"]


def test_arguments_override_the_environment(connect: Connect, proxy: Proxy, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ORRERY_ADDR", proxy.address)
    monkeypatch.setenv("ORRERY_NAMESPACE", "missing")
    with pytest.raises(orrery.NotFound, match="missing"):
        connect().queues()
    connect(namespace="").queues()
    monkeypatch.setenv("ORRERY_TOKEN", "secret")
    with pytest.raises(ValueError, match="unencrypted"):
        connect("http://10.0.0.1")


def test_rejection_of_an_unread_body_is_reported(connect: Connect, cluster: Cluster) -> None:
    client = connect(cluster.addresses)
    with pytest.raises(orrery.TooLarge):
        client.submit("nobody", bytes(8 << 20))
    with pytest.raises(orrery.Invalid, match="retention"):
        client.upload_artifact(bytes(8 << 20), retention=1)


def test_event_stream_resumes(connect: Connect, proxy: Proxy) -> None:
    client, data = connect(proxy.address), "a\u2028b\x85" * 100
    after, *ids = [client.emit_event("order.paid", data) for _ in range(8)]
    proxy.requests.clear()
    proxy.cut_after = 3000
    events = client.events(after, follow=False, types="order.paid")
    assert [(event.id, event.data) for event in events] == [(id, data) for id in ids]
    assert proxy.requests.count("GET /v1/events") == 2


def test_artifact_transfers_resume(connect: Connect, proxy: Proxy) -> None:
    client, content = connect(proxy.address), secrets.token_bytes(200_000)
    proxy.cut_after = 0
    digest = client.upload_artifact(content).digest
    proxy.cut_after = 100_000
    assert b"".join(client.stream_artifact(digest)) == content
    assert len(proxy.requests) == 4


def test_corrupt_download_leaves_no_file(connect: Connect, proxy: Proxy, tmp_path: Path) -> None:
    client = connect(proxy.address)
    digest = client.upload_artifact(b"\xff").digest
    proxy.rewrite = lambda data: data.replace(b"\xff", b"\xfe")
    with pytest.raises(orrery.Internal) as error:
        client.download_artifact(digest, tmp_path / "file")
    assert (error.value.code, list(tmp_path.iterdir())) == ("checksum_mismatch", [])


@pytest.mark.parametrize("method", ["purge", "retry_dead_letters"])
@pytest.mark.parametrize("id", [42, "42", b"42"])
def test_dead_letter_actions_reject_a_single_id(method: str, id: object) -> None:
    with pytest.raises(TypeError, match=rf"use {method}\(\[id\]\)"):
        getattr(orrery.Client("127.0.0.1:1"), method)(id)


def test_insecure_must_be_a_bool() -> None:
    for create in (orrery.Client, orrery.AsyncClient, orrery.Agent):
        with pytest.raises(TypeError, match="insecure must be True or False"):
            create("http://192.0.2.1", token="secret", insecure="false")  # type: ignore[arg-type]


def test_empty_metadata_filter_does_not_match_all_dead_letters(connect: Connect, proxy: Proxy) -> None:
    with pytest.raises(ValueError, match="metadata"):
        connect(proxy.address).purge({"metadata": {}})


@pytest.mark.parametrize("address", ["http://u:hunter2,x@host", "ftp://host?token=hunter2", "http://host/#hunter2"])
def test_address_errors_omit_credentials(address: str) -> None:
    with pytest.raises(ValueError, match="must not contain") as caught:
        orrery.Client(address)
    assert "hunter2" not in str(caught.value)


def test_a_stored_job_that_cannot_be_read_is_not_reported_as_rejected(connect: Connect, proxy: Proxy) -> None:
    def rewrite(data: bytes) -> bytes:
        if proxy.requests[-1].startswith("GET"):
            return data.replace(b"HTTP/1.1 200", b"HTTP/1.1 503")
        return data.replace(b'"job":', b'"xxx":', 1)  # as if the response had no room for the first job

    proxy.rewrite = rewrite
    client = connect(proxy.address, timeout=2)
    jobs = [orrery.Submission("unread"), orrery.Submission("unread")]

    first, second = client.submit_many(jobs)
    assert isinstance(first, orrery.OutcomeUnknown)
    assert not isinstance(second, orrery.Error)
    assert first.job == second.id - 1
    with pytest.raises(orrery.OutcomeUnknown, match="was stored"):
        client.submit_many(jobs, atomic=True)
