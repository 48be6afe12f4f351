package fsm

import (
	"fmt"

	"github.com/orrery-io/orrery/fsm/command"
)

// commandHandler applies commands of one kind. It returns a refusal before it has changed
// anything, or changes everything.
type commandHandler func(*entryApplier, command.Command, *command.Result) error

// commandHandlers has one for every kind of command.
var commandHandlers = [...]commandHandler{
	command.KindSubmit:           withResult((*entryApplier).submitJob),
	command.KindSubmitAll:        withResult((*entryApplier).submitAll),
	command.KindReady:            withResult((*entryApplier).markJobsReady),
	command.KindDispatch:         withResult((*entryApplier).dispatchJob),
	command.KindStart:            withResult((*entryApplier).startAttempt),
	command.KindProgress:         withResult((*entryApplier).recordProgress),
	command.KindAppendLog:        withResult((*entryApplier).appendLog),
	command.KindFinish:           withResult((*entryApplier).finishAttempt),
	command.KindCancel:           withResult((*entryApplier).cancelJob),
	command.KindExpire:           withResult((*entryApplier).expireJob),
	command.KindRetry:            withResult((*entryApplier).retryJob),
	command.KindPromote:          withResult((*entryApplier).promoteJob),
	command.KindRedrive:          withResult((*entryApplier).redriveJobs),
	command.KindDelete:           withResult((*entryApplier).deleteJobs),
	command.KindSetQueue:         withoutResult((*entryApplier).setQueue),
	command.KindSetAgent:         withoutResult((*entryApplier).setAgent),
	command.KindAgentGone:        withoutResult((*entryApplier).recordAgentDisconnect),
	command.KindForgetAgents:     withResult((*entryApplier).deleteAgents),
	command.KindInit:             withoutResult((*entryApplier).initCluster),
	command.KindMigrate:          withoutResult((*entryApplier).migrateSchema),
	command.KindTrimFeed:         withoutResult((*entryApplier).trimFeed),
	command.KindSetSchedule:      withResult((*entryApplier).setSchedule),
	command.KindPauseSchedule:    withoutResult((*entryApplier).pauseSchedule),
	command.KindDeleteSchedule:   withoutResult((*entryApplier).deleteSchedule),
	command.KindTick:             withResult((*entryApplier).recordTick),
	command.KindReportTicks:      withoutResult((*entryApplier).reportTicks),
	command.KindRunSchedule:      withResult((*entryApplier).triggerScheduleManually),
	command.KindSetSettings:      withoutResult((*entryApplier).setSettings),
	command.KindNarrowLease:      withoutResult((*entryApplier).resetLongestLease),
	command.KindDeleteQueue:      withoutResult((*entryApplier).deleteQueue),
	command.KindSetNamespace:     withResult((*entryApplier).setNamespace),
	command.KindDeleteNamespace:  withoutResult((*entryApplier).deleteNamespace),
	command.KindCreateBatch:      withResult((*entryApplier).createBatch),
	command.KindCloseBatch:       withoutResult((*entryApplier).closeBatch),
	command.KindCancelBatch:      withoutResult((*entryApplier).cancelBatch),
	command.KindDeleteBatches:    withResult((*entryApplier).deleteBatches),
	command.KindVerify:           withoutResult((*entryApplier).requestVerification),
	command.KindRelease:          withoutResult((*entryApplier).releaseDependents),
	command.KindSetType:          withResult((*entryApplier).setType),
	command.KindDeleteType:       withoutResult((*entryApplier).deleteType),
	command.KindPauseType:        withoutResult((*entryApplier).pauseType),
	command.KindPauseJob:         withResult((*entryApplier).pauseJob),
	command.KindSetRetention:     withoutResult((*entryApplier).setRetention),
	command.KindSetJob:           withResult((*entryApplier).setJob),
	command.KindStartOperation:   withResult((*entryApplier).startOperation),
	command.KindStepOperation:    withResult((*entryApplier).stepOperation),
	command.KindEndOperation:     withResult((*entryApplier).endOperation),
	command.KindForgetOperations: withResult((*entryApplier).deleteOperations),
	command.KindSetLimit:         withResult((*entryApplier).setLimit),
	command.KindDeleteLimit:      withoutResult((*entryApplier).deleteLimit),
	command.KindForgetRates:      withoutResult((*entryApplier).pruneRates),
	command.KindForgetSticky:     withoutResult((*entryApplier).pruneStickyKeys),
	command.KindSaveCheckpoint:   withoutResult((*entryApplier).saveCheckpoint),
	command.KindPauseLimit:       withoutResult((*entryApplier).pauseLimit),
	command.KindLabelAgents:      withResult((*entryApplier).labelAgents),
	command.KindCordonAgents:     withResult((*entryApplier).cordonAgents),
	command.KindOrderAgents:      withResult((*entryApplier).orderAgents),
	command.KindChangeTwin:       withResult((*entryApplier).changeTwin),
	command.KindSaveStep:         withoutResult((*entryApplier).saveStep),
	command.KindSignalJob:        withResult((*entryApplier).signalJob),
	command.KindDeleteTwin:       withoutResult((*entryApplier).deleteTwin),
	command.KindSetWorkflow:      withResult((*entryApplier).setWorkflow),
	command.KindDeleteWorkflow:   withoutResult((*entryApplier).deleteWorkflow),
	command.KindStartRun:         withResult((*entryApplier).startRun),
	command.KindTellRun:          withResult((*entryApplier).sendRunMessage),
	command.KindAdvanceRun:       withResult((*entryApplier).advanceRun),
	command.KindDeleteRuns:       withResult((*entryApplier).deleteRuns),
	command.KindSeenEvents:       withoutResult((*entryApplier).advanceTriggerCursors),
}

// handlerWithResult adapts a function that fills in the result to a commandHandler.
func withResult[C command.Command](f func(*entryApplier, C, *command.Result) error) commandHandler {
	return func(a *entryApplier, c command.Command, r *command.Result) error {
		own, ok := c.(C)
		if !ok {
			return errUnknownCommand(c)
		}
		return f(a, own, r)
	}
}

// handlerWithoutResult adapts a function that returns only an error to a commandHandler.
func withoutResult[C command.Command](f func(*entryApplier, C) error) commandHandler {
	return withResult(func(a *entryApplier, c C, _ *command.Result) error { return f(a, c) })
}

// applyCommand applies one command.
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
	return fmt.Errorf("command %T (kind %d) is not known to the state machine of this version", c, c.Kind())
}
