package cli

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/internal/shared/token"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/spf13/cobra"
)

const agentHelp = `Run an agent: a worker process that connects to a node and executes jobs from its
queues. On Ctrl-C or SIGTERM, the agent stops accepting jobs, waits up to
--drain-timeout for its running jobs, and exits.

Every agent handles these job types:
  echo   returns its payload
  sleep  sleeps for a duration: {"for":"2s"}
  fail   fails on purpose: {"message","kind","permanent","snooze","times"}, all optional

Flags enable more job types:
  --exec
      exec runs a command, without a shell. Only argv is required.
      {"argv":["ls","-l"],"env":{"KEY":"value"},"dir","stdin","timeout","user","group",
      "limits":{"memory":"1GiB"},"files":{"NAME":"text"},"outputs":["*.txt"]}
  --http-requests
      http sends an HTTP request. Only url is required.
      {"url":"https://…","method","headers","secret_headers","json" or "body",
      "expected_status":["200-299"],"max_redirects","max_body","timeout"}
  --file DIR
      file.info, file.list, file.get, file.put and file.delete access the files in DIR.
      "orrery cp" uses these types. {"path":"logs/today.txt"}
  --system
      system.info, system.metrics and system.ping report on this machine.
  --service nginx,app-*
      service.status, service.start, service.stop, service.restart and service.reload
      control systemd units. {"unit":"nginx"}
  --update-key FILE
      agent.update installs a newer, signed orrery executable. {"url":"https://…"}
  --push TYPE=URL
      Posts each job of TYPE to your HTTP endpoint. See /docs/guides/push.
  --worker PROGRAM
      Adds the job types that PROGRAM declares. See /docs/guides/worker-processes.

With --watch DIR, the agent emits a file.changed event for each new or changed file in
DIR. A workflow trigger can start a run from it. See /docs/guides/file-watch.

With --resource, the agent offers units of something, such as GPUs, that jobs can ask for.
Each unit goes to one job at a time. See /docs/guides/gpu-machines.

Commands run as the agent's user. Use a dedicated user, or run the agent as root with
--exec-user. /docs/reference/builtin-handlers describes each payload field, and what happens to a command
when its job is cancelled or its agent is killed or disconnected.

You can also set each flag with an environment variable, such as ORRERY_SLOTS for --slots, or
in a YAML file (--config) that uses the flag names as keys. Flags override environment
variables, which override the file.`

func newAgentStartCmd(a *app) *cobra.Command {
	cfg := agent.Config{DrainTimeout: 30 * time.Second}
	var builtins builtinHandlerFlags
	var watch watchFlags
	var logs logFlags
	cmd := &cobra.Command{
		Use:   "start",
		Short: "Run an agent that executes jobs on this machine",
		Long:  agentHelp,
		Example: `  orrery agent start --exec --slots 8
  orrery agent start --addr https://node1:7700,https://node2:7700 --token-file agent.token \
    --exec --queues build,default --group builders --label os=linux
  orrery agent start --exec --resource gpu=4,env=CUDA_VISIBLE_DEVICES --resource memory_gb=256
  orrery agent start --config /etc/orrery/agent.yaml`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := a.loadConfig(cmd, &builtins.agentConfigFile, "context"); err != nil {
				return err
			}
			if err := watch.validate(cmd); err != nil {
				return err
			}

			cfg.Log = a.initDaemonOutput(cmd.Context(), &logs)
			ctx, ranAsUpdater, err := a.runUpdaterIfEnabled(cmd.Context(), &builtins.selfUpdate, cfg.DrainTimeout, cfg.Log)
			if ranAsUpdater || err != nil {
				return err
			}

			if err := a.completeAgentConfig(&cfg, watch); err != nil {
				return err
			}
			return a.runAgentProcess(ctx, cfg, builtins, watch)
		},
	}

	flags := cmd.Flags()
	builtins.register(cmd)
	watch.register(cmd)
	registerConfigFlag(cmd, &builtins.agentConfigFile)
	flags.StringSliceVar(&cfg.Queues, "queues", nil, "comma-separated `queues` to take jobs from (default \"default\")")
	flags.IntVar(&cfg.Slots, "slots", 0, "maximum number of jobs to run concurrently (default: the number of CPUs)")
	registerAgentResourceFlag(cmd, &cfg.Resources)
	flags.StringVar(&cfg.ID, "id", "", "agent `id` that stays the same across restarts (default: the hostname plus a random suffix)")
	flags.StringVar(&cfg.KeyFile, "key-file", "",
		"`file` in which an agent that starts with a join token keeps its own key; requires --id (default: keep the key in memory)")
	flags.StringVar(&cfg.Name, "name", "", "display `name` (default: the value of --id, or the hostname)")
	flags.StringVar(&cfg.Group, "group", "", "`group` that the agent belongs to")
	flags.Var(flagtypes.KeyValues(&cfg.Labels), "label", "agent label as `key=value`; may be repeated")
	flags.StringVar(&cfg.HealthAddr, "health-addr", "",
		"`address` on which to serve GET /readyz, such as :7790 (default: ORRERY_AGENT_HEALTH_ADDR, or disabled)")
	flags.Var(flagtypes.Duration(&cfg.DrainTimeout), "drain-timeout", "`duration` to wait for running jobs to finish on exit")
	flags.StringVar(&cfg.Outbox, "outbox", "",
		"`directory` in which the agent saves undelivered results, so that they survive a restart; requires --id")
	logs.register(cmd, "info")
	return cmd
}

// completeAgentConfig adds the token and the settings from the global flags and the environment to cfg.
func (a *app) completeAgentConfig(cfg *agent.Config, watch watchFlags) (err error) {
	cfg.Token, err = a.loadToken()
	if err != nil {
		return err
	}

	enrolls := token.HasKind(cfg.Token, token.KindJoin)
	if enrolls && len(watch.dirs) > 0 {
		return exit.Usagef("--watch emits events, which an enrolled agent may not do").
			WithHint("use an API token whose identity has the agent role and may emit events")
	}
	if enrolls && cfg.ID != "" && cfg.KeyFile == "" {
		return exit.Usagef("an agent that enrolls with --id needs --key-file, because it could not restart without its key").
			WithHint("add --key-file agent.key, or remove --id to get a new ID at each start")
	}

	if !a.usesContextToken() {
		cfg.TokenFile = a.tokenPath()
	}
	cfg.HealthAddr = cmp.Or(cfg.HealthAddr, a.getenv("ORRERY_AGENT_HEALTH_ADDR"))
	cfg.CAFile = a.caFilePath()
	cfg.Pins = a.keyPins()
	cfg.Insecure = a.isInsecure()
	cfg.Addrs = a.nodeAddrs()
	cfg.Version = version()
	cfg.Name = cmp.Or(cfg.Name, cfg.ID)
	cfg.Namespace = a.activeNamespace()
	return nil
}

// runAgentProcess runs an agent until it stops, and restarts the process if the cluster requested that.
func (a *app) runAgentProcess(ctx context.Context, cfg agent.Config, builtins builtinHandlerFlags, watch watchFlags) error {
	ag, err := a.awaitBuiltinAgent(ctx, cfg, builtins)
	if err != nil {
		return err
	}

	flushSpans, err := traceAgent(ctx, ag, cfg.Log)
	if err != nil {
		return err
	}
	defer flushSpans()

	watchCtx, stopWatching := context.WithCancel(ctx)
	defer stopWatching()
	if err := a.startWatchers(watchCtx, watch, &cfg, ag.ID()); err != nil {
		return errors.Join(err, ag.Close())
	}

	err = a.runAgentWithDrainNotice(ctx, ag, cfg.DrainTimeout)
	flushSpans() // flush now, because a restart replaces the process without running deferred calls
	if !errors.Is(err, agent.ErrRestart) {
		return err
	}

	if updater := builtins.selfUpdate.updaterClient; updater != nil {
		return updater.RequestRestart()
	}
	a.flushOutput()
	return reexec()
}

// awaitBuiltinAgent is like newBuiltinAgent, but returns as soon as ctx is done. newBuiltinAgent can block
// until the programs of an earlier agent with the same ID have exited. It takes no context, so it runs in a
// goroutine, which is abandoned if ctx ends first. The caller must then exit the process.
func (a *app) awaitBuiltinAgent(ctx context.Context, cfg agent.Config, builtins builtinHandlerFlags) (*agent.Agent, error) {
	var ag *agent.Agent
	done := make(chan error, 1)
	go func() {
		var err error
		ag, err = a.newBuiltinAgent(cfg, builtins)
		done <- err
	}()

	select {
	case err := <-done:
		return ag, err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}
