package cli

import (
	"github.com/orrery-io/orrery/cli/internal/bench"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newBenchWorkflowsCmd(a *app) *cobra.Command {
	var cfg bench.WorkflowConfig
	cmd := &cobra.Command{
		Use:   "workflows",
		Short: "Measure runs of workflows: how many per second, and how long one takes alone",
		Long: `Measure runs of a workflow whose steps are no-op jobs, one after the other. First one run
at a time, then as many as the cluster can do.`,
		Example: `  orrery bench workflows
  orrery bench workflows --steps 10 --runs 5000`,
		Args: noArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			token, err := a.token()
			if err != nil {
				return err
			}
			cfg.Client = client.Config{Addrs: a.nodeAddrs(), Token: token, CAFile: a.caFilePath(), Pins: a.keyPins(), Insecure: a.isInsecure(), UserAgent: "orrery-bench"}
			cfg.Agent = agent.Config{Addrs: a.nodeAddrs(), Token: token, CAFile: a.caFilePath(), Pins: a.keyPins(), Insecure: a.isInsecure()}
			rep, err := bench.Workflows(cmd.Context(), cfg)
			if err != nil {
				return err
			}
			if a.out.JSON {
				return a.out.PrintJSON(rep)
			}
			a.out.Printf("%s runs/s: %s runs of %s\n", output.FormatThousands(int64(rep.Rate)), output.FormatThousands(int64(rep.Runs)), output.Pluralize(int64(rep.Steps), "step"))
			a.out.Printf("one run alone takes %.3g ms (p50), %.3g ms (p99)\n", rep.P50, rep.P99)
			return a.out.Err()
		},
	}
	flags := cmd.Flags()
	flags.IntVar(&cfg.Steps, "steps", 3, "how many steps a run has")
	flags.IntVar(&cfg.Runs, "runs", 20_000, "how many runs to begin in all")
	flags.IntVar(&cfg.Batch, "batch", 100, "how many runs one request begins")
	flags.IntVar(&cfg.Connections, "connections", 16, "how many connections send requests at the same time")
	flags.IntVar(&cfg.InFlight, "in-flight", 2500, "most runs that have begun and not ended")
	flags.IntVar(&cfg.Agents, "agents", 2, "how many agents connect")
	flags.IntVar(&cfg.Slots, "slots", 500, "how many jobs an agent runs at once")
	return cmd
}
