"""Makes the deferred import of httpx safe in a process that forks.

httpx is imported by the first request, because it takes longer to load than the whole SDK. If
another thread forked during that import, the child would deadlock on the half-imported modules.
"""

import logging  # noqa: F401 (registers its fork hook first, so that a fork takes our lock before logging's)
import os
import threading

# A fork waits for this lock.
import_lock = threading.Lock()

if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=import_lock.acquire, after_in_parent=import_lock.release, after_in_child=import_lock.release
    )
