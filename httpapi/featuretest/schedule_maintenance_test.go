package featuretest

import (
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
)

func (a *testAPI) putHostSchedules() {
	a.put("/v1/schedules/a", `{"expressions":"@daily","template":{"type":"exec","requires":"host=db1","payload":{"argv":["/bin/sh","-c","cd /srv && ./Dump.sh"]}}}`).wantStatus(201)
	a.put("/v1/schedules/b", `{"expressions":"@daily","template":{"type":"http","requires":"host=db10","payload":{"url":"https://u:pw@example.org/ping"}}}`).wantStatus(201)
	a.put("/v1/schedules/c", `{"expressions":"@daily","template":{"type":"echo","queue":"mail"}}`).wantStatus(201)
}

func wantListedSchedules(t *testing.T, a *testAPI, filter, want string) {
	t.Helper()
	var list api.ScheduleList
	a.get("/v1/schedules?" + filter).wantStatus(200).decode(&list)
	var names []string
	for _, s := range list.Schedules {
		names = append(names, s.Name)
	}
	if got := strings.Join(names, " "); got != want {
		t.Errorf("%s: got %q, want %q", filter, got, want)
	}
}

func TestSchedulesShowCommandAndHost(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.putHostSchedules()
		for name, want := range map[string]string{"a": "db1|cd /srv && ./Dump.sh", "b": "db10|GET https://u:xxxxx@example.org/ping", "c": "|"} {
			if s := a.get("/v1/schedules/" + name).schedule(); s.Host+"|"+s.Command != want {
				t.Errorf("got host %q and command %q, want %q", s.Host, s.Command, want)
			}
		}
		for filter, want := range map[string]string{"text=dump": "a", "text=db1": "a b", "host=db1": "a", "name=c,a": "a c", "state=failing": ""} {
			wantListedSchedules(t, a, filter, want)
		}
	})
}

func TestMaintenanceKeepsEarlierPause(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.putHostSchedules()
		before := a.post("/v1/schedules/a/pause", `{"reason":"broken","for":"1h"}`).schedule()
		a.post("/v1/schedules/pause", "").wantProblem(400, "missing_parameter")
		a.post("/v1/schedules/pause?name=b,typo", "").wantProblem(404, "schedule_not_found")
		a.post("/v1/schedules/pause?all=true&dry_run=true", "").wantStatus(200)
		wantListedSchedules(t, a, "state=paused", "a")

		a.post("/v1/schedules/pause?all=true", `{"for":"2h"}`).wantStatus(200)
		if s := a.get("/v1/schedules/a").schedule(); s.PausedUntil <= before.PausedUntil {
			t.Errorf("the schedule would resume during the window, at %s", s.PausedUntil)
		}
		a.post("/v1/schedules/resume?all=true", "").wantStatus(200)
		wantListedSchedules(t, a, "state=paused", "a")
		if s := a.get("/v1/schedules/a").schedule(); s.PausedUntil != before.PausedUntil || s.PauseReason != "broken" {
			t.Errorf("the earlier pause changed: %+v", s)
		}

		a.post("/v1/schedules/pause?all=true", "").wantStatus(200)
		time.Sleep(2 * time.Hour) // the earlier pause expires during the window
		a.post("/v1/schedules/resume?all=true", "").wantStatus(200)
		wantListedSchedules(t, a, "state=paused", "")
	})
}

func TestOverlappingMaintenanceWindows(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.putHostSchedules()
		for _, step := range []struct {
			request string
			status  int
			paused  string
		}{
			{"pause?host=db1", 200, "a"},
			{"pause?all=true", 200, "a b c"},
			{"resume?all=true", 200, "a"},
			{"resume?all=true", 200, "a"},
			{"pause?all=true&window=x", 200, "a b c"},
			{"resume?host=db1", 200, "a b c"},
			{"pause?all=true&window=y", 200, "a b c"},
			{"resume?all=true", 409, "a b c"},
			{"resume?window=x", 200, "a b c"},
			{"resume?host=db1", 200, "b c"},
			{"pause?state=active", 200, "a b c"},
			{"resume?state=active", 200, "b c"},
			{"resume?all=true", 200, ""},
		} {
			a.post("/v1/schedules/"+step.request, "").wantStatus(step.status)
			wantListedSchedules(t, a, "state=paused", step.paused)
		}
	})
}

func TestMaintenanceIsAuthorizedPerSchedule(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		app := a.signInAs("app", `{"role":"operator","namespace":"default","queues":["mail"]}`)
		a.putHostSchedules()
		a.post("/v1/schedules/pause?name=a,c", "", app...).wantStatus(403)
		var res api.MaintenanceResult
		a.post("/v1/schedules/pause?text=dump", "", app...).wantStatus(200).decode(&res)
		if len(res.Schedules)+len(res.Denied) > 0 {
			t.Errorf("the search reveals a hidden payload: %+v", res)
		}
		a.post("/v1/schedules/pause?all=true", "", app...).wantStatus(200)
		wantListedSchedules(t, a, "state=paused", "c")
	})
}
