package featuretest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/cron"
)

func TestPreviewSchedule(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		preview := func(body string) *api.SchedulePreview {
			t.Helper()
			result := new(api.SchedulePreview)
			a.post("/v1/schedules/preview", body).wantStatus(200).decode(result)
			return result
		}
		got := preview(`{"expressions":["30 2 * * *"],"timezone":"Europe/Berlin","template":{"type":"x"},"n":2,"from":"2027-03-27T01:30:00Z"}`)
		want := []api.PlannedTime{
			{PlannedAt: 1806111000000, FiresAt: 1806111000000, Local: "2027-03-27T02:30:00+01:00", Zone: "CET"},
			{PlannedAt: 1806195600000, FiresAt: 1806195600000, Local: "2027-03-28T03:00:00+02:00", Zone: "CEST"},
		}
		if got.Summary != "at 02:30 every day, Europe/Berlin" || len(got.Next) != 2 || got.Next[0] != want[0] || got.Next[1] != want[1] {
			t.Errorf("%+v", got)
		}
		got = preview(`{"expressions":"@at 2020-01-01T00:00:00Z","template":{"type":"x"}}`)
		if len(got.Next) != 0 || len(got.Warnings) != 1 || !strings.HasPrefix(got.Warnings[0], "the schedule never fires") {
			t.Errorf("%+v", got)
		}
		if got = preview(`{"expressions":"0 9 * * MON-FRI","template":{"type":"x"},"n":1000}`); len(got.Next) != 1000 || got.Warnings == nil || got.ExpandedExpressions[0] != "0 9 * * 1-5" {
			t.Errorf("got %d times, warnings %q and normalized expressions %q", len(got.Next), got.Warnings, got.ExpandedExpressions)
		}
		// The values of the hashed (H) cron fields and the jitter are derived from the schedule's name,
		// so they differ between these two schedules.
		one := preview(`{"name":"one","expressions":"H H * * *","jitter":"1h","template":{"type":"x"}}`)
		two := preview(`{"name":"two","expressions":"H H * * *","jitter":"1h","template":{"type":"x"}}`)
		if one.ExpandedExpressions[0] == two.ExpandedExpressions[0] || strings.Contains(one.ExpandedExpressions[0], "H") || one.Next[0].FiresAt < one.Next[0].PlannedAt {
			t.Errorf("%+v, %+v", one, two)
		}
		a.put("/v1/schedules/one", `{"expressions":"H H * * *","jitter":"1h","template":{"type":"x"}}`).wantStatus(201)
		next := new(api.NextTicks)
		a.get("/v1/schedules/one/next").wantStatus(200).decode(next)
		if fmt.Sprint(next.Next) != fmt.Sprint(one.Next) {
			t.Errorf("the planned ticks\n%v differ from the preview\n%v", next.Next, one.Next)
		}
		// If a schedule with the same name exists, a preview counts "@every" intervals from that
		// schedule's start time (IntervalAnchor).
		a.propose(&command.SetSchedule{Name: "old", IntervalAnchor: 1_500_000_000_000, TickCursor: 1_500_000_000_000, Spec: model.ScheduleSpec{Expressions: []string{"@every 7d"}, Template: model.Template{Spec: model.Spec{Type: "x"}}}})
		if got = preview(`{"name":"old","expressions":"@every 7d","template":{"type":"x"}}`); (got.Next[0].PlannedAt-1_500_000_000_000)%job.Time(7*job.Day) != 0 {
			t.Errorf("%+v", got.Next[0])
		}
		for body, code := range map[string]string{
			`{"expressions":"@daily","template":{"type":"x"},"n":0}`:        "out_of_range",
			`{"expressions":"@daily","template":{"type":"x"},"n":1001}`:     "out_of_range",
			`{"expressions":"@daily","template":{"type":"x"},"name":"a b"}`: "invalid_value",
			`{"expressions":"@daily","template":{"type":"x"},"form":"x"}`:   "unknown_field",
			`{"expressions":"@daily"}`:                                      "missing_field",
		} {
			a.post("/v1/schedules/preview", body).wantProblem(400, code)
		}
		if n := a.node.proposedCount(); n != 2 {
			t.Errorf("%d commands were proposed, want only the 2 that created schedules", n)
		}
	})
}

func TestNextTicks(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/schedules/s", strings.Replace(hourlyScheduleJSON, `"overlap"`, `"jitter":"10m","overlap"`, 1)).wantStatus(201)
		next := func(query string) *api.NextTicks {
			t.Helper()
			list := new(api.NextTicks)
			a.get("/v1/schedules/s/next" + query).wantStatus(200).decode(list)
			return list
		}
		first := func(query string) string {
			t.Helper()
			return next(query + "&n=1").Next[0].PlannedAt.String()
		}
		if got := first("?from=2030-01-01T05:00:00Z"); got != "2030-01-01T05:00:00.000Z" {
			t.Errorf("starting at a planned time: got %s, want that time", got)
		}
		if got := first("?from=2030-01-01T05:00:00.001Z"); got != "2030-01-01T06:00:00.000Z" {
			t.Errorf("starting just after a planned time: got %s, want the next one", got)
		}
		list := next("")
		if len(list.Next) != 10 || list.Next[0].PlannedAt <= now().Add(-job.Second) || list.Paused {
			t.Errorf("%+v", list)
		}
		for _, p := range list.Next {
			want := p.PlannedAt.Add(job.DurationOf(cron.Jitter("s", p.PlannedAt.Time(), 10*time.Minute)))
			if p.FiresAt != want || p.FiresAt >= p.PlannedAt.Add(10*job.Minute) || p.Zone != "UTC" {
				t.Errorf("%+v fires at %s, want %s", p, p.FiresAt, want)
			}
		}
		if got := next("?from=24h&n=1").Next[0].PlannedAt; got < now().Add(23*job.Hour) {
			t.Errorf("from=24h: got %s, want a time tomorrow", got)
		}
		a.post("/v1/schedules/s/pause", `{"for":"30d"}`).wantStatus(200)
		if list = next("?n=1"); !list.Paused || list.Next[0].PlannedAt <= list.PausedUntil || list.PausedUntil == 0 {
			t.Errorf("%+v", list)
		}
		a.post("/v1/schedules/s/pause", "").wantStatus(200)
		if list = next("?n=1"); !list.Paused || len(list.Next) != 1 || list.PausedUntil != 0 {
			t.Errorf("%+v", list)
		}
		a.get("/v1/schedules/s/next?n=0").wantProblem(400, "out_of_range")
		a.get("/v1/schedules/s/next?n=1001").wantProblem(400, "out_of_range")
		a.get("/v1/schedules/s/next?from=soon").wantProblem(400, "invalid_value")
		a.get("/v1/schedules/none/next").wantProblem(404, "schedule_not_found")
	})
}
