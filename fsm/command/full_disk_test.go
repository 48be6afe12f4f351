package command

import (
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

func TestFullDiskAllowList(t *testing.T) {
	allowed := []Kind{
		KindStartAttempt, KindDelete, KindEndAgentSession, KindPruneAgents, KindInitCluster,
		KindMigrate, KindTrimFeed, KindVerifyState, KindDeleteSchedule, KindSetSettings, KindConfirmShorterLease, KindResumeCluster,
		KindDeleteQueue, KindDeleteNamespace, KindDeleteBatches, KindDeleteJobType, KindSetRetention, KindStopOperation,
		KindPruneOperations, KindDeleteLimit, KindPruneRateLimiters, KindDeleteTwin, KindDeleteWorkflow, KindDeleteRuns,
		KindPruneStickyKeys, KindFinishAttempt, KindCancel, KindCancelBatch, KindAdvanceRun, KindDeleteSecret, KindDeleteChannel, KindDeleteAlert, KindSetAlert, KindSetChannel, KindSetSecret,
		KindRevokeJoinToken, KindRevokeEnrollment, KindDeleteEnrollment, KindPruneEnrollments, KindRevokeWatchToken, KindPruneWatchTokens,
		KindDeleteArtifact, KindExpireArtifact, KindSetIdentity, KindDeleteIdentity, KindCreateToken, KindRevokeToken,
		KindRequestAgentAction, KindAdvanceTriggerCursor, KindAdvanceAlert, KindMuteAlert, KindSetCircuit, KindExtendLease, KindMarkKeptRunning, KindSummarizeResults, KindReleaseJob,
	}
	for _, k := range Kinds() {
		if got := AllowedOnFullDisk(New(k)); got != slices.Contains(allowed, k) {
			t.Errorf("%s: allowed = %v", k, got)
		}
	}
	long := strings.Repeat("é", job.MaxShortReasonBytes)
	for i, c := range []struct {
		command Command
		want    bool
	}{
		{&FinishAttempt{HandlerResult: job.HandlerResult{Result: make(job.JSON, maxResultBytesOnFullDisk+1)}}, false},
		{&FinishAttempt{Error: &job.Failure{Message: strings.Repeat("x", maxResultBytesOnFullDisk)}}, false},
		{&SetWorkflow{Precondition: Precondition{MustExist: true}}, true},
		{&SetWorkflow{Precondition: Precondition{MustExist: true}, HasTriggers: true}, false},
		{&SetAgent{}, false},
		{&Cancel{Reason: long}, false},
		{&Cancel{Reason: model.TruncateReason(long)}, true},
		{&SendRunMessage{Message: model.RunMessage{Kind: model.RunCancel}}, true},
		{&StartOperation{Action: job.BulkDelete}, true},
		{&AdvanceRun{JobsToSubmit: []Submit{{}}}, false},
	} {
		if got := AllowedOnFullDisk(c.command); got != c.want {
			t.Errorf("case %d (%s): allowed = %v", i, c.command.Kind(), got)
		}
	}
}
