package server

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// testStepCount is the number of steps in the job of TestCompletedStepsAreNotRepeated.
const testStepCount = 30

// runChildStepAgent runs an agent whose handler appends a line to a file whenever a step starts or
// returns.
func runChildStepAgent(ctx context.Context) error {
	a, err := agent.New(agent.Config{Addrs: strings.Split(os.Getenv(httpAddrEnv), ","), ID: os.Getenv(agentIDEnv), Slots: 1})
	if err != nil {
		return err
	}
	agent.Handle(a, "steps", func(ctx context.Context, j *agent.Job[string]) (int, error) {
		file, err := os.OpenFile(j.Args, os.O_APPEND|os.O_WRONLY|os.O_CREATE, 0o600)
		if err != nil {
			return 0, err
		}
		defer file.Close()
		sum := 0
		for i := range testStepCount {
			n, err := agent.Step(ctx, fmt.Sprint("add ", i), func(context.Context) (int, error) {
				_, err := fmt.Fprintln(file, "begun", i)
				return i, err
			})
			if err != nil {
				return 0, err
			}
			if _, err := fmt.Fprintln(file, "ended", i); err != nil {
				return 0, err
			}
			sum += n
			switch i {
			case 10:
				if err := agent.Sleep(ctx, "pause", 1100*time.Millisecond); err != nil {
					return 0, err
				}
			case 20:
				if _, err := agent.WaitFor(ctx, "approval", "go"); err != nil {
					return 0, err
				}
			}
		}
		return sum, nil
	})
	fmt.Println("ready")
	return a.Run(ctx)
}

// TestCompletedStepsAreNotRepeated repeatedly kills the agent that runs a job with durable steps,
// and kills the leader once. No completed step may run again, and the job's result must include
// every step.
func TestCompletedStepsAreNotRepeated(t *testing.T) {
	t.Parallel()
	cluster := newTestCluster(t)
	nodes := cluster.startAndBootstrap(3)
	var urls []string
	for _, n := range nodes {
		urls = append(urls, "http://"+n.httpAddr)
	}
	c, err := client.New(client.Config{Addrs: urls})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 4*testTimeout)
	defer cancel()
	file := filepath.Join(t.TempDir(), "steps")
	j, err := c.Submit(ctx, api.Submission{Type: "steps", Payload: file})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Signal(ctx, j.ID, "go", nil); err != nil { // send the signal before the job starts waiting for it
		t.Fatal(err)
	}
	lines := func() []string {
		b, _ := os.ReadFile(file)
		return strings.Split(strings.TrimSpace(string(b)), "\n")
	}
	for kills := range testenv.NormalOrLong(2, 3) {
		worker := startChild(t, "stepper", httpAddrEnv+"="+strings.Join(urls, ","), agentIDEnv+"="+fmt.Sprint("w", kills))
		// Kill the agent at a random point, after a few more steps.
		until := len(lines()) + 2 + rand.IntN(16)
		cluster.eventually("more steps have run", func() (bool, string) {
			j, err := c.Get(ctx, j.ID)
			return len(lines()) >= until || err == nil && j.State.Terminal(), ""
		})
		worker.Kill()
		if kills == 1 {
			cluster.waitForLeader(nodes...).Kill()
		}
	}
	startChild(t, "stepper", httpAddrEnv+"="+strings.Join(urls, ","), agentIDEnv+"=last")
	cluster.eventually("the job has finished", func() (bool, string) {
		j, err = c.Get(ctx, j.ID)
		return err == nil && j.State.Terminal(), fmt.Sprint(err)
	})
	if j.State != job.Completed || string(j.Result) != fmt.Sprint(testStepCount*(testStepCount-1)/2) || j.Failures != 0 || j.Snoozed != 0 {
		t.Errorf("got state %s, result %s, %d failures, %d snoozes, error %v; want completed without failures or snoozes", j.State, j.Result, j.Failures, j.Snoozed, j.Error)
	}
	ended := map[string]bool{}
	for _, line := range lines() {
		event, step, _ := strings.Cut(line, " ")
		if event == "begun" && ended[step] {
			t.Errorf("step %s ran again after it had completed", step)
		}
		ended[step] = ended[step] || event == "ended"
	}
	if len(ended) != testStepCount {
		t.Errorf("got %d distinct steps, want testStepCount", len(ended))
	}
}
