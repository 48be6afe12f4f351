package featuretest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/simtest"
)

// pastOutputBuffer is long enough for a node to discard the output of a finished attempt.
const pastOutputBuffer = 2 * time.Minute

// readOutput returns what a job's stream has, up to its end: the output, and the sizes of its gaps in parentheses.
func readOutput(t *testing.T, c *client.Client, id job.ID) string {
	t.Helper()
	var parts []string
	for p, err := range c.Jobs.Watch(t.Context(), id, client.WatchOptions{}) {
		mustSucceed(t, err)
		if p.Missing > 0 {
			parts = append(parts, fmt.Sprintf("(%d)", p.Missing))
		} else if output := string(p.Data) + string(p.DataBytes); output != "" {
			parts = append(parts, output)
		}
	}
	return strings.Join(parts, " ")
}

func sendInStep(ctx context.Context, j *agent.Job[job.JSON], name string, value any) error {
	_, err := agent.Step(ctx, name, func(context.Context) (any, error) { return nil, j.Send(value) })
	return err
}

func TestReloadDuringApprovalShowsTheConversation(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		sim.Start(3)
		sim.StartAgent(agent.Config{}, func(a *agent.Agent) {
			agent.Handle(a, "chat", func(ctx context.Context, j *agent.Job[job.JSON]) (any, error) {
				if err := errors.Join(sendInStep(ctx, j, "plan", "plan"), j.Send("may I?")); err != nil {
					return nil, err
				}
				return agent.WaitFor(ctx, "ask", "approval")
			})
		})
		id := succeeds(sim.Client().Submit(t.Context(), api.Submission{Type: "chat"}))(t).ID
		time.Sleep(pastOutputBuffer)
		p := newWatchPage(t, sim, api.WatchTokenRequest{Job: id, Output: true})
		sim.Leader().Crash()
		sim.Leader()
		time.Sleep(10 * time.Second)

		for _, n := range sim.Running() {
			p.lastID = ""
			p.request("GET", n, 200)
			p.expect(`output {"data":"plan"}`, `output {"data":"may I?"}`)

			p.request("GET", n, 200)
			for p.lines.Scan() && !strings.HasPrefix(p.lines.Text(), "data: ") {
			}
			equal(t, p.lines.Text(), `data: {"state":"scheduled","attempt":1,"suspended":true,"signal":"approval"}`)
		}
	})
}

func TestOutputSurvivesTheAgentsNode(t *testing.T) {
	t.Parallel()
	for name, remaining := range map[string]int{"running attempt": 1500, "attempt that ends while disconnected": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
				const beforeCrash = 600
				nodes, reached, crashed := sim.Start(3), make(chan struct{}), make(chan struct{})
				sim.StartAgent(agent.Config{}, func(a *agent.Agent) {
					agent.Handle(a, "tokens", func(_ context.Context, j *agent.Job[job.JSON]) (_ any, err error) {
						for i := 0; i < beforeCrash+remaining && err == nil; i++ {
							if i == beforeCrash {
								close(reached)
								<-crashed
							}
							time.Sleep(20 * time.Millisecond)
							err = j.Send(i)
						}
						return nil, err
					})
				})
				id := succeeds(sim.Client().Submit(t.Context(), api.Submission{Type: "tokens", MaxAttempts: 1}))(t).ID
				<-reached
				name := succeeds(sim.Client().Jobs.Get(t.Context(), id))(t).Attempts[0].Node
				victim := nodes[slices.IndexFunc(nodes, func(n *simtest.Node) bool { return n.ID() == name })]
				victim.Crash()
				close(crashed)

				var want []string
				for i := range beforeCrash + remaining {
					want = append(want, strconv.Itoa(i))
				}
				time.Sleep(time.Minute + pastOutputBuffer)
				for _, n := range sim.Running() {
					equal(t, readOutput(t, n.Client, id), strings.Join(want, " "))
				}
			})
		})
	}
}

func TestStoredOutputEndsAtRawBytes(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		c := sim.StartStandalone().Client
		sim.StartAgent(agent.Config{}, func(a *agent.Agent) {
			agent.Handle(a, "mixed", func(ctx context.Context, j *agent.Job[job.JSON]) (any, error) {
				if err := errors.Join(sendInStep(ctx, j, "json", 1), sendInStep(ctx, j, "raw", []byte("raw"))); err != nil {
					return nil, err
				}
				if err := agent.Sleep(ctx, "pause", 20*time.Second); err != nil {
					return nil, err
				}
				return nil, j.Send(2)
			})
		})
		id := succeeds(c.Submit(t.Context(), api.Submission{Type: "mixed"}))(t).ID
		equal(t, readOutput(t, c, id), "1 raw 2")
		time.Sleep(pastOutputBuffer)
		equal(t, readOutput(t, c, id), "1 (3) (2)")
	})
}

func TestLateReaderGetsTheEndOfLongOutput(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		c := sim.StartStandalone().Client
		const values, size = 3000, 1000
		sim.StartAgent(agent.Config{}, func(a *agent.Agent) {
			agent.Handle(a, "export", func(_ context.Context, j *agent.Job[job.JSON]) (_ any, err error) {
				time.Sleep(time.Second)
				for i := 0; i < values && err == nil; i++ {
					err = j.Send(fmt.Sprintf("%0*d", size-3, i))
				}
				return nil, err
			})
		})
		id := succeeds(c.Submit(t.Context(), api.Submission{Type: "export"}))(t).ID
		live := succeeds(c.Jobs.Output(t.Context(), id, client.WatchOptions{}))(t)
		defer live.Close()
		equal(t, succeeds(io.Copy(io.Discard, live))(t), values*size)

		time.Sleep(pastOutputBuffer)
		gap, rest, _ := strings.Cut(readOutput(t, c, id), " ")
		equal(t, gap, fmt.Sprintf("(%d)", values*size-len(rest)-1))
		if len(rest)+1 < job.MaxStoredOutputBytes || strings.Contains(rest, "(") {
			t.Errorf("got %d bytes after the gap, want at least 1 MiB without another gap", len(rest)+1)
		}
	})
}

func TestOutputOfForcedCancellationIsStored(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		c := sim.StartStandalone().Client
		sim.StartAgent(agent.Config{}, func(a *agent.Agent) {
			agent.Handle(a, "stuck", func(_ context.Context, j *agent.Job[job.JSON]) (any, error) {
				err := j.Send("partial")
				time.Sleep(3 * time.Minute) // outlasts the grace period
				return nil, err
			})
		})
		id := succeeds(c.Submit(t.Context(), api.Submission{Type: "stuck"}))(t).ID
		time.Sleep(2 * time.Second)
		succeeds(c.Jobs.Cancel(t.Context(), id, ""))(t)
		time.Sleep(3*time.Minute + pastOutputBuffer)
		equal(t, readOutput(t, c, id), `"partial"`)
	})
}

func TestRetryFromStepKeepsOutputBeforeContinuation(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		c := sim.StartStandalone().Client
		sim.StartAgent(agent.Config{}, func(a *agent.Agent) {
			agent.Handle(a, "turns", func(ctx context.Context, j *agent.Job[job.JSON]) (any, error) {
				if err := sendInStep(ctx, j, "answer", j.Attempt); err != nil {
					return nil, err
				}
				if j.Attempt == 1 {
					return nil, j.ContinueAsNew(ctx, job.JSON(`{}`))
				}
				return nil, agent.Permanent(errors.New("the answer is invalid"))
			})
		})
		id := succeeds(c.Submit(t.Context(), api.Submission{Type: "turns"}))(t).ID
		equal(t, readOutput(t, c, id), "1 2")
		succeeds(c.Jobs.RetryWith(t.Context(), id, api.JobRetryRequest{From: "answer"}))(t)
		time.Sleep(pastOutputBuffer)
		equal(t, readOutput(t, c, id), "1 3")
	})
}

func TestStoredOutputIsMaskedAndRestoredElsewhere(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		keyFile := filepath.Join(t.TempDir(), "key")
		withKey := func(cfg *server.Config) { cfg.SecretsKeyFile, cfg.CreateSecretsKey = keyFile, true }
		c := sim.StartStandalone(withKey).Client
		succeeds(c.Secrets.Put(t.Context(), "KEY", "hunter2-hunter2"))(t)
		worker := sim.StartAgent(agent.Config{}, func(a *agent.Agent) {
			agent.Handle(a, "leak", func(_ context.Context, j *agent.Job[job.JSON]) (any, error) {
				return nil, errors.Join(j.Send("key"), j.Send("hunter2-hunter2"))
			})
		})
		id := succeeds(c.Submit(t.Context(), api.Submission{Type: "leak", Secrets: []string{"KEY"}}))(t).ID
		want := readOutput(t, c, id)
		if !strings.HasPrefix(want, `"key" "***`) {
			t.Fatalf("got the live output %s, want a masked secret", want)
		}

		backup := filepath.Join(t.TempDir(), "backup")
		succeeds(c.Cluster.Backup(t.Context(), backup, nil))(t)
		mustSucceed(t, worker.Stop())
		target := sim.StartStandalone(withKey).Client
		succeeds(target.Cluster.Restore(t.Context(), backup, client.RestoreOptions{}))(t)
		equal(t, readOutput(t, target, id), want)
	})
}
