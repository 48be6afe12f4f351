package cli

import (
	"context"
	"log/slog"
	"path/filepath"

	"github.com/orrery-io/orrery/cli/internal/demo"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/server"
	"github.com/spf13/cobra"
)

func newDemoCmd(a *app) *cobra.Command {
	cfg := demo.Config{ExcludedDirNames: []string{".git", defaultDataDir, "orrery-local"}}
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Run a demo in which a cluster survives two crashes",
		Long: `Run a demo in which a cluster survives two crashes. The demo:

  1. Starts three nodes and three agents as separate processes, with temporary data.
  2. Submits one job for each file in --dir, to compute the file's SHA-256 hash.
  3. Kills an agent and the leader while the jobs run, and then restarts them.
  4. Checks every result, and that all nodes store the same data.

In a terminal, the cluster then keeps running so that you can explore it, until you press
Ctrl-C. The exit code is 0 only if all checks pass.`,
		Example: `  orrery demo
  orrery demo --dir /usr/share/doc --exit`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg.ExitWhenDone = cfg.ExitWhenDone || !output.IsTerminal(a.stdin) || !output.IsTerminal(a.out.Stdout)
			return demo.Run(cmd.Context(), cfg, a.out)
		},
	}

	flags := cmd.Flags()
	flags.StringVar(&cfg.InputDir, "dir", ".", "`directory` with the files to hash; if it has none, the demo uses sample files")
	flags.BoolVar(&cfg.ExitWhenDone, "exit", false, "exit when the demo is complete, even in a terminal")
	flags.IntVar(&cfg.MaxFiles, "max-files", 2000, "maximum number of files to hash")
	_ = cmd.MarkFlagDirname("dir")
	return cmd
}

// newDemoProcessCmd returns the hidden command that the demo starts for each node and agent.
func newDemoProcessCmd(a *app) *cobra.Command {
	var dir, name string
	node := server.Config{BootstrapExpect: demo.NodeCount}
	run := func(ctx context.Context) error {
		log := slog.New(slog.NewTextHandler(a.out.Stderr, nil))
		if isAgent := node.Cluster == ""; isAgent {
			return demo.RunAgent(ctx, agent.Config{
				Addrs:   a.nodeAddrs(),
				ID:      name,
				Name:    name,
				Slots:   4,
				Version: version(),
				Log:     log,
			})
		}

		node.Data = filepath.Join(dir, name)
		node.ClusterKeyFile = filepath.Join(dir, demo.KeyFile)
		node.Version = version()
		node.Log = log
		return a.runWithLocalNode(ctx, node, func(ctx context.Context, _ *server.Server) error {
			return exit.WaitForInterrupt(ctx)
		})
	}

	cmd := &cobra.Command{
		Use:    "demo-process",
		Short:  "Run a node or an agent for `orrery demo`",
		Hidden: true,
		Args:   noArgs,
		RunE:   func(cmd *cobra.Command, _ []string) error { return demo.RunChild(cmd.Context(), dir, a.stdin, run) },
	}
	cmd.Flags().StringVar(&dir, "dir", "", "the demo's temporary `directory`")
	cmd.Flags().StringVar(&name, "name", "", "`name` of the process")
	cmd.Flags().StringVar(&node.HTTP, "http", "", "HTTP `address` of a node")
	cmd.Flags().StringVar(&node.Cluster, "cluster", "", "cluster `address` of a node")
	cmd.Flags().StringSliceVar(&node.Join, "join", nil, "cluster `address` of the first node")
	return cmd
}
