package fsm

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// commandHandler applies one kind of command. A handler is atomic: if it returns a rejection, it
// must not have changed any state.
type commandHandler func(*entryApplier, command.Command, *command.Result) *job.Error

// commandHandlers maps each command kind to its handler.
var commandHandlers = [...]commandHandler{
	command.KindSubmit:               handlerWithResult((*entryApplier).submitJob),
	command.KindSubmitAll:            handlerWithResult((*entryApplier).submitAll),
	command.KindMarkPending:          handlerWithResult((*entryApplier).markJobsReady),
	command.KindDispatch:             handlerWithResult((*entryApplier).dispatchJob),
	command.KindStartAttempt:         handlerWithResult((*entryApplier).markAttemptRunning),
	command.KindSetProgress:          handlerWithResult((*entryApplier).recordProgress),
	command.KindAppendLog:            handlerWithResult((*entryApplier).appendLog),
	command.KindFinishAttempt:        handlerWithResult((*entryApplier).finishAttempt),
	command.KindCancel:               handlerWithResult((*entryApplier).cancelJob),
	command.KindExpire:               handlerWithResult((*entryApplier).expireJob),
	command.KindRetry:                handlerWithResult((*entryApplier).retryJob),
	command.KindPromote:              handlerWithResult((*entryApplier).promoteJob),
	command.KindRedrive:              handlerWithResult((*entryApplier).redriveJobs),
	command.KindDelete:               handlerWithResult((*entryApplier).deleteJobs),
	command.KindPauseQueue:           handlerWithoutResult((*entryApplier).pauseOrResumeQueue),
	command.KindSetAgent:             handlerWithoutResult((*entryApplier).setAgent),
	command.KindEndAgentSession:      handlerWithoutResult((*entryApplier).recordAgentSessionEnd),
	command.KindPruneAgents:          handlerWithResult((*entryApplier).deleteAgents),
	command.KindInitCluster:          handlerWithoutResult((*entryApplier).initCluster),
	command.KindMigrate:              handlerWithoutResult((*entryApplier).migrateSchema),
	command.KindTrimFeed:             handlerWithoutResult((*entryApplier).trimFeed),
	command.KindRecordUptime:         handlerWithoutResult((*entryApplier).recordUptime),
	command.KindSetSchedule:          handlerWithResult((*entryApplier).setSchedule),
	command.KindPauseSchedule:        handlerWithoutResult((*entryApplier).pauseOrResumeSchedule),
	command.KindDeleteSchedule:       handlerWithoutResult((*entryApplier).deleteSchedule),
	command.KindRecordTick:           handlerWithResult((*entryApplier).recordTick),
	command.KindReportTicks:          handlerWithoutResult((*entryApplier).reportTicks),
	command.KindTriggerSchedule:      handlerWithResult((*entryApplier).triggerScheduleManually),
	command.KindSetSettings:          handlerWithoutResult((*entryApplier).setSettings),
	command.KindConfirmShorterLease:  handlerWithoutResult((*entryApplier).confirmShorterLease),
	command.KindDeleteQueue:          handlerWithoutResult((*entryApplier).deleteQueue),
	command.KindSetNamespace:         handlerWithResult((*entryApplier).setNamespace),
	command.KindSetQuotas:            handlerWithoutResult((*entryApplier).setQuotas),
	command.KindDeleteNamespace:      handlerWithoutResult((*entryApplier).deleteNamespace),
	command.KindCreateBatch:          handlerWithResult((*entryApplier).createBatch),
	command.KindCloseBatch:           handlerWithoutResult((*entryApplier).closeBatch),
	command.KindCancelBatch:          handlerWithoutResult((*entryApplier).cancelBatch),
	command.KindDeleteBatches:        handlerWithResult((*entryApplier).deleteBatches),
	command.KindVerifyState:          handlerWithoutResult((*entryApplier).requestVerification),
	command.KindNotifyDependents:     handlerWithoutResult((*entryApplier).resumeNotifyingDependents),
	command.KindSetJobType:           handlerWithResult((*entryApplier).setType),
	command.KindDeleteJobType:        handlerWithoutResult((*entryApplier).deleteType),
	command.KindPauseJobType:         handlerWithoutResult((*entryApplier).pauseOrResumeType),
	command.KindPauseJob:             handlerWithResult((*entryApplier).pauseOrResumeJob),
	command.KindSetRetention:         handlerWithoutResult((*entryApplier).setRetention),
	command.KindEditJob:              handlerWithResult((*entryApplier).editWaitingJob),
	command.KindStartOperation:       handlerWithResult((*entryApplier).startOperation),
	command.KindAdvanceOperation:     handlerWithResult((*entryApplier).advanceOperation),
	command.KindStopOperation:        handlerWithResult((*entryApplier).cancelOrFailOperation),
	command.KindPruneOperations:      handlerWithResult((*entryApplier).deleteOperations),
	command.KindSetLimit:             handlerWithResult((*entryApplier).setLimit),
	command.KindDeleteLimit:          handlerWithoutResult((*entryApplier).deleteLimit),
	command.KindPruneRateLimiters:    handlerWithoutResult((*entryApplier).pruneRates),
	command.KindPruneStickyKeys:      handlerWithoutResult((*entryApplier).pruneStickyKeys),
	command.KindSaveCheckpoint:       handlerWithoutResult((*entryApplier).saveCheckpoint),
	command.KindPauseLimit:           handlerWithoutResult((*entryApplier).pauseOrResumeLimit),
	command.KindLabelAgents:          handlerWithResult((*entryApplier).labelAgents),
	command.KindCordonAgents:         handlerWithResult((*entryApplier).cordonOrUncordonAgents),
	command.KindRequestAgentAction:   handlerWithResult((*entryApplier).setOrClearAgentOrders),
	command.KindChangeTwin:           handlerWithResult((*entryApplier).changeTwin),
	command.KindSaveStep:             handlerWithoutResult((*entryApplier).saveDurableStep),
	command.KindSignalJob:            handlerWithResult((*entryApplier).signalJob),
	command.KindDeleteTwin:           handlerWithoutResult((*entryApplier).deleteTwin),
	command.KindSetWorkflow:          handlerWithResult((*entryApplier).setWorkflow),
	command.KindDeleteWorkflow:       handlerWithoutResult((*entryApplier).deleteWorkflow),
	command.KindStartRun:             handlerWithResult((*entryApplier).startRun),
	command.KindSendRunMessage:       handlerWithResult((*entryApplier).sendRunMessage),
	command.KindClaimRequest:         handlerWithoutResult((*entryApplier).claimRequest),
	command.KindAdvanceRun:           handlerWithResult((*entryApplier).advanceRun),
	command.KindDeleteRuns:           handlerWithResult((*entryApplier).deleteRuns),
	command.KindAdvanceTriggerCursor: handlerWithoutResult((*entryApplier).advanceTriggerCursors),
	command.KindEmitEvent:            handlerWithResult((*entryApplier).emitCustomEvent),
	command.KindStartUpload:          handlerWithResult((*entryApplier).startUpload),
	command.KindAppendUpload:         handlerWithoutResult((*entryApplier).appendUpload),
	command.KindDeleteArtifact:       handlerWithoutResult((*entryApplier).deleteArtifact),
	command.KindExpireArtifact:       handlerWithoutResult((*entryApplier).expireArtifact),
	command.KindSetSecret:            handlerWithResult((*entryApplier).setSecret),
	command.KindDeleteSecret:         handlerWithoutResult((*entryApplier).deleteSecret),
	command.KindReencryptSecret:      handlerWithoutResult((*entryApplier).reencryptSecret),
	command.KindSetChannel:           handlerWithResult((*entryApplier).setChannel),
	command.KindDeleteChannel:        handlerWithoutResult((*entryApplier).deleteChannel),
	command.KindSetAlert:             handlerWithResult((*entryApplier).setAlert),
	command.KindDeleteAlert:          handlerWithoutResult((*entryApplier).deleteAlert),
	command.KindAdvanceAlert:         handlerWithoutResult((*entryApplier).advanceAlert),
	command.KindSetIdentity:          handlerWithResult((*entryApplier).setIdentity),
	command.KindDeleteIdentity:       handlerWithoutResult((*entryApplier).deleteIdentity),
	command.KindCreateToken:          handlerWithoutResult((*entryApplier).createToken),
	command.KindRevokeToken:          handlerWithoutResult((*entryApplier).revokeToken),
	command.KindRecordAudit:          handlerWithoutResult((*entryApplier).recordAudit),
	command.KindCreateJoinToken:      handlerWithoutResult((*entryApplier).createJoinToken),
	command.KindRevokeJoinToken:      handlerWithoutResult((*entryApplier).revokeJoinToken),
	command.KindEnrollAgent:          handlerWithoutResult((*entryApplier).enrollAgent),
	command.KindApproveEnrollment:    handlerWithoutResult((*entryApplier).approveEnrollment),
	command.KindRevokeEnrollment:     handlerWithoutResult((*entryApplier).revokeEnrollment),
	command.KindDeleteEnrollment:     handlerWithoutResult((*entryApplier).deleteEnrollment),
	command.KindPruneEnrollments:     handlerWithoutResult((*entryApplier).pruneEnrollments),
	command.KindSetResourceOwner:     handlerWithoutResult((*entryApplier).setResourceOwner),
}

// handlerWithResult adapts a function that fills in the result to a commandHandler.
func handlerWithResult[C command.Command](f func(*entryApplier, C, *command.Result) *job.Error) commandHandler {
	return func(a *entryApplier, c command.Command, r *command.Result) *job.Error {
		own, ok := c.(C)
		if !ok {
			abort(errUnknownCommand(c))
		}
		return f(a, own, r)
	}
}

// handlerWithoutResult adapts a function that returns only an error to a commandHandler.
func handlerWithoutResult[C command.Command](f func(*entryApplier, C) *job.Error) commandHandler {
	return handlerWithResult(func(a *entryApplier, c C, _ *command.Result) *job.Error { return f(a, c) })
}

// applyCommand checks an item's namespace and required schema version, then calls the command's
// handler.
func (a *entryApplier) applyCommand(it *command.Item, r *command.Result) *job.Error {
	if !a.tables.HasNamespace(it.Namespace) {
		return ErrNoNamespace(it.Namespace)
	}
	c := it.Command
	k := c.Kind()
	if int(k) >= len(commandHandlers) || commandHandlers[k] == nil {
		abort(errUnknownCommand(c))
	}
	if a.schemaVersion < a.maxSchemaVersion && a.schemaVersion < command.MinSchemaVersion(c) {
		return command.ErrTooNew(k)
	}
	return commandHandlers[k](a, c, r)
}

func errUnknownCommand(c command.Command) error {
	return fmt.Errorf("command %T (kind %d) is not supported by this version of Orrery", c, c.Kind())
}
