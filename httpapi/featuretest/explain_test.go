package featuretest

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/jobapi"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler"
)

func TestExplain(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		explain := func(id job.ID) api.Explanation {
			t.Helper()
			var e api.Explanation
			a.get("/v1/jobs/" + id.String() + "/explain").wantStatus(http.StatusOK).decode(&e)
			return e
		}
		check := func(e api.Explanation, stuck bool, want string) {
			t.Helper()
			if got := joinSentences(e.Reasons); got != want || e.Stuck != stuck {
				t.Errorf("got stuck=%v and reasons %q, want reasons %q", e.Stuck, got, want)
			}
		}
		email := func(s *model.Spec) { s.Type = "email.send" }
		id := a.submitJob(email)
		check(explain(id), false, "no leader is available, and jobs are not dispatched without one")

		gpu := a.submitJob(func(s *model.Spec) { s.Requires = "gpu=yes" })
		a.explainer[gpu] = []scheduler.WaitReason{{Kind: api.ReasonNoAgent, Text: "no agent"}}
		if got := explain(gpu).Suggestions; len(got) == 0 || !strings.Contains(got[0].Text, "gpu=yes") {
			t.Errorf("got suggestions %q, want the selector in the first", got)
		}

		const busy, drains, free = "agent a1 is busy", "agent a2 is draining", "an agent has a free slot, and the job is about to be dispatched"
		for _, tt := range []struct {
			reasons []scheduler.WaitReason
			stuck   bool
			want    string
			next    string // the expected prefix of the suggestions, once they are joined with "; "
		}{
			{nil, false, free, ""},
			{[]scheduler.WaitReason{{Kind: api.ReasonInvalidSelector, Text: "invalid"}}, true, "invalid", "POST /v1/jobs/" + id.String() + "/cancel"},
			{[]scheduler.WaitReason{{Kind: api.ReasonNoAgent, Text: "no agent"}}, true, "no agent", "start an agent that handles job type email.send"},
			{[]scheduler.WaitReason{{Kind: api.ReasonAgentDraining, Text: drains}}, true, drains, "start an agent"},
			{[]scheduler.WaitReason{{Kind: api.ReasonAgentBusy, Text: busy}, {Kind: api.ReasonAgentDraining, Text: drains}}, false, busy + "; " + drains, "the job will start when a slot is free"},
			{[]scheduler.WaitReason{{Kind: api.ReasonQueuePaused, Text: "paused"}, {Kind: api.ReasonAgentBusy, Text: busy}}, true, "paused; " + busy, "POST /v1/queues/default/resume"},
		} {
			a.explainer[id] = tt.reasons
			e := explain(id)
			check(e, tt.stuck, tt.want)
			if next := joinSentences(e.Suggestions); !strings.HasPrefix(next, tt.next) || tt.next == "" && next != "" {
				t.Errorf("%s: got suggestions %q, want the prefix %q", tt.want, next, tt.next)
			}
		}

		later := a.submitJob(func(s *model.Spec) { s.RunAt = job.TimeOf(time.Now().Add(time.Hour)) })
		if e := explain(later); e.Stuck || e.State != job.Scheduled || !strings.Contains(e.Reasons[0].Text, "the job is scheduled for later") || len(e.Suggestions) != 1 {
			t.Errorf("%+v", e)
		}
		// This job's RunAt is more than 292 years away, which is more than a time.Duration can hold.
		far := a.submitJob(func(s *model.Spec) { s.RunAt = job.TimeOf(time.Date(2500, 1, 1, 0, 0, 0, 0, time.UTC)) })
		if e := explain(far); !regexp.MustCompile(`it will be ready at 2500-01-01T00:00:00.000Z \(in 1[0-9]{5}d\)$`).MatchString(e.Reasons[0].Text) {
			t.Errorf("%+v", e)
		}
		dead := a.createDeadLetter()
		if e := explain(dead); e.Stuck || e.Reasons[0].Text != "the job finished with state failed" || len(e.Suggestions) != 1 {
			t.Errorf("%+v", e)
		}
		a.get("/v1/jobs/999/explain").wantProblem(http.StatusNotFound, "job_not_found")
	})
}

func TestExplanationWarnsAboutPausesAndCordons(t *testing.T) {
	t.Parallel()
	paused := scheduler.WaitReason{Kind: api.ReasonTypePaused, Text: "p", Until: 1}
	cordoned := scheduler.WaitReason{Kind: api.ReasonAgentCordoned, Text: "c", Until: 1}
	busy := scheduler.WaitReason{Kind: api.ReasonAgentBusy, Text: "b"}
	for want, reasons := range map[string][]scheduler.WaitReason{"p": {paused, busy}, "c c": {cordoned, cordoned}, "": {cordoned, busy}} {
		var e jobapi.Explainer
		e.ExplainPending(&model.Job{Spec: new(model.Spec)}, reasons, nil)
		if got := strings.Join(e.Warnings, " "); got != want {
			t.Errorf("warnings for %v = %q, want %q", reasons, got, want)
		}
	}
}

// TestExplainRescheduledJob checks that the explanation shows the job's current ready time,
// regardless of what the job was waiting for before it was rescheduled.
func TestExplainRescheduledJob(t *testing.T) {
	t.Parallel()
	now := job.TimeOf(time.Now())
	later := now.Add(job.Hour)
	for name, j := range map[string]*model.Job{
		"sleeping step":   {Spec: &model.Spec{}, Steps: &job.Steps{Suspended: true, Waits: []job.StepWait{{Step: "sleep 1", Until: now - 1}}}},
		"signal":          {Spec: &model.Spec{}, Steps: &job.Steps{Suspended: true, Waits: []job.StepWait{{Step: "signal 1", Signal: "go"}}}},
		"full collection": {Spec: &model.Spec{Collect: &job.Collect{Max: 2}}},
	} {
		j.State, j.ReadyAt = job.Scheduled, later
		var e jobapi.Explainer
		new(jobapi.Handler).ExplainJobState(t.Context(), access.Local(), &e, j, now)
		if got := joinSentences(e.Reasons); !strings.Contains(got, later.String()) {
			t.Errorf("%s: %q does not mention %s", name, got, later)
		}
	}
}

func TestExplainClusterWideDelay(t *testing.T) {
	t.Parallel()
	until := job.TimeOf(time.Now())
	for want, reason := range map[string]scheduler.WaitReason{
		"wait until " + until.String(): {Kind: api.ReasonRestoreDelay, Until: until},
		"disk space":                   {Kind: api.ReasonDiskFull},
	} {
		var e jobapi.Explainer
		e.ExplainPending(&model.Job{Spec: &model.Spec{}}, []scheduler.WaitReason{reason}, nil)
		if got := fmt.Sprint(e.Suggestions); len(e.Suggestions) != 1 || !strings.Contains(got, want) {
			t.Errorf("%s: got suggestions %s, want one with %q", reason.Kind, got, want)
		}
	}
}

func joinSentences[T fmt.Stringer](sentences []T) string {
	var texts []string
	for _, s := range sentences {
		texts = append(texts, s.String())
	}
	return strings.Join(texts, "; ")
}
