package health

import (
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/internal/failures"
)

func TestLargeOutageIsCritical(t *testing.T) {
	n := &namespace{findings: findings{now: 1, settings: &model.Settings{HealthWindow: job.Hour}}}
	for counts, want := range map[[2]int64]string{{999, 999}: "warning", {1000, 9000}: "warning", {1000, 1200}: "critical"} {
		e := &failures.Episode{Since: 1, RaisedAt: 1, LastAt: 1, Failed: counts[0], Total: counts[1]}
		if c, _ := n.incident(api.ConditionFailureRate, &failures.Stats{}, e); c.Severity != want {
			t.Errorf("%d failures in %d jobs are %s, want %s", e.Failed, e.Total, c.Severity, want)
		}
	}
}

func TestRetriedJobsAreNotCountedAsDeadLetters(t *testing.T) {
	n := &namespace{findings: findings{now: 1, settings: &model.Settings{HealthWindow: job.Hour}}}
	s := &failures.Stats{NewError: failures.Episode{Since: 1, RaisedAt: 1, LastAt: 1, Failed: 15, Total: 99, Example: failures.Example{Final: true}}}
	New(Config{Machine: startTestMachine(t)}).checkDeadLetters(t.Context(), n, s, [10]int64{job.Failed: 1})
	if c := n.conditions[0]; c.Count != 1 {
		t.Errorf("got the count %d, want 1: %s", c.Count, c.Cause)
	}
}

func TestIncidentHasItsLatestFailure(t *testing.T) {
	n := &namespace{findings: findings{now: 900, settings: &model.Settings{HealthWindow: job.Hour}}}
	incident := func(jobType string, lastFailedAt, lastLostAt job.Time) api.Condition {
		failed := &failures.Episode{Since: 100, RaisedAt: 100, LastAt: lastFailedAt, Failed: 9, Total: 9}
		lost := &failures.Episode{Since: 200, RaisedAt: 200, LastAt: lastLostAt, Failed: 9, Total: 9}
		failed.Example.Error = "connection refused"
		c, _ := n.incident(api.ConditionFailureRate, &failures.Stats{}, failed, lost)
		c.Namespace = "default"
		c.Type = jobType
		return c
	}

	mail := incident("mail", 300, 500)
	if mail.Since != 100 || mail.LastFailedAt != 500 {
		t.Errorf("got failures from %d to %d, want from 100 to 500", mail.Since, mail.LastFailedAt)
	}

	summaries := Summarize([]api.Condition{mail, incident("sms", 800, 400)})
	if len(summaries) != 1 || summaries[0].LastFailedAt != 800 {
		t.Errorf("got %+v, want one summary whose latest failure is at 800", summaries)
	}
}
