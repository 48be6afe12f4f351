package runs

import (
	"fmt"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/command"
)

// afterCanary calls f while a run waits between its canary, which ran the workflow "child", and the given steps.
func afterCanary(t *testing.T, steps string, f func(*harness, job.ID)) {
	t.Helper()
	source := "{workflow: w, on_failure: compensate, steps: [{agents: {}, workflow: child}, {delay: 2s}, " + steps + "]}"
	runTestInBothModes(t, source, func(h *harness) {
		h.setWorkflow("outer", "steps: [{workflow: child}]")
		h.setWorkflow("child", "steps: [{job: zero}]")
		h.setWorkflow("child", "steps: [{job: one}]")
		id := h.startRun("{}")
		h.executeJobsAndWant("[one ]")
		time.Sleep(time.Second)
		f(h, id)
	})
}

func TestTargetsRunTheVersionOfTheCanary(t *testing.T) {
	for name, steps := range map[string]string{
		"direct":     "{agents: {}, workflow: child}",
		"grandchild": "{agents: {}, workflow: outer}",
		"unpinned":   "{agents: {}, steps: [{pin: false, steps: [{workflow: outer}]}]}",
	} {
		t.Run(name, func(t *testing.T) {
			afterCanary(t, steps, func(h *harness, id job.ID) {
				h.setWorkflow("child", "steps: [{job: two}]")
				time.Sleep(2 * time.Second)
				h.executeJobsAndWantOutcome(id, job.RunFailed, "workflow child changed during run")
				h.setWorkflow("child", "allow_old_versions: true, steps: [{job: two}]")
				h.retryRun(id)
				h.executeJobsAndWant("[one ]")
			})
		})
	}
}

func TestStagesRunTheSameVersion(t *testing.T) {
	for name, stage := range map[string]string{
		"rollout":             "steps: [{agents: {}, job: install, with: %d}]",
		"caller of a rollout": "steps: [{workflow: deploy, with: {release: %d}}]",
	} {
		t.Run(name, func(t *testing.T) {
			runTestInBothModes(t, "{workflow: w, steps: [{workflow: stage}, {delay: 2s}, {workflow: stage}]}", func(h *harness) {
				h.setWorkflow("deploy", `steps: [{agents: {}, job: install, with: "${{ input.release }}"}]`)
				h.setWorkflow("stage", fmt.Sprintf(stage, 1))
				id := h.startRun("{}")
				h.executeJobsAndWant("[install 1]")
				time.Sleep(time.Second)
				h.setWorkflow("stage", fmt.Sprintf(stage, 2))
				time.Sleep(2 * time.Second)
				h.executeJobsAndWantOutcome(id, job.RunFailed, "workflow stage changed during run")
				h.setWorkflow("stage", "allow_old_versions: true, "+fmt.Sprintf(stage, 2))
				h.retryRun(id)
				h.executeJobsAndWant("[install 1]")
			})
		})
	}
}

func TestRolloutRestartsItselfWithTheLatestVersion(t *testing.T) {
	afterCanary(t, "{workflow: w, wait: false}", func(h *harness, _ job.ID) {
		h.setWorkflow("w", "steps: [{agents: {}, job: two}]")
		time.Sleep(2 * time.Second)
		h.executeJobsAndWant("[two ]")
	})
}

func TestTargetsRejectARecreatedWorkflow(t *testing.T) {
	afterCanary(t, "{agents: {}, workflow: child}", func(h *harness, id job.ID) {
		h.MustApply(&command.DeleteWorkflow{Name: "child"})
		h.setWorkflow("child", "steps: [{job: two}]")
		time.Sleep(2 * time.Second)
		h.executeJobsAndWantOutcome(id, job.RunFailed, "workflow child was created after run")
	})
}

func TestOtherStepsOfARolloutRunTheLatestVersion(t *testing.T) {
	for name, test := range map[string]struct{ steps, want string }{
		"no target":    {"{workflow: child}", "[two ]"},
		"finally":      {"{agents: {}, steps: [{steps: [{job: x}], finally: [{workflow: outer}]}]}", "[x  two ]"},
		"compensation": {"{agents: {}, job: x, compensate: {workflow: outer}}, {fail: broken}", "[x  two ]"},
	} {
		t.Run(name, func(t *testing.T) {
			afterCanary(t, test.steps, func(h *harness, _ job.ID) {
				h.setWorkflow("child", "steps: [{job: two}]")
				time.Sleep(2 * time.Second)
				h.executeJobsAndWant(test.want)
			})
		})
	}
}

func TestRebuildTerminatesARunBeforeItsRollout(t *testing.T) {
	for step, want := range map[string]job.RunState{
		"{agents: {}, job: one}":                     job.RunCancelled,
		"{workflow: deploy}":                         job.RunCancelled,
		"{workflow: deploy, wait: false}":            job.RunCancelled,
		"{foreach: [1], steps: [{workflow: outer}]}": job.RunCancelled,
		"{job: one, compensate: {workflow: deploy}}": job.RunCancelled,
		"{workflow: former, version: 1}":             job.RunCancelled,
		"{workflow: former}":                         job.RunRunning,
		"{workflow: w}, {workflow: missing}":         job.RunRunning,
		"{job: one}":                                 job.RunRunning,
	} {
		t.Run(step, func(t *testing.T) {
			runTestOnce(t, "{workflow: w, on_failure: stop, steps: [{delay: 1h}, "+step+"]}", false, func(h *harness) {
				h.setWorkflow("deploy", "steps: [{agents: {}, job: one, priority: high, concurrency: {key: db}}]")
				h.setWorkflow("outer", "steps: [{workflow: deploy}]")
				h.setWorkflow("former", "steps: [{agents: {}, job: one}]")
				h.setWorkflow("former", "allow_old_versions: true, steps: [{job: one}]")
				id := h.startRun("{}")
				h.wantStateSoon(id, job.RunRunning)
				h.stopTerm()
				backup := h.Backup()
				if err := backupfile.TerminateRollouts(h.t.Context(), backup); err != nil {
					h.t.Fatal(err)
				}
				h.Restore(backup)
				h.startTerm()
				h.wantStateSoon(id, want)
			})
		})
	}
}
