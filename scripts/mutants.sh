#!/usr/bin/env bash
#
# Checks that the tests detect bugs. Builds variants of the program that each lack one
# safeguard, and runs the chaos scenario or package test that must fail. Exits with 1 if
# a mutant survives. server/internal/mutants/list.go defines the mutants.
#
#   scripts/mutants.sh            run all mutants
#   scripts/mutants.sh fence ack  run only these
#
# ORRERY_MUTANT_TRIES (default 3) is the number of seeds tried per mutant. Some mutants
# are detected only when a fault occurs at the right time.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

GOFLAGS="$(go env GOFLAGS) -trimpath"
export CGO_ENABLED=0 GOFLAGS
wanted=("$@")
root=0
[[ $(id -u) == 0 ]] && root=1
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
go build -o "$tmp/mutants" ./server/internal/mutants
survived=0
table=

# fail_control stops the script, because a check that fails without a mutant proves nothing.
fail_control() {
	tail -20 "$tmp/out"
	echo "RED: the check fails although no mutant is active"
	exit 1
}

# with_python_agent COMMAND... passes the Python agent of server/replaytest to a go test command. The
# agent uses a copy of the SDK, which includes the changed files if a mutant is active.
with_python_agent() {
	local file changed
	mkdir -p "$tmp/sdk/python"
	cp -r sdk/python/orrery "$tmp/sdk/python"
	for file in $(git ls-files sdk/python/orrery); do
		changed=$tmp/sources/${file//\//_}
		if [[ -n ${CHAOS_MUTANT-} && -f $changed ]]; then cp "$changed" "$tmp/$file"; fi
	done
	PYTHONPATH=$tmp/sdk/python "$@" -args "$(scripts/python-env.sh)/bin/python" "$PWD/sdk/python/tests/replay_agent.py"
}

while IFS='|' read -r name what expect faults duration pkg test needs scenarios; do
	[[ -n $name ]] || continue
	if ((${#wanted[@]})) && [[ " ${wanted[*]} " != *" $name "* ]]; then
		continue
	fi
	if [[ -n $needs && $root == 0 ]]; then
		table+="$name|$what|SKIPPED: needs root $needs"$'\n'
		continue
	fi
	rm -rf "$tmp/sources" && mkdir "$tmp/sources"
	overlay=$("$tmp/mutants" make "$name" "$tmp/sources")
	verdict=
	if [[ -n $test ]]; then
		echo "=== mutant $name ($what), $test in $pkg"
		check=(go test -vet=off -failfast -timeout 5m -overlay "$overlay" -run "^$test" "$pkg")
		[[ $test != TestAgentProcess ]] || check=(with_python_agent "${check[@]}" -count 1)
		"${check[@]}" </dev/null >"$tmp/out" 2>&1 || fail_control
		if CHAOS_MUTANT=$name "${check[@]}" -count 1 </dev/null >"$tmp/out" 2>&1; then
			echo "    not detected"
		elif ! grep -q -- '--- FAIL' "$tmp/out"; then
			echo "    the test itself failed:" && tail -20 "$tmp/out"
			verdict="THE RUN FAILED"
		else
			verdict="caught by $(sed -n 's/^ *--- FAIL: \([^ ]*\).*/\1/p' "$tmp/out" | tail -1)"
		fi
	fi
	if [[ -n $faults && -z ${chaos_control_passed-} ]]; then
		echo "=== no mutant"
		scripts/chaos.sh --duration 20s --keep "$tmp/keep" --overlay "$overlay" </dev/null >"$tmp/out" 2>&1 || fail_control
		chaos_control_passed=1
	fi
	run=(--quick --faults "$faults" --duration "$duration")
	[[ -z $scenarios ]] || run=(--sdks-full --scenarios "$scenarios")
	[[ -n $test ]] || for seed in $(seq 1 "${ORRERY_MUTANT_TRIES:-3}"); do
		echo "=== mutant $name ($what), seed $seed"
		if CHAOS_MUTANT=$name timeout 9m scripts/chaos.sh "${run[@]}" --seed "$seed" --keep "$tmp/keep" \
			--overlay "$overlay" </dev/null >"$tmp/out" 2>&1; then
			echo "    not detected"
			continue
		fi
		if ! grep -q 'RED: seed' "$tmp/out"; then
			echo "    the run itself failed:" && tail -20 "$tmp/out"
			verdict="THE RUN FAILED"
			break
		fi
		caught=$(sed -n 's/.*RED: seed [0-9]*, invariants\(.*\); history.*/\1/p' "$tmp/out" | head -1)
		for number in $expect; do
			if [[ $caught == *" $number("* ]]; then
				verdict="caught by invariant$caught, seed $seed"
			fi
		done
		[[ -n $verdict ]] || echo "    failed for another reason:"
		grep -m 3 'violated [0-9]' "$tmp/out" | cut -c1-250 | sed 's/^ */    /'
		[[ -z $verdict ]] || break
	done
	[[ -n $verdict && $verdict != THE* ]] || {
		survived=1
		verdict=${verdict:-SURVIVED}
	}
	table+="$name|$what|$verdict"$'\n'
done <<<"$("$tmp/mutants" list)"

echo
printf '%s' "$table" | while IFS='|' read -r name what verdict; do printf '%-8s %-70s %s\n' "$name" "$what" "$verdict"; done
if ((survived)); then
	echo "RED: a mutant survived"
	exit 1
fi
