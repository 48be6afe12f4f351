package cli

import (
	"fmt"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newJobShowCmd(a *app) *cobra.Command {
	var events bool
	cmd := &cobra.Command{
		Use:   "show ID",
		Short: "Show a job with its attempts, payload and result",
		Example: `  orrery job show 42
  orrery job show 42 --events
  orrery job show 42 --json | jq .attempts`,
		Args: argRange(1, 1, "the id of a job"),
		RunE: func(cmd *cobra.Command, args []string) error {
			ids, err := parseJobIDs(args)
			if err != nil {
				return err
			}
			c, err := a.newClient()
			if err != nil {
				return err
			}
			if events {
				return a.showJobEvents(cmd, c, ids[0])
			}
			j, err := c.Get(cmd.Context(), ids[0])
			if err != nil {
				return err
			}
			if a.json {
				return a.printJSON(j)
			}
			var why []string
			if !j.State.Terminal() && !j.State.Active() {
				x, err := c.Explain(cmd.Context(), j.ID)
				if err != nil {
					return err
				}
				why = x.Reasons
			}
			return a.showJob(j, time.Now(), why)
		},
	}
	cmd.Flags().BoolVar(&events, "events", false, "show what happened to it instead")
	return cmd
}

func (a *app) showJobEvents(cmd *cobra.Command, c *client.Client, id job.ID) error {
	events, err := c.JobEvents(cmd.Context(), id)
	if err != nil {
		return err
	}
	if a.json {
		return printJSONLines(a, events)
	}
	t := newTable(a.out, "ID", "TIME", "EVENT", "STATE", "TRY", "AGENT", "DETAIL")
	for _, e := range events {
		t.addRow(e.ID, e.Time, e.Type, stateText(e.State), numberOrEmpty(e.Attempt), e.Agent, e.Detail)
	}
	return t.flush()
}

// showJob shows a job; why says why it waits.
func (a *app) showJob(j *job.Job, now time.Time, why []string) error {
	err := printFields(a.out,
		"job", j.ID,
		"type", j.Type,
		"queue", j.Queue,
		"state", jobStateText(j),
		"note", jobNote(j, now),
		"waits", strings.Join(why, "; "),
		"schedule", jobScheduleText(j),
		"step", stepRefText(j.RunStep),
		"batch", numberOrEmpty(int(j.Batch)),
		"callback of", numberOrEmpty(int(j.CallbackOf)),
		"priority", j.Priority,
		"attempts", attemptsText(j),
		"created", formatTimestamp(j.CreatedAt, now),
		"ready", readyAtText(j, now),
		"started", formatTimestamp(j.StartedAt, now),
		"finished", formatTimestamp(j.FinishedAt, now),
		"agent", j.Agent,
		"timeout", durationOrEmpty(j.Timeout),
		"lease", durationOrEmpty(j.Lease),
		"expires", formatTimestamp(j.ExpiresAt, now),
		"tags", strings.Join(j.Tags, ", "),
		"metadata", labelsText(j.Metadata),
		"correlation", j.CorrelationID,
		"key", j.IdempotencyKey,
	)
	if err != nil {
		return err
	}
	if len(j.Attempts) > 0 {
		a.printf("\n")
		t := newTable(a.out, "TRY", "OUTCOME", "AGENT", "BEGAN", "TOOK", "ERROR")
		for _, at := range j.Attempts {
			outcome := at.Outcome.String()
			if at.Outcome == 0 {
				outcome = "under way"
			}
			t.addRow(at.Number, outcome, at.Agent, formatAge(at.DispatchedAt, now), attemptDurationText(at, now), failureText(at.Error))
		}
		if err := t.flush(); err != nil {
			return err
		}
	}
	if err := a.showSteps(j.Steps, now); err != nil {
		return err
	}
	a.printSection("payload", payloadText(j))
	a.printSection("result", resultText(j))
	if j.Error != nil && j.State != job.Completed && !j.State.Active() {
		a.printSection("error", failureText(j.Error)+"\n"+j.Error.Stack)
	}
	return nil
}

// printSection writes a heading and an indented text, when there is one.
func (a *app) printSection(head, text string) {
	text = strings.TrimSpace(sanitize(text))
	if text == "" {
		return
	}
	a.printf("\n%s\n  %s\n", head, strings.ReplaceAll(text, "\n", "\n  "))
}

func payloadText(j *job.Job) string {
	if len(j.PayloadBytes) > 0 {
		return fmt.Sprintf("(%d bytes; --json has them in base64)", len(j.PayloadBytes))
	}
	return indentJSON(j.Payload)
}

// jobScheduleText says which schedule made the job, and for which planned time.
func jobScheduleText(j *job.Job) string {
	switch {
	case j.Schedule == "":
		return ""
	case j.Tick == 0:
		return j.Schedule + ", by hand"
	}
	return j.Schedule + ", for " + j.Tick.String()
}

func jobStateText(j *job.Job) string {
	if j.CancelRequested && j.State.Active() {
		return j.State.String() + ", asked to stop"
	}
	if j.Paused != nil {
		return "paused" + untilText(j.Paused.Until)
	}
	return j.State.String()
}

func attemptsText(j *job.Job) string {
	text := fmt.Sprintf("%d made, %d of %d failed", j.Attempt(), j.Failures, j.MaxAttempts)
	if j.Lost > 0 {
		text += fmt.Sprintf(", %d lost", j.Lost)
	}
	if j.Snoozed > 0 {
		text += fmt.Sprintf(", %d put off", j.Snoozed)
	}
	return text
}

func readyAtText(j *job.Job, now time.Time) string {
	if !j.State.Waiting() {
		return ""
	}
	return formatTimestamp(j.ReadyAt, now)
}

// formatTimestamp is a time and how long ago it was.
func formatTimestamp(t job.Time, now time.Time) string {
	switch {
	case t == 0:
		return ""
	case t.Time().After(now.Add(2 * time.Second)):
		return fmt.Sprintf("%s (%s)", t, formatAge(t, now))
	}
	return fmt.Sprintf("%s (%s ago)", t, formatAge(t, now))
}

func durationOrEmpty(d job.Duration) string {
	if d == 0 {
		return ""
	}
	return d.String()
}

func numberOrEmpty[N ~int | ~uint64](n N) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprint(n)
}

// stateText is "" for an event that is about no job.
func stateText(s job.State) string {
	if s == 0 {
		return ""
	}
	return s.String()
}

func labelsText(l job.Labels) string {
	parts := make([]string, len(l))
	for i, x := range l {
		parts[i] = x.Key + "=" + x.Value
	}
	return strings.Join(parts, ", ")
}

func failureText(f *job.Failure) string {
	if f == nil {
		return ""
	}
	text := f.Kind
	if f.Message != "" {
		text += ": " + f.Message
	}
	if f.ExitCode != nil && !strings.Contains(f.Message, fmt.Sprint(*f.ExitCode)) {
		text += fmt.Sprintf(" (exit code %d)", *f.ExitCode)
	}
	return text
}

// stepRefText names the step that a job does, "" for none.
func stepRefText(of *job.StepRef) string {
	switch {
	case of == nil:
		return ""
	case of.Item > 0:
		return fmt.Sprintf("%s[%d] of run %d", of.Step, of.Item, of.Run)
	}
	return fmt.Sprintf("%s of run %d", of.Step, of.Run)
}
