#!/usr/bin/env bash
# Sends a 20 MB image to twelve sensors, ten at a time. One sensor is offline at the start.
# shellcheck source=examples/fleet.sh
source "$(dirname "${BASH_SOURCE[0]}")/../fleet.sh"

echo "== Starting twelve sensors and a camera, and switching off sensor-03"
for id in sensor-0{1..9} sensor-1{0..2}; do start_agent "$id" --group sensors; done
start_agent camera-01 --group cameras
stop_agent sensor-03

echo "== Uploading the image"
head -c 20000000 /dev/urandom >"$FLEET/firmware.bin"
digest=$(orrery artifact upload "$FLEET/firmware.bin")
orrery workflow apply -f firmware.yaml

echo "== Updating the sensors"
orrery rollout start --on group=sensors --batch 10 --offline wait --lock firmware --workflow firmware --set "image=$digest" &
rollout=$!
wait_for ' 11/12 ' orrery rollout ls

echo "== Switching on sensor-03"
start_agent sensor-03 --group sensors
wait "$rollout"

echo "== Checksums of the image and of each sensor's copy"
cd "$FLEET" && cksum firmware.bin ./*/firmware.bin
