#!/usr/bin/env bash
#
# Runs three secured nodes, the relay, a worker and the web service on this machine, until Ctrl-C.
#
#   DATABASE_URL=... WEBHOOK_URL=... ./run.sh NEW_DIRECTORY
#
# The directory receives the data, logs and credentials. The web service listens on PORT (default 8000),
# and the nodes on the next six ports.

set -euo pipefail
: "${DATABASE_URL:?}" "${WEBHOOK_URL:?}" "${1:?pass a new directory}" "${PORT:=8000}"
PYTHONPATH=$(cd "$(dirname "$0")" && pwd)${PYTHONPATH:+:$PYTHONPATH}
export PYTHONPATH
unset "${!ORRERY_@}"
umask 077
mkdir "$1"
cd "$1"
trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT
trap exit INT TERM

orrery-relay schema | psql --quiet --set ON_ERROR_STOP=1 "$DATABASE_URL" --file - --command '
	CREATE TABLE IF NOT EXISTS customers (id text PRIMARY KEY, last_event int NOT NULL);
	CREATE TABLE IF NOT EXISTS contacts (customer text, email text, PRIMARY KEY (customer, email))'

openssl rand -hex 24 >root.token
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30 \
	-subj /CN=orrery -addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out cert.pem 2>openssl.log
orrery cluster key --out cluster.key >/dev/null
nodes=
for n in 1 2 3; do
	orrery server --data "node$n" --http "127.0.0.1:$((PORT + n))" --token-file root.token --tls-cert cert.pem --tls-key key.pem \
		--cluster "127.0.0.1:$((PORT + n + 3))" --cluster-key-file cluster.key --bootstrap-expect 3 \
		--join "127.0.0.1:$((PORT + 4)),127.0.0.1:$((PORT + 5)),127.0.0.1:$((PORT + 6))" 2>"node$n.log" &
	echo $! >"node$n.pid"
	nodes+=${nodes:+,}https://127.0.0.1:$((PORT + n))
done
curl --fail --silent --retry 60 --retry-delay 1 --retry-all-errors --cacert cert.pem "${nodes%%,*}/readyz" >/dev/null

export ORRERY_ADDR=$nodes ORRERY_CA_FILE=$PWD/cert.pem
root() { orrery --token-file root.token "$@"; }
root namespace create crm
export ORRERY_NAMESPACE=crm
root identity grant web submitter --queue imports --type import.contacts
root identity grant relay submitter --queue webhooks --type webhook.deliver
root identity grant worker agent --queue webhooks,imports --type 'webhook.deliver,import.*'
root identity grant worker submitter --queue imports --type import.chunk
root identity grant support operator # a bulk deletion needs the whole namespace
for name in web relay worker support; do root token create $name >$name.token; done

ORRERY_TOKEN_FILE=relay.token ORRERY_RELAY_URL=$DATABASE_URL orrery-relay postgres 2>relay.log &
ORRERY_TOKEN_FILE=worker.token orrery-worker tasks:app --queues webhooks,imports --slots 4 >worker.log 2>&1 &
ORRERY_TOKEN_FILE=web.token uvicorn web:api --port "$PORT" >web.log 2>&1 &

echo "Open http://127.0.0.1:$PORT. To act as the support team, run:"
echo "export ORRERY_ADDR=$nodes ORRERY_CA_FILE=$ORRERY_CA_FILE ORRERY_NAMESPACE=crm ORRERY_TOKEN_FILE=$PWD/support.token"
wait
