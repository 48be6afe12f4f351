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
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/agent/agenttest"
)

var (
	signalsPerJob = flag.Bool("signals-per-job", false,
		"skip the programs that signal a child, for a helper in which each job has its own copy of the signals, timed from its own start")
	cancelsBetweenAttempts = flag.Bool("cancels-between-attempts", false,
		"skip the programs that cancel a job while a function is running, for a helper that can cancel only a suspended job")
)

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

// eventInterval is longer than all of a program's short timers together. Each event therefore arrives when the
// job is waiting for it, in the order of the prediction, and still before neverMillis.
const eventInterval = time.Minute

// newHelperCase reports false if the program needs a kill, or functions that overlap with other work. A helper runs
// one job at a time.
func newHelperCase(tr *trial) (helperCase, bool) {
	want := tr.want
	if want.killedCalls > 0 || want.cancelsRunningChild || *signalsPerJob && want.signalsChild {
		return helperCase{}, false
	}
	if want.signalsParallelChild { // the clock could pass the times of the sibling's signals while its failure is withheld
		return helperCase{}, false
	}
	for _, s := range want.steps {
		if s.AfterCallOf != "" || s.AfterOutcomeOf != "" {
			return helperCase{}, false
		}
	}

	c := helperCase{Program: tr.program, Signals: []delayedSignal{}}
	for i, e := range want.events {
		at := int64(i+1) * eventInterval.Milliseconds()
		switch {
		case !e.Cancel:
			c.Signals = append(c.Signals, delayedSignal{e.Signal, e.cause, at})
		case !e.isInCall:
			c.CancelAfterMillis = at
		case *cancelsBetweenAttempts:
			return helperCase{}, false
		}
	}
	return c, true
}

// A helper runs one case at a time.
type helper func(*trial, helperCase) *outcome

// checkHelpers compares runs of random programs with their predictions. The helpers share the programs.
func checkHelpers(t *testing.T, programs uint64, nativeRaces bool, helpers ...helper) {
	t.Helper()
	runs := make(chan func(helper))
	var wg sync.WaitGroup
	defer wg.Wait()
	defer close(runs)
	for _, h := range helpers {
		wg.Go(func() {
			for run := range runs {
				run(h)
			}
		})
	}

	for seed := *firstSeed; programs > 0 && !mustStop(t); seed++ {
		tr := newTrial(nil, generate(fmt.Sprint(seed), seed, nativeRaces), seed, 0)
		c, ok := newHelperCase(tr)
		if !ok {
			continue
		}
		programs--

		runs <- func(h helper) {
			if problems := tr.compare(h(tr, c)); len(problems) > 0 {
				t.Errorf("repeat with -seed %d -programs 1:\n%s\ncase: %s", seed, strings.Join(problems, "\n"), encodeJSON(c))
			}
		}
	}
}

func TestGoHelper(t *testing.T) {
	checkHelpers(t, countPrograms(testenv.ShortOrNormal[uint64](10, 100)), false, func(tr *trial, c helperCase) (got *outcome) {
		synctest.Test(t, func(t *testing.T) { got = runInGoHelper(t, tr, c) })
		return got
	})
}

func runInGoHelper(t *testing.T, tr *trial, c helperCase) *outcome {
	t.Helper()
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

	started := make(chan *agenttest.Attempt, 1)
	cancel := sync.OnceFunc(func() { (<-started).Cancel("") })
	attempt := agenttest.Start(t, func(ctx context.Context, j *agent.Job[program]) (string, error) {
		return handler{job: j, trial: tr, cancel: cancel}.run(ctx)
	}, j)
	started <- attempt
	o := attempt.Wait()

	got := &outcome{Result: o.Result, ending: ending{Undone: o.Undone, Standing: o.Standing, Unknown: o.Unknown}}
	if err := got.State.UnmarshalText([]byte(o.State)); err != nil {
		t.Errorf("the job is %s: %v", o.State, err)
	}
	if f := o.Failure; f != nil {
		got.Error = &job.Failure{Kind: f.Kind, Message: f.Message, Step: f.Step}
	}
	return got
}

// TestHelperProcess tests the helper whose command follows the test's flags. The command reads one helperCase per
// line, posts its effects like an agent, and writes an outcome.
func TestHelperProcess(t *testing.T) {
	if flag.NArg() == 0 {
		t.Skip("needs a helper's command; run scripts/sdk-python.sh or scripts/sdk-node.sh")
	}
	p := new(proxy)
	server := httptest.NewServer(p.handler())
	t.Cleanup(server.Close)

	// A helper spends most of its time in grace periods, so a long run needs many.
	programs := countPrograms(40)
	helpers := make([]helper, min(1+programs/200, 24))
	for i := range helpers {
		helpers[i] = startHelperProcess(t, p, server.URL)
	}
	checkHelpers(t, programs, true, helpers...)
}

func startHelperProcess(t *testing.T, p *proxy, url string) helper {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), flag.Arg(0), flag.Args()[1:]...)
	cmd.Env = append(os.Environ(), "ORRERY_ADDR="+url)
	cmd.Stderr = t.Output()
	stdin, _ := cmd.StdinPipe()
	stdout, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })

	outcomes := json.NewDecoder(stdout)
	return func(tr *trial, c helperCase) *outcome {
		p.trials.Store(c.Program.ID, tr)
		_, _ = fmt.Fprintln(stdin, encodeJSON(c)) // if the process has exited, the next line fails
		got := new(outcome)
		if err := outcomes.Decode(got); err != nil {
			t.Errorf("read the outcome: %v", err)
		}
		return got
	}
}
