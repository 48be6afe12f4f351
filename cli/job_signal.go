package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func newJobSignalCmd(a *app) *cobra.Command {
	return a.signalCommand("job", func(ctx context.Context, c *client.Client, id job.ID, name string, payload job.JSON) (any, error) {
		return c.Signal(ctx, id, name, payload)
	}, &cobra.Command{
		Use:   "signal ID NAME",
		Short: "Send a signal to a job",
		Long: `Send a signal to a job. The first durable step that waits for a signal with this name
receives it. If no step is waiting yet, the signal is stored until a step waits for it.`,
		Example: `  orrery job signal 42 approved --payload '{"by":"ann"}'`,
	})
}

// signalCommand makes cmd send a signal to a job or run.
func (a *app) signalCommand(kind string, send func(context.Context, *client.Client, job.ID, string, job.JSON) (any, error), cmd *cobra.Command) *cobra.Command {
	payload := "null"
	cmd.Args = requireArgCount(2, 2, "a "+kind+" ID and a signal name")
	cmd.RunE = withID(kind, func(ctx context.Context, id job.ID) error {
		if !job.JSON(payload).Valid() {
			return exit.Usagef("the payload is not valid JSON; strings need quotes, as in '\"yes\"'")
		}
		name := cmd.Flags().Arg(1)
		result, err := send(ctx, a.client, id, name, job.JSON(payload))
		if err != nil {
			return err
		}
		return a.out.PrintResult(result, "%s %d received signal %s\n", kind, id, name)
	})
	cmd.Flags().StringVar(&payload, "payload", payload, "`JSON` payload of the signal")
	return cmd
}

// suspensionText describes the first wait of a suspended job, and counts the others.
func suspensionText(s *job.Steps, now time.Time) string {
	switch len(s.Waits) {
	case 0:
		return ""
	case 1:
		return stepWaitText(s.Waits[0], now)
	}
	return fmt.Sprintf("%s, and %d more", stepWaitText(s.Waits[0], now), len(s.Waits)-1)
}

// stepWaitText describes what a step is waiting for: either the end of a sleep or a signal.
func stepWaitText(w job.StepWait, now time.Time) string {
	text := "sleeping"
	if w.Signal != "" {
		text = "waiting for signal " + w.Signal
	}
	if w.Until != 0 {
		text += " until " + output.FormatTimestampWithAge(w.Until, now)
	}
	return text
}

// showDurableSteps prints a job's finished durable steps, its pending waits and its unconsumed signals.
func (a *app) showDurableSteps(s *job.Steps, now time.Time) error {
	if s == nil {
		return nil
	}
	if len(s.Done) > 0 {
		a.out.Printf("\n")
		t := a.out.NewTable("STEP", "FINISHED", "RESULT")
		for _, x := range s.Done {
			outcome := string(x.Result)
			if x.Error != nil {
				outcome = "failed: " + cmp.Or(x.Error.Message, x.Error.Kind)
			}
			t.AddRow(x.Name, output.FormatAge(x.At, now), output.CollapseAndTruncate(outcome, 60))
		}
		if err := t.Flush(); err != nil {
			return err
		}
	}
	var waits, names []string
	for _, w := range s.Waits {
		waits = append(waits, output.CollapseAndTruncate(w.Step, job.MaxNameBytes)+": "+stepWaitText(w, now))
	}
	a.out.PrintSection("unfinished steps", strings.Join(waits, "\n"))
	for _, x := range s.Signals {
		names = append(names, fmt.Sprintf("%s, %s", x.Name, output.FormatAge(x.At, now)))
	}
	a.out.PrintSection("pending signals", strings.Join(names, "\n"))
	return nil
}
