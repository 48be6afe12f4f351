#!/bin/sh
#
# Creates a directory with the keys, admin token and CA certificate that the Compose file and the Helm
# chart need. The orrery command must be on your PATH.

set -eu
dir=${1:?usage: create-keys.sh DIRECTORY}
orrery version >/dev/null

# This fails if the directory exists, so that a cluster's keys are never overwritten.
mkdir -m 700 "$dir"
cd "$dir"
echo '*' >.gitignore
orrery cluster key >cluster.key
orrery cluster ca cluster.key >ca.pem
orrery secret keygen >secrets.key
head -c 24 /dev/urandom | base64 >token
# Containers read the files through your group. The directory's mode keeps the group's other members out.
chgrp "$(id -g)" ./*
chmod 640 ./*
