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
		KindMigrate, KindTrimFeed, KindVerifyState, KindDeleteSchedule, KindSetSettings, KindConfirmShorterLease,
		KindDeleteQueue, KindDeleteNamespace, KindDeleteBatches, KindDeleteJobType, KindSetRetention, KindStopOperation,
		KindPruneOperations, KindDeleteLimit, KindPruneRateLimiters, KindDeleteTwin, KindDeleteWorkflow, KindDeleteRuns,
		KindPruneStickyKeys, KindFinishAttempt, KindCancel, KindCancelBatch, KindAdvanceRun, KindDeleteSecret, KindDeleteChannel, KindDeleteAlert, KindSetAlert, KindSetChannel, KindSetSecret,
		KindRevokeJoinToken, KindRevokeEnrollment, KindDeleteEnrollment, KindPruneEnrollments,
		KindDeleteArtifact, KindExpireArtifact, KindSetIdentity, KindDeleteIdentity, KindCreateToken, KindRevokeToken,
	}
	for _, k := range Kinds() {
		if got := AllowedOnFullDisk(New(k), Origin{}); got != slices.Contains(allowed, k) {
			t.Errorf("%s: allowed = %v", k, got)
		}
	}
	long := strings.Repeat("é", job.MaxShortReasonBytes)
	for i, c := range []struct {
		command Command
		from    Origin
		want    bool
	}{
		{&FinishAttempt{Result: make(job.JSON, maxResultBytesOnFullDisk+1)}, Origin{}, false},
		{&FinishAttempt{Error: &job.Failure{Message: strings.Repeat("x", maxResultBytesOnFullDisk)}}, Origin{}, false},
		{&SetWorkflow{Precondition: Precondition{MustExist: true}}, Origin{}, true},
		{&SetWorkflow{Precondition: Precondition{MustExist: true}, HasTriggers: true}, Origin{}, false},
		{&SetAgent{}, Origin{FromLeaderService: true}, false},
		{&Cancel{}, Origin{FromLeaderService: true}, false},
		{&Cancel{Reason: long}, Origin{}, false},
		{&Cancel{Reason: model.TruncateReason(long)}, Origin{}, true},
		{&SendRunMessage{Message: model.RunMessage{Kind: model.RunCancel}}, Origin{}, true},
		{&StartOperation{Action: job.BulkDelete}, Origin{}, true},
		{&AdvanceOperation{}, Origin{FromLeaderService: true, BulkAction: job.BulkDelete}, true},
		{&AdvanceOperation{}, Origin{FromLeaderService: true, BulkAction: job.BulkCancel}, false},
		{&AdvanceRun{JobsToSubmit: []Submit{{}}}, Origin{FromLeaderService: true}, false},
		{&AdvanceRun{MessagesToRuns: []MessageToRun{{}}}, Origin{FromLeaderService: true}, false},
	} {
		if got := AllowedOnFullDisk(c.command, c.from); got != c.want {
			t.Errorf("case %d (%s): allowed = %v", i, c.command.Kind(), got)
		}
	}
}
