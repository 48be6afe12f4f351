package fsm

import (
	"fmt"

	"github.com/orrery-io/orrery/fsm/command"
)

// applier applies commands of one kind. It returns a refusal before it has changed
// anything, or changes everything.
type applier func(*apply, command.Command, *command.Result) error

// appliers has one for every kind of command.
var appliers = [...]applier{
	command.KindSubmit:           answering((*apply).submit),
	command.KindSubmitAll:        answering((*apply).submitAll),
	command.KindReady:            answering((*apply).ready),
	command.KindDispatch:         answering((*apply).dispatch),
	command.KindStart:            answering((*apply).start),
	command.KindProgress:         answering((*apply).progress),
	command.KindAppendLog:        answering((*apply).appendLog),
	command.KindFinish:           answering((*apply).finish),
	command.KindCancel:           answering((*apply).cancel),
	command.KindExpire:           answering((*apply).expire),
	command.KindRetry:            answering((*apply).retry),
	command.KindPromote:          answering((*apply).promote),
	command.KindRedrive:          answering((*apply).redrive),
	command.KindDelete:           answering((*apply).delete),
	command.KindSetQueue:         applying((*apply).setQueue),
	command.KindSetAgent:         applying((*apply).setAgent),
	command.KindAgentGone:        applying((*apply).agentGone),
	command.KindForgetAgents:     answering((*apply).forgetAgents),
	command.KindInit:             applying((*apply).initialize),
	command.KindMigrate:          applying((*apply).migrateSchema),
	command.KindTrimFeed:         applying((*apply).trimFeed),
	command.KindSetSchedule:      answering((*apply).setSchedule),
	command.KindPauseSchedule:    applying((*apply).pauseSchedule),
	command.KindDeleteSchedule:   applying((*apply).deleteSchedule),
	command.KindTick:             answering((*apply).tick),
	command.KindReportTicks:      applying((*apply).reportTicks),
	command.KindRunSchedule:      answering((*apply).runSchedule),
	command.KindSetSettings:      applying((*apply).setSettings),
	command.KindNarrowLease:      applying((*apply).narrowLease),
	command.KindDeleteQueue:      applying((*apply).deleteQueue),
	command.KindSetNamespace:     answering((*apply).setNamespace),
	command.KindDeleteNamespace:  applying((*apply).deleteNamespace),
	command.KindCreateBatch:      answering((*apply).createBatch),
	command.KindCloseBatch:       applying((*apply).closeBatch),
	command.KindCancelBatch:      applying((*apply).cancelBatch),
	command.KindDeleteBatches:    answering((*apply).deleteBatches),
	command.KindVerify:           applying((*apply).wantHash),
	command.KindRelease:          applying((*apply).release),
	command.KindSetType:          answering((*apply).setType),
	command.KindDeleteType:       applying((*apply).deleteType),
	command.KindPauseType:        applying((*apply).pauseType),
	command.KindPauseJob:         answering((*apply).pauseJob),
	command.KindSetRetention:     applying((*apply).setRetention),
	command.KindSetJob:           answering((*apply).setJob),
	command.KindStartOperation:   answering((*apply).startOperation),
	command.KindStepOperation:    answering((*apply).stepOperation),
	command.KindEndOperation:     answering((*apply).endOperation),
	command.KindForgetOperations: answering((*apply).forgetOperations),
	command.KindSetLimit:         answering((*apply).setLimit),
	command.KindDeleteLimit:      applying((*apply).deleteLimit),
	command.KindForgetRates:      applying((*apply).forgetRates),
	command.KindForgetSticky:     applying((*apply).forgetSticky),
	command.KindSaveCheckpoint:   applying((*apply).saveCheckpoint),
	command.KindPauseLimit:       applying((*apply).pauseLimit),
	command.KindLabelAgents:      answering((*apply).labelAgents),
	command.KindCordonAgents:     answering((*apply).cordonAgents),
	command.KindOrderAgents:      answering((*apply).orderAgents),
	command.KindChangeTwin:       answering((*apply).changeTwin),
	command.KindSaveStep:         applying((*apply).saveStep),
	command.KindSignalJob:        answering((*apply).signalJob),
	command.KindDeleteTwin:       applying((*apply).deleteTwin),
	command.KindSetWorkflow:      answering((*apply).setWorkflow),
	command.KindDeleteWorkflow:   applying((*apply).deleteWorkflow),
	command.KindStartRun:         answering((*apply).startRun),
	command.KindTellRun:          answering((*apply).tellRun),
	command.KindAdvanceRun:       answering((*apply).advanceRun),
	command.KindDeleteRuns:       answering((*apply).deleteRuns),
	command.KindSeenEvents:       applying((*apply).seenEvents),
}

// answering makes an applier of a function that fills in the result.
func answering[C command.Command](f func(*apply, C, *command.Result) error) applier {
	return func(a *apply, c command.Command, r *command.Result) error {
		own, ok := c.(C)
		if !ok {
			return errUnknownCommand(c)
		}
		return f(a, own, r)
	}
}

// applying makes an applier of a function whose success says everything.
func applying[C command.Command](f func(*apply, C) error) applier {
	return answering(func(a *apply, c C, _ *command.Result) error { return f(a, c) })
}

// command applies one command.
func (a *apply) command(it *command.Item, r *command.Result) error {
	if !a.hasNamespace(it.Namespace) {
		return refuse(ErrNoNamespace(it.Namespace))
	}
	c := it.Command
	k := c.Kind()
	if int(k) >= len(appliers) || appliers[k] == nil {
		return errUnknownCommand(c)
	}
	if a.schema < a.newest && a.schema < command.Since(c) {
		return refuse(command.ErrTooNew(k))
	}
	return appliers[k](a, c, r)
}

func errUnknownCommand(c command.Command) error {
	return fmt.Errorf("command %T (kind %d) is not known to the state machine of this version", c, c.Kind())
}
