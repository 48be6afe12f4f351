package featuretest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

func (r *testResponse) decodeTickList() *api.TickList {
	r.t.Helper()
	l := new(api.TickList)
	r.decode(l)
	return l
}

func TestRunSchedule(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/schedules/s", `{"expressions":"@yearly","overlap":"skip","template":{"type":"echo","payload":{"a":1},"delay":"1h"}}`).wantStatus(201)
		r := a.post("/v1/schedules/s/run", `{"reason":"data came late"}`, "Orrery-Request-Id", "r1").wantStatus(201)
		j := r.job()
		if r.header.Get("Location") != "/v1/jobs/"+j.ID.String() || j.Schedule != "s" || j.Tick != 0 || j.State != job.Scheduled || string(j.Payload) != `{"a":1}` {
			t.Errorf("got headers %v and body %s, want a scheduled job from the template", r.header, r.body)
		}
		if again := a.post("/v1/schedules/s/run", `{"reason":"data came late"}`, "Orrery-Request-Id", "r1").wantStatus(201).job(); again.ID != j.ID {
			t.Errorf("the repeated request returned job %d, want %d", again.ID, j.ID)
		}
		// A schedule can be run manually even if it is paused or its previous job has not finished.
		a.post("/v1/schedules/s/pause", "").wantStatus(200)
		a.post("/v1/schedules/s/run", "").wantStatus(201)
		list := a.get("/v1/schedules/s/ticks").wantStatus(200).decodeTickList()
		if len(list.Ticks) != 2 || list.Ticks[1].Action != job.TickManual || list.Ticks[1].Job != j.ID || list.Ticks[1].Reason != "data came late" || list.Ticks[1].Late != 0 {
			t.Errorf("%+v", list)
		}
		if s := a.get("/v1/schedules/s").wantStatus(200).schedule(); s.Open != 2 || len(s.OpenJobs) != 2 || s.LastJob == 0 || s.LastTick != 0 {
			t.Errorf("%+v", s)
		}
		a.post("/v1/schedules/none/run", "").wantProblem(404, "schedule_not_found")
		a.post("/v1/schedules/s/run", `{"reason":"`+strings.Repeat("x", 501)+`"}`).wantProblem(400, "out_of_range")
		a.post("/v1/schedules/s/run", `{"payload":1}`).wantProblem(400, "unknown_field")
		a.sendRequest("GET", "/v1/schedules/s/run", "").wantProblem(405, "method_not_allowed")
	})
}

func TestRunScheduleWaits(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/schedules/s", nightlyScheduleJSON).wantStatus(201)
		got := make(chan *testResponse, 1)
		go func() { got <- a.post("/v1/schedules/s/run", "", "Prefer", "wait=60") }()
		a.wantLongRequests(1)
		id := a.storedSchedule("s").LastJob
		a.finishJob(id, a.dispatchJob(id), job.Completed)
		r := (<-got).wantStatus(201)
		if j := r.job(); j.ID != id || j.State != job.Completed || r.header.Get("Preference-Applied") != "wait=60" {
			t.Errorf("got headers %v and body %s, want the completed job", r.header, r.body)
		}
	})
}

func TestPauseSchedule(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/schedules/s", nightlyScheduleJSON).wantStatus(201)
		s := a.post("/v1/schedules/s/pause", `{"reason":"migration"}`).wantStatus(200).schedule()
		if !s.Paused || s.State != "paused" || s.PauseReason != "migration" || s.PausedAt == 0 || s.PausedUntil != 0 || s.NextAt != 0 {
			t.Errorf("%+v", s)
		}
		if s = a.post("/v1/schedules/s/pause", `{"for":"1s"}`).wantStatus(200).schedule(); s.PausedUntil != 0 || s.PauseReason != "migration" {
			t.Errorf("a short pause replaced an indefinite one: %+v", s)
		}
		a.post("/v1/schedules/s/resume", "").wantStatus(200)
		until := job.TimeOf(time.Now().Add(240 * time.Hour))
		s = a.post("/v1/schedules/s/pause", fmt.Sprintf(`{"until":%q}`, until)).wantStatus(200).schedule()
		if s.PausedUntil != until || s.PauseReason != "" || s.NextAt <= until {
			t.Errorf("%+v", s)
		}
		before := now()
		r := a.post("/v1/schedules/s/pause", `{"for":"300h"}`).wantStatus(200)
		if s = r.schedule(); s.PausedUntil < before.Add(300*job.Hour) || s.PausedUntil > now().Add(300*job.Hour) {
			t.Errorf("paused until %s, want 300 hours from now", s.PausedUntil)
		}
		a.post("/v1/schedules/s/resume", "", "If-Match", `"3"`).wantProblem(412, "precondition_failed")
		s = a.post("/v1/schedules/s/resume", "", "If-Match", r.header.Get("ETag")).wantStatus(200).schedule()
		if s.Paused || s.State != "active" || s.NextAt == 0 || s.PausedUntil != 0 {
			t.Errorf("%+v", s)
		}
		a.post("/v1/schedules/s/resume", "").wantStatus(200)

		for body, code := range map[string]string{
			`{"until":"2020-01-01T00:00:00Z"}`:              "invalid_value",
			`{"for":"0s"}`:                                  "out_of_range",
			`{"for":"1h","until":"2999-01-01T00:00:00Z"}`:   "invalid_value",
			`{"reason":5}`:                                  "wrong_type",
			`{"reson":""}`:                                  "unknown_field",
			`{"reason":"` + strings.Repeat("x", 501) + `"}`: "out_of_range",
		} {
			a.post("/v1/schedules/s/pause", body).wantProblem(400, code)
		}
		a.post("/v1/schedules/s/resume", `{"reason":"x"}`).wantProblem(400, "unknown_field")
		a.post("/v1/schedules/none/pause", "").wantProblem(404, "schedule_not_found")
		a.post("/v1/schedules/none/resume", "").wantProblem(404, "schedule_not_found")
		if a.storedSchedule("s").Paused {
			t.Error("a rejected request paused the schedule")
		}
	})
}

func TestScheduleWithoutTicksIsOverdue(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newTestAPI(t)
		a.put("/v1/schedules/s", `{"expressions":"@every 1m","template":{"type":"echo"}}`).wantStatus(201)
		isOverdue := func() bool {
			return strings.Contains(string(a.get("/v1/schedules/s").wantStatus(200).body), `"overdue":true`)
		}
		if isOverdue() {
			t.Error("a new schedule is overdue")
		}

		time.Sleep(time.Hour) // no scheduler records the ticks
		if !isOverdue() {
			t.Error("the schedule is not overdue after an hour without ticks")
		}
	})
}
