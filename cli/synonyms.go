package cli

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/spf13/cobra"
)

// synonyms has one line for each command, flag or state that other tools name differently. The
// Orrery name comes first. Where several lines apply, the earliest wins.
const synonyms = `
agent: agents worker workers
job: task tasks
dead: dlq
schedule: cron crontab cronjob cronjobs beat
server: serve start
cluster: node nodes
doctor: status health
settings: config
ls: list ps
show: get inspect describe status info
watch: show status logs
explain: why
result: output
submit: enqueue create add new push send run start
create: add new set
set: create add update edit patch
edit: update patch
apply: create add update edit
resume: unpause enable start
run: start submit trigger fire
start: run create
cancel: stop kill abort revoke
abort: stop cancel
shutdown: stop kill
pause: stop disable suspend
retry: redrive rerun replay requeue restart
rollback: undo
rm: remove del
delete: remove del clean
purge: rm delete remove clean clear
revoke: rm delete remove
remove: rm delete leave
ticks: runs
next: preview

--http-requests: --http
--http: --port --listen --host
--addr: --http --port --host --server --url --endpoint --broker
--json: -o --output --format
--namespace: -n
--selector: -l --label
--ca-file: --cacert
--tls-cert: --cert
--tls-key: --key
--key-file: --key
--slots: -c --concurrency --workers
--queues: -Q
--payload: -d --args --kwargs --data --body --input --file
--input: --payload --args --data
--max-attempts: --retries --retry --max-retries --attempts
--retry-backoff: --backoff
--delay: --countdown --in
--run-at: --eta --at
--timeout: --time-limit
--expires-in: --ttl
--idempotency-key: --id --job-id --task-id --key
--meta: --label --metadata
--explain: --dry-run
--follow: -w --watch
--limit: --count
--tail: --lines
--timezone: --tz
--every: --interval --repeat
--yes: --force

pending: waiting queued
scheduled: delayed
running: active started
completed: done success succeeded
failed: failure error
cancelled: revoked
`

// mistakeHint returns the hint for a mistake that a synonym cannot correct, or "" if it has none for the
// words that the user typed.
func mistakeHint(cmd *cobra.Command, typed string) string {
	command := func(args string) string { return suggestCommand(cmd, args) }
	purgeAdvice := "cancel the waiting jobs with " + command("job cancel --filter 'queue=NAME&state=pending,scheduled'")
	hints := map[string]string{
		"agents":                 "did you mean " + command("agent ls") + "?",
		"worker":                 "did you mean " + command("agent start") + "?",
		"dashboard":              "open a node's address in a browser, such as http://127.0.0.1:7700",
		"settings ls":            "`orrery settings` lists the settings",
		"settings get":           "`orrery settings` lists the settings",
		"queue create":           "a queue is created by its first job: " + command("job submit TYPE --queue NAME"),
		"queue purge":            purgeAdvice,
		"purge":                  purgeAdvice,
		"job purge":              purgeAdvice,
		"job ls --state dead":    "list the dead-letter queue with " + command("dead ls") + ", or use --state failed,timed_out",
		"job submit --type":      "the job type is an argument: " + command("job submit TYPE"),
		"job submit --cron":      "for a recurring job, use " + command("schedule create"),
		"schedule create --cron": "the cron expression is an argument: " + command("schedule create NAME '0 9 * * *'"),
	}
	return hints[typed]
}

// guessName returns the known name that the user probably meant by word, or "" if there is none.
// A word in synonyms is never treated as a typo, so "get" does not become "set".
func guessName(word string, known []string) string {
	if slices.Contains(known, word) {
		return word
	}

	maybeTypo := len(strings.TrimLeft(word, "-")) > 1 // a single letter is too short to compare
	for line := range strings.Lines(synonyms) {
		name, others, _ := strings.Cut(line, ":")
		if slices.Contains(strings.Fields(others), word) {
			if slices.Contains(known, name) {
				return name
			}
			maybeTypo = false
		}
	}

	if !maybeTypo {
		return ""
	}
	return textutil.ClosestMatch(word, known)
}
