#!/usr/bin/env bash
# Deploys a good release to ten servers, and then a bad release that is rolled back.
# shellcheck source=examples/fleet.sh
source "$(dirname "${BASH_SOURCE[0]}")/../fleet.sh"

echo "== Starting ten servers that run version 1.0"
for id in web-0{1..9} web-10; do
	start_agent "$id" --group web
	(cd "$FLEET/$id" && echo true >app-1.0 && echo 1.0 | tee installed >running)
done
orrery workflow apply -f deploy.yaml

# deploy VERSION SCRIPT builds a release, uploads it and rolls it out.
deploy() {
	echo "$2" >"$FLEET/app"
	digest=$(orrery artifact upload "$FLEET/app")
	run=$(orrery workflow run deploy --quiet --set "version=$1" --set "release=$digest")
	orrery rollout watch "$run"
}

echo "== Deploying version 2.0"
deploy 2.0 'true'

echo "== Deploying version 3.0, which cannot read the old configuration that web-05 still has"
touch "$FLEET/web-05/old.conf"
deploy 3.0 'if [ -e ~/old.conf ]; then echo "cannot read old.conf" >&2; exit 1; fi' || [[ $? == 3 ]] # 3: the rollout failed

echo "== Running versions"
cd "$FLEET" && grep . web-*/running
