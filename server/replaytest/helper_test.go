package replaytest

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/agent/agenttest"
)

var signalsPerJob = flag.Bool("signals-per-job", false,
	"skip the programs that signal a child, for a helper in which each job has its own copy of the signals, timed from its own start")

// A helperCase is the input of a test helper, which takes its events in advance.
type helperCase struct {
	Program           *program        `json:"program"`
	Signals           []delayedSignal `json:"signals"`
	CancelAfterMillis int64           `json:"cancel_after_ms,omitempty"`
}

type delayedSignal struct {
	Name        string `json:"name"`
	Payload     string `json:"payload"`
	AfterMillis int64  `json:"after_ms"`
}

// A helperOutcome is what a test helper reports.
type helperOutcome struct {
	State  job.State    `json:"state"`
	Result job.JSON     `json:"result"`
	Error  *job.Failure `json:"error"`
}

// eventInterval is longer than all of a program's short timers together. Each event therefore arrives when the
// job is waiting for it, in the order of the prediction, and still before neverMillis.
const eventInterval = time.Minute

// newHelperCase reports false if the program needs an event while a function is running, which no virtual time describes.
func newHelperCase(tr *trial) (helperCase, bool) {
	for _, s := range tr.want.steps {
		if s.WhileRunning.Cancel || s.Killed || s.AfterCallOf != "" || s.AfterOutcomeOf != "" {
			return helperCase{}, false
		}
	}

	c := helperCase{Program: tr.program, Signals: []delayedSignal{}}
	for i, e := range tr.want.events {
		at := int64(i+1) * eventInterval.Milliseconds()
		if e.Cancel {
			c.CancelAfterMillis = at
		} else {
			c.Signals = append(c.Signals, delayedSignal{e.Signal, e.cause, at})
		}
	}
	return c, true
}

// checkHelper compares a helper's runs of random programs with their predictions.
func checkHelper(t *testing.T, programs uint64, nativeRaces bool, run func(*trial, helperCase) helperOutcome) {
	t.Helper()
	if *programCount > 0 {
		programs = *programCount
	}
	for seed := *firstSeed; programs > 0 && !t.Failed(); seed++ {
		tr := newTrial(nil, generate(fmt.Sprint(seed), seed, nativeRaces), seed, 0)
		c, ok := newHelperCase(tr)
		if !ok || *signalsPerJob && tr.want.signalsChild {
			continue
		}
		programs--

		got := run(tr, c)
		if problems := tr.compare(&job.Job{State: got.State, HandlerResult: job.HandlerResult{Result: got.Result}, Error: got.Error}); len(problems) > 0 {
			t.Errorf("repeat with -seed %d -programs 1:\n%s\ncase: %s", seed, strings.Join(problems, "\n"), encodeJSON(c))
		}
	}
}

func TestGoHelper(t *testing.T) {
	checkHelper(t, testenv.NormalOrLong[uint64](testenv.ShortOrNormal[uint64](10, 100), 3000), false, func(tr *trial, c helperCase) (got helperOutcome) {
		j := agenttest.Job{
			Type:          jobType,
			Payload:       c.Program,
			MaxAttempts:   rootAttempts,
			Retry:         job.Retry{Initial: 5},
			Signals:       map[string][]any{},
			CancelAfter:   time.Duration(c.CancelAfterMillis) * time.Millisecond,
			Continuations: 1,
		}
		for _, s := range c.Signals {
			j.Signals[s.Name] = append(j.Signals[s.Name], agenttest.After(time.Duration(s.AfterMillis)*time.Millisecond, s.Payload))
		}

		synctest.Test(t, func(t *testing.T) {
			o := agenttest.Run(t, func(ctx context.Context, j *agent.Job[program]) (string, error) {
				return handler{job: j, trial: tr}.run(ctx)
			}, j)
			if err := got.State.UnmarshalText([]byte(o.State)); err != nil {
				t.Errorf("the job is %s: %v", o.State, err)
			}
			got.Result = o.Result
			if f := o.Failure; f != nil {
				got.Error = &job.Failure{Kind: f.Kind, Message: f.Message, Step: f.Step}
			}
		})
		return got
	})
}

// TestHelperProcess tests the helper whose command follows the test's flags. The command reads one helperCase per
// line, posts its effects like an agent, and writes a helperOutcome.
func TestHelperProcess(t *testing.T) {
	if flag.NArg() == 0 {
		t.Skip("needs a helper's command; run scripts/sdk-python.sh or scripts/sdk-node.sh")
	}
	p := new(proxy)
	server := httptest.NewServer(p.handler())
	t.Cleanup(server.Close)

	cmd := exec.CommandContext(t.Context(), flag.Arg(0), flag.Args()[1:]...)
	cmd.Env = append(os.Environ(), "ORRERY_ADDR="+server.URL)
	cmd.Stderr = t.Output()
	stdin, _ := cmd.StdinPipe()
	stdout, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })

	outcomes := json.NewDecoder(stdout)
	checkHelper(t, testenv.NormalOrLong[uint64](40, 600), true, func(tr *trial, c helperCase) (got helperOutcome) {
		p.trials.Store(c.Program.ID, tr)
		_, _ = fmt.Fprintln(stdin, encodeJSON(c)) // if the process has exited, the next line fails
		if err := outcomes.Decode(&got); err != nil {
			t.Errorf("read the outcome: %v", err)
		}
		return got
	})
}
