package cli

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"github.com/orrery-io/orrery/cli/internal/config"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/agent/builtin"
	"github.com/orrery-io/orrery/server"
	"github.com/spf13/cobra"
)

// devAgentDrainTimeout is how long running jobs get to finish on exit.
const devAgentDrainTimeout = 5 * time.Second

// devOptions holds the flags of the dev command that configure its agent.
type devOptions struct {
	enableExec bool
	agentSlots int
	push       builtin.PushConfig
}

func newDevCmd(a *app) *cobra.Command {
	var cfg server.Config
	opts := devOptions{push: builtin.PushConfig{AllowUnsigned: true}}
	var logs logFlags
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a node and an agent for local development",
		Long: `Run a node and an agent in one process, for local development. They behave the same as in
a cluster.

The agent handles the job types echo, sleep and fail. With --exec it also handles exec,
which runs commands. See "orrery agent start --help" for their payloads. With --push, it posts
jobs to your web application. See /docs/guides/push.`,
		Example: `  orrery dev
  orrery dev --exec --data /tmp/try
  orrery dev --push email.send=http://localhost:3000/jobs`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg.Log = a.initDaemonOutput(cmd.Context(), &logs)
			var err error
			if cfg.Token, err = a.loadTokenWithCreateHint(); err != nil {
				return err
			}
			cfg.TokenFile = a.tokenPath()
			if cfg.SecretsKeyFile = cmp.Or(cfg.SecretsKeyFile, a.getenv(config.EnvVarForFlag("secrets-key-file"))); cfg.SecretsKeyFile == "" {
				data, err := filepath.Abs(cfg.Data)
				if err != nil {
					return err
				}
				cfg.SecretsKeyFile, cfg.CreateSecretsKey = data+".secrets-key", true
			}
			cfg.Version = version()
			cfg.NotifyAllow = []string{"127.0.0.0/8", "::1"} // let workflows notify local services during development
			return a.runWithLocalNode(cmd.Context(), cfg, func(ctx context.Context, s *server.Server) error {
				return a.runDevAgent(ctx, s, cfg, opts)
			})
		},
	}
	registerNodeFlags(cmd, &cfg)
	cmd.Flags().BoolVar(&opts.enableExec, "exec", false, "allow jobs to run commands on this machine")
	cmd.Flags().IntVar(&opts.agentSlots, "slots", 0, "maximum number of jobs that the agent runs concurrently (default: the number of CPUs)")
	registerPushFlags(cmd, &opts.push)
	logs.register(cmd, "warn")
	return cmd
}

// runDevAgent runs an in-process agent for the node s until ctx is done.
func (a *app) runDevAgent(ctx context.Context, s *server.Server, cfg server.Config, opts devOptions) error {
	url := loopbackURL(s)
	// Print the banner only after the agent has connected, so that a user can call the agent as
	// soon as the banner appears.
	printBanner := sync.OnceFunc(func() { a.printDevBanner(url, cfg, opts) })
	ag, err := a.newBuiltinAgent(agent.Config{
		Addrs: []string{url}, Token: cfg.Token, ID: "dev", Name: "dev", Slots: opts.agentSlots, Version: version(),
		DrainTimeout: devAgentDrainTimeout, Log: cfg.Log.With(slog.String("part", "agent")),
		Hooks: agent.Hooks{Connected: func(string) { printBanner() }},
	}, builtinHandlerFlags{enableExec: opts.enableExec, pushConfig: opts.push})
	if err != nil {
		return err
	}
	flushSpans, err := traceAgent(ctx, ag, cfg.Log.With(slog.String("part", "agent")))
	if err != nil {
		return err
	}
	defer flushSpans()
	return a.runAgentWithDrainNotice(ctx, ag, devAgentDrainTimeout)
}

func (a *app) printDevBanner(url string, cfg server.Config, opts devOptions) {
	data := cfg.Data
	if abs, err := filepath.Abs(data); err == nil {
		data = abs
	}
	body := `{"type":"echo","payload":{"hello":"world"}}`
	if opts.enableExec {
		body = `{"type":"exec","payload":{"argv":["uname","-a"]}}`
	}
	auth := ""
	switch {
	case cfg.Token == "":
	case a.tokenPath() != "":
		auth = fmt.Sprintf(` -H "Authorization: Bearer $(cat '%s')"`, a.tokenPath())
	default:
		auth = ` -H "Authorization: Bearer $ORRERY_TOKEN"`
	}
	warning := ""
	if opts.enableExec && cfg.Token == "" {
		warning = "\nWarning: with --exec and no token, any user of this machine can run commands as you.\nOn a shared machine, add --token-file FILE.\n"
	}
	a.out.Printf(`Orrery is ready at %s
%s
Submit a job and wait for its result:

  curl -s %s/v1/jobs%s -H 'Content-Type: application/json' -H 'Prefer: wait=30' -d '%s'

Docs    %s/docs
Data    %s
Stop    Ctrl-C
`, url, warning, url, auth, body, url, data)
}
