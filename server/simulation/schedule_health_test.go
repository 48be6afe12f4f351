package simulation

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// checkScheduleOutcomes checks that the parts of a schedule's outcomes agree with each other.
func (e *episode) checkScheduleOutcomes(s *job.Schedule) {
	o := s.OutcomesOrZero()
	var failures int64
	for _, r := range o.Recent {
		if r.Failed() && (o.LastSuccess == nil || r.PlannedAt > o.LastSuccess.PlannedAt) {
			failures++
		}
	}
	if int64(len(o.Durations)) > min(o.Successes, job.MaxRecentDurations) {
		e.failf("schedule %s has %d durations for %d successes", s.Name, len(o.Durations), o.Successes)
	}
	unreported := s.LastJob != 0 && s.Open == 0 && len(o.Recent) == 0
	if unreported || len(o.Recent) > job.MaxRecentResults || o.ConsecutiveFailures < failures || o.ConsecutiveFailures > o.Failures || (o.OpenSince != 0) != (s.Open > 0) {
		e.failf("schedule %s has %d open jobs and inconsistent outcomes: %+v", s.Name, s.Open, o)
	}
}

// scheduleScenario tests the health conditions of the schedule "s".
type scheduleScenario struct {
	*episode
	test *testing.T
}

const scenarioSchedule = "/v1/schedules/s"

func runScheduleScenario(t *testing.T, name string, scenario func(scheduleScenario)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			e := newEpisode(t, 0)
			e.startCluster(1)
			defer e.stop()
			e.startAgent(mainAgent)
			scenario(scheduleScenario{e, t})
		})
	})
}

func (s scheduleScenario) request(method, path, body string) {
	s.execute(operation{MethodOrAction: method, Path: path, Body: body, MustSucceed: true})
}

// wantAfter waits, and then checks that the schedule has one warning, or none if kind is empty.
func (s scheduleScenario) wantAfter(wait time.Duration, kind, cause string) {
	s.test.Helper()
	time.Sleep(wait)
	var report api.HealthReport
	s.get("", "/v1/health", &report)
	got := slices.DeleteFunc(report.Conditions, func(c api.Condition) bool { return c.Schedule != "s" || c.Severity != api.SeverityWarning })
	matches := kind == "" && len(got) == 0 || len(got) == 1 && got[0].Kind == kind && strings.Contains(got[0].Cause+" "+got[0].Error, cause)
	if !matches || slices.Contains(report.Unchecked, api.ConditionScheduleFailing) {
		s.test.Fatalf("got %+v (unchecked: %v), want %q with the cause %q", got, report.Unchecked, kind, cause)
	}
}

func (s scheduleScenario) wantClearAfter(wait time.Duration) {
	s.test.Helper()
	s.wantAfter(wait, "", "")
}

func TestScheduleFailing(t *testing.T) {
	t.Parallel()
	const failing, period = api.ConditionScheduleFailing, 11 * time.Second
	runScheduleScenario(t, "jobs fail", func(s scheduleScenario) {
		s.request(http.MethodPut, scenarioSchedule, `{"expressions":"@every 10s","template":{"type":"work","payload":{"end":"permanent"}}}`)
		s.wantAfter(2*period, failing, "2 times")
		s.request(http.MethodPost, scenarioSchedule+"/pause", "")
		s.wantClearAfter(2 * time.Minute)
		s.request(http.MethodPost, scenarioSchedule+"/resume", "")
		s.wantAfter(period, failing, "3 times")
		s.request(http.MethodPatch, scenarioSchedule, `{"template":{"payload":null}}`)
		s.wantClearAfter(period)
	})
	runScheduleScenario(t, "the schedule ends", func(s scheduleScenario) {
		s.request(http.MethodPut, scenarioSchedule, `{"expressions":"@every 10s","end":"`+time.Now().Add(2*period).Format(time.RFC3339)+`","template":{"type":"work","payload":{"end":"permanent"}}}`)
		s.wantAfter(period, failing, "failed")
		s.wantAfter(2*period, failing, "failed")
		s.execute(operation{MethodOrAction: doOutage, Duration: time.Hour})
		s.wantClearAfter(period)
	})
	runScheduleScenario(t, "the workflow is deleted", func(s scheduleScenario) {
		const workflow = `{"workflow":"w","steps":[{"job":"work"}]}`
		s.request(http.MethodPut, "/v1/workflows/w", workflow)
		s.request(http.MethodPut, scenarioSchedule, `{"expressions":"@every 10s","workflow":"w"}`)
		s.request(http.MethodDelete, "/v1/workflows/w", "")
		s.wantAfter(period, failing, "workflow w cannot be started")
		s.request(http.MethodPut, "/v1/workflows/w", workflow)
		s.wantClearAfter(period)
	})
	runScheduleScenario(t, "run_as loses its role", func(s scheduleScenario) {
		setRole := func(role string) {
			s.request(http.MethodPut, "/v1/identities/cron", `{"roles":[{"role":"`+role+`","namespace":"default"}]}`)
		}
		setRole("operator")
		s.request(http.MethodPut, scenarioSchedule, `{"expressions":"@every 10s","run_as":"cron","template":{"type":"work"}}`)
		s.wantClearAfter(period)
		setRole("viewer")
		s.wantAfter(2*time.Minute, failing, "cron lacks")
		setRole("operator")
		s.wantClearAfter(time.Minute)
	})
}

func TestScheduleMissed(t *testing.T) {
	t.Parallel()
	runScheduleScenario(t, "the cluster was down", func(s scheduleScenario) {
		s.request(http.MethodPut, scenarioSchedule, `{"expressions":"@every 1h","catch_up":"none","template":{"type":"work"}}`)
		s.execute(operation{MethodOrAction: doOutage, Duration: 150 * time.Minute})
		s.wantAfter(10*time.Second, api.ConditionScheduleMissed, "missed 2 ticks")
		s.request(http.MethodPost, scenarioSchedule+"/run", "")
		s.wantClearAfter(10 * time.Second)
	})
}

func TestScheduleOverrunning(t *testing.T) {
	t.Parallel()
	for _, overlap := range []string{"skip", "queue_one", "cancel_running"} {
		runScheduleScenario(t, overlap, func(s scheduleScenario) {
			s.request(http.MethodPut, scenarioSchedule, `{"expressions":"@every 5s","overlap":"`+overlap+`","template":{"type":"work","payload":{"ms":12000}}}`)
			time.Sleep(30 * time.Second)
			for range 12 { // the condition must not clear between two slow jobs
				s.wantAfter(1300*time.Millisecond, api.ConditionScheduleOverrunning, "was unfinished")
			}
			s.request(http.MethodPatch, scenarioSchedule, `{"template":{"payload":null}}`)
			s.wantClearAfter(40 * time.Second)
		})
	}
	runScheduleScenario(t, "overlap is allowed", func(s scheduleScenario) {
		s.request(http.MethodPost, "/v1/queues/default/pause", "")
		s.request(http.MethodPut, scenarioSchedule, `{"expressions":"@every 5s","template":{"type":"work","payload":{"ms":7000}}}`)
		s.wantAfter(12*time.Second, api.ConditionScheduleOverrunning, "was unfinished")
		s.request(http.MethodPost, "/v1/queues/default/resume", "")
		s.wantClearAfter(30 * time.Second)
	})
}
