package runs

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/obs"
)

// triggerFiring is one event that matched one trigger.
type triggerFiring struct {
	workflow    model.Key
	triggerName string
	eventID     job.EventID
	// originRunID is the run that the event is about, if any. It is copied to
	// command.StartRun.TriggeringRunID.
	//
	// causedByTriggerError is set if the event reports a trigger error. It is also set if the event
	// comes from a chain of workflow runs that began with a trigger error. It is copied to
	// command.StartRun.AfterTriggerError.
	originRunID          job.ID
	causedByTriggerError bool
	// chainRoot is the root of the origin run's chain, or zero if there is no origin run.
	chainRoot job.ID
}

// workflowInChain identifies the runs of one workflow in one chain.
type workflowInChain struct {
	workflow model.Key
	root     job.ID
}

// chainLimitRejection records that a chain limit has rejected a triggered run.
type chainLimitRejection struct {
	message   string // the error that was reported last
	stepCount int64  // the RunSpec.StepCount of the rejected run
	// full is the result of the latest check. It applies to all events that the run checkedOrigin
	// caused in the log entry checkedLogIndex.
	full            bool
	checkedOrigin   job.ID
	checkedLogIndex uint64
}

// maxLimitedChains limits the size of triggerBatch.limitedChains. A full map is emptied.
const maxLimitedChains = 4096

// triggerBatch buffers the results of evaluating triggers until the results are proposed. A result
// is either a workflow run to start or a trigger error.
type triggerBatch struct {
	term          *leaderTerm
	startRunItems []command.Item
	firings       []triggerFiring // parallel to startRunItems
	triggerErrors []command.TriggerError
	sizeBytes     int // total size of startRunItems and triggerErrors
	// cursorNeedsSave is set when a run or an error is added to the batch. It means that the
	// position in the event feed must be committed again.
	cursorNeedsSave bool
	// limitedChains holds the chains that have reached a limit. It outlives a flush.
	limitedChains map[workflowInChain]*chainLimitRejection
}

// chainIsFull reports whether a firing must be skipped, because its chain has already rejected a run
// of the workflow and is still at a limit. A cycle can emit millions of events after it reaches the
// limit, and proposing a start for each would crowd out other writes.
//
// The first rejection always comes from the state machine. Only the state machine can distinguish
// a new start from the replay of one that succeeded under an earlier leader.
func (b *triggerBatch) chainIsFull(ctx context.Context, f triggerFiring) bool {
	c := b.limitedChains[workflowInChain{f.workflow, f.chainRoot}]
	if c == nil {
		return false
	}
	if c.checkedOrigin != f.originRunID || c.checkedLogIndex != f.eventID.Index {
		_, name := f.workflow.Split()
		c.full = b.term.Machine.ChainIsFull(ctx, f.originRunID, &model.RunSpec{Workflow: name, StepCount: c.stepCount})
		c.checkedOrigin, c.checkedLogIndex = f.originRunID, f.eventID.Index
	}
	return c.full
}

func (b *triggerBatch) addStart(f triggerFiring, c *command.StartRun) {
	namespace, _ := f.workflow.Split()
	b.startRunItems, b.firings = append(b.startRunItems, command.Item{Namespace: namespace, Command: c}), append(b.firings, f)
	b.sizeBytes, b.cursorNeedsSave = b.sizeBytes+c.Msgsize(), true
}

func (b *triggerBatch) addFiringError(f triggerFiring, err error) {
	text := fmt.Sprintf("trigger %s, event %s: %.1000s", f.triggerName, f.eventID, err)
	b.addError(command.TriggerError{Workflow: f.workflow, Text: text, SuppressEvent: f.causedByTriggerError})
}

// handleRejectedStart reports that the state machine refused to start a triggered run. A workflow
// can hit the same chain limit many times in a row. Each of those rejections is counted, but only
// the first is reported as a trigger error.
func (b *triggerBatch) handleRejectedStart(ctx context.Context, f triggerFiring, c *command.StartRun, err *job.Error) {
	if err.Code == job.CodeChainLimit {
		b.term.reportChainLimit(ctx, err.Message)
		key := workflowInChain{f.workflow, f.chainRoot}
		last := b.limitedChains[key]
		if len(b.limitedChains) >= maxLimitedChains {
			clear(b.limitedChains)
		}
		b.limitedChains[key] = &chainLimitRejection{message: err.Message, stepCount: c.Spec.StepCount}
		if last != nil && last.message == err.Message {
			return
		}
	}
	b.addFiringError(f, err)
}

func (b *triggerBatch) addError(x command.TriggerError) {
	b.triggerErrors = append(b.triggerErrors, x)
	b.sizeBytes, b.cursorNeedsSave = b.sizeBytes+x.Msgsize(), true
}

// reportFeedGap reports that the events in the range (from, to] were deleted before the triggers
// processed them.
func (b *triggerBatch) reportFeedGap(ctx context.Context, list []eventTrigger, from, to job.EventID) {
	before := len(b.triggerErrors)
	for _, t := range list {
		if t.startLogIndex < to.Index {
			b.addError(command.TriggerError{Workflow: t.workflow, Text: fmt.Sprintf(
				"trigger %s fell behind and may have missed events between %d and %d; consider raising event_feed_size", t.name, from.Index, to.Index)})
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
	results, ok := b.term.proposeIdempotent(ctx, b.startRunItems...)
	if !ok {
		return false
	}
	for i := range results {
		if err := results[i].Err; err != nil {
			b.handleRejectedStart(ctx, b.firings[i], b.startRunItems[i].Command.(*command.StartRun), err) //nolint:errcheck // addStart adds nothing else
		}
	}
	if through > 0 || len(b.triggerErrors) > 0 {
		_, ok = b.term.proposeIdempotent(ctx, command.Item{Command: &command.AdvanceTriggerCursor{ThroughIndex: through, Errors: b.triggerErrors}})
	}
	b.startRunItems, b.firings, b.triggerErrors, b.sizeBytes, b.cursorNeedsSave = nil, nil, nil, 0, through == 0
	return ok
}
