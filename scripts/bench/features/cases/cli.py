"""Commands. Those named cli-30ms reach the node over a slow link, so their wall time shows their round trips."""

import json
from collections.abc import Callable
from functools import partial

from ..api import expect
from ..bench import Bench
from ..case import case


def remote_case(feature: str, size: int) -> Callable[[Callable[[Bench, int], None]], object]:
    return case(f"cli-30ms/{feature}", size)


def copy(b: Bench, files: int, file_bytes: int, *, download: bool, distant_agent: bool = False) -> None:
    source, target = ("share/site", "copy") if download else ("site", "share/copy")
    contents = {f"d{i // 20}/{i}.js": b.random.randbytes(file_bytes) for i in range(files)}
    for name, content in contents.items():
        b.write(f"{source}/{name}", content)
    (b.directory / "share").mkdir(exist_ok=True)
    if distant_agent:
        b.use_slow_link()
        b.agent("--file=share")
    else:
        b.agent("--file=share")
        b.use_slow_link()
    with b.timed():
        b.cli("cp", "-r", *(("a0:site", "copy") if download else ("site", "a0:copy")))
    expect([name for name, content in contents.items() if (b.directory / target / name).read_bytes() != content], [])


remote_case("cp-files-up", 20)(partial(copy, file_bytes=2000, download=False))
remote_case("cp-files-down", 20)(partial(copy, file_bytes=2000, download=True))
remote_case("cp-kB-up", 3000)(lambda b, n: copy(b, 1, n * 1000, download=False))
remote_case("cp-kB-down", 3000)(lambda b, n: copy(b, 1, n * 1000, download=True))
remote_case("cp-kB-down-distant-agent", 3000)(lambda b, n: copy(b, 1, n * 1000, download=True, distant_agent=True))


@remote_case("exec-pipe-kB", 2000)
def exec_pipe(b: Bench, n: int) -> None:
    text = b.text(n * 1000)
    b.agent("--exec")
    b.use_slow_link()
    with b.timed():
        expect(b.cli("exec", "--on=a0", "--", "cat", stdin=b.write("input", text)) == text, True)


@remote_case("artifact-kB", 2000)
def artifact(b: Bench, n: int) -> None:
    content = b.random.randbytes(n * 1000)
    b.write("artifact", content)
    b.use_slow_link()
    with b.timed():
        b.cli("artifact", "download", b.cli("artifact", "upload", "artifact").strip(), "copy")
    expect((b.directory / "copy").read_bytes() == content, True)


@remote_case("batch-create", 500)
def batch_create(b: Bench, n: int) -> None:
    b.write("jobs", "\n".join(json.dumps(b.job()) for _ in range(n)))
    b.agent()
    b.use_slow_link()
    with b.timed():
        b.cli("batch", "create", "jobs", "--wait")
    b.api.await_jobs(n)


@remote_case("job-ls", 1000)
def job_ls(b: Bench, n: int) -> None:
    b.api.submit(b.job() for _ in range(n))
    b.use_slow_link()
    with b.timed():
        expect(b.cli("job", "ls", "--limit=0").count("pending"), n)


@remote_case("job-import", 100)
def job_import(b: Bench, n: int) -> None:
    b.api.submit(b.job() for _ in range(n))
    exported = b.write("jobs", b.cli("job", "ls", "--json"))
    b.cli("job", "cancel", "--filter=type=echo", "--yes")
    b.cli("job", "delete", "--filter=type=echo", "--yes")
    b.use_slow_link()
    with b.timed():
        b.cli("job", "import", stdin=exported)
    b.api.await_jobs(n, "pending")


@remote_case("job-cancel-by-id", 20)
def cancel_by_id(b: Bench, n: int) -> None:
    ids = b.api.submit(b.job() for _ in range(n))
    b.use_slow_link()
    with b.timed():
        b.cli("job", "cancel", *ids)
    b.api.await_jobs(n, "cancelled")


@remote_case("job-logs", 2000)
def job_logs(b: Bench, n: int) -> None:
    b.agent("--exec")
    job = b.api.post("/jobs?wait=60s", b.job("exec", payload={"argv": ["seq", str(n)]}))
    b.use_slow_link()
    with b.timed():
        expect(len(b.cli("job", "logs", job["id"], "--raw").split()), n)


@remote_case("run-logs-and-items", 20)
def run_logs(b: Bench, n: int) -> None:
    text = b.text()
    b.agent("--exec")
    b.api.put_workflow(
        "loop", {"id": "each", "foreach": list(range(n)), "job": "exec", "with": {"argv": ["echo", text]}}
    )
    run = b.api.run_workflow("loop")["id"]
    b.use_slow_link()
    with b.timed():
        expect(b.cli("run", "logs", run).count(text), n)
        expect(len(b.cli("run", "items", run, "each", "--json").splitlines()), n)


@remote_case("apply-diff-export", 50)
def apply(b: Bench, n: int) -> None:
    for i in range(n):
        resources = [
            {"kind": "type", "name": f"t{i}", "description": b.text()},
            {"kind": "limit", "name": f"l{i}", "concurrency": 5},
            {"kind": "schedule", "name": f"s{i}", "expressions": "0 3 1 1 *", "template": b.job(f"t{i}")},
            {"workflow": f"w{i}", "steps": [{"job": f"t{i}"}]},
        ]
        b.write(f"config/{i}.yaml", "\n---\n".join(map(json.dumps, resources)))
    b.use_slow_link()
    with b.timed():
        b.cli("apply", "-f", "config", "--set=platform")
        b.cli("export", "-o", "exported")
        b.cli("diff", "-f", "exported", "--exit-code")
    expect(sum(file.read_text().count("kind: schedule") for file in b.directory.glob("exported/**/*.yaml")), n)


@case("cli/import-crontab", 100)
def import_crontab(b: Bench, n: int) -> None:
    b.write("crontab", "".join(f"{b.random.randrange(60)} 3 * * * /bin/report {b.text()}\n" for _ in range(n)))
    with b.timed():
        output = b.cli("import", "crontab", "crontab", "--user=app", "--timezone=UTC", "--dialect=cronie")
    expect(output.count("kind: schedule"), n)


@case("cli/workflow-test", 100)
def workflow_test(b: Bench, n: int) -> None:
    b.write("long.yaml", json.dumps({"workflow": "long", "steps": [{"job": "echo", "with": b.text()}] * n}))
    b.write("long.test.yaml", json.dumps({"cases": [{"name": "completes", "want": {"state": "completed"}}]}))
    with b.timed():
        expect("1 case passed" in b.cli("workflow", "test", "long.test.yaml"), True)
