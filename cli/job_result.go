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
		Short: "Write the result of a job, or its payload or checkpoint, as it is",
		Long: `Write the result of a job to the standard output: JSON as the handler returned it,
or raw bytes.`,
		Example: `  orrery job result 42 | jq .
  orrery job result 42 > picture.png
  orrery job result 42 --payload`,
		Args: requireArgCount(1, 1, "the id of a job"),
		RunE: a.withID("job", func(ctx context.Context, c *client.Client, id job.ID) error {
			part := client.ResultPart
			switch {
			case payload:
				part = client.PayloadPart
			case checkpoint:
				part = client.CheckpointPart
			}
			data, err := c.ReadPart(ctx, id, part)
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
	flags.BoolVar(&payload, "payload", false, "what the handler gets instead")
	flags.BoolVar(&checkpoint, "checkpoint", false, "what an attempt has stored for the next one instead")
	cmd.MarkFlagsMutuallyExclusive("payload", "checkpoint")
	return cmd
}
