"""Runs Schemathesis with the token in FUZZ_TOKEN, and fails if the requests tested too little.

Usage: fuzz.py MIN_OPERATIONS [SCHEMATHESIS_OPTION...]

MIN_OPERATIONS is the number of operations that must succeed at least once.
"""

import collections
import os
import re
import sys

import fixtures
import schemathesis
import schemathesis.cli
from fixtures import random

CHECKS = [
    "not_a_server_error",
    "status_code_conformance",
    "content_type_conformance",
    "response_headers_conformance",
    "response_schema_conformance",
]

# The node blocks for as long as these parameters specify.
SHORT_WAITS = {"wait": "10ms", "timeout": "10ms"}

statuses = collections.Counter()
started_operations = set()
successful_operations = set()


@schemathesis.hook
def before_load_schema(context, document):
    for path in document["paths"].values():
        for operation in path.values():
            # A default response would match every status.
            del operation["responses"]["default"]

            # The schema of a stream describes the whole body, but Schemathesis applies it to each event.
            for response in operation["responses"].values():
                response.get("content", {}).get("text/event-stream", {}).pop("schema", None)


def sample(fields, count):
    return {name: fields[name] for name in random.sample(sorted(fields), min(len(fields), count))}


def merge(example, generated, count):
    """Returns the example with up to count of the generated fields."""
    if example is not None and count == 0:
        return example
    if isinstance(example, dict) and isinstance(generated, dict):
        return example | sample(generated, count)
    if isinstance(example, list) and isinstance(generated, list):
        return [merge(example[0], item, count) for item in generated]
    return generated


def make_plausible(case, counts):
    """Replaces the case with a valid request that keeps only a few of the generated values.

    counts holds the number of values to keep in the query, the headers and the body.
    """
    operation = case.operation.definition.raw
    query_count, header_count, body_count = counts

    # An unknown namespace would end the request before it reaches its handler.
    case.query.pop("namespace", None)
    case.headers.pop("Orrery-Namespace", None)

    case.query = merge(fixtures.example_query(operation), case.query, query_count)
    for name in set(case.headers) - {"Authorization", *sample(case.headers, header_count)}:
        del case.headers[name]
    if (example := fixtures.example_body(operation)) is not None:
        case.body = merge(example, case.body, body_count)
        case.media_type = "application/octet-stream" if isinstance(example, bytes) else "application/json"

    for name in re.findall(r"{(\w+)}", case.path):
        case.path_parameters[name] = "review" if name == "step" else fixtures.NAME
    if match := re.match(r"/v1/([\w-]+)/{(\w+)}", case.path):
        case.path_parameters[match[2]] = fixtures.create(match[1])


def isolate_boundary_value(case):
    """Replaces a case of the coverage phase with a valid request that keeps only the part under test."""
    target = case.meta.phase.data
    body = case.body, case.media_type
    parameters = {"path": "path_parameters", "query": "query", "header": "headers"}.get(target.parameter_location)
    generated = dict(getattr(case, parameters)) if parameters else {}

    make_plausible(case, (0, 0, 0))

    if target.parameter_location == "body":
        case.body, case.media_type = body
    elif target.parameter in generated:
        getattr(case, parameters)[target.parameter] = generated[target.parameter]


@schemathesis.hook
def before_call(context, case, kwargs):
    operation = case.operation.definition.raw["operationId"]

    # One invalid value among many gets a request rejected, so few generated requests would succeed.
    if operation not in started_operations:
        started_operations.add(operation)
        make_plausible(case, (0, 0, 0))
    elif case.meta.phase.name == "coverage":
        isolate_boundary_value(case)
    elif random.random() < 0.85:
        make_plausible(case, random.choices([0, 1, 2], weights=[3, 3, 1], k=3))

    for name in SHORT_WAITS.keys() & case.query.keys():
        case.query[name] = SHORT_WAITS[name]
    if case.headers.get("Prefer") == "wait=30":  # the document's example
        case.headers["Prefer"] = "wait=0"
    if "min_index" in case.query and random.random() < 0.99:
        case.query["min_index"] = 1  # a future index blocks for five seconds

    # Schemathesis reuses IDs from responses, and every identity may revoke its own token.
    if operation == "revokeToken":
        case.path_parameters["id"] = fixtures.create("tokens")

    # Without an agent, the output of a job ends only when the job is canceled.
    if operation == "streamJob":
        fixtures.session.post(f"{fixtures.ADDRESS}/v1/jobs/{case.path_parameters['id']}/cancel", timeout=60)


@schemathesis.hook
def after_call(context, case, response):
    statuses[response.status_code] += 1
    if response.status_code >= 300:
        return

    operation = case.operation.definition.raw["operationId"]
    successful_operations.add(operation)

    # A setting could make the node reject later requests. A standalone node cannot be drained or
    # removed, and no request can revoke a token from the token file.
    if operation == "patchSettings":
        fixtures.reset_settings()


def run_schemathesis(options):
    """Returns the exit status."""
    arguments = [
        "run",
        f"--url={fixtures.ADDRESS}",
        f"--header=Authorization: Bearer {os.environ['FUZZ_TOKEN']}",
        f"--checks={','.join(CHECKS)}",
        *options,
    ]
    try:
        schemathesis.cli.schemathesis.main(arguments)
    except SystemExit as stop:
        return stop.code


def main():
    min_operations = int(sys.argv[1])
    fixtures.seed()
    status = run_schemathesis(sys.argv[2:])

    print(f"responses by status: {dict(sorted(statuses.items()))}")
    print(f"{len(successful_operations)} operations succeeded at least once")
    if statuses[401] + statuses[429] + statuses[503] > statuses.total() / 10:
        sys.exit("more than a tenth of the requests were rejected with 401, 429 or 503")
    if len(successful_operations) < min_operations:
        sys.exit(f"at least {min_operations} operations must succeed")
    sys.exit(status)


if __name__ == "__main__":
    main()
