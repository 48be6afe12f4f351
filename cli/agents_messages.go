package cli

import (
	"context"
	"encoding/json"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newAgentsSendCmd(a *app) *cobra.Command {
	var topic string
	cmd := &cobra.Command{
		Use:   "send ID MESSAGE",
		Short: "Send a message to an agent",
		Long: `Send a message to an agent: JSON, @FILE or - for stdin. Nobody answers, and nothing is
kept: "orrery call" waits for an answer, and a job is done whatever happens.`,
		Example: `  orrery agents send worker-7 '{"config":7}' --topic reload`,
		Args:    requireArgCount(2, 2, "the id of an agent, and a message"),
		RunE: func(cmd *cobra.Command, args []string) error {
			b, err := a.readLiteralFileOrStdin(args[1], job.MaxPayloadBytes)
			if err != nil {
				return err
			}
			if err := checkJSON(b); err != nil {
				return exit.Usagef("the message is not JSON: %s", err)
			}
			c, err := a.newClient()
			if err != nil {
				return err
			}
			return c.SendMessage(cmd.Context(), args[0], topic, json.RawMessage(b))
		},
	}
	cmd.Flags().StringVar(&topic, "topic", "", "what it is `about`")
	return cmd
}

func newAgentsListenCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "listen ID",
		Short: "Show the messages that an agent sends",
		Args:  requireArgCount(1, 1, "the id of an agent"),
		RunE: a.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			for m, err := range c.Messages(ctx, args[0]) {
				if err != nil {
					return err
				}
				if m.Missing > 0 {
					a.out.StderrPrintf("… %s missing here\n", textutil.Plural(m.Missing, "message"))
				}
				switch text := string(m.Data) + string(m.DataBytes); {
				case a.out.JSONMode:
					err = a.out.PrintJSONLine(m)
				case m.Topic != "":
					a.out.Printf("%s  %s\n", m.Topic, output.Sanitize(text))
				default:
					a.out.Printf("%s\n", output.Sanitize(text))
				}
				if err != nil {
					return err
				}
				if err := a.out.Err(); err != nil {
					return err
				}
			}
			return nil
		}),
	}
}
