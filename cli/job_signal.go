package cli

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/spf13/cobra"
)

func newJobSignalCmd(a *app) *cobra.Command {
	payload := "null"
	cmd := &cobra.Command{
		Use:   "signal ID NAME",
		Short: "Send a signal to a job whose handler waits for it",
		Long: `Send a signal to a job: the first step that waits for one of this name gets it, also when it
begins to wait later.`,
		Example: `  orrery job signal 42 approved --payload '{"by":"ann"}'`,
		Args:    requireArgCount(2, 2, "the id of a job, and the name of a signal"),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := strconv.ParseInt(args[0], 10, 64)
			if err != nil || id <= 0 {
				return exit.Usagef("%q is not the id of a job", output.CollapseAndTruncate(args[0], 40))
			}
			if !job.JSON(payload).Valid() {
				return exit.Usagef("the payload is not JSON; a text needs quotes, as in '\"yes\"'")
			}
			c, err := a.newClient()
			if err != nil {
				return err
			}
			j, err := c.Signal(cmd.Context(), job.ID(id), args[1], job.JSON(payload))
			if err != nil {
				return err
			}
			return a.out.PrintResult(j, "job %d has the signal %s\n", id, args[1])
		},
	}
	cmd.Flags().StringVar(&payload, "payload", payload, "`JSON` that the handler gets with it")
	return cmd
}

// stepWaitText says what a job waits for between two steps, "" for nothing.
func stepWaitText(s *job.Steps, now time.Time) string {
	if !s.Waiting() {
		return ""
	}
	w, text := s.Wait, "sleeps"
	if w.Signal != "" {
		text = "waits for the signal " + w.Signal
	}
	if w.Until != 0 {
		text += " until " + output.FormatTimestampWithAge(w.Until, now)
	}
	return text
}

// showDurableSteps lists what a job has done in steps, and the signals that it has not taken yet.
func (a *app) showDurableSteps(s *job.Steps, now time.Time) error {
	if s == nil {
		return nil
	}
	if len(s.Done) > 0 {
		a.out.Printf("\n")
		t := a.out.NewTable("STEP", "ENDED", "RESULT")
		for _, x := range s.Done {
			t.AddRow(x.Name, output.FormatAge(x.At, now), output.CollapseAndTruncate(string(x.Result), 60))
		}
		if err := t.Flush(); err != nil {
			return err
		}
	}
	var names []string
	for _, x := range s.Signals {
		names = append(names, fmt.Sprintf("%s, %s", x.Name, output.FormatAge(x.At, now)))
	}
	a.out.PrintSection("signals that nobody has waited for yet", strings.Join(names, "\n"))
	return nil
}
