"""Builds the orrery-io-bin wheels and the @orrery-io/bin npm packages from the binaries that GoReleaser wrote to DIST.

Usage, from the repository's root: binary-packages.py DIST NOTICES VERSION
"""

import base64
import hashlib
import json
import stat
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path

SUMMARY = "The binary of the Orrery job orchestrator"
HOMEPAGE = "https://github.com/orrery-io/orrery"
URLS = {
    "Homepage": HOMEPAGE,
    "Documentation": f"{HOMEPAGE}/tree/main/docs",
    "Source": HOMEPAGE,
    "Issues": f"{HOMEPAGE}/issues",
    "Changelog": f"{HOMEPAGE}/blob/main/CHANGELOG.md",
}
README = (
    "This package provides the `orrery` command. Run `orrery dev` to start a node.\n"
    "The SDKs are `orrery-io` on PyPI and `@orrery-io/sdk` on npm.\n"
)

# The npm os, npm cpu and wheel tags of each Go platform. The Linux binaries are static, so they
# work with both glibc and musl. Go requires macOS 12.
PLATFORMS = {
    ("linux", "amd64"): ("linux", "x64", "manylinux_2_17_x86_64.musllinux_1_1_x86_64"),
    ("linux", "arm64"): ("linux", "arm64", "manylinux_2_17_aarch64.musllinux_1_1_aarch64"),
    ("darwin", "amd64"): ("darwin", "x64", "macosx_12_0_x86_64"),
    ("darwin", "arm64"): ("darwin", "arm64", "macosx_12_0_arm64"),
    ("windows", "amd64"): ("win32", "x64", "win_amd64"),
}


def write_wheel(dist: Path, version: str, tags: str, binary: Path, licenses: list[Path]) -> None:
    """Writes a wheel that installs the binary itself as a script, with no Python wrapper."""
    name = f"orrery_io_bin-{version}"
    info, script = f"{name}.dist-info", f"{name}.data/scripts/{binary.name}"
    urls = "".join(f"Project-URL: {label}, {url}\n" for label, url in URLS.items())
    metadata = (
        f"Metadata-Version: 2.1\nName: orrery-io-bin\nVersion: {version}\nSummary: {SUMMARY}\n"
        f"{urls}License: MIT\nDescription-Content-Type: text/markdown\n\n{README}"
    )
    wheel = "Wheel-Version: 1.0\nGenerator: orrery\nRoot-Is-Purelib: false\n"
    wheel += "".join(f"Tag: py3-none-{tag}\n" for tag in tags.split("."))

    files = {script: binary.read_bytes(), f"{info}/METADATA": metadata.encode(), f"{info}/WHEEL": wheel.encode()}
    files |= {f"{info}/{file.name}": file.read_bytes() for file in licenses}
    record = "".join(f"{path},sha256={digest(data)},{len(data)}\n" for path, data in files.items())
    files[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()

    with zipfile.ZipFile(dist / f"{name}-py3-none-{tags}.whl", "w") as archive:
        for path, data in files.items():
            entry = zipfile.ZipInfo(path)  # has a fixed timestamp
            entry.external_attr = (stat.S_IFREG | (0o755 if path == script else 0o644)) << 16
            archive.writestr(entry, data, zipfile.ZIP_DEFLATED)


def digest(data: bytes) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(data).digest()).decode().rstrip("=")


def write_npm_package(dist: Path, executable: Path, files: list[Path], **manifest: object) -> None:
    manifest |= {"description": SUMMARY, "license": "MIT", "homepage": HOMEPAGE, "bugs": URLS["Issues"]}
    manifest["repository"] = {"type": "git", "url": f"git+{HOMEPAGE}.git"}  # npm compares it with the provenance
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "package.json").write_text(json.dumps(manifest, indent=2) + "\n")
        Path(directory, "README.md").write_text(README)
        for file in [executable, *files]:
            Path(directory, file.name).write_bytes(file.read_bytes())
        Path(directory, executable.name).chmod(0o755)
        subprocess.run(["npm", "pack", "--loglevel=warn", "--pack-destination", dist], cwd=directory, check=True)


def main(dist: Path, notices: Path, version: str) -> None:
    licenses = [Path("LICENSE"), notices]
    packages = []
    for artifact in json.loads((dist / "artifacts.json").read_text()):
        binary = Path(artifact["path"])
        if artifact["type"] != "Binary" or binary.stem != "orrery":
            continue
        os, cpu, tags = PLATFORMS[artifact["goos"], artifact["goarch"]]
        name = f"@orrery-io/bin-{os}-{cpu}"
        write_wheel(dist, version, tags, binary, licenses)
        # Without preferUnplugged, Yarn could keep the binary in a zip file.
        write_npm_package(dist, binary, licenses, name=name, version=version, os=[os], cpu=[cpu], preferUnplugged=True)
        packages.append(name)

    # npm installs only the optional dependency whose os and cpu match the machine.
    write_npm_package(
        dist,
        Path("deploy/npm/orrery.js"),
        [Path("deploy/npm/index.js"), Path("LICENSE")],
        name="@orrery-io/bin",
        version=version,
        bin={"orrery": "orrery.js"},
        engines={"node": ">=26"},
        optionalDependencies=dict.fromkeys(sorted(packages), version),
    )


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve(), Path(sys.argv[2]), sys.argv[3])
