package featuretest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func TestTicks(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/schedules/s", hourlyScheduleJSON).wantStatus(201)
		row := a.storedSchedule("s")
		planned := row.Next
		tick := func(c command.RecordTick) {
			t.Helper()
			c.Schedule, c.ScheduleRev, c.Planned = "s", row.Rev, planned
			c.NextTickAt = max(c.Planned, c.LastPlanned).Add(job.Hour)
			planned = c.NextTickAt
			a.propose(&c)
		}
		tick(command.RecordTick{Action: job.TickFired})
		tick(command.RecordTick{Action: job.TickSkipped, Reason: "job 2 has not ended"})
		tick(command.RecordTick{Action: job.TickMissed, Count: 3, CountIsLowerBound: true, LastPlanned: planned.Add(2 * job.Hour), Reason: "too late"})
		a.post("/v1/schedules/s/run", "").wantStatus(201)

		all := a.get("/v1/schedules/s/ticks").wantStatus(200).decodeTickList()
		if len(all.Ticks) != 4 || all.NextCursor != "" {
			t.Fatalf("%+v", all)
		}
		if x := all.Ticks[1]; x.Action != job.TickMissed || x.Count != 3 || !x.CountIsLowerBound || x.Through != x.Planned.Add(2*job.Hour) || x.Reason != "too late" || x.Late != 0 {
			t.Errorf("%+v", x)
		}
		// The test fired this tick before its planned time, so the tick's lateness is zero.
		if x := all.Ticks[3]; x.Action != job.TickFired || x.Job == 0 || x.Seq != 1 || x.Late != 0 || x.Planned != row.Next {
			t.Errorf("%+v", x)
		}
		var seqs []int64
		target := "/v1/schedules/s/ticks?limit=3"
		for {
			r := a.get(target).wantStatus(200)
			page := r.decodeTickList()
			for _, x := range page.Ticks {
				seqs = append(seqs, x.Seq)
			}
			if page.NextCursor == "" {
				break
			}
			link := r.header.Get("Link")
			if !strings.Contains(link, `rel="next"`) {
				t.Fatalf("got Link %q, want a link to the next page", link)
			}
			target = link[1:strings.Index(link, ">")]
		}
		if fmt.Sprint(seqs) != "[4 3 2 1]" {
			t.Errorf("got ticks %v across pages, want [4 3 2 1]", seqs)
		}
		a.put("/v1/schedules/other", hourlyScheduleJSON).wantStatus(201)
		cursor := a.get("/v1/schedules/s/ticks?limit=1").wantStatus(200).decodeTickList().NextCursor
		a.get("/v1/schedules/other/ticks?limit=1&cursor="+cursor).wantProblem(400, "invalid_cursor")
		a.get("/v1/schedules/none/ticks").wantProblem(404, "schedule_not_found")
	})
}

func TestTickLateness(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/schedules/s", hourlyScheduleJSON).wantStatus(201)
		row := *a.storedSchedule("s")
		// Recreate the schedule with its last processed time (TickCursor) set to 1970, so that the test
		// can record a tick in the past.
		a.propose(&command.DeleteSchedule{Name: "s"}, &command.SetSchedule{Name: "s", Spec: row.ScheduleSpec, TickCursor: 1})
		at := now().Add(-90 * job.Second)
		a.propose(&command.RecordTick{Schedule: "s", ScheduleRev: a.storedSchedule("s").Rev, Planned: at, Action: job.TickCaughtUp})
		tick := a.get("/v1/schedules/s/ticks").wantStatus(200).decodeTickList().Ticks[0]
		if tick.Late < 90*job.Second || tick.Late != tick.At.Sub(at) {
			t.Errorf("%+v", tick)
		}
	})
}

func TestListSchedules(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		for _, s := range []struct{ name, body string }{
			{"report/daily", `{"expressions":"@daily","description":"For the Board","template":{"type":"report","queue":"slow","tags":["a","b"]}}`},
			{"report/hourly", `{"expressions":"@hourly","template":{"type":"report","tags":["a"]}}`},
			{"cleanup", `{"expressions":"@every 90s","template":{"type":"exec","payload":{"argv":["true"]}}}`},
			{"once", `{"expressions":"@at 2020-01-01T00:00:00Z","template":{"type":"exec","payload":{"argv":["true"]}}}`},
		} {
			a.put("/v1/schedules/"+strings.ReplaceAll(s.name, "/", "%2F"), s.body).wantStatus(201)
		}
		a.post("/v1/schedules/cleanup/pause", `{"reason":"x"}`).wantStatus(200)
		for query, want := range map[string]string{
			"":                           "cleanup once report/daily report/hourly",
			"?state=paused":              "cleanup",
			"?state=ended,paused":        "cleanup once",
			"?state=active":              "report/daily report/hourly",
			"?prefix=report/":            "report/daily report/hourly",
			"?text=board":                "report/daily",
			"?text=EXE":                  "cleanup once",
			"?type=report,nothing":       "report/daily report/hourly",
			"?queue=slow":                "report/daily",
			"?tag=a,b":                   "report/daily",
			"?tag=a&queue=default":       "report/hourly",
			"?type=report&text=nonsense": "",
		} {
			var names []string
			var list api.ScheduleList
			a.get("/v1/schedules" + query).wantStatus(200).decode(&list)
			for _, s := range list.Schedules {
				if s.Summary == "" || s.Warnings != nil {
					t.Errorf("%+v", s)
				}
				names = append(names, s.Name)
			}
			if got := strings.Join(names, " "); got != want || list.Schedules == nil {
				t.Errorf("%s: got %s, want %s", query, got, want)
			}
		}
		var names []string
		for target := "/v1/schedules?limit=3&type=report,exec"; target != ""; {
			r := a.get(target).wantStatus(200)
			var list api.ScheduleList
			r.decode(&list)
			for _, s := range list.Schedules {
				names = append(names, s.Name)
			}
			target = ""
			if list.NextCursor != "" {
				link := r.header.Get("Link")
				target = link[1:strings.Index(link, ">")]
			}
		}
		if got := strings.Join(names, " "); got != "cleanup once report/daily report/hourly" {
			t.Errorf("got %s across pages, want all schedules in order", got)
		}
		var list api.ScheduleList
		a.get("/v1/schedules?limit=1").wantStatus(200).decode(&list)
		a.get("/v1/schedules?limit=1&state=active&cursor="+list.NextCursor).wantProblem(400, "invalid_cursor")
		a.get("/v1/schedules?cursor=x").wantProblem(400, "invalid_cursor")
		a.get("/v1/schedules?state=pause").wantProblem(400, "invalid_value")
		a.get("/v1/schedules?paused=true").wantProblem(400, "unknown_parameter")
	})
}

// TestListSchedulesEndsPageEarly checks that a page has fewer schedules than the requested limit if
// the payloads are large.
func TestListSchedulesEndsPageEarly(t *testing.T) {
	testenv.SkipIfShort(t)
	withAPI(t, func(t *testing.T, a *testAPI) {
		payload := `"` + strings.Repeat("x", 1<<20-2) + `"`
		for i := range 6 {
			a.put(fmt.Sprintf("/v1/schedules/s%d", i), `{"expressions":"@daily","template":{"type":"x","payload":`+payload+`}}`).wantStatus(201)
		}
		var list api.ScheduleList
		a.get("/v1/schedules?limit=6").wantStatus(200).decode(&list)
		if n := len(list.Schedules); n != 1 || list.NextCursor == "" {
			t.Errorf("got %d schedules on the page, want 1 and a cursor", n)
		}
	})
}

func TestSchedulesInOtherLists(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/schedules/s", nightlyScheduleJSON).wantStatus(201)
		a.put("/v1/schedules/t", nightlyScheduleJSON).wantStatus(201)
		id := a.post("/v1/schedules/s/run", "").wantStatus(201).job().ID
		a.post("/v1/schedules/t/run", "").wantStatus(201)
		a.submitJob()
		var jobs api.JobList
		a.get("/v1/jobs?schedule=s").wantStatus(200).decode(&jobs)
		if len(jobs.Jobs) != 1 || jobs.Jobs[0].ID != id || jobs.Jobs[0].Schedule != "s" {
			t.Errorf("%+v", jobs)
		}
		var events api.EventList
		a.get("/v1/events?schedule=s").wantStatus(200).decode(&events)
		if len(events.Events) != 3 || events.Events[0].Type != job.ScheduleSet || events.Events[1].Schedule != "s" || events.Events[2].Type != job.ScheduleFired || events.Events[2].Job != id {
			t.Errorf("%+v", events.Events)
		}
		a.get("/v1/jobs?schedule=a%20b").wantProblem(400, "invalid_value")
	})
}

func TestSchedulesRejectOtherMethods(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		if r := a.sendRequest(http.MethodPost, "/v1/schedules", nightlyScheduleJSON); r.status != 405 || r.header.Get("Allow") != "GET, HEAD" {
			t.Errorf("got %d with headers %v, want 405 that allows GET and HEAD", r.status, r.header)
		}
		if r := a.sendRequest(http.MethodPost, "/v1/schedules/s", nightlyScheduleJSON); r.status != 405 || !strings.Contains(r.header.Get("Allow"), "PUT") {
			t.Errorf("got %d with headers %v, want 405 that allows PUT", r.status, r.header)
		}
	})
}

func TestScheduleListsInheritedFields(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		var saved, fetched, savedAgain api.Schedule
		var list api.ScheduleList
		a.put("/v1/schedules/s", `{"expressions":"@daily","template":{"type":"report","priority":1}}`).wantStatus(201).decode(&saved)
		response := a.get("/v1/schedules/s").wantStatus(200)
		response.decode(&fetched)
		a.put("/v1/schedules/s", string(response.body)).wantStatus(200).decode(&savedAgain)
		a.get("/v1/schedules").wantStatus(200).decode(&list)

		for name, s := range map[string]*api.Schedule{"saved": &saved, "fetched": &fetched, "saved again": &savedAgain, "listed": list.Schedules[0]} {
			if !slices.Contains(s.Inherited, "queue") || slices.Contains(s.Inherited, "priority") {
				t.Errorf("%s: got %v, want queue but not priority", name, s.Inherited)
			}
		}
	})
}
