package runs

import (
	"context"
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// triggerBatch buffers the results of evaluating triggers until the results are proposed. A result
// is either a workflow run to start or a trigger error.
type triggerBatch struct {
	term          *leaderTerm
	starts        []triggeredStart
	triggerErrors []command.TriggerError
	sizeBytes     int // total size of starts and triggerErrors
	// cursorNeedsSave is set when a run or an error is added to the batch. It means that the
	// position in the event feed must be committed again.
	cursorNeedsSave bool
	// chainErrors holds the latest chain limit error of each workflow. It outlives a flush.
	chainErrors map[model.Key]string
}

// triggeredStart is the command that creates a run for an event.
type triggeredStart struct {
	namespace string
	command   *command.StartRun
	event     job.JSON
}

func (b *triggerBatch) addStart(start triggeredStart) {
	c := start.command
	if c.Failure != nil {
		if b.term.Machine.SchemaVersion() < gate.FailedRuns {
			b.addStartError(start.namespace, c, errors.New(c.Failure.Message))
			return
		}
		c.Event = start.event
	}

	b.starts = append(b.starts, start)
	b.sizeBytes += c.Msgsize() + len(start.event)
	b.cursorNeedsSave = true
}

// proposeStarts proposes the buffered runs. If a quota rejects one, it buffers a failed run in its place.
// It returns false if ctx is done first.
func (b *triggerBatch) proposeStarts(ctx context.Context) bool {
	starts := b.starts
	b.starts = nil
	items := make([]command.Item, len(starts))
	for i, start := range starts {
		items[i] = command.Item{Namespace: start.namespace, Command: start.command}
	}
	results, ok := b.term.proposeIdempotent(ctx, items...)

	for i, result := range results {
		start, c := starts[i], starts[i].command
		switch {
		case result.Err == nil && c.Failure != nil:
			b.addStartError(start.namespace, c, fmt.Errorf("run %d failed: %s", result.Job, c.Failure.Message))
		case result.Err == nil:
		case result.Err.Code == job.CodeQuotaExceeded && c.Failure == nil:
			start.command = new(*c)
			start.command.Failure = &job.RunError{Kind: result.Err.Code, Message: result.Err.Message}
			b.addStart(start)
		default:
			b.handleRejectedStart(ctx, start.namespace, c, result.Err)
		}
	}
	return ok
}

// addStartError reports that the run c could not be started.
func (b *triggerBatch) addStartError(namespace string, c *command.StartRun, err error) {
	text := fmt.Sprintf("trigger %s, event %s: %.1000s", c.Spec.Cause.Name, c.Spec.Cause.ID, err)
	b.addError(command.TriggerError{
		Workflow:      model.KeyOf(namespace, c.Spec.Workflow),
		Text:          text,
		SuppressEvent: c.AfterTriggerError,
	})
}

// handleRejectedStart reports that the state machine refused to start a triggered run. A workflow
// can hit the same chain limit many times in a row. Each of those rejections is counted, but only
// the first is reported as a trigger error.
func (b *triggerBatch) handleRejectedStart(ctx context.Context, namespace string, start *command.StartRun, err *job.Error) {
	if err.Code == job.CodeChainLimit {
		b.term.reportChainLimit(ctx, err.Message)
		key := model.KeyOf(namespace, start.Spec.Workflow)
		if b.chainErrors[key] == err.Message {
			return
		}
		b.chainErrors[key] = err.Message
	}
	b.addStartError(namespace, start, err)
}

func (b *triggerBatch) addError(x command.TriggerError) {
	b.triggerErrors = append(b.triggerErrors, x)
	b.sizeBytes += x.Msgsize()
	b.cursorNeedsSave = true
}

// reportFeedGap reports that the events in the range (from, to] were deleted before the triggers
// processed them.
func (b *triggerBatch) reportFeedGap(ctx context.Context, triggers []eventTrigger, from, to job.EventID) {
	before := len(b.triggerErrors)
	for _, trigger := range triggers {
		if trigger.startLogIndex < to.Index {
			b.addError(command.TriggerError{
				Workflow: trigger.workflow,
				Text: fmt.Sprintf(
					"trigger %s fell behind and may have missed events between %d and %d; consider raising event_feed_size", trigger.name, from.Index, to.Index),
			})
		}
	}

	if len(b.triggerErrors) > before {
		b.term.metrics.triggerFeedGaps.Inc()
		b.term.log.ErrorContext(ctx, "events were trimmed before triggers processed them", obs.LogIndex(to.Index))
	}
}

// flush starts the buffered workflow runs and then commits the buffered errors. If the "through"
// argument is not zero, flush also advances the stored feed position to that log index. It returns
// false if ctx is done before the flush completes.
func (b *triggerBatch) flush(ctx context.Context, through uint64) bool {
	// Start the runs in one proposal, and advance the feed position in a second proposal. With a
	// single proposal, an overloaded node could reject the new runs and still advance the position.
	// Those runs would then never start.
	for len(b.starts) > 0 {
		if !b.proposeStarts(ctx) {
			return false
		}
	}

	ok := true
	if through > 0 || len(b.triggerErrors) > 0 {
		advance := &command.AdvanceTriggerCursor{ThroughIndex: through, Errors: b.triggerErrors}
		_, ok = b.term.proposeIdempotent(ctx, command.Item{Command: advance})
	}

	b.triggerErrors = nil
	b.sizeBytes = 0
	b.cursorNeedsSave = through == 0 // a flush without a position leaves the cursor behind the runs
	return ok
}
