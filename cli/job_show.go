package cli

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

func newJobShowCmd(a *app) *cobra.Command {
	var events, steps bool
	var childrenOf string
	cmd := &cobra.Command{
		Use:   "show ID",
		Short: "Show a job with its attempts, steps, payload and result",
		Long: `Show a job with its attempts, payload and result.

Durable steps and child jobs appear on a timeline, with steps in starting order. A block is
time spent running, and a line is time spent waiting. A large tree is shortened; use --steps
and --children for complete lists.`,
		Example: `  orrery job show 42
  orrery job show 42 --events
  orrery job show 42 --children encode
  orrery job show 42 --json | jq .attempts`,
		Args: oneArg("a job ID"),
		RunE: withID("job", func(ctx context.Context, id job.ID) error {
			switch {
			case steps:
				return a.showJobSteps(ctx, id)
			case childrenOf != "":
				return a.showJobChildren(ctx, id, childrenOf)
			}

			j, err := a.client.Jobs.Get(ctx, id)
			if err != nil {
				return err
			}
			if events {
				return a.showJobEvents(ctx, j)
			}
			if a.out.JSONMode {
				return a.out.PrintJSON(j)
			}

			reasons, err := a.waitReasons(ctx, j)
			if err != nil {
				return err
			}
			return a.showJob(ctx, j, time.Now(), reasons)
		}),
	}

	cmd.Flags().BoolVar(&events, "events", false, "show the job's event history instead")
	cmd.Flags().BoolVar(&steps, "steps", false, "list all finished durable steps instead")
	cmd.Flags().StringVar(&childrenOf, "children", "", "list all children of this `step` instead")
	cmd.MarkFlagsMutuallyExclusive("events", "steps", "children")
	return cmd
}

// waitReasons explains why a job is waiting. If the job can be released, the lines also suggest how.
func (a *app) waitReasons(ctx context.Context, j *job.Job) ([]string, error) {
	isReleasable := isHeld(j) || j.AgentLost
	if !isReleasable && !j.State.Waiting() {
		return nil, nil
	}

	explanation, err := a.client.Jobs.Explain(ctx, j.ID)
	if err != nil {
		return nil, err
	}

	hasOwnFields := func(reason api.Reason) bool { return reason.Kind == api.ReasonSaga }
	reasons := a.reasonLines(slices.DeleteFunc(explanation.Reasons, hasOwnFields))
	if isReleasable {
		for _, suggestion := range explanation.Suggestions {
			reasons = append(reasons, a.adviceText(suggestion))
		}
	}
	return reasons, nil
}

func (a *app) showJobEvents(ctx context.Context, j *job.Job) error {
	return output.ListFormat[job.Event]{
		Header: []string{"ID", "TIME", "EVENT", "STATE", "ATTEMPT", "AGENT", "DETAIL"},
		RowCells: func(e job.Event) []any {
			attempt := output.NumberOrEmpty(j.AttemptCountAt(e.Attempt))
			return []any{e.ID, e.Time, e.Type, stateOrEmpty(e.State), attempt, e.Agent, e.Detail}
		},
	}.Print(a.out, output.SliceSeq(a.client.Jobs.Events(ctx, j.ID)))
}

// showJob prints a job, with the lines from waitReasons.
func (a *app) showJob(ctx context.Context, j *job.Job, now time.Time, reasons []string) error {
	state, note := jobStateText(j), jobNoteColumn(j, now)
	if j.AgentLost && len(reasons) > 0 { // the reasons already describe the wait for the lease
		state, note = j.StateLabel(), ""
	}

	status := []any{
		"job", j.ID,
		"type", j.Type,
		"queue", j.Queue,
		"state", state,
		"note", note,
		"waiting", strings.Join(reasons, "; "),
		"cancel reason", pendingCancelReason(j),
	}
	err := a.out.PrintFields(append(slices.Concat(status, sagaFields(j)),
		"schedule", jobScheduleText(j),
		"step", stepRefText(j.RunStep),
		"parent", parentText(j.Parent),
		"batch", output.NumberOrEmpty(j.Batch),
		"callback of batch", output.NumberOrEmpty(j.CallbackOf),
		"on failure", onFailureText(j),
		"handles failure of", failedJobText(j.FailureOf),
		"priority", j.Priority,
		"attempts", attemptSummaryText(j),
		"continued", continuationsText(j.Steps),
		"created", output.FormatTimestampWithAge(j.CreatedAt, now),
		"created by", j.CreatedBy,
		"ready", readyAtText(j, now),
		"started", output.FormatTimestampWithAge(jobStartedAt(j), now),
		"finished", output.FormatTimestampWithAge(j.FinishedAt, now),
		"duration", jobDurationText(j, now),
		"agent", j.Agent,
		"pinned version", j.PinnedVersion,
		"resources", j.Resources.String(),
		"timeout", output.DurationOrEmpty(j.Timeout),
		"lease", output.DurationOrEmpty(j.Lease),
		"expires", output.FormatTimestampWithAge(j.ExpiresAt, now),
		"tags", strings.Join(j.Tags, ", "),
		"secrets", strings.Join(j.Secrets, ", "),
		"metadata", labelsText(j.Metadata),
		"correlation ID", j.CorrelationID,
		"ordering key", j.OrderingKey,
		"trace ID", describeTrace(j.Traceparent),
		"idempotency key", j.IdempotencyKey,
	)...)
	if err != nil {
		return err
	}

	if err := a.showAttempts(j, now); err != nil {
		return err
	}
	if j.Steps != nil {
		if err := a.showJobTree(ctx, j.ID, now); err != nil {
			return err
		}
		a.out.PrintSection("pending signals", pendingSignalsText(j.Steps, now))
	}

	if j.State != job.Completed { // a completed job's warning already appears in the "note" field
		a.out.PrintSection("warning", j.Warning)
	}
	a.out.PrintSection("payload", jobPayloadText(j))
	a.out.PrintSection("result", jobResultText(j))
	if j.Error != nil && j.State != job.Completed && !j.State.Active() {
		a.out.PrintSection("error", failureText(j.Error)+"\n"+j.Error.Stack)
	}
	return nil
}

// pendingCancelReason returns the reason for a cancellation that has not made the job cancelled. Once it has, the
// job's note shows the reason.
func pendingCancelReason(j *job.Job) string {
	if j.State == job.Cancelled {
		return ""
	}
	return j.CancelReason
}

func jobPayloadText(j *job.Job) string {
	if len(j.PayloadBytes) > 0 {
		return fmt.Sprintf("(%d bytes of binary data; use --json to get it as base64)", len(j.PayloadBytes))
	}
	return output.IndentJSON(j.Payload)
}

// jobScheduleText returns the name of the schedule that created the job, and the tick's planned
// time.
func jobScheduleText(j *job.Job) string {
	switch {
	case j.Schedule == "":
		return ""
	case j.Tick == 0:
		return j.Schedule + ", run manually"
	}
	return j.Schedule + ", tick " + j.Tick.String()
}

func jobStateText(j *job.Job) string {
	switch {
	case isHeld(j):
		return j.StateLabel() + ", " + holdText(j)
	case j.AgentLost:
		return j.StateLabel() + ", waiting for the lease of its lost agent"
	case j.CancelRequested && j.State.Active():
		return j.StateLabel() + ", cancellation requested"
	case j.Steps.SagaState().CancelRequested:
		return j.StateLabel() + ", cancellation requested"
	case isCleaningUp(j):
		return j.StateLabel() + ", cleaning up after cancellation"
	case j.Paused != nil:
		return "paused" + untilSuffix(j.Paused.Until)
	case j.JobAhead != 0:
		return j.StateLabel() + ", " + orderText(j)
	case j.AwaitsTurn:
		return j.StateLabel() + ", " + turnText(j)
	}
	return j.StateLabel()
}

func orderText(j *job.Job) string { return "behind job " + j.JobAhead.String() }

// isCleaningUp reports whether the handler of a cancelled job may still run steps.
func isCleaningUp(j *job.Job) bool {
	return j.Steps.CleanupDeadline() != 0 && !j.State.Terminal() && !j.CancelRequested && !j.IsRollingBack()
}

func cleanupTimedOut(j *job.Job) bool {
	return j.State == job.Cancelled && j.Error != nil && j.Error.Kind == job.CleanupTimeoutKind
}

func continuationsText(s *job.Steps) string {
	if s == nil || s.Continuations == 0 {
		return ""
	}
	return textutil.FormatCount(s.Continuations, "time")
}

func readyAtText(j *job.Job, now time.Time) string {
	if !j.State.Waiting() {
		return ""
	}
	return output.FormatTimestampWithAge(j.ReadyAt, now)
}

// stateOrEmpty returns the name of s, or "" if s is zero. The state is zero in events that do not
// include a job state.
func stateOrEmpty(s job.State) string {
	if s == 0 {
		return ""
	}
	return s.String()
}

func labelsText(labels job.Labels) string {
	return strings.Join(sliceutil.Map(labels, labelText), ", ")
}

func failureText(f *job.Failure) string {
	if f == nil {
		return ""
	}
	text := f.Kind
	if f.Message != "" {
		text += ": " + f.Message
	}
	return text + errorCodesText(f.Message, f.ExitCodeOrZero(), f.HTTPStatus)
}

// errorCodesText returns a suffix with the exit code and HTTP status of an error. It leaves out a
// value that is zero or that the message already contains.
func errorCodesText(message string, exitCode, httpStatus int) (text string) {
	if exitCode != 0 && !strings.Contains(message, strconv.Itoa(exitCode)) {
		text += fmt.Sprintf(" (exit code %d)", exitCode)
	}
	if httpStatus != 0 && !strings.Contains(message, strconv.Itoa(httpStatus)) {
		text += fmt.Sprintf(" (HTTP status %d)", httpStatus)
	}
	return text
}

// stepRefText returns a description of the workflow step that a job executes. It returns "" for a
// job that is not part of a workflow.
func stepRefText(ref *job.StepRef) string {
	switch {
	case ref == nil:
		return ""
	case ref.Item > 0:
		return fmt.Sprintf("%s[%d] of run %d", ref.Step, ref.Item, ref.Run)
	}
	return fmt.Sprintf("%s of run %d", ref.Step, ref.Run)
}

// onFailureText names the type of a job's failure handler, and the latest job of that type.
func onFailureText(j *job.Job) string {
	if j.FailureHandler == 0 {
		return j.OnFailure
	}
	return fmt.Sprintf("%s (job %d)", j.OnFailure, j.FailureHandler)
}

func failedJobText(f *job.FailedJob) string {
	if f == nil {
		return ""
	}
	return fmt.Sprintf("job %d (%s)", f.ID, f.State)
}

func labelText(label job.Label) string { return label.Key + "=" + label.Value }
