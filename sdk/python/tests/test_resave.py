# mypy: ignore-errors
"""Checks that saving a fetched resource changes nothing, for the cases in testdata/resave-cases.json."""

import json

import pytest
from nodes import ROOT, binary

import orrery
from orrery.testing import temporary_node

TABLE = json.loads((ROOT / "testdata" / "resave-cases.json").read_text())


def resave_queue_limit(client, name):
    limit = client.queue(name).limit
    client.set_queue_limit(name, concurrency=limit.concurrency, rate=limit.rate.to_json(), weight=limit.weight)


# The client has no methods that save the other kinds.
RESAVE = {
    "schedule": lambda client, name: client.put_schedule(name, client.schedule(name).to_json()),
    "workflow": lambda client, name: client.put_workflow(name, client.workflow(name).source),
    "desired": lambda client, name: client.put_desired(name, client.twin(name).desired.state),
    "reported": lambda client, name: client.put_reported(name, client.twin(name).reported.state),
    "queue_retention": lambda client, name: client.set_queue_retention(name, client.queue(name).retention.to_json()),
    "queue_limit": resave_queue_limit,
}


@pytest.fixture(scope="module")
def client():
    binary()
    with temporary_node() as address, orrery.Client(address) as client:
        for resource in TABLE["setup"]:
            client.request("PUT", resource["path"], resource["body"])
        yield client


@pytest.mark.parametrize("case", [case for case in TABLE["cases"] if case["kind"] in RESAVE], ids=lambda c: c["path"])
def test_saving_a_fetched_resource_changes_nothing(client, case):
    client.request("PUT", case["path"], case["body"])
    path = case.get("read", case["path"])
    before = client.request("GET", path)

    RESAVE[case["kind"]](client, case["name"])

    assert client.request("GET", path) == before
