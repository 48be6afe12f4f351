"""Creates the resources that generated requests name, so that they get further than a 404."""

import hashlib
import json
import os
import re
from random import Random

import requests

ADDRESS = os.environ["ORRERY_ADDR"]

# The narrowed role covers this queue, job type and workflow.
NAME = "fuzz"

JOB = {"type": NAME, "queue": NAME, "payload": {"to": "ann"}}
WORKFLOW = {
    "workflow": NAME,
    "input": {"version": {"type": "string", "default": "1"}},
    "triggers": [{"webhook": {"name": NAME}}],
    "steps": [
        {"id": "review", "approval": {"message": "Continue?"}},
        {"id": "each", "foreach": "${{ [1, 2] }}", "job": NAME, "queue": NAME},
    ],
}
ARTIFACT = b"hello"

# These collections take a PUT of the body under any name.
DEFINITIONS = {
    "alerts": {"channel": NAME, "events": ["job.failed"]},
    "channels": {"type": "webhook", "url": "https://alerts.example.com/"},
    "identities": {"roles": [{"role": "viewer", "namespace": "default"}]},
    "limits": {"concurrency": 10},
    "namespaces": {},
    "schedules": {"expressions": "0 3 * * *", "template": JOB},
    "secrets": {"value": "correct horse"},
    "types": {},
    "workflows": WORKFLOW,
}

# These collections take a POST of the body, and assign an ID.
INSTANCES = {
    "batches": {"jobs": [JOB], "open": True},
    "jobs": JOB,
    "join-tokens": {},
    "operations": {"action": "cancel", "filter": {"type": "other"}},
    "tokens": {"identity": NAME},
}

# These operations need another body than the document's example.
EXAMPLES = {
    "addToBatch": [JOB],
    "createBatch": INSTANCES["batches"],
    "createToken": INSTANCES["tokens"],
    "createWatchToken": {"job": 1, "result": True},
    "explainSubmission": JOB,
    "putAlert": DEFINITIONS["alerts"],
    "putChannel": DEFINITIONS["channels"],
    "putSchedule": DEFINITIONS["schedules"],
    "putWorkflow": WORKFLOW,
    "submitBatch": [JOB],
    "submitJob": JOB,
    "uploadArtifact": ARTIFACT,
    "validateWorkflow": WORKFLOW,
}

# Hypothesis resets the global generator for every example.
random = Random(1)

session = requests.Session()
session.headers["Authorization"] = "Bearer " + os.environ["ORRERY_TOKEN"]


def send(method, path, body=None, **options):
    """Sends a request as the administrator, and raises an error unless it succeeds."""
    response = session.request(method, f"{ADDRESS}/v1/{path}", json=body, timeout=60, **options)
    if not response.ok:
        raise RuntimeError(f"{method} {path}: {response.text}")
    return response.json()


def example_query(operation):
    """Returns the required query parameters of an operation of the document."""
    return {
        parameter["name"]: parameter.get("example", NAME)
        for parameter in operation.get("parameters", [])
        if parameter["in"] == "query" and parameter.get("required")
    }


def example_body(operation):
    """Returns a valid body for an operation of the document, or None."""
    if operation["operationId"] in EXAMPLES:
        return EXAMPLES[operation["operationId"]]
    match = re.search(r"--json '(.*)'", operation.get("x-curl", ""))
    return json.loads(match[1]) if match else None


def define(collection):
    if collection == "alerts":
        define("channels")
    send("PUT", f"{collection}/{NAME}", DEFINITIONS[collection])


def create(collection):
    """Returns the name or ID of a resource in the collection. It does not exist if it would need an agent."""
    if collection in DEFINITIONS:
        define(collection)
        return NAME

    if collection == "agents":
        send("PUT", f"agents/{NAME}/twin/desired", {"version": 1})
        return NAME

    if collection == "hooks":
        define("workflows")
        return NAME

    if collection == "queues":
        send("POST", "jobs", JOB)
        return NAME

    if collection == "artifacts":
        digest = "sha256:" + hashlib.sha256(ARTIFACT).hexdigest()
        send("PUT", f"artifacts/{digest}", data=ARTIFACT, headers={"Content-Type": "application/octet-stream"})
        return digest

    if collection == "runs":
        define("workflows")
        created = send("POST", f"workflows/{NAME}/runs", {})
    elif collection in INSTANCES:
        if collection == "tokens":
            define("identities")
        created = send("POST", collection, INSTANCES[collection])
    else:
        return NAME

    if collection in ("batches", "jobs", "runs") and random.random() < 0.4:
        send("POST", f"{collection}/{created['id']}/cancel")
    return created["id"]


def seed():
    """Creates the resources that the example bodies refer to."""
    create("jobs")
    for collection in DEFINITIONS:
        define(collection)


def reset_settings():
    settings = send("GET", "settings")["settings"]
    send("PATCH", "settings", {setting["name"]: None for setting in settings})
