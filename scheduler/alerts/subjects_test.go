package alerts

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

func failingSchedule(name, message string) api.Condition {
	return api.Condition{
		ID: name, Kind: api.ConditionScheduleFailing, Severity: api.SeverityWarning, Namespace: job.DefaultNamespace, Queue: "default", Type: "exec",
		Schedule: name, Count: 1, Job: 1, Cause: "Schedule " + name + " failed.", Error: message, Page: "/#/jobs/of-" + name,
	}
}

func TestScheduleIsAnnouncedDuringAnOutage(t *testing.T) {
	run(t, func(_ *testing.T, h *harness) {
		h.set(model.AlertSpec{})
		first, second := failingSchedule("first", "refused"), failingSchedule("second", "refused")
		h.setConditions(first)
		h.want(2*time.Minute, "Warning: Schedule first")
		h.setConditions(first, second)
		h.want(2*time.Minute, "Warning: Schedule second")
		h.setConditions(first)
		h.want(2*time.Minute, "No longer reported (the schedule was deleted): Schedule second")
	})
}

func TestMessageHasOneLineForEachSubject(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.set(model.AlertSpec{})
		missed := failingSchedule("backup", "")
		missed.ID = "missed"
		missed.Kind = api.ConditionScheduleMissed
		missed.Cause = "Schedule backup missed 1 tick."
		runs := api.Condition{
			ID: "runs", Kind: api.ConditionRunsFailing, Severity: api.SeverityWarning, Namespace: job.DefaultNamespace, Workflow: "deploy", Cause: "deploy failed.", Page: "/#/runs",
		}
		step := runs
		step.ID = "step"
		step.Kind = api.ConditionDeadLetters
		step.Step = "push"
		h.setConditions(failingSchedule("backup", "refused"), failingSchedule("report", "refused"), missed, runs, step)

		m := h.want(2*time.Minute, "Warning")[0]
		for _, text := range []string{m.Text, m.ChatText} {
			const threeSubjectsAndAdvice = 4
			if len(strings.Split(text, "\n")) != threeSubjectsAndAdvice || strings.Count(text, "deploy") != 1 || !strings.Contains(text, missed.Cause) {
				t.Errorf("got the text %q", text)
			}
		}
	})
}

func TestFailedRunIsReportedOnce(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.set(model.AlertSpec{Events: []string{"job.failed", job.AlertRunFailed}})
		id := h.MustApply(&command.SetWorkflow{Name: "etl", Source: []byte("x")}, &command.StartRun{Spec: model.RunSpec{Workflow: "etl", Version: 1}})[1].Job
		h.MustApply(&command.AdvanceRun{
			Run: id, Transition: model.RunTransition{Status: model.RunStatus{State: job.RunRunning}, ChangedSteps: []model.RunStep{{ID: "load", State: job.StepRunning}}},
			JobsToSubmit: []command.Submit{{Spec: model.Spec{Type: "exec", Queue: "default"}, RunStep: &job.StepRef{Run: id, Step: "load"}}},
		})
		h.finish(id+1, "refused")
		h.want(time.Minute, "1 job.failed event: etl/load") // the run has not failed

		k := &tracker{row: h.Machine.Alert("a"), state: cloneState(&h.Machine.Alert("a").State)}
		k.state.Problems[0].Announced = false
		k.state.Problems = append(k.state.Problems, model.AlertProblem{ID: "r", Kind: job.AlertRunFailed, Workflow: "etl", Run: id, LastEvent: 1, Count: 1, Cause: "etl"})
		k.createMessage(h.Machine.Now(), hasChanged)
		m := newMessage(k.row, &k.state.Deliveries[0], "")
		opened := slices.DeleteFunc(m.Incidents, func(x workflow.Incident) bool { return x.Resolved })
		if m.Title != "[a] 1 run.failed event: etl" || strings.Contains(m.Text, "job.failed") || len(opened) != 1 {
			t.Errorf("got %+v", m)
		}
	})
}

func TestEndedProblemHasNoFix(t *testing.T) {
	d := &model.AlertDelivery{Problems: []model.AlertProblem{{Kind: api.ConditionAgentsOffline, Cause: "x", Fix: "delete the agent", ResolvedAt: 1}}}
	if text := newMessage(&model.Alert{}, d, "").Text; strings.Contains(text, "Fix") {
		t.Errorf("got the text %q", text)
	}
}

func TestAlertForDeadLettersCoversSchedules(t *testing.T) {
	run(t, func(_ *testing.T, h *harness) {
		h.set(model.AlertSpec{Conditions: []string{api.ConditionDeadLetters}})
		h.setConditions(failingSchedule("backup", "refused"))
		h.want(time.Minute, "Warning: Schedule backup")
	})
}

func TestEveryFormatNamesEverySchedule(t *testing.T) {
	for name, tt := range map[string]struct{ schedules, nameBytes, errors, messages int }{
		"one error":   {60, 20, 1, 1},
		"many errors": {60, 20, 60, 1},
		"long names":  {60, 120, 60, 2},
		"the limit":   {job.MaxAlertSubjects, 20, 5, 2},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, h *harness) {
				h.set(model.AlertSpec{})
				var list []api.Condition
				for i := range tt.schedules {
					list = append(list, failingSchedule(fmt.Sprintf("s%0*d", tt.nameBytes, i), strings.Repeat("<x>", 1+i%tt.errors)))
				}
				h.setConditions(list...)
				texts, messages := map[string]string{}, h.take(2*time.Minute)
				for _, m := range messages {
					texts["text"] += m.Text
					texts["chat"] += m.ChatText[:min(len(m.ChatText), workflow.MaxChatTextBytes)]
					for _, x := range m.Incidents {
						texts["incidents"] += x.Details[:min(len(x.Details), workflow.MaxMessageTextBytes)]
					}
				}
				if len(messages) != tt.messages {
					t.Errorf("got %d messages, want %d", len(messages), tt.messages)
				}
				for _, c := range list {
					for format, text := range texts {
						if !strings.Contains(text, c.Schedule) {
							t.Fatalf("%s does not name %s", format, c.Schedule)
						}
					}
					if !strings.Contains(texts["text"], c.Page) {
						t.Fatalf("the text does not link to %s", c.Page)
					}
				}
				h.want(10 * time.Minute)
			})
		})
	}
}

func TestNewErrorOfAnInfrequentScheduleIsAnnounced(t *testing.T) {
	run(t, func(_ *testing.T, h *harness) {
		h.createSchedule()
		h.set(model.AlertSpec{})
		h.MustApply(&command.PauseSchedule{Name: "backup", Paused: true}) // without ticks, it would count as ended
		h.runSchedule("tape 1 jammed")
		h.want(3*time.Hour, "Warning: Schedule backup failed. Error: tape 1 jammed")
		h.runSchedule("tape 2 jammed")
		h.want(3 * time.Hour)
		h.runSchedule("disk full")
		h.want(5*time.Minute, "Warning: Schedule backup failed. Error: disk full")
		h.runSchedule("soon afterward")
		h.want(5 * time.Minute)
	})
}

func TestFlappingScheduleStaysOneProblem(t *testing.T) {
	run(t, func(_ *testing.T, h *harness) {
		h.createSchedule()
		h.set(model.AlertSpec{})
		ticks := func(results string) {
			for _, result := range results {
				time.Sleep(time.Minute)
				s, _ := h.Machine.Schedule("backup")
				now := h.Machine.Now()
				h.MustApply(&command.RecordTick{Schedule: "backup", ScheduleRev: s.Rev, Planned: now, NextTickAt: now.Add(job.Minute), Action: job.TickFired})
				s, _ = h.Machine.Schedule("backup")
				h.finish(s.LastJob, map[rune]string{'x': "refused"}[result])
			}
		}
		ticks(".x....")
		h.want(0)
		ticks("x.x.x.")
		h.want(0, "Warning: Schedule backup")
		ticks("xx..x.xxx.")
		h.want(0)
		ticks("..........")
		h.want(0, "Resolved: Schedule backup")
	})
}

func TestSchedulesBeyondTheLimitAreCountedAndLinked(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.set(model.AlertSpec{})
		var list []api.Condition
		for _, excess := range []int{30, 31} {
			for i := len(list); i < job.MaxAlertSubjects+excess; i++ {
				list = append(list, failingSchedule(fmt.Sprint("s", i), "refused"))
			}
			h.setConditions(list...)
			m := h.want(2*time.Minute, "Warning")[0]
			for _, text := range []string{m.Text, m.ChatText[:min(len(m.ChatText), workflow.MaxChatTextBytes)]} {
				if !strings.Contains(text, fmt.Sprint(excess, " other")) || !strings.Contains(text, "/#/schedules?filter=state%3Dfailing") {
					t.Errorf("the message does not count and link to %d schedules: %s", excess, text)
				}
			}
		}
	})
}

func TestErrorIsShownWhateverItsWords(t *testing.T) {
	run(t, func(_ *testing.T, h *harness) {
		h.createSchedule()
		h.set(model.AlertSpec{})
		h.runSchedule("backup failed")
		h.want(time.Minute, "Warning: Schedule backup failed. Error: backup failed")
	})
}

// trigger creates a schedule of exec jobs, and returns its first job.
func (h *harness) trigger(name, queue string) job.ID {
	spec := model.ScheduleSpec{Template: model.Template{Spec: model.Spec{Type: "exec", Queue: queue}, ExpiresIn: 10 * job.Minute}}
	h.MustApply(&command.SetSchedule{Name: name, Spec: spec}, &command.TriggerSchedule{Schedule: name})
	s, _ := h.Machine.Schedule(model.KeyOf("", name))
	return s.LastJob
}

func TestSchedulesDoNotHideABacklogOfOtherJobs(t *testing.T) {
	run(t, func(_ *testing.T, h *harness) {
		h.set(model.AlertSpec{})
		h.trigger("elsewhere", "other")
		h.MustApply(&command.Dispatch{Job: h.trigger("started", "default"), Assign: command.Assignment{Agent: "agent"}})
		backlog := warning("default")
		backlog.Kind = api.ConditionBacklogOld
		backlog.Type = "exec"
		backlog.Job = h.trigger("waiting", "default")
		backlog.Count = 1
		h.setConditions(backlog)
		h.want(5 * time.Minute)
		h.MustApply(&command.Submit{Spec: model.Spec{Type: "exec", Queue: "default"}})
		backlog.Count++
		h.setConditions(backlog)
		h.want(2*time.Minute, "Warning: default")
	})
}

func TestExpiryIsSentUnlessTheScheduleIsReportedAsBlocked(t *testing.T) {
	run(t, func(_ *testing.T, h *harness) {
		h.set(model.AlertSpec{})
		blocked := warning("default")
		blocked.Kind = api.ConditionScheduleBlocked
		blocked.Schedule = "backup"
		blocked.Job = h.trigger("backup", "default")
		other := h.trigger("other", "default")
		h.setConditions(blocked)
		h.want(11*time.Minute+time.Second, "Warning: default")
		h.MustApply(&command.Expire{Job: blocked.Job})
		h.want(5 * time.Minute)
		h.MustApply(&command.Expire{Job: other})
		h.want(time.Minute, "Warning: Schedule other failed: its job expired before it could run.")
	})
}
