#!/usr/bin/env bash
#
# Imports the crontabs of ten Debian packages into a real node. Then runs every entry under both Debian's
# cron and Orrery, and compares the command, input, user, groups, directory and environment. A recorder
# replaces the shell, so the packages' commands never run.
#
# Needs root on Debian, curl and jq. All changes to the system stay in a private mount namespace.

set -euo pipefail
script=$(realpath "${BASH_SOURCE[0]}")
packages=(anacron awstats certbot cron-daemon-common e2fsprogs logcheck munin-node php-common sysstat tiger)

fail() {
	echo "crontab.sh: $1" >&2
	exit 1
}

# The script runs itself again as process 1 of new namespaces. Its children are killed when it exits.
if [[ ${1-} != --isolated || $$ != 1 ]]; then
	((EUID == 0)) || fail "run this script as root"
	work=$(mktemp -d)
	trap 'rm -rf "$work"' EXIT
	chmod 755 "$work"
	if [[ -n ${ORRERY_BINARY-} ]]; then
		cp "$ORRERY_BINARY" "$work/orrery"
	else
		CGO_ENABLED=0 go -C "${script%/*}/../.." build -o "$work/orrery" .
	fi
	cd "$work"
	timeout 300 apt-get -qq download cron "${packages[@]}" || fail "cannot download the packages; run apt-get update"
	for package in "${packages[@]}"; do
		files=$(dpkg-deb -X "$package"_*.deb packages)
		grep -qE '^\./etc/(crontab|cron\.d/[^.]+)$' <<<"$files" || fail "$package no longer has a crontab; choose another package"
	done
	dpkg-deb -x cron_*.deb packages
	timeout --foreground -s KILL 400 unshare --mount --pid --mount-proc --kill-child env -i PATH="$work:$PATH" bash "$script" --isolated
	exit
fi

# await COMMAND... waits for the command to succeed.
await() {
	local deadline=$((SECONDS + 120))
	until "$@"; do
		((SECONDS < deadline)) || fail "timed out waiting for: $*"$'\n'"$(tail ./*.log)"
		sleep 0.5
	done
}

# load ARGS... imports crontabs into the node, and saves the schedules in schedules.json.
load() {
	orrery import crontab --dialect debian --timezone UTC --json "$@" >schedules.json
	while read -r resource; do
		jq 'del(.kind, .name)' <<<"$resource" | curl -fsS -o /dev/null -X PUT --json @- "$ORRERY_ADDR/v1/schedules/$(jq -r .name <<<"$resource")"
	done <schedules.json
}

mkdir overlay
mount -t tmpfs tmpfs overlay
mkdir overlay/{upper,work}
mount -t overlay overlay -o "lowerdir=/etc,upperdir=$PWD/overlay/upper,workdir=$PWD/overlay/work" /etc
mkdir -p /etc/cron.d
for dir in /run /var/spool /etc/cron.d; do mount -t tmpfs -o mode=755 tmpfs $dir; done
mkdir -p /var/spool/cron/crontabs /run/home
rm -f /etc/crontab
printf '%s required pam_permit.so\n' auth account session >/etc/pam.d/cron
sed -i -E '/^(logcheck|www-data):/d' /etc/passwd
printf '%s\n' logcheck:x:60901:60901::/run/home:/bin/false www-data:x:33:33::/run/home:/bin/false >>/etc/passwd
echo extra:x:60902:logcheck >>/etc/group

orrery dev --http 127.0.0.1:0 --data data >node.log 2>&1 &
await grep -q 'Orrery is ready' node.log
await grep -q 'http://127' node.log
ORRERY_ADDR=$(grep -oE 'http://127.0.0.1:[0-9]+' node.log | sed -n 1p)
export ORRERY_ADDR

# Import the unmodified files for a host that has no agent. The packages use only syntax that Orrery
# shares with cron, so each schedule must have the same ticks as its original time fields.
crontabs=(packages/etc/crontab packages/etc/cron.d/*)
times='^([0-9*]\S*(\s+\S+){4}|@(hourly|daily|weekly|monthly|yearly))'
load --host absent packages/etc/crontab packages/etc/cron.d
from=$(date -u -d tomorrow +%FT%TZ)
grep -hoE "$times" "${crontabs[@]}" | while read -r fields; do
	jq -n --arg e "$fields" --arg from "$from" '{expressions: $e, $from, n: 200, template: {type: "echo"}}' |
		curl -fsS --json @- "$ORRERY_ADDR/v1/schedules/preview"
done | jq -er '.next[].planned_at' >ticks.want
jq -r .name schedules.json | while read -r name; do
	curl -fsS "$ORRERY_ADDR/v1/schedules/$name/next?n=200&from=$from"
done | jq -er '.next[].planned_at' >ticks.got
diff ticks.want ticks.got
echo "$(wc -l <schedules.json) schedules from ${#packages[@]} packages have the expected ticks"

# The recorder omits the variables that only Orrery sets.
cat >/run/record <<'EOF'
#!/bin/sh
record=$(printf '[%s]\n' "$@"; id; pwd; env | grep -vE '^(ORRERY_.*|TRACEPARENT|USER)=' | sort; od -c)
printf '%s\n' "$record" >"/run/records/.$$"
mv "/run/records/.$$" "/run/records/$(printf %s "$record" | sha256sum | cut -c1-16)"
EOF
chmod 755 /run/record
cat >edge-cases <<'EOF'
@daily root a\\b \\\% \x \\%in\\%x\\y%z\
@daily root echo "50%" '%'%
@daily root empty%
@daily root backslash%\
@daily root backslashes%a%\\
A = $b ~ c # d
B=" x "
C="'q'"
D=""
E=010
LOGNAME=ignored
@daily logcheck variables # comment
HOME=/run
A=changed
@daily www-data home
EOF
mkdir cron.d
for file in "${crontabs[@]}" edge-cases; do
	name=${file##*/}
	{ echo SHELL=/run/record && sed -E "/^\W*SHELL\W*=|^@reboot/d; s/$times\s+(\S+)\s+/* * * * * \4 /" "$file"; } >"cron.d/$name"
	sed -E "s/$times/@reboot/" "cron.d/$name" | install -m 644 /dev/stdin "/etc/cron.d/$name"
done
count=$(cat cron.d/* | grep -cE "$times")
all_recorded() { (($(find /run/records -type f ! -name '.*' | wc -l) >= count)); }

mkdir -m 777 /run/records
packages/usr/sbin/cron -f >cron.log 2>&1 &
await all_recorded
mv /run/records by-cron

mkdir -m 777 /run/records
orrery agent start --exec --slots 64 --label host=here >agent.log 2>&1 &
load --host here cron.d 2>import.log || fail "$(cat import.log)"
await all_recorded
diff -rN -x '.*' by-cron /run/records
echo "$count entries ran identically under cron and Orrery"
