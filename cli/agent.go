package cli

import (
	"cmp"
	"errors"
	"time"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/spf13/cobra"
)

const agentHelp = `Run an agent. It connects to a node, takes jobs from its queues and executes
them; on Ctrl-C or SIGTERM it finishes what it has and leaves.

It handles the job types
  echo   any payload, which it returns
  sleep  {"for":"2s"}
  fail   {"message","kind","permanent","snooze","times"}, all optional
and with --exec also
  exec   {"argv":["ls","-l"],"env":{"KEY":"value"},"dir","stdin","timeout","user",
         "group","limits":{"memory":"1GiB"},"files":{"NAME":"text"},"outputs":["*.txt"]},
         of which only argv must be there; it is given to no shell
with --http-requests
  http   {"url":"https://…","method","headers","json" or "body","expect":["200-299"],
         "redirects","max_body","timeout"}, of which only url must be there
with --file DIR
  file.info, file.list, file.get, file.put, file.delete
         {"path":"logs/today.txt"}, below DIR; "orrery cp" uses them
with --system
  system.info, system.metrics, system.ping
with --service nginx,app-*
  service.status, service.start, service.stop, service.restart, service.reload
         {"unit":"nginx"}, a unit of systemd
with --update-key FILE
  agent.update  {"url":"https://…"}, a newer version of this program, signed
with --worker FILE, what this program says it handles (docs/workers.md).
docs/handlers.md says what each field means, and what becomes of commands when they
are cancelled, and when the agent is killed or loses the cluster. Commands run as the
agent's user: use one that is made for them, or run the agent as root with --exec-user.`

func newAgentCmd(a *app) *cobra.Command {
	var cfg agent.Config
	var builtins builtinHandlerFlags
	var drain time.Duration
	var logs logFlags
	cmd := &cobra.Command{
		Use:   "agent",
		Short: "Run an agent that executes jobs on this machine",
		Long:  agentHelp,
		Example: `  orrery agent --exec --slots 8
  orrery agent --addr https://node1:7700,https://node2:7700 --token-file token \
    --exec --queues build,default --group builders --label os=linux`,
		Args: func(cmd *cobra.Command, args []string) error {
			err := noArgs()(cmd, args)
			if e, ok := errors.AsType[*exit.Error](err); ok {
				e.Hint = "`orrery agent` runs one; `orrery agents` lists and shows those that there are"
			}
			return err
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg.Log = a.initDaemonOutput(cmd.Context(), &logs)
			ctx, ended, err := a.runUpdaterIfEnabled(cmd.Context(), &builtins.selfUpdate, cfg.Log)
			if ended || err != nil {
				return err
			}
			if cfg.Token, err = a.loadToken(); err != nil {
				return err
			}
			cfg.TokenFile, cfg.CAFile, cfg.Pins, cfg.Insecure = a.tokenPath(), a.caFilePath(), a.keyPins(), a.isInsecure()
			cfg.Addrs, cfg.Version, cfg.DrainTimeout = a.nodeAddrs(), version(), drain
			cfg.Name, cfg.Namespace = cmp.Or(cfg.Name, cfg.ID), a.activeNamespace()
			ag, err := a.newBuiltinAgent(cfg, builtins)
			if err != nil {
				return err
			}
			err = a.runAgentWithDrainNotice(ctx, ag, cfg.DrainTimeout)
			switch {
			case !errors.Is(err, agent.ErrRestart):
				return err
			case builtins.selfUpdate.updaterClient != nil:
				return builtins.selfUpdate.updaterClient.RequestRestart()
			}
			a.flushOutput()
			return reexec()
		},
	}
	flags := cmd.Flags()
	builtins.register(cmd)
	flags.StringSliceVar(&cfg.Queues, "queues", nil, "`queues` to take jobs from (default \"default\")")
	flags.IntVar(&cfg.Slots, "slots", 0, "how many jobs to run at once (default one per processor)")
	flags.StringVar(&cfg.ID, "id", "", "`id` that stays the same over restarts (default: the host's name and a random suffix)")
	flags.StringVar(&cfg.Name, "name", "", "`name` for people (default: the id, or the host's name)")
	flags.StringVar(&cfg.Group, "group", "", "`group` that the agent belongs to")
	flags.Var(flagtypes.KeyValues(&cfg.Labels), "label", "label, `key=value`; may be repeated")
	drain = 30 * time.Second
	flags.Var(flagtypes.Duration(&drain), "drain", "`duration` that running jobs get to finish on exit")
	flags.Var(flagtypes.ByteSize(&cfg.OutboxSize, 4<<10), "outbox-size", "`size` that unreported ticks of local schedules may take in --outbox (default 64MiB)")
	flags.StringVar(&cfg.Outbox, "outbox", "", "`folder` for local schedules and for results that can't be delivered, so that they outlive the agent; needs --id")
	logs.register(cmd, "info")
	cmd.AddCommand(newAgentConformanceCmd(a))
	return cmd
}
