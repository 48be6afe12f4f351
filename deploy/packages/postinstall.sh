#!/bin/sh
# Creates the service users. It starts and restarts nothing, because nodes must restart one at a time.
set -e

for name in orrery orrery-agent; do
	getent group $name >/dev/null || groupadd --system $name
	getent passwd $name >/dev/null ||
		useradd --system --gid $name --no-create-home --home-dir /var/lib/$name --shell /usr/sbin/nologin $name
	if [ ! -e /var/lib/$name ] && [ ! -L /var/lib/$name ]; then
		install -d -m 0700 -o $name -g $name /var/lib/$name
	fi
done

if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
	for unit in orrery-server orrery-agent; do
		if systemctl --quiet is-active $unit; then
			echo "$unit is still running the previous version; to upgrade it, run: systemctl restart $unit"
		fi
	done
fi
