package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// targetsRefreshInterval is the minimum time between two requests for a rollout's targets. A large
// rollout changes continuously, and its list of targets is long.
const targetsRefreshInterval = 250 * time.Millisecond

// quietPeriod is how long a rollout may go without a change before its slow targets are named.
const quietPeriod = 15 * time.Second

// rolloutStatus is the state of a rollout. It is also the JSON output of "orrery rollout watch".
type rolloutStatus struct {
	Run *api.Run `json:"run"`
	// Steps has the targets of each agents step that has started.
	Steps []*api.RolloutTargets `json:"steps"`
}

// loopSteps returns the foreach and agents steps of r that have started, without their compensations.
func loopSteps(r *api.Run) []job.RunStep {
	return sliceutil.Filter(r.Steps, func(s job.RunStep) bool {
		return s.Loop != nil && !strings.HasPrefix(s.ID, job.CompensationPrefix)
	})
}

func isRollout(run *api.Run) bool {
	// The child run of a single target inherits the rollout tag, so the tag alone does not identify a rollout.
	isTarget := run.Parent != nil && len(loopSteps(run)) == 0
	return !isTarget && slices.Contains(run.Tags, api.RolloutTag)
}

// loadRolloutStatus fetches the targets of each agents step of run. It fails if run is not a rollout.
func (a *app) loadRolloutStatus(ctx context.Context, run *api.Run) (*rolloutStatus, error) {
	if !isRollout(run) {
		return nil, exit.Failuref("use "+a.command("run watch %d", run.ID), "run %d is not a rollout", run.ID)
	}

	status := &rolloutStatus{Run: run, Steps: []*api.RolloutTargets{}}
	for _, step := range loopSteps(run) {
		targets, err := a.client.Runs.Targets(ctx, run.ID, step.ID)
		if hasCode(err, "step_not_found") {
			continue // only agents steps have targets, so this is a foreach step
		}
		if err != nil {
			return nil, err
		}
		status.Steps = append(status.Steps, targets)
	}
	return status, nil
}

// prefix returns the text that identifies a step in a message. It is empty if there is only one
// agents step.
func (s *rolloutStatus) prefix(step *api.RolloutTargets) string {
	if len(s.Steps) == 1 {
		return ""
	}
	return "step " + step.Step + ", "
}

// watchRollout shows a rollout's progress until it finishes, and then prints its result. The
// outcome function decides whether the command succeeded.
func (a *app) watchRollout(ctx context.Context, id job.ID, outcome func(*rolloutStatus) error) error {
	var status *rolloutStatus
	var loadedAt time.Time
	progress := newRolloutProgress(a)
	_, err := a.followRun(ctx, id, func(run *api.Run) (err error) {
		if !run.State.Ended() && time.Since(loadedAt) < targetsRefreshInterval {
			return nil
		}

		status, err = a.loadRolloutStatus(ctx, run)
		if err == nil && !a.out.JSONMode {
			progress.print(status)
		}
		loadedAt = time.Now()
		return err
	})
	if err != nil && ctx.Err() != nil {
		return &exit.Error{
			Code:    exit.Interrupted,
			Message: fmt.Sprintf("interrupted; rollout %d was not stopped", id),
			Hint: fmt.Sprintf("follow it with %s, or stop it with %s",
				a.command("rollout watch %d", id), a.command("rollout abort %d", id)),
		}
	}
	if err != nil {
		return err
	}

	if a.out.JSONMode {
		a.out.RecordError(a.out.PrintJSON(status))
	} else {
		a.printRolloutResult(status)
	}

	if err := a.out.Err(); err != nil {
		return err
	}
	return outcome(status)
}

// rolloutProgress prints a line to stderr for each change to a rollout or one of its batches.
type rolloutProgress struct {
	app           *app
	lastPrinted   map[string]string // by the key passed to printIfChanged
	lastPrintedAt time.Time
	// batchCounts has the most batches seen for each step. A rollout that fails stops listing its later
	// batches, and the total in "batch 2 of 5" must not shrink then.
	batchCounts map[string]int
}

func newRolloutProgress(a *app) *rolloutProgress {
	return &rolloutProgress{app: a, lastPrinted: map[string]string{}, batchCounts: map[string]int{}}
}

// printIfChanged prints subject and text, unless text is empty or was the last text for the same key.
func (p *rolloutProgress) printIfChanged(key, subject, text string) {
	if p.lastPrinted[key] != text && text != "" {
		p.lastPrintedAt = time.Now()
		p.app.out.StderrPrintf("%s %s\n", p.lastPrintedAt.Format(time.TimeOnly), output.Sanitize(subject+text))
	}
	p.lastPrinted[key] = text
}

func (p *rolloutProgress) print(status *rolloutStatus) {
	run := status.Run
	name := fmt.Sprintf("rollout %d ", run.ID)
	if len(p.lastPrinted) == 0 {
		_, work := describeRollout(run)
		p.printIfChanged("work", fmt.Sprintf("rollout %d: ", run.ID), work)
	}

	for _, step := range status.Steps {
		p.printBatches(step, status.prefix(step))
	}
	for i, warning := range run.Warnings {
		p.printIfChanged(fmt.Sprint("warning ", i), "warning: ", runWarningText(warning))
	}

	p.printIfChanged("status", name, p.app.rolloutWaitText(run))
	isWaitExplained := p.lastPrinted["status"] != ""
	if time.Since(p.lastPrintedAt) >= quietPeriod && !isWaitExplained {
		p.printIfChanged("slow", name, p.app.slowTargetsText(status))
	}
}

// printBatches prints the changes to the started batches of a step, and to its waiting targets.
func (p *rolloutProgress) printBatches(step *api.RolloutTargets, prefix string) {
	batches := groupByBatch(step.Targets)[1:] // without the targets that are in no batch
	p.batchCounts[step.Step] = max(p.batchCounts[step.Step], len(batches))

	hasStarted := func(t api.RolloutTarget) bool { return t.State != "pending" && t.State != "skipped" }
	for i, batch := range batches {
		if slices.ContainsFunc(batch, hasStarted) {
			subject := fmt.Sprintf("%sbatch %d of %d: ", prefix, i+1, p.batchCounts[step.Step])
			p.printIfChanged(fmt.Sprint(step.Step, " ", i), subject, countTargets(batch))
		}
	}

	waiting := targetsInState(step.Targets, "waiting")
	p.printIfChanged(step.Step+" waiting", prefix+"waiting for: ", agentListText(waiting))
}

func targetsInState(targets []api.RolloutTarget, state api.TargetState) []api.RolloutTarget {
	return sliceutil.Filter(targets, func(t api.RolloutTarget) bool { return t.State == state })
}

func agentListText(targets []api.RolloutTarget) string {
	return output.CollapseAndTruncate(strings.Join(agentIDs(targets), ", "), 200)
}

// slowTargetsText names the running targets. They may be waiting for a lock, an approval or a cordoned agent.
func (a *app) slowTargetsText(status *rolloutStatus) string {
	var running []api.RolloutTarget
	for _, step := range status.Steps {
		running = append(running, targetsInState(step.Targets, api.TargetRunning)...)
	}
	if len(running) == 0 {
		return ""
	}

	command := a.command("run explain %d", running[0].Run)
	if running[0].Job != 0 {
		command = a.command("job explain %d", running[0].Job)
	}
	return fmt.Sprintf("is still working on %s; to see what %s is doing, use %s", agentListText(running), running[0].Agent, command)
}

// rolloutWaitText describes what an operator must do for a rollout to continue. It is empty if the
// rollout needs no action.
func (a *app) rolloutWaitText(run *api.Run) string {
	switch {
	case run.State.Ended():
		return ""
	case run.PausedAt != 0:
		return fmt.Sprintf("%s; continue with %s",
			strings.TrimSuffix("is paused: "+run.Reason, ": "), a.command("rollout resume %d", run.ID))
	case run.State == job.RunCompensating:
		return "is rolling back"
	case len(run.Waiting) == 0:
		return ""
	case run.Waiting[0].Signal != "":
		send := job.ActionSignalRun.On(run.ID).With("signal", run.Waiting[0].Signal).With("request", run.Waiting[0].Request)
		return "is waiting for a signal; send it with " + a.adviceText(send.AsCommand())
	}

	approval := run.Waiting[0]
	return fmt.Sprintf("is waiting for approval: %q; use %s or %s", approval.Message,
		a.command("run approve %d --request %s", approval.Run, approval.Request),
		a.command("run reject %d --request %s", approval.Run, approval.Request))
}

// groupByBatch returns the targets indexed by batch number. The entry at index 0 always exists, and
// holds the targets that are in no batch.
func groupByBatch(targets []api.RolloutTarget) [][]api.RolloutTarget {
	batches := make([][]api.RolloutTarget, 1)
	for _, t := range targets {
		for len(batches) <= int(t.Batch) {
			batches = append(batches, nil)
		}
		batches[t.Batch] = append(batches[t.Batch], t)
	}
	return batches
}

func agentIDs(targets []api.RolloutTarget) []string {
	return sliceutil.Map(targets, func(t api.RolloutTarget) string { return t.Agent })
}

// countTargets summarizes targets, as in "3 succeeded, 1 failed; rollback: 4 restored".
func countTargets(targets []api.RolloutTarget) string {
	states, rollbacks := map[string]int{}, map[string]int{}
	for _, t := range targets {
		states[string(t.State)]++
		rollbacks[string(t.Rollback)]++
	}

	format := func(counts map[string]int, names ...string) string {
		var parts []string
		for _, name := range names {
			if counts[name] > 0 {
				parts = append(parts, fmt.Sprint(counts[name], " ", name))
			}
		}
		return strings.Join(parts, ", ")
	}

	text := format(states, "succeeded", "failed", "unknown", "unreachable", "skipped", "running", "waiting", "pending")
	if rollback := format(rollbacks, "restored", "failed", "running"); rollback != "" {
		text += "; rollback: " + rollback
	}
	return text
}

// printRolloutResult prints the totals of a finished rollout. It then names every target that did
// not succeed or could not be restored.
func (a *app) printRolloutResult(status *rolloutStatus) {
	for _, step := range status.Steps {
		a.out.Printf("%srollout %d: %s\n", status.prefix(step), status.Run.ID, countTargets(step.Targets))
		a.printTargetGroups(step.Targets, func(t api.RolloutTarget) (string, *job.RunError) {
			if t.State == "succeeded" {
				return "", nil
			}
			return string(t.State), t.Error
		})
		a.printTargetGroups(step.Targets, func(t api.RolloutTarget) (string, *job.RunError) {
			if t.Rollback == "" || t.Rollback == "restored" {
				return "", nil
			}
			return "not restored", t.RollbackError
		})
	}
}

// printTargetGroups prints one line for all targets that have the same label and error. It omits
// the targets for which describe returns an empty label.
func (a *app) printTargetGroups(targets []api.RolloutTarget,
	describe func(api.RolloutTarget) (label string, err *job.RunError),
) {
	type group struct{ label, errorText string }
	var order []group
	agents := map[group][]string{}
	for _, target := range targets {
		label, err := describe(target)
		g := group{label: label}
		if err != nil {
			g.errorText = runErrorMessage(err)
		}

		if label == "" {
			continue
		}
		if agents[g] == nil {
			order = append(order, g)
		}
		agents[g] = append(agents[g], target.Agent)
	}

	for _, g := range order {
		line := g.label + ": " + strings.Join(agents[g], ", ")
		if g.errorText != "" {
			line += " (" + output.CollapseAndTruncate(g.errorText, 300) + ")"
		}
		a.out.Printf("%s\n", output.Sanitize(line))
	}
}

func isRollbackIncomplete(r *api.Run) bool {
	return r.Error != nil && r.Error.Kind == "compensation_failed"
}

// rolloutOutcome returns an error unless the rollout completed.
func (a *app) rolloutOutcome(status *rolloutStatus) error {
	run := status.Run
	if run.State == job.RunCompleted {
		return nil
	}
	if isRollbackIncomplete(run) {
		return a.rollbackOutcome(status)
	}

	failure := &exit.Error{Code: exit.JobFailed, Message: fmt.Sprintf("rollout %d %s", run.ID, textutil.StatePhrase(run.State.String()))}
	if run.Error != nil {
		failure.Message += ": "
		if run.Error.Agent != "" {
			failure.Message += runErrorMessage(run.Error)
		} else { // a gate or another step failed
			failure.Message += runErrorText(run.Error)
		}
	}

	switch {
	case isTerminated(run):
		return failure.WithHint("a terminated rollout cannot be retried; start a new rollout")
	case isRolledBack(run):
		return failure.WithHint("it was rolled back, so it cannot be retried; start a new rollout")
	}
	return failure.WithHint("retry the targets that did not succeed with " + a.command("rollout retry %d", run.ID))
}

// rollbackOutcome returns an error unless the rollout was rolled back completely.
func (a *app) rollbackOutcome(status *rolloutStatus) error {
	run := status.Run
	switch {
	case isRollbackIncomplete(run):
		return &exit.Error{
			Code:    exit.JobFailed,
			Message: fmt.Sprintf("the rollback of rollout %d is incomplete: %s", run.ID, runErrorMessage(run.Error)),
			Hint:    "fix the cause, and then finish the rollback with " + a.command("rollout retry %d", run.ID),
		}
	case isTerminated(run):
		return &exit.Error{Code: exit.JobFailed, Message: fmt.Sprintf("rollout %d was terminated before its rollback finished", run.ID)}
	case !isRolledBack(run):
		return &exit.Error{
			Code:    exit.JobFailed,
			Message: fmt.Sprintf("rollout %d has stopped, but nothing was rolled back", run.ID),
			Hint:    "a rollback needs a target whose work has started, and either a rollback command or a workflow with compensate fields",
		}
	}
	return nil
}
