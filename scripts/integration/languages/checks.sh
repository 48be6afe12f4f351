# shellcheck shell=bash disable=SC2154 # languages.sh and servers.sh set the shared variables
#
# The checks of the examples. Each check of a push example leaves the application running.

# submit PAYLOAD [FIELDS] prints the ID of a new job. The arguments are the contents of jq objects.
submit() {
	jq -nc "{type: \"report.build\", timeout: \"30m\", payload: {$1}} + {${2-}}" |
		curl -fsS "$ORRERY_ADDR/v1/jobs" --json @- | jq -e .id
}

job_matches() { curl -fsS "$ORRERY_ADDR/v1/jobs/$1" | jq -e "$2"; }
prints() { [[ $("${@:2}" 2>&1) == *"$1"* ]]; }
is_closed() { grep -q "Closed $1.pdf" "$FLEET/logs/app"; }
status() { curl -s -m 60 -o /dev/null -w '%{http_code}' "${headers[@]}" -d "$1" "$url/jobs"; }

# submit_backlog TAG submits 40 jobs that a single wasted attempt would send to the dead-letter queue.
submit_backlog() {
	backlog=$(jq -nc "[range(40) | {type: \"report.build\", timeout: \"30m\", max_attempts: 1, tags: [\"$1\"], payload: $(report 1)}]" |
		curl -fsS "$ORRERY_ADDR/v1/jobs/batch?atomic=true" --json @- | jq -e '.items[-1].id')
}

backlog_is() { curl -fsS "$ORRERY_ADDR/v1/jobs?tag=$1&state=$2" | jq -e '.jobs | length == 40'; }

check_signatures() {
	local body='{"probe":true}' headers=()
	expect "no signature" "$(status "$body")" 401
	sign "$key" 0 "$body" && expect "probe" "$(curl -fsS "${headers[@]}" -d "$body" "$url/jobs")" '{"ready":true}'
	sign "$key" 0 "$body" && expect "changed body" "$(status "$(message 1)")" 401
	sign "$key" 600 "$body" && expect "replayed request" "$(status "$body")" 401
	sign "$other_key" 0 "$body" && expect "wrong key" "$(status "$body")" 401
}

check_outcomes() {
	local id
	expect "result" "$(outcome "$(enqueue 3)")" "completed after 1: Café.pdf"
	expect "permanent error" "$(outcome "$(enqueue 101)")" "failed after 1: pages must be from 0 to 100"
	id=$(submit 'title: "Error", pages: 1, font: "gothic"' 'max_attempts: 2')
	expect "exception" "$(outcome "$id")" "failed after 2: font gothic is not installed"
}

# plant_unusable_result NAME makes the copy of an example return a value that it cannot encode for the title "Unusable".
plant_unusable_result() {
	case $1 in
	aspnet) sed -i 's/return new { document.File }/return report.Title == "Unusable" ? typeof(int) : new { document.File }/' "$tmp/aspnet/Program.cs" ;;
	rails) sed -i 's/{file: file}/title == "Unusable" ? [].tap { |list| list << list } : &/' "$tmp/rails/app/jobs/build_report.rb" ;;
	php) sed -i "s/'file' => /&\$report->title === 'Unusable' ? NAN : /" "$tmp/php/index.php" ;;
	esac
}

check_unusable_result() {
	local id
	id=$(submit 'title: "Unusable", pages: 1')
	within 15 "the job completes once" job_matches "$id" '.state == "completed" and .result_discarded and (.attempts | length) == 1'
	within 5 "the log has the reason" prints "cannot encode the result" orrery job logs "$id"
}

# expect_snoozed PAYLOAD FIELDS requires a job to outlast its only attempt.
expect_snoozed() {
	local id
	id=$(submit "$1" "max_attempts: 1, $2")
	within 15 "the job waits for a deployment" job_matches "$id" '[.attempts[]? | select(.outcome == "snoozed")] | length >= 2'
	curl -fsS -X POST "$ORRERY_ADDR/v1/jobs/$id/cancel" >/dev/null
}

check_newer_code() {
	expect_snoozed '' 'type: "report.send"'
	if [[ $name == aspnet ]]; then expect_snoozed 'title: "New", pages: [1, 2]' 'type: "report.build"'; fi
}

# The handler writes too little to fill a buffer, so its messages arrive only if every layer streams.
check_streaming() {
	local id
	id=$(submit 'title: "Live", pages: 20, delay: 1')
	within 15 "live progress" job_matches "$id" '.state == "running" and .progress.percent > 0 and .progress.percent < 100'
	within 5 "live log" prints "Rendering page 1 of Live.pdf" orrery job logs "$id"
	curl -fsS -X POST "$ORRERY_ADDR/v1/jobs/$id/cancel" >/dev/null
}

# cancel_after_start TITLE DELAY SECONDS requires a handler that writes every DELAY seconds to stop in time.
cancel_after_start() {
	local id
	id=$(submit "title: \"$1\", pages: 100, delay: $2")
	within 15 "the handler starts" prints "Rendering" orrery job logs "$id"
	curl -fsS -X POST "$ORRERY_ADDR/v1/jobs/$id/cancel" >/dev/null
	within "$3" "the handler stops" is_closed "$1"
	echo "  a handler that writes every $2 s stopped after $waited ms"
	within 10 "the job is cancelled" job_matches "$id" '.state == "cancelled"'
}

check_cancellation() {
	cancel_after_start Busy 0.2 5
	if [[ $name == aspnet ]]; then
		cancel_after_start Silent 60 5
	else
		cancel_after_start Silent 4 12 # the first write to a closed TCP connection succeeds
	fi
}

# curl stays connected, like a proxy that does not pass on the agent's disconnect.
check_deadline() {
	local body
	body=$(message 100 | jq -c '.job.payload.delay = 0.5 | .job.deadline = (now + 2 | todate)')
	sign "$key" 0 "$body"
	expect "last message" "$(curl -fsS -m 20 "${headers[@]}" -d "$body" "$url/jobs" | jq -rs 'last.error')" "the handler reached its deadline"
	submit 'title: "Late", pages: 100, delay: 0.5' 'timeout: "2s", max_attempts: 1' >/dev/null
	within 10 "the handler stops" is_closed Late
}

# start_long_job sets id to a running job that has saved a checkpoint.
start_long_job() {
	id=$(submit 'title: "Long", pages: 100, delay: 0.1')
	within 15 "the job makes progress" job_matches "$id" '.progress.percent >= 3'
}

# expect_resumed ID ATTEMPT requires that attempt to complete the job from its checkpoint.
expect_resumed() {
	expect "interrupted job" "$(outcome "$1")" "completed after $2: Long.pdf"
	expect "first and last pages in attempt $2" "$(orrery job logs "$1" --attempt "$2" | grep -oE 'page (1|100) of')" "page 100 of"
}

check_restart() {
	local id
	start_long_job
	stop_app KILL
	within 10 "the interrupted attempt is held" prints "job release" orrery job explain "$id"
	submit_backlog restart
	within 15 "explain shows the outage" prints "returned 502" orrery job explain "$backlog"
	sleep 7
	start_app
	within 10 "the backlog completes" backlog_is restart completed
	echo "  the backlog completed $waited ms after the application returned"
	orrery job release "$id" >/dev/null
	expect_resumed "$id" 2
}

# expect_rejection STATUS requires jobs to wait while the application rejects requests with that status.
expect_rejection() {
	# The agent does not probe an idle endpoint, so one request has to detect the problem.
	first=$(submit 'title: "First", pages: 1')
	within 20 "doctor shows the response" prints "returned $1" orrery doctor
	submit_backlog "status-$1"
	within 15 "explain shows the response" prints "returned $1" orrery job explain "$backlog"
	sleep 3
	within 5 "the backlog waits" backlog_is "status-$1" pending
}

# expect_recovery STATUS restarts the application, and requires every job of expect_rejection to complete.
expect_recovery() {
	stop_app KILL
	start_app
	within 10 "the backlog completes" backlog_is "status-$1" completed
	expect "first job" "$(await "$first" | jq -r .state)" completed
}

check_bad_key() {
	stop_app KILL
	start_app "$(openssl rand -hex 16)"
	expect_rejection 401
	expect_recovery 401
}

check_csrf() {
	local controller=$tmp/rails/app/controllers/jobs_controller.rb
	stop_app KILL
	sed -i.original /skip_forgery_protection/d "$controller"
	start_app
	expect_rejection 422
	mv "$controller.original" "$controller"
	expect_recovery 422
}

check_fatal_error() {
	local id
	stop_app KILL
	sed -i.original 's/usleep(.*;/echo strlen(str_repeat("x", 1 << 30));/' "$tmp/php/index.php"
	start_app
	id=$(submit 'title: "Huge", pages: 1' 'max_attempts: 2')
	within 20 "both attempts fail" job_matches "$id" '.state == "failed" and (.error.message | test("memory"))'
	mv "$tmp/php/index.php.original" "$tmp/php/index.php"
}

# Concurrent jobs have their own services and logs, and the services are disposed before the result.
check_scopes() {
	local title
	local -A ids
	for title in A B C; do ids[$title]=$(submit "title: \"$title\", pages: 1, delay: 2"); done
	for title in A B C; do
		expect "result" "$(outcome "${ids[$title]}")" "completed after 1: $title.pdf"
		expect "log" "$(orrery job logs "${ids[$title]}" --raw | xargs)" "Rendering page 1 of $title.pdf Closed $title.pdf"
	done
}

# After a graceful shutdown, the job resumes without an operator.
check_shutdown() {
	local id
	start_long_job
	stop_app TERM
	within 10 "the interruption is reported" job_matches "$id" '.attempts[0].error.kind == "shutdown"'
	within 10 "the retry goes back unsent" job_matches "$id" '.attempts[1].outcome == "not_ready"'
	start_app
	expect_resumed "$id" 3
}

# nginx closes a connection that is idle for 60 seconds.
check_keep_alive() {
	expect "silent handler" "$(outcome "$(submit 'title: "Slow", pages: 1, delay: 65' && sleep 30)")" "completed after 1: Slow.pdf"
}

test_example() {
	local check checks="signatures outcomes unusable_result newer_code streaming cancellation deadline restart bad_key"
	case $1 in
	aspnet) checks+=" scopes shutdown keep_alive" ;;
	rails) checks+=" csrf" ;;
	php) checks+=" fatal_error" ;;
	esac
	for check in ${CHECKS:-$checks}; do
		"check_$check"
		echo "ok: $1 $check"
	done
}

# expect_discarded PROGRAM EXAMPLE TYPE EDIT requires a worker to complete a job whose result it cannot encode.
# EDIT is a sed command that plants such a result. An agent sends a worker only the types that it announces.
expect_discarded() {
	local output
	sed "$4" "examples/workers/$2" >"$tmp/$2"
	output=$(echo "{\"job\":{\"id\":1,\"type\":\"$3\",\"payload\":{\"text\":\"a\",\"name\":\"127.0.0.1\"}}}" |
		ORRERY_MESSAGE_PREFIX='' "$1" "$tmp/$2" 2>/dev/null | tail -n 1)
	[[ ${output// /} == '{"id":1,"result":NaN}' ]] || fail "$2: got $output, want a discarded result"
	echo "ok: $2 unusable_result"
}

test_worker_examples() {
	expect_discarded python3 worker.py words 's/return counts/return set(counts)/'
	expect_discarded node worker.js dns.lookup 's/a\.address/1n/'
}
