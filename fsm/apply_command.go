package fsm

import (
	"fmt"

	"github.com/orrery-io/orrery/fsm/command"
)

// commandHandler applies one kind of command. A handler is atomic: if it returns a rejection, it
// must not have changed any state.
type commandHandler func(*entryApplier, command.Command, *command.Result) error

// commandHandlers maps each command kind to its handler.
var commandHandlers = [...]commandHandler{
	command.KindSubmit:           handlerWithResult((*entryApplier).submitJob),
	command.KindSubmitAll:        handlerWithResult((*entryApplier).submitAll),
	command.KindReady:            handlerWithResult((*entryApplier).markJobsReady),
	command.KindDispatch:         handlerWithResult((*entryApplier).dispatchJob),
	command.KindStart:            handlerWithResult((*entryApplier).markAttemptRunning),
	command.KindProgress:         handlerWithResult((*entryApplier).recordProgress),
	command.KindAppendLog:        handlerWithResult((*entryApplier).appendLog),
	command.KindFinish:           handlerWithResult((*entryApplier).finishAttempt),
	command.KindCancel:           handlerWithResult((*entryApplier).cancelJob),
	command.KindExpire:           handlerWithResult((*entryApplier).expireJob),
	command.KindRetry:            handlerWithResult((*entryApplier).retryJob),
	command.KindPromote:          handlerWithResult((*entryApplier).promoteJob),
	command.KindRedrive:          handlerWithResult((*entryApplier).redriveJobs),
	command.KindDelete:           handlerWithResult((*entryApplier).deleteJobs),
	command.KindSetQueue:         handlerWithoutResult((*entryApplier).pauseOrResumeQueue),
	command.KindSetAgent:         handlerWithoutResult((*entryApplier).setAgent),
	command.KindAgentGone:        handlerWithoutResult((*entryApplier).recordAgentSessionEnd),
	command.KindForgetAgents:     handlerWithResult((*entryApplier).deleteAgents),
	command.KindInit:             handlerWithoutResult((*entryApplier).initCluster),
	command.KindMigrate:          handlerWithoutResult((*entryApplier).migrateSchema),
	command.KindTrimFeed:         handlerWithoutResult((*entryApplier).trimFeed),
	command.KindSetSchedule:      handlerWithResult((*entryApplier).setSchedule),
	command.KindPauseSchedule:    handlerWithoutResult((*entryApplier).pauseOrResumeSchedule),
	command.KindDeleteSchedule:   handlerWithoutResult((*entryApplier).deleteSchedule),
	command.KindTick:             handlerWithResult((*entryApplier).recordTick),
	command.KindReportTicks:      handlerWithoutResult((*entryApplier).reportTicks),
	command.KindRunSchedule:      handlerWithResult((*entryApplier).triggerScheduleManually),
	command.KindSetSettings:      handlerWithoutResult((*entryApplier).setSettings),
	command.KindNarrowLease:      handlerWithoutResult((*entryApplier).resetLongestLease),
	command.KindDeleteQueue:      handlerWithoutResult((*entryApplier).deleteQueue),
	command.KindSetNamespace:     handlerWithResult((*entryApplier).setNamespace),
	command.KindDeleteNamespace:  handlerWithoutResult((*entryApplier).deleteNamespace),
	command.KindCreateBatch:      handlerWithResult((*entryApplier).createBatch),
	command.KindCloseBatch:       handlerWithoutResult((*entryApplier).closeBatch),
	command.KindCancelBatch:      handlerWithoutResult((*entryApplier).cancelBatch),
	command.KindDeleteBatches:    handlerWithResult((*entryApplier).deleteBatches),
	command.KindVerify:           handlerWithoutResult((*entryApplier).requestVerification),
	command.KindRelease:          handlerWithoutResult((*entryApplier).resumeNotifyingDependents),
	command.KindSetType:          handlerWithResult((*entryApplier).setType),
	command.KindDeleteType:       handlerWithoutResult((*entryApplier).deleteType),
	command.KindPauseType:        handlerWithoutResult((*entryApplier).pauseOrResumeType),
	command.KindPauseJob:         handlerWithResult((*entryApplier).pauseOrResumeJob),
	command.KindSetRetention:     handlerWithoutResult((*entryApplier).setRetention),
	command.KindSetJob:           handlerWithResult((*entryApplier).editWaitingJob),
	command.KindStartOperation:   handlerWithResult((*entryApplier).startOperation),
	command.KindStepOperation:    handlerWithResult((*entryApplier).stepOperation),
	command.KindEndOperation:     handlerWithResult((*entryApplier).cancelOrFailOperation),
	command.KindForgetOperations: handlerWithResult((*entryApplier).deleteOperations),
	command.KindSetLimit:         handlerWithResult((*entryApplier).setLimit),
	command.KindDeleteLimit:      handlerWithoutResult((*entryApplier).deleteLimit),
	command.KindForgetRates:      handlerWithoutResult((*entryApplier).pruneRates),
	command.KindForgetSticky:     handlerWithoutResult((*entryApplier).pruneStickyKeys),
	command.KindSaveCheckpoint:   handlerWithoutResult((*entryApplier).saveCheckpoint),
	command.KindPauseLimit:       handlerWithoutResult((*entryApplier).pauseOrResumeLimit),
	command.KindLabelAgents:      handlerWithResult((*entryApplier).labelAgents),
	command.KindCordonAgents:     handlerWithResult((*entryApplier).cordonOrUncordonAgents),
	command.KindOrderAgents:      handlerWithResult((*entryApplier).setOrClearAgentOrders),
	command.KindChangeTwin:       handlerWithResult((*entryApplier).changeTwin),
	command.KindSaveStep:         handlerWithoutResult((*entryApplier).saveDurableStep),
	command.KindSignalJob:        handlerWithResult((*entryApplier).signalJob),
	command.KindDeleteTwin:       handlerWithoutResult((*entryApplier).deleteTwin),
	command.KindSetWorkflow:      handlerWithResult((*entryApplier).setWorkflow),
	command.KindDeleteWorkflow:   handlerWithoutResult((*entryApplier).deleteWorkflow),
	command.KindStartRun:         handlerWithResult((*entryApplier).startRun),
	command.KindTellRun:          handlerWithResult((*entryApplier).sendRunMessage),
	command.KindClaimRequest:     handlerWithoutResult((*entryApplier).claimRequest),
	command.KindAdvanceRun:       handlerWithResult((*entryApplier).advanceRun),
	command.KindDeleteRuns:       handlerWithResult((*entryApplier).deleteRuns),
	command.KindSeenEvents:       handlerWithoutResult((*entryApplier).advanceTriggerCursors),
	command.KindEmitEvent:        handlerWithResult((*entryApplier).emitCustomEvent),
}

// handlerWithResult adapts a function that fills in the result to a commandHandler.
func handlerWithResult[C command.Command](f func(*entryApplier, C, *command.Result) error) commandHandler {
	return func(a *entryApplier, c command.Command, r *command.Result) error {
		own, ok := c.(C)
		if !ok {
			return errUnknownCommand(c)
		}
		return f(a, own, r)
	}
}

// handlerWithoutResult adapts a function that returns only an error to a commandHandler.
func handlerWithoutResult[C command.Command](f func(*entryApplier, C) error) commandHandler {
	return handlerWithResult(func(a *entryApplier, c C, _ *command.Result) error { return f(a, c) })
}

// applyCommand checks an item's namespace and required schema version, then calls the command's
// handler.
func (a *entryApplier) applyCommand(it *command.Item, r *command.Result) error {
	if !a.tables.HasNamespace(it.Namespace) {
		return reject(ErrNoNamespace(it.Namespace))
	}
	c := it.Command
	k := c.Kind()
	if int(k) >= len(commandHandlers) || commandHandlers[k] == nil {
		return errUnknownCommand(c)
	}
	if a.schemaVersion < a.maxSchemaVersion && a.schemaVersion < command.MinSchemaVersion(c) {
		return reject(command.ErrTooNew(k))
	}
	return commandHandlers[k](a, c, r)
}

func errUnknownCommand(c command.Command) error {
	return fmt.Errorf("command %T (kind %d) is not supported by this version of Orrery", c, c.Kind())
}
