package featuretest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
)

// commandsByBound says why a namespace that is over its quotas cannot keep growing by repeating a
// command. Being cleanup, a retry or accepted work is not a reason.
var commandsByBound = map[string]string{
	"checked against stored_bytes":                   "record_tick trigger_schedule signal_job continue_job send_run_message",
	"limited by the maximum size of an admitted job": "append_log append_output save_checkpoint save_step start_wait end_waits allow_cleanup update_saga finish_attempt hand_back",
	"checked against resident_bytes": `pause_queue set_agent set_schedule set_job_type pause_job_type set_retention set_limit
		pause_limit label_agents change_twin set_secret set_channel set_alert set_resource_owner create_join_token enroll_agent`,
	"checked against both":                              "submit submit_all create_batch edit_job retry_dead_letters advance_operation set_workflow start_run advance_run start_children",
	"checked against artifact_quota":                    "start_upload append_upload",
	"proposed only by the leader, which caps the table": "set_declarations",
	"evicts older rows":                                 "start_operation stop_operation emit_event record_audit",
	"adds only what an admitted job or batch declared, and at most MaxAttemptsKept attempts": "dispatch close_batch cancel_batch roll_back_job",
	"adds one job for each failure of an admitted job, whose retry is its own request":       "create_failure_handler",
	"overwrites fields of limited size": `mark_pending start_attempt set_progress cancel expire retry promote release_job end_agent_session
		pause_schedule pause_schedules notify_dependents pause_job cordon_agents request_agent_action advance_trigger_cursor claim_request
		approve_enrollment advance_alert mute_alert set_circuit revoke_join_token stop_children record_token_use extend_lease mark_kept_running summarize_results`,
	"only removes data": `delete prune_agents trim_feed delete_schedule delete_queue delete_batches delete_job_type prune_operations
		delete_limit prune_rate_limiters delete_twin delete_workflow delete_runs prune_sticky_keys delete_artifact expire_artifact
		delete_secret delete_channel delete_alert prune_enrollments revoke_watch_token prune_watch_tokens`,
	"adds a small row that expires within a day":    "create_watch_token",
	"limited by the maximum numbers of credentials": "create_token revoke_token revoke_enrollment delete_enrollment",
	"not available to a namespace's roles": `init_cluster migrate verify_state record_uptime set_settings confirm_shorter_lease resume_cluster set_namespace
		delete_namespace reencrypt_secret set_identity delete_identity set_quotas`,
}

// tablesByBound says what limits a namespace's part of each table.
var tablesByBound = map[string]string{
	"stored_bytes":                     "jobs job_steps job_children keys log_heads log_chunks batches workflow_versions runs run_items",
	"resident_bytes":                   "queues agents schedules limits rates types workflows twins sticky rollout_locks secrets channels alerts resource_owners join_tokens enrollments",
	"artifact_quota":                   "artifacts artifact_chunks",
	"a maximum size of the table":      "declarations",
	"expiry within a day":              "watch_tokens",
	"a maximum row count":              "ticks operations type_counts error_groups result_logs history history_periods identities tokens audit audit_streams revoked_keys",
	"one row per namespace or cluster": "namespaces settings artifact_usage quotas access_state stored_bytes",
}

func TestEveryCommandAndTableHasAQuotaBound(t *testing.T) {
	t.Parallel()
	check := func(byBound map[string]string, name string) {
		for _, names := range byBound {
			if slices.Contains(strings.Fields(names), name) {
				return
			}
		}
		t.Errorf("%s is not classified; make sure that a namespace over its quotas cannot grow through it, and list it", name)
	}
	for _, k := range command.Kinds() {
		check(commandsByBound, k.String())
	}
	for _, table := range tables.Specs(schema.NewestSupportedVersion) {
		check(tablesByBound, table.Name)
	}
}

func TestStoredBytesQuotaRejectsNewInputForExistingWork(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("x")})
	h.MustApply(&command.SetSchedule{Name: "s", Spec: model.ScheduleSpec{Template: model.Template{Spec: machinetest.SubmitCommand(nil).Spec}}})
	replace := func(payload job.JSON) command.Command {
		return machinetest.SubmitCommand(func(s *model.Spec) {
			s.Unique, s.Payload = &model.Unique{By: []string{"queue"}, OnConflict: job.ConflictReplace}, payload
		})
	}
	h.MustApply(replace(job.JSON("12")))
	id := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.Payload = job.JSON("12") })).Job
	run := h.MustApply(&command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1}}).Job
	dead := h.MustApply(machinetest.SubmitCommand(nil)).Job
	h.MustApply(&command.FinishAttempt{Job: dead, Fence: h.Dispatch(dead), Outcome: job.OutcomeFailed, NextState: job.Failed})
	h.MustApply(&command.SetQuotas{Limits: model.QuotaLimits{StoredBytes: 1}})
	for _, with := range []func(job.JSON) command.Command{
		replace,
		func(p job.JSON) command.Command { return &command.EditJob{Job: id, Change: job.JobChange{Payload: p}} },
		func(p job.JSON) command.Command { return &command.SignalJob{Job: id, Name: "s", Payload: p} },
		func(p job.JSON) command.Command {
			return &command.SendRunMessage{Run: run, Message: model.RunMessage{Kind: model.RunSignal, Payload: p}}
		},
	} {
		mustExceedQuota(h, with(tenKilobytes), job.QuotaStoredBytes)
		h.MustApply(with(job.JSON("1")))
	}
	retry := &command.SendRunMessage{Run: run, Message: model.RunMessage{Kind: model.RunRetry}}
	for _, c := range []command.Command{
		retry,
		&command.RetryDeadLetters{Jobs: []job.ID{dead}, NewPayload: tenKilobytes},
	} {
		mustExceedQuota(h, c, job.QuotaStoredBytes)
	}
	h.MustApply(&command.SendRunMessage{Run: run, Message: model.RunMessage{Kind: model.RunCancel}})
	h.MustApply(&command.SetQuotas{Limits: model.QuotaLimits{SubmissionsPerMinute: 1}})
	h.MustApply(retry)
	mustExceedQuota(h, retry, job.QuotaSubmissionsPerMinute)

	failed := model.RunStatus{State: job.RunFailed, Error: &job.RunError{Kind: model.CompensationFailedErrorKind}}
	h.MustApply(&command.AdvanceRun{Run: run, Transition: model.RunTransition{RunEnded: true, Status: failed}})
	h.MustApply(retry) // finishing a rollback is exempt
}

func TestStoredBytesQuotaNeverDiscardsProgress(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	id := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.Payload, s.PayloadBytes = nil, make([]byte, store.StorageHeadroomBytes) })).Job
	h.MustApply(&command.SetQuotas{Limits: model.QuotaLimits{StoredBytes: 1}})
	fence := h.Dispatch(id)
	for _, c := range []command.Command{
		&command.AppendLog{Job: id, Fence: fence, Lines: machinetest.LogLines(1, 2, 5000)},
		&command.SaveCheckpoint{Job: id, Fence: fence, Seq: 1, Data: tenKilobytes},
		&command.SaveStep{Job: id, Fence: fence, Name: "a", Result: tenKilobytes},
		&command.SignalJob{Job: id, Name: "s"},
	} {
		h.MustApply(c)
	}
	h.MustApply(&command.FinishAttempt{Job: id, Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed, HandlerResult: job.HandlerResult{Result: tenKilobytes}})
	if j := h.Job(id); j.State != job.Completed || len(j.Result) != len(tenKilobytes) {
		t.Errorf("got a %s job with the error %v, want it to complete with its result", j.State, j.Error)
	}
	h.VerifyAndHash()
}

func TestEndedOperationsStayWithinResidentQuota(t *testing.T) {
	t.Parallel()
	const quota = 500_000
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.SetNamespace{Name: "other"})
	h.MustApply(&command.SetQuotas{Limits: model.QuotaLimits{ResidentBytes: quota}})
	end := func(namespace string) model.Key {
		id := applyInNamespace(h, namespace, &command.StartOperation{Action: job.BulkCancel, Filter: string(tenKilobytes)}).Job
		applyInNamespace(h, namespace, &command.StopOperation{Operation: id})
		return model.BulkOperationKey(namespace, id)
	}
	other := end("other")
	for range 60 {
		end("")
	}
	for _, key := range []model.Key{other, end("")} {
		if _, err := h.Machine.Operation(key); err != nil {
			t.Errorf("operation %s: %v", key, err)
		}
	}
	h.Flush()
	if got := h.Machine.QuotaUsage("", h.Now).ResidentBytes; got > quota/3 {
		t.Errorf("got %d resident bytes, want about a quarter of %d", got, quota)
	}
}

func TestResidentQuotaAllowsUrgentAndNeutralChanges(t *testing.T) {
	t.Parallel()
	h := harnessWithSchedule(t, job.OverlapAllow)
	h.MustApply(&command.SetSecret{Name: "S", Ciphertext: []byte("a")})
	h.MustApply(&command.SetQuotas{Limits: model.QuotaLimits{ResidentBytes: 1}})
	want := func(allowed bool, commands ...command.Command) {
		t.Helper()
		for _, c := range commands {
			if err := h.Machine.CheckResidentMemory(&command.Item{Command: c}); (err == nil) != allowed {
				t.Errorf("%s: got %v, want allowed = %t", c.Kind(), err, allowed)
			}
		}
	}
	patch := func(change func(*model.ScheduleSpec)) command.Command {
		c := &command.SetSchedule{Name: "s", Spec: scheduleRow(h, "s").ScheduleSpec}
		change(&c.Spec)
		return c
	}
	pause, enlarge := &command.PauseJobType{Name: "t", Paused: true}, &command.SetSecret{Name: "S", Ciphertext: tenKilobytes}
	want(true, pause, enlarge, patch(func(s *model.ScheduleSpec) { s.RunAs = "someone" }))
	h.MustApply(&command.PauseQueue{Queue: "old", Paused: true})
	want(true, patch(func(s *model.ScheduleSpec) { s.Template.Queue = "old" }))
	want(false, &command.RetryDeadLetters{NewQueue: "new"}, patch(func(s *model.ScheduleSpec) { s.Template.Payload = tenKilobytes }),
		patch(func(s *model.ScheduleSpec) { s.Template.Queue = "n" }))
	h.MustApply(&command.SetSecret{Name: "LARGE", Ciphertext: make([]byte, 256<<10)})
	want(true, &command.SetSecret{Name: "S", Ciphertext: []byte("b")})
}

func TestArtifactQuotaLimitsTinyArtifacts(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	upload := func(i int) command.Command {
		return &command.StartUpload{Upload: fmt.Sprint("u", i), Digest: fmt.Sprintf("sha256:%064x", i), Size: 1, QuotaBytes: 150 << 10}
	}
	for i := range 150 {
		h.MustApply(upload(i))
	}
	h.MustReject(upload(150), "artifact_quota_exceeded")
}
