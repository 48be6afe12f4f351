"""Links installed packages and their dependencies into another environment, without a network.

Usage: python-link.py SITE_PACKAGES REQUIREMENT...
"""

import sys
from importlib import metadata
from pathlib import Path

from packaging.requirements import Requirement


def link(requirement: Requirement, target: Path, visited: set[Requirement]) -> None:
    if requirement in visited:
        return
    visited.add(requirement)
    package = next(iter(metadata.distributions(name=requirement.name, path=[str(target), *sys.path])), None)
    if package is None or package.version not in requirement.specifier:
        sys.exit(f"{requirement} is not installed; add it to sdk/python/requirements-dev.txt")
    for name in {file.parts[0] for file in package.files or []} - {"..", "__pycache__"}:
        if not (target / name).exists():
            (target / name).symlink_to(str(package.locate_file(name)))
    for dependency in map(Requirement, package.requires or []):
        if not dependency.marker or any(dependency.marker.evaluate({"extra": e}) for e in {"", *requirement.extras}):
            link(dependency, target, visited)


if __name__ == "__main__":
    for argument in sys.argv[2:]:
        link(Requirement(argument), Path(sys.argv[1]), set())
