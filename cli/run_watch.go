package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newRunWatchCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "watch ID",
		Short: "Show a run's progress until it finishes",
		Long: `Show a run's progress until it finishes. On a terminal, the steps are drawn as a live graph.
Otherwise, one line is printed for each change.

The exit code is 0 if the run completed, and 3 if it finished in any other state.`,
		Example: `  orrery run watch 42`,
		Args:    oneArg("a run ID"),
		RunE:    withID("run", a.watchRun),
	}
}

// watchRun shows a workflow run's progress until the run finishes. Interrupting the command does
// not affect the run.
func (a *app) watchRun(ctx context.Context, id job.ID) error {
	r, err := a.followRun(ctx, id, a.newRunRenderer())
	if err != nil {
		return err
	}
	return a.reportRunOutcome(r)
}

// followRun calls show when a run changes, and at least once per second. It returns the run when
// the run has finished.
func (a *app) followRun(ctx context.Context, id job.ID, show func(*api.Run) error) (*api.Run, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	// changes receives nil for each event of the run, or the error that ends the event stream.
	changes := make(chan error, 1)
	go func() {
		opts := client.EventOptions{Kinds: []string{job.KindRun}, Subjects: []string{id.String()}}
		for _, err := range a.client.Events.List(ctx, opts) {
			select {
			case changes <- err:
			default: // a refresh is already pending
			}
			if err != nil {
				return
			}
		}
	}()

	// Refresh once per second as well as on each event, to keep the displayed step durations current.
	// The first refreshes come sooner, to pick up changes from before the event stream connected.
	for interval := 25 * time.Millisecond; ; interval = min(2*interval, time.Second) {
		run, err := readCurrent(ctx, a, func() (*api.Run, error) { return a.client.Runs.Get(ctx, id) })
		if err != nil {
			return nil, err
		}
		if err := show(run); err != nil {
			return nil, err
		}
		if run.State.Ended() {
			return run, nil
		}

		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case err := <-changes:
			if err != nil && !errors.Is(err, context.Canceled) {
				return nil, err
			}
		case <-time.After(interval):
		}
	}
}

// newRunRenderer returns a function that displays the latest state of a workflow run. The format
// depends on the output:
//   - In JSON mode, the function prints a line of JSON whenever the run has changed.
//   - On a terminal, it redraws a graph of the steps.
//   - Otherwise, it prints one line for each step that has changed.
func (a *app) newRunRenderer() func(r *api.Run) error {
	switch {
	case a.out.JSONMode:
		return a.newJSONRunRenderer()
	case output.IsTerminal(a.out.Stderr):
		return a.newGraphRunRenderer()
	}
	return a.newLineRunRenderer()
}

func (a *app) newJSONRunRenderer() func(*api.Run) error {
	var lastHash uint64
	return func(run *api.Run) error {
		hash := runProgressHash(run)
		if hash == lastHash {
			return nil
		}
		lastHash = hash
		return a.out.PrintJSONLine(run)
	}
}

func (a *app) newLineRunRenderer() func(*api.Run) error {
	lastPrinted := map[string]string{}
	printIfChanged := func(step, text string) {
		if lastPrinted[step] != text {
			lastPrinted[step] = text
			a.out.StderrPrintf("%s %s %s\n", time.Now().Format("15:04:05"), step, text)
		}
	}

	return func(run *api.Run) error {
		for i := range run.Steps {
			step := &run.Steps[i]
			text := step.State.String()
			if loop := step.Loop; loop != nil && step.State == job.StepRunning {
				ended := loop.Completed + loop.Failed + loop.Cancelled
				text += fmt.Sprintf(" (%d%%)", 100*ended/max(1, loop.Total))
			}
			printIfChanged(model.StepLabel(step.ID), text)
		}

		for _, w := range run.Waiting {
			if run.Step(w.Step) == nil { // run.Steps does not include the steps inside loops
				printIfChanged(w.Step, waitingInLoopText(run, w.Step))
			}
		}
		return nil
	}
}

// ANSI escape sequences for redrawing in place.
const (
	cursorUpFormat = "\x1b[%dA"
	eraseToLineEnd = "\x1b[K"
	eraseBelow     = "\x1b[J"
)

func (a *app) newGraphRunRenderer() func(*api.Run) error {
	height := 0 // of the previous drawing
	return func(run *api.Run) error {
		text := fmt.Sprintf("run %d of %s: %s\n%s", run.ID, run.Title, runStateText(run),
			formatWorkflowGraph(run.Graph, run, time.Now()))

		var b strings.Builder
		if height > 0 {
			fmt.Fprintf(&b, cursorUpFormat, height)
		}

		width := output.TerminalWidth(a.out.Stderr)
		height = 0
		for line := range strings.Lines(text) {
			b.WriteString(eraseToLineEnd)
			b.WriteString(output.TruncateToWidth(strings.TrimSuffix(line, "\n"), width))
			b.WriteByte('\n')
			height++
		}
		b.WriteString(eraseBelow)

		a.out.StderrPrintf("%s", b.String())
		return nil
	}
}

// runProgressHash returns a hash of a run's progress, which is used to detect changes. It is a polynomial
// hash with the conventional multiplier 31. The shift keeps a step's state apart from its start count.
func runProgressHash(run *api.Run) (sum uint64) {
	sum = uint64(run.State)
	for i := range run.Steps {
		step := &run.Steps[i]
		sum = sum*31 + uint64(step.State)<<32 + uint64(step.StartCount)
		if step.Loop != nil {
			sum = sum*31 + uint64(step.Loop.Completed+step.Loop.Failed+step.Loop.Cancelled)
		}
	}
	for _, w := range run.Waiting {
		sum = sum*31 + uint64(w.Run) + uint64(w.Iteration)
	}
	return sum
}
