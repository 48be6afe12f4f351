package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/simtest"
)

//go:generate go test -run ^TestDashboardActionsFile$ -update-reference .

type actionCase struct {
	action job.Action
	// setup holds commands, separated by semicolons.
	setup string
	// check is a command whose output gains want, or loses gone. Without it, the action's own output has want.
	check, want, gone string
}

func actionCases() []actionCase {
	const (
		delayedJob = "job submit ok --delay 1h"
		failedJob  = "job submit flaky --max-attempts 1"
		failedRun  = "workflow run fails"
		limit      = "limit set a/b --concurrency 1"
		schedule   = "schedule create yearly @yearly --type ok"
		alert      = "channel set ops --type webhook --url http://127.0.0.1:8000/; alert set oncall --channel ops --event job.failed --group-wait 1s"
	)
	return []actionCase{
		{action: job.ActionListJobs.Action().With("state", "failed").With("type", "flaky").With("queue", "default"), setup: failedJob, want: "flaky"},
		{action: job.ActionShowJob.On(1), setup: delayedJob, want: "scheduled"},
		{action: job.ActionExplainJob.On(1), setup: delayedJob, want: string(api.ReasonNotDue)},
		{action: job.ActionWaitForJob.On(1), setup: "job submit ok", want: "done"},
		{action: job.ActionPromoteJob.On(1), setup: delayedJob, check: "job show 1", want: `"state":"completed"`},
		{action: job.ActionReleaseJob.On(1), setup: "job submit remote --max-attempts 1", check: "job show 1", gone: `"held_until"`},
		{action: job.ActionResumeJob.On(1), setup: "job submit ok --delay 3s; job pause 1", check: "job show 1", want: `"state":"completed"`},
		{action: job.ActionCancelJob.On(1), setup: delayedJob, check: "job show 1", want: `"state":"cancelled"`},
		{action: job.ActionForceCancelJob.On(1), setup: "job submit waits", check: "job show 1", want: `"state":"cancelled"`},
		{action: job.ActionSignalJob.On(1).With("signal", "go"), setup: "job submit waits", check: "job show 1", want: `"state":"completed"`},
		{action: job.ActionRetryJob.On(1), setup: failedJob, check: "job show 1", want: `"state":"completed"`},
		{action: job.ActionRetryJobFrom.On(1).With("step", "first step"), setup: failedJob, check: "job show 1", want: `"state":"completed"`},
		{action: job.ActionRetryJobOnly.On(1).With("step", "first step"), setup: failedJob, check: "job show 1", want: `"state":"completed"`},
		{action: job.ActionRetryJobRecorded.On(1), setup: failedJob, check: "job show 1", want: `"state":"completed"`},
		{action: job.ActionRollBackJob.On(1), setup: "job submit saga", check: "job show 1", want: `"rolled_back"`, gone: job.CompensationFailedKind},
		{action: job.ActionForceDeleteJob.On(1), setup: "job submit saga", check: "job ls", gone: `"type":"saga"`},
		{action: job.ActionPinJob.On(1).With("version", "v2"), setup: "job submit waits", check: "job show 1", want: `"pinned_version":"v2"`},
		{action: job.ActionListDeadLetters.Action().With("type", "flaky").With("queue", "default"), setup: failedJob, want: "flaky"},
		{action: job.ActionRetryDeadLetters.Action().With("filter", "type=flaky&queue=default"), setup: failedJob, check: "job show 1", want: `"state":"completed"`},
		{action: job.ActionListRetryingJobs.Action(), setup: "job submit broken --max-attempts 20", want: "broken"},
		{action: job.ActionListOperations.Action(), setup: delayedJob + "; job cancel --filter type=ok --yes", want: "cancel"},
		{action: job.ActionListBatches.Action().With("state", "open"), setup: "batch create --open", want: `"state":"open"`},
		{action: job.ActionCloseBatch.On(1), setup: "batch create --open", check: "batch show 1", want: `"state":"succeeded"`},
		{action: job.ActionListQueues.Action(), setup: delayedJob, want: `"name":"default"`},
		{action: job.ActionResumeQueue.On("default"), setup: delayedJob + "; queue pause default; job promote 1", check: "job show 1", want: `"state":"completed"`},
		{action: job.ActionListTypes.Action(), setup: "type pause ok", want: `"name":"ok"`},
		{action: job.ActionPauseType.On("ok"), setup: delayedJob, check: "type ls", want: `"paused"`},
		{action: job.ActionResumeType.On("ok"), setup: "type pause ok; job submit ok", check: "job show 1", want: `"state":"completed"`},
		{action: job.ActionListLimits.Action(), setup: limit, want: "a/b"},
		{action: job.ActionResumeLimit.On("a/b"), setup: limit + "; limit pause a/b", check: "limit ls", gone: `"paused"`},
		{action: job.ActionDeclareLimit.On("-k").With("n", 7), check: "limit ls", want: `"concurrency":7`},
		{action: job.ActionSetConcurrency.On("a/b").With("n", 7), setup: limit, check: "limit ls", want: `"concurrency":7`},
		{action: job.ActionSetRate.On("a/b").With("n", 7), setup: limit, check: "limit ls", want: `"n":7`},
		{action: job.ActionSetWeight.On("a/b").With("n", 7), setup: limit, check: "limit ls", want: `"weight":7`},
		{action: job.ActionListSchedules.Action(), setup: schedule, want: "yearly"},
		{action: job.ActionShowSchedule.On("yearly"), setup: schedule, want: "yearly"},
		{action: job.ActionListTicks.On("often"), setup: "schedule create often --every 1s --type ok; schedule run often", want: `"action"`},
		{action: job.ActionRunSchedule.On("yearly"), setup: schedule, check: "job ls", want: `"state":"completed"`},
		{action: job.ActionDeleteSchedule.On("yearly"), setup: schedule, check: "schedule ls", gone: "yearly"},
		{action: job.ActionListAgents.Action(), want: `"id":"ant"`},
		{action: job.ActionLabelAgent.On("ant").With("label", "gpu").With("value", "big"), check: "agent show ant", want: `"gpu":"big"`},
		{action: job.ActionUncordonAgent.On("ant"), setup: "agent cordon ant; job submit ok", check: "job show 1", want: `"state":"completed"`},
		{action: job.ActionRestartAgent.On("ant"), check: "events", want: "restart"},
		{action: job.ActionShutDownAgent.On("ant"), check: "events", want: "shutdown"},
		{action: job.ActionDeleteAgent.On("ant"), setup: "agent shutdown ant", check: "agent ls", gone: `"id":"ant"`},
		{action: job.ActionSetTwin.On("bee").With("field", "fan").With("value", "fast"), check: "twin show bee", want: `"fan":"fast"`},
		{action: job.ActionListWorkflows.Action(), want: "asks"},
		{action: job.ActionListRuns.Action().With("state", "failed,timed_out"), setup: failedRun, want: `"state":"failed"`},
		{action: job.ActionShowRun.On(1), setup: failedRun, want: `"state":"failed"`},
		{action: job.ActionExplainRun.On(1), setup: failedRun, want: "retry_run"},
		{action: job.ActionResumeRun.On(1), setup: "workflow run waits; run pause 1", check: "run show 1", gone: `"state":"paused"`},
		{action: job.ActionRetryRun.On(1), setup: failedRun, check: "run show 1", want: `"state":"completed"`},
		{action: job.ActionRetryRunFrom.On(1).With("step", "s"), setup: failedRun, check: "run show 1", want: `"state":"completed"`},
		{action: job.ActionForceRetryRun.On(1), setup: failedRun, check: "run show 1", want: `"state":"completed"`},
		{action: job.ActionForceRetryRunFrom.On(1).With("step", "s"), setup: failedRun, check: "run show 1", want: `"state":"completed"`},
		{action: job.ActionTerminateRun.On(1), setup: "workflow run waits", check: "run show 1", want: `"state":"cancelled"`},
		{action: job.ActionSignalRun.On(1).With("signal", "go"), setup: "workflow run waits", check: "run show 1", want: `"state":"completed"`},
		{action: job.ActionApproveStep.On(1).With("step", "s"), setup: "workflow run asks", check: "run show 1", want: `"state":"completed"`},
		{action: job.ActionApproveRequest.On(1), setup: "workflow run asks", check: "run show 1", want: `"state":"completed"`},
		{action: job.ActionWatchRollout.On(1), setup: "rollout start -d --on id=ant --workflow ok", want: `"ant"`},
		{action: job.ActionListAlerts.Action(), setup: alert, want: "oncall"},
		{action: job.ActionListDeliveries.On("oncall"), setup: alert + "; " + failedJob, want: `"state":"delivered"`},
		{action: job.ActionDeleteAlert.On("oncall"), setup: alert, check: "alert ls", gone: "oncall"},
		{action: job.ActionListChannels.Action(), setup: alert, want: "ops"},
		{action: job.ActionShowChannel.On("ops"), setup: alert, want: "webhook"},
		{action: job.ActionTestChannel.On("ops"), setup: alert, want: `"delivered":true`},
		{action: job.ActionCreateNamespace.On("other"), check: "namespace ls", want: `"name":"other"`},
		{action: job.ActionShowQuotas.On("team"), want: "jobs"},
		{action: job.ActionChangeSetting.On("lease").With("value", "47s"), check: "settings", want: "47s"},
		{action: job.ActionShowCluster.Action(), want: "leader"},
		{action: job.ActionResumeCluster.Action(), setup: "backup $DIR/b.db; restore $DIR/b.db --yes", check: "job submit ok --explain", gone: "cluster_paused"},
	}
}

// TestEveryActionWorks performs each action on a node, as a command and as a request.
func TestEveryActionWorks(t *testing.T) {
	t.Parallel()
	cases := actionCases()
	for _, kind := range job.ActionKinds() {
		i := slices.IndexFunc(cases, func(c actionCase) bool { return c.action.Kind == kind })
		if i < 0 {
			t.Errorf("action %s has no case", kind)
			continue
		}
		t.Run(string(kind)+"/command", func(t *testing.T) { cases[i].run(t, (*actionNode).runCommand) })
		if !testing.Short() {
			t.Run(string(kind)+"/request", func(t *testing.T) { cases[i].run(t, (*actionNode).sendRequest) })
		}
	}
}

func (c actionCase) run(t *testing.T, perform func(*actionNode, job.Action) string) {
	t.Helper()
	simtest.Run(t, func(t *testing.T, cluster *simtest.Cluster) {
		n := startActionNode(t, cluster)
		setup := strings.ReplaceAll(c.setup, "$DIR", t.TempDir())
		for line := range strings.FieldsFuncSeq(setup, func(r rune) bool { return r == ';' }) {
			n.cli(strings.Fields(line)...)
			time.Sleep(time.Second)
		}
		time.Sleep(10 * time.Second) // lets alerts send their messages
		if c.gone != "" && !strings.Contains(n.cli(strings.Fields(c.check)...), c.gone) {
			t.Fatalf("the output of %q lacks %s before the action", c.check, c.gone)
		}
		if c.action.Kind == job.ActionApproveRequest { // only the node knows the request's ID
			reasons, err := n.client.Runs.Explain(t.Context(), 1)
			failOnError(t, err)
			c.action = reasons[0].Actions()[0]
		}
		out := perform(n, c.action)
		if c.check != "" {
			time.Sleep(3 * time.Second)
			out = n.cli(strings.Fields(c.check)...)
		}
		if !strings.Contains(out, c.want) || c.gone != "" && strings.Contains(out, c.gone) {
			t.Errorf("got %s, want it with %q and without %q", out, c.want, c.gone)
		}
	})
}

// actionNode is a node with an agent and some workflows in the namespace team.
type actionNode struct {
	t       *testing.T
	cluster *simtest.Cluster
	client  *client.Client
}

func startActionNode(t *testing.T, c *simtest.Cluster) *actionNode {
	t.Helper()
	c.StartStandalone(func(cfg *server.Config) { cfg.NotifyAllow = []string{"127.0.0.1"} })
	n := &actionNode{t: t, cluster: c, client: c.NewClient(client.Config{Namespace: "team"})}
	n.cli("namespace", "create", "team")
	for name, step := range map[string]string{"ok": "job: ok", "fails": "job: flaky, max_attempts: 1", "waits": "wait: go", "asks": "approval: Proceed"} {
		_, err := n.client.Workflows.Put(t.Context(), name, fmt.Appendf(nil, "workflow: %s\nsteps: [{id: s, %s}]\n", name, step), client.Precondition{})
		failOnError(t, err)
	}
	listener, err := c.Host.Listen(t.Context(), "tcp", "127.0.0.1:8000")
	failOnError(t, err)
	webhook := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), ReadHeaderTimeout: time.Minute}
	go func() { _ = webhook.Serve(listener) }()

	var hasFailed atomic.Bool
	c.StartAgent(agent.Config{ID: "ant", Namespace: "team"}, func(a *agent.Agent) {
		agent.Handle(a, "ok", func(context.Context, *agent.Job[any]) (string, error) { return "done", nil })
		agent.Handle(a, "broken", func(context.Context, *agent.Job[any]) (string, error) { return "", io.EOF })
		agent.Handle(a, "waits", func(ctx context.Context, _ *agent.Job[any]) (any, error) { return agent.WaitFor(ctx, "wait", "go") })
		agent.Handle(a, "remote", func(context.Context, *agent.Job[any]) (int, error) {
			return 0, agent.MayStillRun(io.EOF, time.Now().Add(time.Hour))
		})
		agent.Handle(a, "saga", func(ctx context.Context, _ *agent.Job[any]) (int, error) {
			return 0, agent.Saga(ctx, "order", func(ctx context.Context) error {
				refund := agent.Compensate(func(int) task.Child[int] { return task.Definition[int, int]{Type: "flaky"}.With(1) })
				_, err := agent.Step(ctx, "charge", func(context.Context) (int, error) { return 1, nil }, refund)
				return cmp.Or(err, agent.Permanent(io.EOF))
			})
		})
		agent.Handle(a, "flaky", func(ctx context.Context, _ *agent.Job[any]) (int, error) {
			return agent.Step(ctx, "first step", func(context.Context) (int, error) {
				if hasFailed.CompareAndSwap(false, true) {
					return 0, agent.Permanent(io.EOF)
				}
				return 1, nil
			})
		})
	})
	return n
}

// cli runs a command that must succeed, and returns its JSON output without white space after the keys.
func (n *actionNode) cli(args ...string) string {
	n.t.Helper()
	var stdout, stderr bytes.Buffer
	env := Env{In: strings.NewReader("y\n"), Out: &stdout, Err: &stderr, Getenv: func(string) string { return "" }}
	args = append([]string{"--addr", n.cluster.URLs()[0], "--namespace", "team", "--json"}, args...)
	if code := runOnHost(n.t.Context(), n.cluster.Net.Host(n.cluster.NewIP()), env, args); code != 0 {
		n.t.Fatalf("%q exited with %d: %s", args, code, &stderr)
	}
	return strings.ReplaceAll(stdout.String(), `": `, `":`)
}

func (n *actionNode) runCommand(action job.Action) string { return n.cli(action.Command...) }

func (n *actionNode) sendRequest(action job.Action) string {
	req, err := http.NewRequestWithContext(n.t.Context(), action.Method, n.cluster.URLs()[0]+action.Path, strings.NewReader(action.Body))
	failOnError(n.t, err)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Orrery-Namespace", "team")
	resp, err := (&http.Transport{DialContext: n.cluster.Host.DialContext, DisableKeepAlives: true}).RoundTrip(req)
	failOnError(n.t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode >= http.StatusMultipleChoices {
		n.t.Fatalf("%s: %s, %v: %s", action, resp.Status, err, body)
	}
	return string(body)
}

func TestMentionedCommandsKeepTheNamespace(t *testing.T) {
	t.Parallel()
	a := &app{namespaceFlag: "team"}
	for want, advice := range map[string]job.Advice{
		"run `orrery --namespace team agent enrollment revoke` first": job.Advisef("run %s first", job.Mention("agent enrollment revoke")),
		"`orrery --namespace team rollout rollback 7 --yes`":          job.Mention("rollout rollback 7 --yes"),
		"`orrery --namespace other export`":                           job.Mention("export").MentionsIn("other"),
		"`orrery secret set s --namespace other`":                     {Text: "`orrery secret set s --namespace other`"},
		"`orrery identity grant`":                                     {Text: "`orrery identity grant`"},

		"`orrery channel ls --namespace team` or `orrery --namespace team channel set`": job.Advisef("%s or %s", job.ActionListChannels.Action(), job.Mention("channel set")),
	} {
		if got := a.adviceText(advice); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// TestDashboardActionsFile checks the file that gives the same actions to the dashboard's tests.
func TestDashboardActionsFile(t *testing.T) {
	t.Parallel()
	const path = "../httpapi/dashboard/test/actions_gen.ndjson"
	var want bytes.Buffer
	for _, c := range actionCases() {
		failOnError(t, json.NewEncoder(&want).Encode(c.action))
	}
	if *updateReference {
		failOnError(t, os.WriteFile(path, want.Bytes(), 0o600))
	}
	got, err := os.ReadFile(path)
	if err != nil || !bytes.Equal(got, want.Bytes()) {
		t.Errorf("%s is out of date (%v); run make generate", path, err)
	}
}
