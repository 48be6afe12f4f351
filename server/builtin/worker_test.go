//go:build unix

package builtin

import (
	"encoding/base64"
	"fmt"
	"log/slog"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

func setupWorker(t *testing.T, argv ...string) *fakeNode {
	t.Helper()
	return startAgentWithHandlers(t, func(a *agent.Agent) {
		w, err := RegisterWorker(a, WorkerConfig{Argv: argv, MaxCalls: 1, Grace: 300 * time.Millisecond, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(w.Close)
	})
}

func TestInvalidWorkerProgram(t *testing.T) {
	t.Parallel()
	a, err := agent.New(agent.Config{Addrs: []string{"http://127.0.0.1:1"}, ID: "none", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	Register(a)
	for program, want := range map[string]string{
		`echo '{"types":["a"]}'`: prefixVariable, "no-such-program": "not found", `send '{"types":[]}'`: "at least one job type",
		`send '{"types":["a_b","a b"]}'`: `announced the job type`, `send '{"types":["echo"]}'`: "already has a handler",
	} {
		if _, err := RegisterWorker(a, WorkerConfig{Argv: []string{"sh", "-c", shellSend + program}, Log: slog.New(slog.DiscardHandler)}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v", program, err)
		}
	}
}

func TestExampleWorkers(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ program, file, typ, payload, want, bad string }{
		{"python3", "worker.py", "words", `{"text":"to be or not to be"}`, `{"to":2,"be":2,"or":1,"not":1}`, `{}`},
		{"node", "worker.js", "dns.lookup", `{"name":"127.0.0.1"}`, `["127.0.0.1"]`, `{"name":7}`},
	} {
		t.Run(tt.file, func(t *testing.T) {
			if _, err := exec.LookPath(tt.program); err != nil {
				t.Skipf("%s is not installed", tt.program)
			}
			n := setupWorker(t, tt.program, filepath.Join("..", "..", "examples", "workers", tt.file))
			if o := n.runJob(tt.typ, tt.payload); o.Error != nil || strings.ReplaceAll(string(o.Result.Result), " ", "") != tt.want {
				t.Errorf("got %s %+v", o.Result.Result, o.Error)
			}
			if o := n.runJob(tt.typ, tt.bad); o.Error == nil {
				t.Errorf("got result %s, want a failure", o.Result.Result)
			}
		})
	}
}

const shellSend = `P=$ORRERY_MESSAGE_PREFIX; send() { printf '%s%s\n' "$P" "$1"; }; ok() { send "{\"result\":$1,$id}"; }; `

// setupShellWorker starts a worker that runs the script in each payload. Every process first runs the
// file $init, if a job has created it.
func setupShellWorker(t *testing.T) *fakeNode {
	t.Helper()
	return setupWorker(t, "sh", "-c", shellSend+`init=$0; type=sh; [ -e "$init" ] && . "$init"
		echo starting >&2; send '{"types":["'$type'"]}'
		while read -r line; do
			id=${line#'{"job":{'}; id=${id%%,*}
			case $line in '{"job"'*) line=${line#*'"payload":"'}; eval "$(echo "${line%%\"*}" | base64 -d)"; esac
		done`, filepath.Join(t.TempDir(), "init"))
}

func shellPayload(script string) string {
	return strconv.Quote(base64.StdEncoding.EncodeToString([]byte(script)))
}

func (n *fakeNode) runShell(script string) jobOutcome {
	n.t.Helper()
	return n.runJob("sh", shellPayload(script))
}

// logAt returns the text of the log lines with the given level.
func (o jobOutcome) logAt(level string) (text string) {
	for _, l := range o.logLines {
		if l.Level == level {
			text += l.Text + ";"
		}
	}
	return text
}

func TestWorkerOutput(t *testing.T) {
	t.Parallel()
	n := setupShellWorker(t)
	pid := decodeResult[int](t, n.runShell("ok $$"))
	for _, tt := range []struct{ script, level, want string }{
		{`echo '{"error":"x"}'; echo '{"result":2}'; ok 1`, "stdout", `{"error":"x"};{"result":2};`},
		{`printf 'a\377@'; ok 1`, "stdout", "a\uFFFD@;"},
		{`printf %s "$(env | grep ^ORRERY_MESS)"; ok 1`, "stdout", prefixVariable + "=;"},
		{`env | grep ^ORRERY_MESS; ok 1`, "stdout", prefixVariable + "=;"},
		{`printf "a${P}b@" >&2; ok 1`, "stderr", "ab@;"},
		{`send '{"log":"a'$P'b","level":"warn","result":1,'$id'}'`, "warn", "ab;"},
		{`printf '%s\357\273\277{"result":1,"error":null,'$id'}\r\n' $P`, "stdout", ""},
		{`head -c 5000000 /dev/zero; ok 1`, "stderr", ""},
	} {
		if o := n.runShell(tt.script); string(o.Result.Result) != "1" || o.logAt(tt.level) != tt.want {
			t.Errorf("%s: got %s %+v with the log %q", tt.script, o.Result.Result, o.Error, o.logAt(tt.level))
		}
	}
	for i := range 30 {
		// All jobs have the same fence, so only the ID identifies the previous job's second result.
		o := n.runShell(fmt.Sprintf(`send '{"id":%d,"result":0}'; echo %d >&2; ok $$`, n.lastJobID, i))
		if decodeResult[int](t, o) != pid || o.logAt("stderr") != fmt.Sprint(i, ";") {
			t.Fatalf("job %d: got %s with the log %+v, want %d", i, o.Result.Result, o.logLines, pid)
		}
	}
}

func TestWorkerCheckpoint(t *testing.T) {
	t.Parallel()
	n := setupShellWorker(t)
	if o := n.runShell(`send '{"checkpoint":[7],'$id'}'; exit 3`); o.checkpoint != "[7]" {
		t.Errorf("got the checkpoint %q, want [7]", o.checkpoint)
	}
}

func TestWorkerErrors(t *testing.T) {
	t.Parallel()
	n := setupShellWorker(t)
	for script, want := range map[string]string{
		`printf text; send ''`:                       "invalid JSON",
		`send '{"result":1}'`:                        `no "id"`,
		`send '{"part":1}'; ok 1`:                    `no "id"`,
		`send '[]'`:                                  "not a JSON object",
		`send '{"error":null}'`:                      `no "result" or "error"`,
		`send '{"error":{}}'`:                        `"error" must be a string`,
		`send '{"Result":1}'`:                        `unknown field "Result"`,
		`send '{"types":["sh"]}'`:                    `"types" again`,
		`ok '1,"fence":"5"'`:                         `"fence" must be an integer`,
		`send '{"snooze":60}'`:                       `no "id"`,
		`send '{"snooze":"soon",'$id'}'`:             `"snooze" must be a number of seconds`,
		`ok '1,"fence":6'`:                           "differs from the job's",
		`printf $P; head -c 5000000 /dev/zero; echo`: "too large",
		`exec sleep 1000 >&-`:                        "the worker exited",
		`sleep 1000 & exit 0`:                        "the worker exited",
	} {
		assertFailure(t, n.runShell(script), "worker", want)
	}
	assertDiscarded(t, n.runShell(`ok NaN`), "NaN")
	assertDiscarded(t, n.runShell(`ok "$(printf '"\377"')"`), "UTF-8")
	assertDiscarded(t, n.runShell(`ok "$(printf '"%05000000d"' 0)"`), "the limit is 1048576")
	assertFailure(t, n.runShell(`send "$(printf '{"part":"%01100000d",'$id'}' 0)"; ok 1`), "result_too_large", "")
	for _, delay := range []string{`"1500ms"`, "1.5"} {
		if e := n.runShell(`ok 'null,"error":"busy","retry_after":` + delay + `'`).Error; e == nil || e.RetryAfterMillis != 1500 {
			t.Errorf("%s: got %+v", delay, e)
		}
	}
	if e := n.runShell(`echo secret >&2; send '{"error":"full","kind":"disk","permanent":true,'$id'}'`).Error; e.Kind != "disk" || !e.Permanent {
		t.Errorf("got %+v", e)
	}
	if e := n.runShell(`echo crash >&2; exit 3`).Error; e.Message != "crash\nthe worker exited: exit status 3" {
		t.Errorf("got %+v, want only this job's stderr", e)
	}
}

func TestWorkerSnoozesJob(t *testing.T) {
	t.Parallel()
	n := setupShellWorker(t)
	for fields, want := range map[string]string{
		`"snooze":"1m"`:               "snoozed: snoozed for 1m0s",
		`"snooze":60`:                 "snoozed: snoozed for 1m0s",
		`"snooze":"60","result":null`: "snoozed: snoozed for 1m0s",
		`"snooze":60,"error":"over quota","kind":"mail"`: "mail: over quota",
	} {
		o := n.runShell(`send '{` + fields + `,'$id'}'`)
		if o.Outcome != "snoozed" || o.SnoozeMillis != 60_000 {
			t.Fatalf("%s: got %s for %d ms, want snoozed for a minute", fields, o.Outcome, o.SnoozeMillis)
		}
		if got := o.Error.Kind + ": " + o.Error.Message; got != want {
			t.Errorf("%s: got the reason %q, want %q", fields, got, want)
		}
	}
}

func TestZeroSnoozeDoesNotRepeatFinishedWork(t *testing.T) {
	t.Parallel()
	n := setupShellWorker(t)
	for fields, want := range map[string]string{`"result":1,`: "completed", `"error":"jammed",`: "failed", ``: "snoozed"} {
		if o := n.runShell(`send '{` + fields + `"snooze":0,'$id'}'`); string(o.Outcome) != want {
			t.Errorf("%s: got %s, want %s", fields, o.Outcome, want)
		}
	}
}

func TestWorkerSnoozesJobUntilHTTPDate(t *testing.T) {
	t.Parallel()
	date := time.Now().Add(time.Hour).UTC().Format(http.TimeFormat)
	o := setupShellWorker(t).runShell(`send '{"snooze":"` + date + `",'$id'}'`)
	if delay := time.Duration(o.SnoozeMillis) * time.Millisecond; o.Outcome != "snoozed" || delay < 50*time.Minute || delay > time.Hour {
		t.Errorf("got %s for %v, want snoozed for about an hour", o.Outcome, delay)
	}
}

func TestWorkerIgnoresSecondReply(t *testing.T) {
	t.Parallel()
	n := setupShellWorker(t)
	call := func(id uint64, script string) {
		n.toAgent <- wire.Message{Call: &wire.Call{CallID: id, Type: "sh", Payload: []byte(shellPayload(script))}}
	}
	call(1, "first=$id; ok 1")
	n.waitForOutcome(func(m wire.Message) {
		if m.Reply == nil {
			return
		}
		if string(m.Reply.Result) != fmt.Sprint(m.Reply.CallID) {
			t.Errorf("call %d: got %s %+v", m.Reply.CallID, m.Reply.Result, m.Reply.Error)
		}
		if m.Reply.CallID == 1 {
			call(2, "(id=$first; ok 1); ok 2")
		} else {
			n.dispatchJob("sh", shellPayload("ok 3")) // ends the wait
		}
	})
}

func TestWorkerMasksEarlierSecrets(t *testing.T) {
	t.Parallel()
	n := setupShellWorker(t)
	n.dispatchJob("sh", shellPayload("ok 1"), func(d *wire.Dispatch) { d.Secrets = map[string]string{"A": "hunter2", "B": "hunter2-long"} })
	n.waitForOutcome(nil)
	n.runShell("ok 1")
	o := n.runShell(`echo hunter2-long; send '{"log":"hunter2","level":"warn"}'; echo hunter2 >&2; exit 1`)
	assertFailure(t, o, "worker", "***")
	if got := o.logAt("stdout") + o.logAt("stderr") + o.logAt("warn"); got != "***;***;***;" {
		t.Errorf("got the log %q", got)
	}
}

func TestWorkerMasksEncodedAndReplacedSecrets(t *testing.T) {
	t.Parallel()
	n := setupShellWorker(t)
	for _, value := range []string{"open sesame!", "replacement"} {
		n.dispatchJob("sh", shellPayload("ok 1"), func(d *wire.Dispatch) { d.Secrets = map[string]string{"A": value} })
		n.waitForOutcome(nil)
	}
	o := n.runShell(`echo 'open sesame!'; echo open%20sesame%21; echo cmVwbGFjZW1lbnQ=; echo done; ok 1`)
	if got := o.logAt("stdout"); strings.Count(got, "***") != 3 || !strings.HasSuffix(got, "done;") {
		t.Errorf("got the log %q", got)
	}
}

func TestWorkerRecycles(t *testing.T) {
	t.Parallel()
	n := setupShellWorker(t)
	for _, script := range []string{"ok null; exit", `printf $P'{"result":1,'$id'}'; exit`, "ok 1; sleep 0.2; exit 12", "ok 1; sleep 0.2; exit"} {
		decodeResult[int](t, n.runShell(script))
	}
	decodeResult[int](t, n.runShell("ok 1"+strings.Repeat(" ", 50_000))) // exceeds the pipe's capacity
}

func TestBrokenWorkerSnoozesJobs(t *testing.T) {
	t.Parallel()
	for name, init := range map[string]string{"crash": "exit 1", "other types": "type=other", "no read": "alias read=false"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := setupShellWorker(t)
			n.runShell(`echo ` + init + ` >"$init"; ok 1; exit`)
			if o := n.runShell("ok 1"); o.Outcome != "not_ready" || o.Error.Kind != wire.KindNotReady {
				t.Errorf("got %s %+v", o.Outcome, o.Error)
			}
		})
	}
}

func TestWorkerCallAndCancellation(t *testing.T) {
	t.Parallel()
	n := setupShellWorker(t)
	for _, script := range []string{`sleep 1000`, `read cancel; send '{"part":1,'$id'}'; ok 1`} {
		id := n.dispatchJob("sh", shellPayload(`send '{"progress":50,'$id'}'; `+script))
		o := n.waitForOutcome(func(m wire.Message) {
			if m.Progress != nil {
				n.toAgent <- wire.Message{Call: &wire.Call{CallID: uint64(id), Type: "sh", Payload: []byte(shellPayload("ok 7"))}}
			}
			if m.Reply != nil && string(m.Reply.Result) == "7" {
				n.sendCancel(id)
			}
		})
		if o.Outcome != "cancelled" {
			t.Errorf("%s: got %s %+v", script, o.Outcome, o.Error)
		}
		decodeResult[int](t, n.runShell("ok 1"))
	}
}

func TestMessagesSpanWrites(t *testing.T) {
	const input = "a@@P:{1}\n" + prefixVariable + "=@P:\n@P@P:\nb"
	for size := range len(input) {
		var got string
		m := &messageScanner{onMessage: func(b []byte) { got += "<" + string(b) + ">" }, onOutput: func(b []byte) { got += string(b) }}
		s := &splitter{separator: []byte("@P:"), onSeparator: m.start, onText: m.scan}
		for chunk := range slices.Chunk([]byte(input), size+1) {
			s.split(chunk)
		}
		if got != "a@<{1}>"+prefixVariable+"=\n@P<>b" {
			t.Errorf("writes of %d bytes: got %q", size+1, got)
		}
	}
}

func TestWorkerLanguages(t *testing.T) {
	for program, file := range map[string]string{"php": "worker.php", "ruby": "worker.rb"} {
		t.Run(program, func(t *testing.T) {
			if _, err := exec.LookPath(program); err != nil || !testenv.IsLongRun() {
				t.Skipf("requires ORRERY_TEST_LONG=1 and %s", program)
			}
			n := setupWorker(t, program, filepath.Join("testdata", file))
			assertFailure(t, n.runJob("crash", "1"), "worker", "out of luck")
			assertFailure(t, n.runJob("garbage", "1"), "worker", "invalid JSON")
			pids := map[int]bool{}
			for i := range 30 {
				o := n.runJob("print", strconv.Itoa(i))
				pids[decodeResult[int](t, o)] = true
				if want := fmt.Sprintf("job %d;", i); o.logAt("stderr") != want || !strings.HasSuffix(o.logAt("stdout"), want) {
					t.Errorf("job %d has the log %+v", i, o.logLines)
				}
			}
			if len(pids) != 10 {
				t.Errorf("got %d processes, want 10", len(pids))
			}
		})
	}
}
