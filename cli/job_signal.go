package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/model"
)

func newJobSignalCmd(a *app) *cobra.Command {
	return a.signalCommand("job", &cobra.Command{
		Use:   "signal ID NAME",
		Short: "Send a signal to a job",
		Long: `Send a signal to a job. The first durable step that waits for a signal with this name
receives it. If no step is waiting yet, the signal is stored until a step waits for it.`,
		Example: `  orrery job signal 42 approved --payload '{"by":"ann"}'`,
	})
}

// signalCommand makes cmd send a signal to a job or run.
func (a *app) signalCommand(kind string, cmd *cobra.Command) *cobra.Command {
	payload, request := "null", ""
	cmd.Args = requireArgCount(2, 2, "a "+kind+" ID and a signal name")
	cmd.RunE = withID(kind, func(ctx context.Context, id job.ID) (err error) {
		if err := checkJSONArg("the payload", payload); err != nil {
			return err
		}

		name := cmd.Flags().Arg(1)
		var result any
		if kind == "run" {
			result, err = a.client.Runs.SignalRequest(ctx, id, name, request, job.JSON(payload))
		} else {
			result, err = a.client.Jobs.Signal(ctx, id, name, job.JSON(payload))
		}
		if err != nil {
			return err
		}
		return a.out.PrintResult(result, "%s %d received signal %s\n", kind, id, name)
	})

	cmd.Flags().StringVar(&payload, "payload", payload, "`JSON` payload of the signal")
	if kind == "run" {
		cmd.Flags().StringVar(&request, "request", "", "send only to the wait with this `ID`, from \"orrery run show\"; fails if that wait has ended")
	}
	return cmd
}

// suspensionText describes the first wait of a suspended job, and counts the others.
func suspensionText(steps *job.Steps, now time.Time) string {
	waits := waitTexts(steps, now)
	if len(waits) > 1 {
		return fmt.Sprintf("%s, and %d more", waits[0], len(waits)-1)
	}
	return strings.Join(waits, "")
}

// stepWaitText describes what a step is waiting for: the end of a sleep, a signal or its next attempt.
func stepWaitText(wait job.StepWait, now time.Time) string {
	if wait.Retry == nil {
		return model.DescribeWait(wait, output.FormatTimestampWithAge(wait.Until, now))
	}

	text := fmt.Sprintf("step %s retries %s (attempt %d)", wait.Step, output.FormatTimeUntil(wait.Until, now), wait.Retry.Attempts+1)
	if wait.Retry.Error != nil {
		text += "; " + wait.Retry.Error.Summary()
	}
	return text
}

// waitTexts describes each step that waits for a time, a signal or children.
func waitTexts(steps *job.Steps, now time.Time) (texts []string) {
	for _, w := range steps.Waits {
		texts = append(texts, stepWaitText(w, now))
	}
	for _, step := range model.AwaitedChildSteps(steps) {
		texts = append(texts, model.DescribeChildWait(step))
	}
	return texts
}

// pendingSignalsText returns a line for each signal that no step has consumed.
func pendingSignalsText(steps *job.Steps, now time.Time) string {
	var lines []string
	for _, signal := range steps.Signals {
		lines = append(lines, signal.Name+", "+output.FormatAge(signal.At, now))
	}
	return strings.Join(lines, "\n")
}
