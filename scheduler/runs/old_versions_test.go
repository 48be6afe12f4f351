package runs

import (
	"errors"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

func isOldVersionError(err error) bool {
	e, ok := errors.AsType[*job.Error](err)
	return ok && e.Code == "old_version_not_allowed"
}

func TestOnlyTheLatestVersionCanAllowOldVersions(t *testing.T) {
	runTestOnce(t, "{workflow: w, allow_old_versions: true, steps: [{job: one}]}", false, func(h *harness) {
		start := func(version int) error {
			_, err := h.definitions.NewRunSpec(h.t.Context(), "", "w", version, nil)
			return err
		}
		h.setWorkflow("w", "steps: [{job: two}]")
		if old, latest := start(1), start(2); !isOldVersionError(old) || latest != nil {
			h.t.Errorf("errors for versions 1 and 2 = %v, %v; want old_version_not_allowed, nil", old, latest)
		}
		h.setWorkflow("w", "allow_old_versions: true, steps: [{job: three}]")
		if err := start(2); err != nil {
			h.t.Errorf("version 2 after opting in: %v", err)
		}
	})
}

func TestStepCannotStartAnOldVersion(t *testing.T) {
	runTestInBothModes(t, "{workflow: w, steps: [{workflow: other, version: 1}]}", func(h *harness) {
		h.setWorkflow("other", "steps: [{job: one}]")
		h.setWorkflow("other", "steps: [{job: two}]")
		id := h.startRun("{}")
		h.executeJobsAndWantOutcome(id, job.RunFailed, "allow_old_versions: true")
		h.setWorkflow("other", "allow_old_versions: true, steps: [{job: two}]")
		h.retryRun(id)
		h.executeJobsAndWant("[one ]")
	})
}

func TestRunOfAnOldVersionCanBeRetried(t *testing.T) {
	runTestOnce(t, "{workflow: w, input: {to: {type: string}}, steps: [{job: pay}]}", false, func(h *harness) {
		h.failingJobTypes["pay"] = true
		id := h.startRun(`{"to":"alice"}`)
		h.executeJobsAndWantOutcome(id, job.RunFailed, "")
		h.setWorkflow("w", "steps: [{approval: {}}, {job: pay}]")
		if code := h.routeErrorCode(id, model.RunMessage{Kind: model.RunRetry}); code != "" {
			h.t.Errorf("the retry was rejected with %s", code)
		}
	})
}
