package agentconn

import (
	"cmp"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/shared/validate"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// describeDurableStepError describes the problem with a step message, or returns "" if it is valid.
// It leaves exactly one request in the message.
func describeDurableStepError(m *wire.Step) string {
	in := *m
	*m = wire.Step{Job: in.Job, Fence: in.Fence, Name: in.Name, Seq: in.Seq, After: in.After, Digest: in.Digest}
	needsName := in.Read == nil && in.Poll == nil && in.Continue == nil && in.CleanupMillis <= 0
	switch problem := validate.StepName(in.Name); {
	case problem != "" && (needsName || in.Name != ""):
		return "step.name " + problem
	case len(in.Digest) > wire.MaxDigestBytes || !utf8.ValidString(in.Digest):
		return fmt.Sprintf("step.digest must be a string of at most %d bytes", wire.MaxDigestBytes)
	case in.Read != nil:
		m.Read = &wire.StepRead{Offset: min(max(in.Read.Offset, 0), job.MaxChildren)}
	case in.Poll != nil:
		m.Poll = in.Poll
		if in.Poll.Seen < 0 || !areStepNames(in.Poll.Waits) {
			return fmt.Sprintf("step.poll needs a count in seen, and at most %d step names in waits", job.MaxSteps)
		}
	case in.Continue != nil:
		m.Continue = in.Continue
		if len(in.Continue.Payload) > 0 && !in.Continue.Payload.Valid() {
			return "step.continue.payload must be valid JSON"
		}
	case in.CleanupMillis > 0:
		m.CleanupMillis = clampMillis(in.CleanupMillis)
	case in.Children != nil:
		m.Children = in.Children
		return cmp.Or(describeRaceError(m.Children), describeChildrenError(m.Children))
	case in.Wait != nil:
		m.Wait = in.Wait
		return describeWaitError(m.Wait)
	default:
		*m = in
		m.OutputBytes = min(max(in.OutputBytes, 0), maxLogSeq)
		return describeFunctionError(m)
	}
	return ""
}

func clampMillis(ms int64) int64 { return min(max(ms, 0), int64(job.MaxDuration)) }

func areStepNames(names []string) bool {
	isInvalid := func(name string) bool { return validate.StepName(name) != "" }
	return len(names) <= job.MaxSteps && !slices.ContainsFunc(names, isInvalid)
}

func describeFunctionError(m *wire.Step) string {
	m.RunMillis = clampMillis(m.RunMillis)
	m.SnoozeMillis = clampMillis(m.SnoozeMillis)
	m.Attempt = max(m.Attempt, 1)
	if m.SnoozeMillis > 0 && m.Error == nil {
		m.Error = &wire.Failure{Kind: "snoozed", Message: "the step was snoozed"}
	}
	switch {
	case m.Error != nil:
		m.Result = nil
		sanitizeFailure(m.Error)
		if m.Error.Kind == job.JobCancelledKind { // only the cluster may record a cancellation
			m.Error.Kind = "error"
		}
		return describeRetryError(m)
	case len(m.Result) == 0:
		m.Result = job.JSON("null") // decoding turns a JSON null into an empty value; restore the null
	case len(m.Result) > job.MaxStepResultBytes:
		return fmt.Sprintf("step.result has %d bytes; the limit is %d", len(m.Result), job.MaxStepResultBytes)
	case !m.Result.Valid() || m.Result.Depth() > job.MaxJSONDepth:
		return fmt.Sprintf("step.result must be valid JSON and nested at most %d levels deep", job.MaxJSONDepth)
	}
	m.Retry = nil
	return ""
}

func describeRetryError(m *wire.Step) (problem string) {
	if m.MaxAttempts < 0 || m.MaxAttempts > job.MaxAttempts {
		return fmt.Sprintf("max_attempts is %d; it must be 1 to %d", m.MaxAttempts, job.MaxAttempts)
	}
	if len(m.Retry) > 0 {
		_, problem = model.ParseStepRetry(m.Retry)
	}
	return problem
}

func describeWaitError(w *wire.StepWait) string {
	w.TimeoutMillis = clampMillis(w.TimeoutMillis)
	if problem := job.ValidateName(w.Signal); w.Signal != "" && problem != "" {
		return "step.wait.signal " + problem
	}
	return ""
}

func describeRaceError(c *wire.StepChildren) string {
	switch {
	case c.Kind != job.StepRace:
		c.Waits = nil
	case c.Count+len(c.Waits) == 0:
		return "a race needs at least one child, signal or timer"
	case len(c.Waits) > job.MaxRaceWaits:
		return fmt.Sprintf("the race has %d signals and timers; the limit is %d", len(c.Waits), job.MaxRaceWaits)
	}
	for i := range c.Waits {
		w := &c.Waits[i]
		if w.Signal != "" {
			w.TimeoutMillis = 0
		}
		if problem := describeWaitError(w); problem != "" {
			return problem
		}
	}
	return ""
}

// describeChildrenError normalizes a page of children and describes its problem, or returns "".
func describeChildrenError(c *wire.StepChildren) string {
	c.TimeoutMillis = clampMillis(c.TimeoutMillis)
	switch c.Kind {
	case job.StepMap, job.StepRace:
	case job.StepInvoke, job.StepDetach:
		c.Count = 1
	default:
		return "step.children.kind must be invoke, map, race or detach"
	}
	switch {
	case c.Count > job.MaxChildren:
		return fmt.Sprintf("%d children exceed the children limit of %d; give each child a chunk of the items", c.Count, job.MaxChildren)
	case c.Offset < 0 || c.Offset > c.Count:
		return "step.children.offset must be between 0 and count"
	case len(c.Jobs) > 0 && (!c.Jobs.Valid() || jsonscan.Trim(c.Jobs)[0] != '['):
		return "step.children.jobs must be a JSON array"
	}
	return ""
}
