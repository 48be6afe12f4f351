package cli

import (
	"bytes"
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newJobResultCmd(a *app) *cobra.Command {
	var payload, checkpoint bool
	cmd := &cobra.Command{
		Use:   "result ID",
		Short: "Print a job's raw result, payload or checkpoint",
		Long: `Write a job's result to stdout exactly as the handler returned it, as JSON or raw bytes.
Use --payload or --checkpoint to write the payload or the checkpoint instead.`,
		Example: `  orrery job result 42 | jq .
  orrery job result 42 > picture.png
  orrery job result 42 --payload`,
		Args: oneArg("a job ID"),
		RunE: withID("job", func(ctx context.Context, id job.ID) error {
			part := client.ResultPart
			switch {
			case payload:
				part = client.PayloadPart
			case checkpoint:
				part = client.CheckpointPart
			}

			data, err := a.client.Jobs.ReadPart(ctx, id, part)
			if err != nil {
				return err
			}

			a.out.Printf("%s", data)
			if output.IsTerminal(a.out.Stdout) && !bytes.HasSuffix(data, []byte("\n")) {
				a.out.Printf("\n")
			}
			return nil
		}),
	}

	flags := cmd.Flags()
	flags.BoolVar(&payload, "payload", false, "print the payload instead of the result")
	flags.BoolVar(&checkpoint, "checkpoint", false, "print the checkpoint that was saved for the next attempt, instead of the result")
	cmd.MarkFlagsMutuallyExclusive("payload", "checkpoint")
	return cmd
}
