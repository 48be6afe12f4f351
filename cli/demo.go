package cli

import (
	"context"
	"log/slog"

	"github.com/orrery-io/orrery/cli/internal/demo"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/server"
	"github.com/spf13/cobra"
)

func newDemoCmd(a *app) *cobra.Command {
	cfg := demo.Config{ExcludedDirName: defaultDataDir, WithNode: a.withDemoNode}
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "See it work: hash files by durable jobs, with an agent killed on the way",
		Long: `Start a node (on loopback, a free port, in a temporary folder) and an agent as a
process of its own; submit one durable job for each file below a folder, which
computes its SHA-256; kill the agent in the middle, start another, and watch the
jobs that it had being rescued; compare every result with the hash computed
directly. Then stay up to look around, until Ctrl-C.

The exit code is 0 only when everything agreed.`,
		Example: `  orrery demo
  orrery demo --dir /usr/share/doc --exit`,
		Args: noArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return demo.Run(cmd.Context(), cfg, a.out)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&cfg.InputDir, "dir", ".", "`folder` whose files are hashed")
	flags.BoolVar(&cfg.ExitWhenDone, "exit", false, "end when all is done instead of staying up")
	flags.IntVar(&cfg.MaxFiles, "max-files", 2000, "how many files at most")
	_ = cmd.MarkFlagDirname("dir")
	return cmd
}

// withDemoNode implements demo.Config.WithNode.
func (a *app) withDemoNode(ctx context.Context, dataDir string, log *slog.Logger, body func(context.Context, string) error) error {
	cfg := server.Config{Data: dataDir, HTTP: "127.0.0.1:0", Version: version(), Log: log}
	return a.runWithLocalNode(ctx, cfg, func(ctx context.Context, s *server.Server) error { return body(ctx, loopbackURL(s)) })
}

// newDemoAgentCmd returns the hidden command that the demo starts as its agent process.
func newDemoAgentCmd(a *app) *cobra.Command {
	var cfg agent.Config
	cmd := &cobra.Command{
		Use:    "demo-agent",
		Short:  "The agent of `orrery demo`",
		Hidden: true,
		Args:   noArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg.Addrs, cfg.Version = a.nodeAddrs(), version()
			cfg.Log = slog.New(slog.NewTextHandler(a.out.Stderr, nil))
			return demo.RunAgent(cmd.Context(), cfg, a.stdin)
		},
	}
	cmd.Flags().StringVar(&cfg.ID, "id", "demo", "`id` of the agent")
	cmd.Flags().IntVar(&cfg.Slots, "slots", 4, "how many jobs to run at once")
	return cmd
}
