"""Follows the guides to a restore drill and a rebuild. Run it with scripts/integration/drill/drill.sh."""

import hashlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from datetime import datetime
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

from proxy import FlakyProxy

BINARY, MINIO = sys.argv[1:]
HOST = "127.0.0.1"
HTTP_PORT = 18700  # plus the node's number
CLUSTER_PORT = 18710
MINIO_PORT = 18720
PRODUCTION = range(3)
DRILL = 3
ORDERS = range(6)
POLICIES = ["all", "last", "none"]
TICK_SECONDS = 2
BACKUP_LAG_SECONDS = 10
LOCATION = "s3://backups/production"

processes: dict[str, subprocess.Popen[bytes]] = {}


def run(*argv: str) -> str:
    done = subprocess.run(argv, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, f"{argv}\n{done.stdout}{done.stderr}"
    return done.stdout


def orrery(command: str, node: int = 0) -> str:
    return run(BINARY, "--addr", f"{HOST}:{HTTP_PORT + node}", *command.split())


def get(path: str, node: int = 0) -> str:
    return run("curl", "-fsS", f"http://{HOST}:{HTTP_PORT + node}{path}")


def jobs(query: str, node: int = 0) -> Any:
    return json.loads(get(f"/v1/jobs?limit=200&{query}", node))["jobs"]


def s3(method: str, path: str, body: str = "") -> str:
    digest = hashlib.sha256(body.encode()).hexdigest()
    options = f"-fsS --aws-sigv4 aws:amz:us-east-1:s3 -u minioadmin:minioadmin -X {method} -H x-amz-content-sha256:{digest} -H content-type:text/xml"
    url = f"http://{HOST}:{MINIO_PORT}/backups{path}"
    return run("curl", *options.split(), "--data-binary", body, url)


def eventually(check: Callable[[], object]) -> None:
    """Waits until check neither fails an assertion nor returns False."""
    deadline = time.monotonic() + 60
    while True:
        try:
            assert check() is not False
            return
        except AssertionError:
            if time.monotonic() > deadline:
                raise
        time.sleep(0.5)


def start(name: str, *argv: str) -> None:
    with open(f"{name}.log", "a") as log:
        processes[name] = subprocess.Popen(argv, stdout=log, stderr=log)


def start_nodes(*nodes: int) -> None:
    """Starts nodes whose flags differ only in their addresses and directories."""
    peers = ",".join(f"{HOST}:{CLUSTER_PORT + n}" for n in PRODUCTION)
    for n in nodes:
        flags = f"""--data n{n} --http {HOST}:{HTTP_PORT + n} --cluster {HOST}:{CLUSTER_PORT + n}
            --join {peers} --bootstrap-expect 3 --cluster-key-file cluster.key --secrets-key-file secrets.key
            --backup-to {LOCATION} --backup-encrypt-to {Path("backup.pub").read_text()}"""
        start(f"n{n}", BINARY, "server", *flags.split())
    for n in nodes:
        eventually(lambda: get("/readyz", n))


def destroy_nodes(*nodes: int) -> None:
    for n in nodes:
        processes[f"n{n}"].kill()
    for n in nodes:
        processes.pop(f"n{n}").wait()
        shutil.rmtree(f"n{n}")


def recover(node: int, source: str) -> None:
    flags = f"--data n{node} --decrypt-with backup.key --yes"
    print(orrery(f"cluster recover --from-backup {source} {flags}"))


def start_bucket() -> FlakyProxy:
    proxy = FlakyProxy((HOST, MINIO_PORT))
    threading.Thread(target=proxy.serve_forever, daemon=True).start()
    os.environ.update(
        AWS_ENDPOINT_URL=f"http://{HOST}:{proxy.server_address[1]}",
        AWS_REGION="us-east-1",
        AWS_ACCESS_KEY_ID="minioadmin",
        AWS_SECRET_ACCESS_KEY="minioadmin",
        MINIO_BROWSER="off",
        MINIO_UPDATE="off",
    )
    start("minio", MINIO, "server", "--address", f"{HOST}:{MINIO_PORT}", "bucket")
    eventually(lambda: s3("PUT", ""))
    body = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
    s3("PUT", "?versioning=", body)
    return proxy


def start_production() -> None:
    orrery("cluster key --out cluster.key")
    Path("secrets.key").write_text(orrery("secret keygen"))
    Path("backup.pub").write_text(orrery("backup keygen backup.key"))
    start_nodes(*PRODUCTION)
    os.environ["ORRERY_ADDR"] = f"http://{HOST}:{HTTP_PORT}"
    start("worker", sys.executable, "-B", "-m", "orrery", "shop:app")
    Path("password").write_text("correct horse")
    orrery("secret set PASSWORD --file password")
    for policy in POLICIES:
        flags = f"--every {TICK_SECONDS}s --type shop.report --catch-up {policy}"
        orrery(f"schedule create {policy} {flags}")


def charge(orders: range) -> None:
    """Submits orders, and waits until their first step is due in the backup."""
    for n in orders:
        orrery(f'job submit shop.fulfill --secret PASSWORD --payload {{"order":{n}}}')
    eventually(lambda: len(jobs("type=shop.fulfill&state=scheduled")) == orders.stop)
    time.sleep(BACKUP_LAG_SECONDS)


def drill() -> None:
    charge(ORDERS[:3])
    recover(DRILL, LOCATION)
    start_nodes(DRILL)
    orrery("cluster verify", DRILL)
    orrery("secret rotate", DRILL)
    charge(ORDERS[3:])
    assert len(jobs("type=shop.fulfill", DRILL)) == 3
    assert "3 verified" in orrery("cluster verify")
    print(orrery("doctor"))
    eventually(lambda: orrery(f"backup ls {LOCATION}"))  # the drill has a base too
    destroy_nodes(DRILL)


def rebuild(timeline: str) -> None:
    destroy_nodes(*PRODUCTION)
    try:
        recover(0, LOCATION)
    except AssertionError as error:
        print(error)
        assert timeline in str(error)
    else:
        raise AssertionError("the rebuild guessed between production and the drill")
    recover(0, f"{LOCATION}/{timeline}")
    start_nodes(0)
    start_nodes(1, 2)
    print(orrery("cluster resume --force --yes"))


def check_steps() -> None:
    for job in jobs("type=shop.fulfill"):
        orrery(f"job signal {job['id']} packed")
    eventually(lambda: len(jobs("type=shop.fulfill&state=completed")) == len(ORDERS))
    effects = sorted(Path("effects").read_text().split())
    assert effects == [f"{s}-{n}" for s in ("charge", "ship") for n in ORDERS], effects


def check_ticks(policy: str, resumed_at: float) -> None:
    ticks = json.loads(get(f"/v1/schedules/{policy}/ticks?limit=200"))["ticks"]
    planned: list[int] = []
    for tick in ticks:
        first = datetime.fromisoformat(tick["planned_at"])
        seconds = int(first.timestamp())
        planned += (seconds + i * TICK_SECONDS for i in range(tick["count"]))
        if policy == "all" and seconds < resumed_at:
            assert "job" in tick, tick
            assert json.loads(get(f"/v1/jobs/{tick['job']}"))["state"] == "completed"
    assert max(planned) > resumed_at
    expected = range(min(planned), max(planned) + 1, TICK_SECONDS)
    assert sorted(planned) == list(expected), ticks
    fired = sum("job" in tick for tick in ticks)
    print(f"--catch-up {policy}: {fired} ticks fired, {len(planned) - fired} named")


def check_history(timeline: str, at: str) -> None:
    versions = ElementTree.fromstring(s3("GET", "?versions="))
    assert versions.findtext("{*}Version/{*}VersionId") not in (None, "null")
    for deleted in versions.findall("{*}DeleteMarker/{*}Key"):
        assert "/head/" in str(deleted.text), deleted.text
    recover(DRILL, f"{LOCATION}/{timeline} --at {at}")
    print(orrery(f"backup ls {LOCATION}"))


def main() -> None:
    proxy = start_bucket()
    start_production()
    eventually(lambda: orrery(f"backup ls {LOCATION}"))
    first = json.loads(orrery(f"backup ls {LOCATION} --json").splitlines()[0])
    drill()
    rebuild(first["timeline"])
    resumed_at = time.time()
    check_steps()
    for policy in POLICIES:
        eventually(lambda: check_ticks(policy, resumed_at))
    assert "3 verified" in orrery("cluster verify")
    check_history(first["timeline"], first["from"])
    assert proxy.drops > 0
    print(f"ok, with {proxy.drops} dropped connections")


if __name__ == "__main__":
    os.umask(0o077)
    directory = tempfile.mkdtemp(prefix="orrery-drill-")
    print(f"after a failure, the logs are in {directory}")
    os.chdir(directory)
    try:
        main()
    finally:
        for process in processes.values():
            process.kill()
            process.wait()
    shutil.rmtree(directory)
