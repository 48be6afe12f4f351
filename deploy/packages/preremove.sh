#!/bin/sh
# Stops the services when the package is removed, but not when it is upgraded. The data, the
# configuration and the users are kept.
set -e

case $1 in
remove | 0) ;; # dpkg passes the action, and rpm passes the number of versions that will remain
*) exit 0 ;;
esac

if [ -d /run/systemd/system ]; then systemctl stop orrery-agent orrery-server; fi
if command -v systemctl >/dev/null; then systemctl --quiet disable orrery-agent orrery-server || true; fi
