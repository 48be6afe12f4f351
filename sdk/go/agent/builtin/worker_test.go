//go:build unix

package builtin

import (
	"bufio"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// runHelperWorker implements a worker program for tests. Each job's payload is a list of lines,
// which the worker prints. Two lines are special: "exit" makes the worker exit with an error, and
// "pid" makes it return its process ID as the result.
func runHelperWorker() {
	fmt.Println(`{"types":["play"]}`)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var in struct {
			Job *struct {
				Payload []string `json:"payload"`
			} `json:"job"`
		}
		_ = json.Unmarshal(lines.Bytes(), &in)
		if in.Job == nil {
			continue // ignore cancellations
		}
		for _, line := range in.Job.Payload {
			switch line {
			case "exit":
				fmt.Fprintln(os.Stderr, "out of luck")
				os.Exit(3)
			case "long":
				fmt.Fprint(os.Stderr, strings.Repeat("x", 40<<10))
			case "pid":
				fmt.Printf("{\"result\":%d}\n", os.Getpid())
			default:
				fmt.Println(line)
			}
		}
	}
}

func setupWorker(t *testing.T, argv ...string) *fakeNode {
	t.Helper()
	return startAgentWithHandlers(t, func(a *agent.Agent) {
		w, err := RegisterWorker(a, WorkerConfig{Argv: argv, Processes: 1, Grace: 300 * time.Millisecond, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(w.Close)
	})
}

func workerOutputPayload(lines ...string) string {
	b, _ := json.Marshal(lines)
	return string(b)
}

func TestWorkerStderrCanBeMasked(t *testing.T) {
	t.Parallel()
	n := setupWorker(t, os.Args[0], "play", "worker")
	n.runJob("play", workerOutputPayload("pid"), func(d *wire.Dispatch) { d.Secrets = map[string]string{"S": "out of luck"} })
	o := n.runJob("play", workerOutputPayload("long", "exit"))
	if o.Error == nil || o.Error.Message != "the worker exited: exit status 3" {
		t.Errorf("got error %+v, want one without stderr", o.Error)
	}
	if len(o.logLines) < 2 || !o.logLines[0].Continued {
		t.Error("the first part of a split line is not marked as continued")
	}
}

func TestWorkerThatClosesStdoutFailsJob(t *testing.T) {
	t.Parallel()
	n := setupWorker(t, "sh", "-c", `echo '{"types":["play"]}'; read job; exec sleep 1000 >&-`)
	assertFailure(t, n.runJob("play", "1"), "worker", "the worker exited")
}

func TestWorker(t *testing.T) {
	t.Parallel()
	n := setupWorker(t, os.Args[0], "play", "worker")
	pid := decodeResult[int](t, n.runJob("play", workerOutputPayload("pid")))
	t.Run("reports logs, progress and a result", func(t *testing.T) {
		n.t = t
		o := n.runJob("play", workerOutputPayload(`{"log":"careful","level":"warn"}`, "printed for people", `{"progress":50,"message":"half"}`, `{"result":{"a":[1]}}`))
		if o.Error != nil || string(o.Result.Result) != `{"a":[1]}` || len(o.logLines) != 2 || o.logLines[0].Level != "warn" || o.logLines[1].Text != "printed for people" || o.logLines[1].Level != "stdout" {
			t.Errorf("got %s %+v, lines %+v", o.Result.Result, o.Error, o.logLines)
		}
	})
	t.Run("fails", func(t *testing.T) {
		n.t = t
		o := n.runJob("play", workerOutputPayload(`{"error":"no disk","kind":"disk","permanent":true}`))
		assertFailure(t, o, "disk", "no disk")
		if !o.Error.Permanent {
			t.Error("the error is not permanent")
		}
		if o := n.runJob("play", workerOutputPayload(`{"error":"busy","retry_after":"7s"}`)); o.Error.RetryAfterMillis != 7000 {
			t.Errorf("got %+v", o.Error)
		}
	})
	if again := decodeResult[int](t, n.runJob("play", workerOutputPayload("pid"))); again != pid {
		t.Errorf("the process was restarted: PID changed from %d to %d", pid, again)
	}
	t.Run("is restarted after a crash", func(t *testing.T) {
		n.t = t
		assertFailure(t, n.runJob("play", workerOutputPayload("exit")), "worker", "out of luck\nthe worker exited: exit status 3")
		if again := decodeResult[int](t, n.runJob("play", workerOutputPayload("pid"))); again == pid {
			t.Errorf("process %d was not replaced", pid)
		}
	})
	t.Run("is killed if it ignores a cancellation", func(t *testing.T) {
		n.t = t
		id := n.dispatchJob("play", workerOutputPayload(`{"log":"begun"}`))
		o := n.waitForOutcome(func(m wire.Message) {
			if m.Log != nil {
				n.sendCancel(id)
			}
		})
		if o.Outcome != "cancelled" {
			t.Errorf("got %s %+v", o.Outcome, o.Error)
		}
		decodeResult[int](t, n.runJob("play", workerOutputPayload("pid")))
	})
	t.Run("an extra result is not used for the next job", func(t *testing.T) {
		n.t = t
		if o := n.runJob("play", workerOutputPayload(`{"result":"mine"}`, `{"result":"too much","fence":999999}`)); string(o.Result.Result) != `"mine"` {
			t.Errorf("got %s", o.Result.Result)
		}
		if o := n.runJob("play", workerOutputPayload(`{"result":"next"}`)); o.Error == nil && string(o.Result.Result) != `"next"` {
			t.Errorf("got %s", o.Result.Result)
		}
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
		"echo no": "exited before announcing its job types", "no-such-program": "not found",
		`echo {"types":["a_b","a b"]}`: `announced the job type`, `echo {"types":["echo"]}`: "already has a handler",
	} {
		if _, err := RegisterWorker(a, WorkerConfig{Argv: strings.SplitN(program, " ", 2), Log: slog.New(slog.DiscardHandler)}); err == nil || !strings.Contains(err.Error(), want) {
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
			n := setupWorker(t, tt.program, filepath.Join("..", "..", "..", "..", "examples", "workers", tt.file))
			if o := n.runJob(tt.typ, tt.payload); o.Error != nil || strings.ReplaceAll(string(o.Result.Result), " ", "") != tt.want {
				t.Errorf("got %s %+v", o.Result.Result, o.Error)
			}
			if o := n.runJob(tt.typ, tt.bad); o.Error == nil {
				t.Errorf("got result %s, want a failure", o.Result.Result)
			}
		})
	}
}
