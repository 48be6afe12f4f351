# Prints a summary of each phase, and a line that starts with VIOLATION for each broken rule. Times are in seconds.
#
#   $phases    {name, kind, start, end}. Enqueues may fail in an "outage" or a "fault". Attempts may be lost only in a "fault".
#   $enqueues  {key, start, end}, with the job's ID or an error code. A key is SDK-ROUTE-NUMBER.
#   $events    {attempt, key, event, time}, from testdata/ledger.mjs
#   $jobs      the cluster's own records

def deadline: 5;
def allowance: 1;

def overlaps($other): .start < $other.end and $other.start < .end;
def during(kinds): any(overlaps($phases[] | select(.kind == kinds)); .);
def by_key(key): group_by(key) | INDEX(.[0] | key);
def seconds: (.[:19] + "Z" | fromdate) + ("0" + .[19:-1] | tonumber);
def rule($text; examples): [examples] | select(length > 0)
	| "VIOLATION: \($text) (\(length) times)",
	(.[:8][] | "  \([. as $example | $phases[] | select(overlaps($example)).name] | join(",")) \(tojson)");

($events | group_by(.attempt) | map(INDEX(.event)
	| {key: .start.key, start: .start.time, end: (.close.time // infinite), done: has("done")})) as $attempts
| ($attempts | by_key(.key)) as $attempts_of
| ($jobs | by_key(.payload.key)) as $jobs_of
| [$jobs[] | .payload.key as $key | .attempts[]? | select(.outcome and .outcome != "completed" and .outcome != "revoked")
	| {key: $key, outcome, error: .error.message, start: (.dispatched_at | seconds), end: (.finished_at | seconds)}] as $unsuccessful
| ($phases[] | . as $phase | ($enqueues | map(select(overlaps($phase)))) as $sent
	| "\(.name): \(.end - .start | round)s, \($sent | length) enqueues, \($sent | map(select(.code)) | length) failed, "
	+ "slowest \($sent | map(.end - .start) | max * 1000 | round)ms, \($attempts | map(select(overlaps($phase))) | length) attempts, "
	+ "\($unsuccessful | map(select(overlaps($phase))) | length) lost"),

rule("an enqueue outlasted its deadline"; $enqueues[] | select(.end - .start > deadline + allowance)),
rule("an enqueue failed without an outage"; $enqueues[] | select(.code and (during("outage", "fault") | not))),
rule("an enqueue created several jobs"; $enqueues[] | select($jobs_of[.key] | length > 1)),
rule("an enqueue reported that nothing was recorded, but created a job";
	$enqueues[] | select(.code and .code != "outcome_unknown" and $jobs_of[.key])),
rule("an acknowledged job did not complete";
	$enqueues[] | select(.job) | select(($jobs_of[.key][0] | [(.id | tostring), .state]) != [.job, "completed"] or (any($attempts_of[.key][]?; .done) | not))),
rule("the cluster recorded a lost or failed attempt"; $unsuccessful[] | select(during("fault") | not)),
rule("a handler was interrupted or repeated";
	$attempts_of[] | sort_by(.start) | .[:-1][] | select(during("fault") | not)),
rule("two attempts of a job overlapped"; $attempts_of[] | sort_by(.start) | range(1; length) as $i | select(.[$i].start < .[$i - 1].end)[$i]),
rule("a worker ran no long attempt, so the phase proves nothing";
	$phases[] | . as $phase | ("go", "python", "node") as $sdk
	| select(any($attempts[]; (.key | startswith($sdk)) and .end - .start > 15 and overlaps($phase)) | not) | .sdk = $sdk)
