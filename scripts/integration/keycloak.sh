#!/usr/bin/env bash
#
# Tests single sign-on against a real Keycloak, as a browser and with `orrery login --sso`.
# Needs Java 25 or later, Maven, curl and jq. Keycloak comes from Maven Central, and listens on loopback.

set -Eeuo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

version=26.7.3
keycloak=http://127.0.0.1:27780
node=http://127.0.0.1:27781
work=$(mktemp -d)
pids=()

fail() {
	echo "FAILED: $1" >&2
	exit 1
}

clean_up() {
	local status=$? pid
	((status == 0)) || tail -n 10 "$work"/*.log >&2
	for pid in "${pids[@]}"; do kill -KILL -- "-$pid" && wait "$pid"; done 2>/dev/null || true
	rm -rf "$work"
}

curl() { command curl --silent --show-error --noproxy '*' --max-time 60 "$@"; }

# launch NAME COMMAND... runs a command in its own process group.
launch() {
	set -m
	"${@:2}" </dev/null >"$1.log" 2>&1 &
	pids+=($!)
	set +m
}

# await COMMAND... waits until the command succeeds, while the process that was launched last is running.
await() {
	local deadline=$((SECONDS + 600))
	until "$@" >/dev/null 2>&1; do
		if ((SECONDS > deadline)) || ! kill -0 "${pids[-1]}"; then fail "never succeeded: $*"; fi
		sleep 0.5
	done
}

# admin PATH JSON posts to Keycloak's admin API.
admin() {
	local token
	token=$(curl --fail "$keycloak/realms/master/protocol/openid-connect/token" \
		--data 'grant_type=password&client_id=admin-cli&username=admin&password=admin' | jq -r .access_token)
	curl --fail-with-body "$keycloak/admin/realms$1" --oauth2-bearer "$token" --json "$2"
}

# The realm has a groups scope, so its metadata lists that scope for every client.
create_realm() {
	local mapper='{"name": "groups", "protocol": "openid-connect", "protocolMapper": "oidc-group-membership-mapper",
		"config": {"claim.name": "groups", "full.path": "true", "id.token.claim": "true"}}'
	local client='"secret": "secret", "redirectUris": ["'$node'/sso/callback"], "attributes": {"pkce.code.challenge.method": "S256"}'
	admin '' '{"realm": "test", "enabled": true, "groups": [{"name": "platform"}], "users": [{
		"username": "ann", "firstName": "Ann", "lastName": "Example", "email": "ann@example.com", "emailVerified": true,
		"enabled": true, "groups": ["platform"], "credentials": [{"type": "password", "value": "password"}]}]}'
	admin /test/client-scopes '{"name": "groups", "protocol": "openid-connect", "protocolMappers": ['"$mapper"']}'

	# This client always gets the groups, but may not request the scope.
	admin /test/clients '{"clientId": "own-mapper", '"$client"', "protocolMappers": ['"$mapper"']}'
	# This one gets the groups only if it requests the scope, as with Dex and Okta.
	admin /test/clients '{"clientId": "optional-scope", '"$client"', "defaultClientScopes": ["basic", "email", "profile"], "optionalClientScopes": ["groups"]}'
	# This one rejects the second request too.
	admin /test/clients '{"clientId": "no-email", '"$client"', "defaultClientScopes": ["basic"], "optionalClientScopes": ["profile"]}'
}

# start_node CLIENT starts a new node, and stops the previous one.
start_node() {
	if ((${#pids[@]} > 1)); then kill "${pids[1]}" && wait "${pids[1]}"; fi
	pids=("${pids[0]}")
	launch node ./orrery server --data "data-$1" --http "${node#*//}" --token-file token --oidc-issuer "$keycloak/realms/test" \
		--oidc-client-id "$1" --oidc-client-secret-file secret --oidc-redirect-url "$node/sso/callback"
	await ./orrery identity grant group:/platform viewer --addr "$node" --token-file token
}

browse() { curl --location --max-redirs 10 --cookie cookies --cookie-jar cookies "$@"; }

# sign_in URL opens the URL in a new browser, and submits Keycloak's form.
sign_in() {
	local page action
	rm -f cookies
	page=$(browse "$1")
	action=$(grep -oP 'action="\K[^"]*login-actions/authenticate[^"]*' <<<"$page") || fail "got no sign-in form: ${page:0:1000}"
	browse --fail-with-body "${action//&amp;/\&}" --data 'username=ann&password=password' >page.log
}

check_browser() {
	sign_in "$node/sso/start"
	browse --fail "$node/v1/jobs" >/dev/null
}

check_cli() {
	rm -f login.log
	launch login ./orrery login --sso --addr "$node"
	await grep "$keycloak" login.log
	sign_in "$(grep -o "$keycloak.*" login.log)"
	wait "${pids[-1]}"
	unset 'pids[-1]'
	./orrery job ls >/dev/null
	./orrery logout >/dev/null
}

trap clean_up EXIT
trap 'exit 130' INT TERM
trap '((BASH_SUBSHELL)) || echo "FAILED: line $LINENO" >&2' ERR

if [[ -n ${ORRERY_BINARY-} ]]; then cp "$ORRERY_BINARY" "$work/orrery"; else CGO_ENABLED=0 go build -o "$work/orrery" .; fi
cd "$work"
mvn --batch-mode --quiet org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy \
	"-Dartifact=org.keycloak:keycloak-quarkus-dist:$version:tar.gz" -DoutputDirectory=.
tar -xzf keycloak-*.tar.gz

unset "${!ORRERY_@}"
export HOME=$work XDG_CONFIG_HOME=$work/config
umask 077
echo "admin: $(head -c 24 /dev/urandom | base64)" >token
echo secret >secret
launch keycloak env KC_BOOTSTRAP_ADMIN_USERNAME=admin KC_BOOTSTRAP_ADMIN_PASSWORD=admin JAVA_OPTS_APPEND=-XX:TieredStopAtLevel=1 \
	"keycloak-$version/bin/kc.sh" start-dev --http-host 127.0.0.1 --http-port "${keycloak##*:}"
await curl --fail "$keycloak/realms/master"
create_realm

for client in optional-scope own-mapper; do
	start_node "$client"
	check_browser
	check_cli
	echo "ok: $client"
done
grep -q 'Invalid scopes: openid email profile groups' keycloak.log || fail "Keycloak never rejected the groups scope"

start_node no-email
[[ $(browse "$node/sso/start") == *invalid_scope* ]] || fail "the error page does not name the rejection"
echo "ok: no-email"
