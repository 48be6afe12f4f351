package featuretest_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/featuretest"
	"github.com/orrery-io/orrery/server/internal/datadir"
	"github.com/orrery-io/orrery/server/recovery"
	"github.com/orrery-io/orrery/server/simtest"
)

const rebuildSteps = "stop all nodes, move their data directories aside, run `orrery cluster recover --data DIR --from-backup FILE` for one node, " +
	"and start that node before the others"

// TestRebuildWithClientsAndAgentRunning rebuilds a cluster from a backup while an agent runs a job
// and two clients wait. One client waits for that job, and the other for a job that is not in the
// backup.
func TestRebuildWithClientsAndAgentRunning(t *testing.T) {
	runRecoveryTest(t, func(t *testing.T, c clusterTest) {
		nodes, release := c.Start(testenv.NormalOrLong(2, 3)), make(chan struct{})
		first, cl := nodes[0], nodes[0].Client
		c.startHoldingAgent(agent.Config{}, release)
		held := succeeds(cl.Submit(t.Context(), api.Submission{Type: "hold", MaxAttempts: 1, Lease: 2 * time.Minute}))(t).ID
		c.awaitJobState(first, held, job.Running)
		backup := c.backUp(first)
		lost := c.submit(first)
		wait := func(id job.ID) <-chan error {
			ended := make(chan error, 1)
			go func() {
				_, err := cl.Wait(t.Context(), id)
				ended <- err
			}()
			return ended
		}
		heldEnded, lostEnded := wait(held), wait(lost)
		settle()

		for _, n := range nodes {
			c.wipe(n)
		}
		mustSucceed(t, rebuildDir(t, first.Config.Data, backup))
		for _, n := range nodes {
			n.Start()
		}
		c.awaitAgreement(nodes...)
		if next := c.submit(first); next <= lost {
			t.Fatalf("got the ID %d, want one above %d", next, lost)
		}
		if err := receive(t, lostEnded); !errors.Is(err, job.ErrJobNotFound) {
			t.Errorf("waiting for the lost job returned %v, want ErrJobNotFound", err)
		}
		close(release)
		mustSucceed(t, receive(t, heldEnded))
		c.awaitJobState(first, held, job.Completed)
		c.checkReplication(nodes...)

		// The backup's cluster is a former cluster, and remains one after a restore.
		for range 2 {
			succeeds(cl.Cluster.Restore(t.Context(), backup, client.RestoreOptions{Unpaused: true}))(t)
		}
	})
}

func TestRebuildExplainsMistakes(t *testing.T) {
	runRecoveryTest(t, func(t *testing.T, c clusterTest) {
		n, checkRecovered := startWithHistory(c)
		dir, backup := n.Config.Data, c.backUp(n)
		n.Stop()
		mustSucceed(t, truncating(stateDatabasePath)(dir))
		wantErrorText(t, startupError(n), "is damaged", "rebuild the cluster from the latest backup", rebuildSteps)

		checkUnchanged := featuretest.WatchTree(t, dir)
		wantErrorText(t, rebuildDir(t, dir, backup), "needs an empty data directory", "move the directory aside")
		checkUnchanged()
		mustSucceed(t, os.Rename(dir, dir+".old"))

		wantErrorText(t, rebuildDir(t, "", backup), "no data directory", "set the node's data directory with --data DIR")
		wantErrorText(t, rebuildDir(t, dir, backup+".typo"), "cannot read the backup", "check the path and permissions of the --from-backup file")
		if os.Geteuid() != 0 { // root can read every file
			private := tempFile(t, "")
			mustSucceed(t, os.Chmod(private, 0))
			wantErrorText(t, rebuildDir(t, dir, private), "cannot read the backup", "sudo install -m 600 -o ")
		}

		empty := filepath.Join(t.TempDir(), "empty.db")
		m := succeeds(fsm.Open(t.Context(), fsm.Config{Dir: newDataDir(t)}))(t)
		mustSucceed(t, errors.Join(m.BackupFromWriter(t.Context(), empty, time.Now(), "test"), m.Close()))
		wantErrorText(t, rebuildDir(t, dir, empty), "contains no data")

		unconfirmed := succeeds(recovery.Open(t.Context(), recovery.Config{Data: dir, Backup: backup}))(t)
		wantErrorText(t, rebuildDir(t, dir, backup), "is in use", fmt.Sprintf("(process %d); stop that process, then run the command again", os.Getpid()))

		// The copy has the files that a crash during the rebuild would leave.
		n.Config.Data = newDataDir(t)
		copyDir(t, dir, n.Config.Data)
		mustSucceed(t, unconfirmed.Close())
		wantErrorText(t, startupError(n), "did not finish", "run `orrery cluster recover --data "+n.Config.Data+" --from-backup FILE` again")
		mustSucceed(t, rebuildDir(t, n.Config.Data, backup))
		checkRecovered()
	})
}

// awaitRescue waits until a standalone node has stopped because it lost a file. It deletes the rest of
// the data directory, and returns the rescue file that the node's error names.
func awaitRescue(t *testing.T, n *simtest.Node) string {
	t.Helper()
	err, command := n.AwaitExit(), "`orrery cluster recover --data "+n.Config.Data+" --from-backup "
	wantErrorText(t, err, "can no longer keep its data: "+n.Config.Data, command)
	mustSucceed(t, os.RemoveAll(n.Config.Data))
	_, rest, _ := strings.Cut(err.Error(), command)
	file, _, _ := strings.Cut(rest, "`")
	return file
}

func TestNodeStopsWhenItLosesFiles(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name string
		lose fileDamage
	}{
		{"directory deleted", os.RemoveAll},
		{"directory moved", func(dir string) error { return os.Rename(dir, dir+".moved") }},
		{"raft deleted", removing("raft")},
		{"log replaced", replacing("raft/raft.db", "other")},
		{"journal deleted", removing("raft/journal-1")},
		{"database replaced", replacing(stateDatabasePath, "other")},
		{"WAL deleted", removing(stateDatabasePath + "-wal")},
		{"CURRENT deleted", removing("db/CURRENT")},
		{"LOCK deleted", removing("LOCK")},
	}
	for _, tt := range testenv.NormalOrLong(tests[:1], tests) {
		t.Run(tt.name, func(t *testing.T) {
			runClusterTest(t, func(t *testing.T, c clusterTest) {
				n, checkRecovered := startWithHistory(c)
				settle()
				mustSucceed(t, tt.lose(n.Config.Data))
				if _, err := n.Client.Submit(t.Context(), api.Submission{Type: "none"}); err == nil {
					t.Fatal("a job was acknowledged after the loss")
				}
				mustSucceed(t, rebuildDir(t, n.Config.Data, awaitRescue(t, n)))
				checkRecovered()
			})
		})
	}
}

func TestRescueFilePreventsStartFromOlderData(t *testing.T) {
	runRecoveryTest(t, func(t *testing.T, c clusterTest) {
		unrelated := c.backUp(c.StartStandalone())
		n, checkRecovered := startWithHistory(c)
		dir, backup := n.Config.Data, c.backUp(n)
		// The second rebuild must ignore the rescue file of the first incident.
		for _, problem := range []string{"is more recent than the backup", "which was recovered or rebuilt from cluster"} {
			latest := c.submit(n)
			mustSucceed(t, replacing(datadir.IdentityFile, "other")(dir)) // an idle node must notice this too
			rescueFile := awaitRescue(t, n)
			wantErrorText(t, startupError(n), "will not start an empty cluster", rescueFile, rebuildSteps)
			if _, err := os.Stat(dir); err == nil {
				t.Error("the failed start created the data directory")
			}
			wantErrorText(t, rebuildDir(t, dir, backup), problem, "most recent rescue file")
			wantErrorText(t, rebuildDir(t, dir, unrelated), "has no known relation")
			mustSucceed(t, rebuildDir(t, dir, rescueFile))
			checkRecovered()
			c.awaitJob(n, latest)
			backup = rescueFile
		}
	})
}

// The backup lacks the extensions of the job's lease, and the job's agent cannot reach the new cluster.
func TestRebuildWaitsForGrownLease(t *testing.T) {
	runRecoveryTest(t, func(t *testing.T, c clusterTest) {
		n := c.StartStandalone()
		id := succeeds(n.Client.Submit(t.Context(), api.Submission{Type: "export"}))(t).ID
		backup := c.backUp(n)
		var running atomic.Bool
		old := c.StartAgent(agent.Config{ID: "old"}, func(a *agent.Agent) {
			agent.Handle(a, "export", func(ctx context.Context, _ *agent.Job[any]) (any, error) {
				running.Store(true)
				defer running.Store(false)
				<-ctx.Done()
				return nil, ctx.Err()
			})
		})
		time.Sleep(6 * time.Minute)
		c.Net.Isolate(old.IP())
		c.wipe(n)
		mustSucceed(t, rebuildDir(t, n.Config.Data, backup))
		n.Start()
		c.StartAgent(agent.Config{ID: "new"}, func(a *agent.Agent) {
			agent.Handle(a, "export", func(context.Context, *agent.Job[any]) (any, error) {
				if running.Load() {
					t.Error("the job started while its earlier attempt was running")
				}
				return "done", nil
			})
		})
		time.Sleep(job.MaxAutomaticLease.Duration())
		c.awaitJobState(n, id, job.Completed)
	})
}

func TestDispatchDelayCoversExplicitLeases(t *testing.T) {
	const lease = 20 * time.Minute
	export := api.Submission{Type: "export", Lease: lease}
	sources := map[string]func(context.Context, *client.Client) (any, error){
		"pending job": func(ctx context.Context, c *client.Client) (any, error) { return c.Submit(ctx, export) },
		"delayed job": func(ctx context.Context, c *client.Client) (any, error) {
			return c.Submit(ctx, api.Submission{Type: "export", Lease: lease, Delay: time.Minute})
		},
		"type": func(ctx context.Context, c *client.Client) (any, error) {
			return c.Types.Put(ctx, "export", api.JobTypeDefinition{Defaults: &api.TypeDefaults{Lease: lease}}, client.Precondition{})
		},
		"workflow": func(ctx context.Context, c *client.Client) (any, error) {
			file := api.ResourceFile{Path: "f", Content: "{workflow: w, steps: [{job: export, lease: 20m}]}"}
			return c.Resources.Apply(ctx, api.ApplyRequest{Files: []api.ResourceFile{file}})
		},
		"schedule": func(ctx context.Context, c *client.Client) (any, error) {
			d := api.ScheduleDefinition{Expressions: []string{"@yearly"}, Template: api.ScheduleTemplate{Type: "export", Lease: lease}}
			return c.Schedules.Put(ctx, "export", d, client.Precondition{})
		},
		"task of a schedule": func(ctx context.Context, c *client.Client) (any, error) {
			d := api.ScheduleDefinition{Expressions: []string{"@yearly"}, Template: api.ScheduleTemplate{Type: "export"}}
			return c.Schedules.Put(ctx, "export", d, client.Precondition{})
		},
		"task of a step": func(ctx context.Context, c *client.Client) (any, error) {
			return c.Workflows.Put(ctx, "w", []byte("{workflow: w, steps: [{job: export}]}"), client.Precondition{})
		},
	}
	for name, create := range sources {
		t.Run(name, func(t *testing.T) {
			runRecoveryTest(t, func(t *testing.T, c clusterTest) {
				recovered, ctx := c.StartStandalone(), t.Context()
				succeeds(create(ctx, recovered.Client))(t)
				if strings.HasPrefix(name, "task") {
					c.StartAgent(agent.Config{}, func(a *agent.Agent) {
						agent.Handle(a, task.Definition[any, int](export), func(context.Context, *agent.Job[any]) (int, error) { return 0, nil })
					}).Stop()
				}
				backup := c.backUp(recovered)
				recovered.Stop()
				mustSucceed(t, recoverDir(t, recovered.Config.Data))
				recovered.Start()
				restored := c.StartStandalone()
				succeeds(restored.Client.Cluster.Restore(ctx, backup, client.RestoreOptions{Unpaused: true}))(t)
				for after, cl := range map[string]*client.Client{"recovery": recovered.Client, "restore": restored.Client} {
					until := succeeds(cl.Cluster.Resume(ctx, client.ResumeOptions{}))(t).DispatchDelayedUntil
					if left := time.Until(until.Time()); left < lease-time.Minute || left > lease {
						t.Errorf("jobs wait for %s after the %s, want %s", left, after, lease)
					}
				}
			})
		})
	}
}

func TestOnlyForcedResumeEndsDispatchDelay(t *testing.T) {
	runRecoveryTest(t, func(t *testing.T, c clusterTest) {
		n, ctx := c.StartStandalone(), t.Context()
		id := succeeds(n.Client.Submit(ctx, api.Submission{Type: "hold"}))(t).ID
		n.Stop()
		mustSucceed(t, recoverDir(t, n.Config.Data))
		n.Start()
		c.startHoldingAgent(agent.Config{}, nil)
		if succeeds(n.Client.Cluster.Resume(ctx, client.ResumeOptions{}))(t).DispatchDelayedUntil == 0 {
			t.Error("a plain resume ended the delay")
		}
		time.Sleep(2 * time.Minute)
		c.awaitJobState(n, id, job.Pending)
		if got := succeeds(n.Client.Monitoring.Health(ctx, ""))(t).Conditions; len(got) != 1 || got[0].Kind != api.ConditionDispatchDelayed {
			t.Errorf("got the conditions %+v, want only dispatch_delayed", got)
		}
		succeeds(n.Client.Cluster.Resume(ctx, client.ResumeOptions{Force: true}))(t)
		time.Sleep(5 * time.Second)
		if state := succeeds(n.Client.Jobs.Get(ctx, id))(t).State; state != job.Running {
			t.Errorf("the job is %s after a forced resume, want running", state)
		}
	})
}

// The held job is not in the backup, as with a workflow step that started later.
func TestRemoteWorkHoldsOnlyItsType(t *testing.T) {
	const timeout = 7 * time.Minute
	for _, mode := range []string{"restore", "rebuild", "force"} {
		t.Run(mode, func(t *testing.T) {
			runRecoveryTest(t, func(t *testing.T, c clusterTest) {
				n, ctx := c.StartStandalone(), t.Context()
				c.StartAgent(agent.Config{ID: "push"}, func(a *agent.Agent) {
					agent.Handle(a, "web.*", func(context.Context, *agent.Job[any]) (any, error) { return "ok", nil })
					a.MarkRemote("web.*", time.Minute)
				})
				expect := func(id job.ID, want job.State) {
					t.Helper()
					time.Sleep(time.Second)
					if got := succeeds(n.Client.Jobs.Get(ctx, id))(t).State; got != want {
						t.Fatalf("job %d is %s, want %s", id, got, want)
					}
				}
				expect(succeeds(n.Client.Submit(ctx, api.Submission{Type: "web.export", Timeout: timeout}))(t).ID, job.Completed)
				backup := c.backUp(n)
				if mode == "rebuild" {
					c.wipe(n)
					mustSucceed(t, rebuildDir(t, n.Config.Data, backup))
					n.Start()
				} else {
					succeeds(n.Client.Cluster.Restore(ctx, backup, client.RestoreOptions{Unpaused: true}))(t)
				}
				time.Sleep(timeout - time.Minute)
				long := succeeds(n.Client.Submit(ctx, api.Submission{Type: "web.export", Timeout: timeout}))(t).ID
				expect(succeeds(n.Client.Submit(ctx, api.Submission{Type: "web.mail"}))(t).ID, job.Completed)
				expect(long, job.Pending)
				if mode == "force" {
					succeeds(n.Client.Cluster.Resume(ctx, client.ResumeOptions{Force: true}))(t)
				} else {
					time.Sleep(time.Minute)
				}
				expect(long, job.Completed)
			})
		})
	}
}

func TestRestoredJobCannotStartARollout(t *testing.T) {
	runRecoveryTest(t, func(t *testing.T, c clusterTest) {
		n, ctx := c.StartStandalone(), t.Context()
		files := []api.ResourceFile{
			{Path: "a", Content: "{workflow: deploy, steps: [{agents: {}, steps: [{log: installed}]}]}"},
			{Path: "b", Content: "{workflow: report, steps: [{log: sent}]}"},
		}
		succeeds(n.Client.Resources.Apply(ctx, api.ApplyRequest{Files: files}))(t)
		submit := func(name string) job.ID {
			return succeeds(n.Client.Submit(ctx, api.Submission{Type: "start", Payload: name, MaxAttempts: 1}))(t).ID
		}
		deploy, report := submit("deploy"), submit("report")
		succeeds(n.Client.Cluster.Restore(ctx, c.backUp(n), client.RestoreOptions{Unpaused: true}))(t)
		c.StartAgent(agent.Config{ID: "a"}, func(a *agent.Agent) {
			agent.Handle(a, "start", func(ctx context.Context, j *agent.Job[string]) (any, error) {
				return agent.Invoke(ctx, "run", agent.Workflow[any](j.Args, nil))
			})
		})
		c.awaitJobState(n, report, job.Completed)
		c.awaitJobState(n, submit("deploy"), job.Completed)
		if j := succeeds(n.Client.Jobs.Get(ctx, deploy))(t); j.Error == nil || !strings.Contains(j.Error.Message, "newer release") {
			t.Errorf("the restored job is %s with the error %v, want a rejected child", j.State, j.Error)
		}
	})
}

// The survivor may have missed a newer release, so its rollouts are as stale as those of a backup.
func TestRecoveryTerminatesRollouts(t *testing.T) {
	runRecoveryTest(t, func(t *testing.T, c clusterTest) {
		n, ctx := c.StartStandalone(), t.Context()
		files := []api.ResourceFile{
			{Path: "a", Content: "{workflow: deploy, steps: [{delay: 1m}, {agents: {}, steps: [{log: installed}]}]}"},
			{Path: "b", Content: "{workflow: report, steps: [{delay: 1m}]}"},
		}
		succeeds(n.Client.Resources.Apply(ctx, api.ApplyRequest{Files: files}))(t)
		deploy := succeeds(n.Client.Runs.Start(ctx, "deploy", nil, client.RunOptions{}))(t).ID
		report := succeeds(n.Client.Runs.Start(ctx, "report", nil, client.RunOptions{}))(t).ID
		n.Stop()
		mustSucceed(t, recoverDir(t, n.Config.Data))
		n.Start()
		for id, want := range map[job.ID]job.RunState{deploy: job.RunCancelled, report: job.RunCompleted} {
			if r := succeeds(n.Client.Runs.Wait(ctx, id))(t); r.State != want {
				t.Errorf("the run of %s is %s, want %s", r.Workflow, r.State, want)
			}
		}
	})
}
