package featuretest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi"
)

const mailOperatorRole = `{"role":"operator","namespace":"default","queues":["mail"]}`

// declaration returns the request with which an SDK declares schedules, each given as NAME:QUEUE.
func declaration(dryRun bool, schedules ...string) string {
	var files []string
	for _, s := range schedules {
		name, queue, _ := strings.Cut(s, ":")
		files = append(files, fmt.Sprintf(`{"content":"{name: %s, expressions: '@daily', template: {type: echo, queue: %s}}"}`, name, queue))
	}
	return fmt.Sprintf(`{"set":"shop.schedules","prune":true,"default_kind":"schedule","dry_run":%t,"files":[%s]}`, dryRun, strings.Join(files, ","))
}

func TestNarrowedOperatorDeclaresOnlyItsSchedules(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		app := a.signInAs("app", mailOperatorRole)
		a.post("/v1/apply", declaration(false, "a:mail", "b:mail"), app...).wantStatus(200)
		a.post("/v1/apply", declaration(false, "a:mail"), app...).wantStatus(200)
		a.get("/v1/schedules/b").wantStatus(404)

		wantDenied := func(schedules ...string) {
			t.Helper()
			for _, dryRun := range []bool{true, false} {
				if body := a.post("/v1/apply", declaration(dryRun, schedules...), app...).wantStatus(403).body; strings.Contains(string(body), "canary") {
					t.Errorf("the response reveals another schedule: %s", body)
				}
			}
			a.get("/v1/schedules/a").wantStatus(200)
		}
		wantDenied("b:billing")
		a.put("/v1/schedules/taken", `{"expressions":"@daily","template":{"type":"canary","queue":"canary"}}`).wantStatus(201)
		wantDenied("taken:mail")
		a.post("/v1/apply", declaration(false, "a:mail", "canary:canary")).wantStatus(200)
		wantDenied("b:mail")

		a.post("/v1/apply", `{"set":"s","files":[{"content":"{kind: queue, name: mail}"}]}`, app...).wantStatus(403)
		a.post("/v1/apply", declaration(false, "a:mail"), a.signInAs("web", submitterOfMailQueue)...).wantStatus(403)
	})
}

func TestNarrowedOperatorCannotJoinAnotherSet(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		shop := a.signInAs("shop", mailOperatorRole)
		other := a.signInAs("other", `{"role":"operator","namespace":"default","queues":["billing"]}`)
		withoutPrune := strings.NewReplacer(`"prune":true,`, "").Replace
		a.post("/v1/apply", declaration(false, "a:mail"), shop...).wantStatus(200)
		a.post("/v1/apply", withoutPrune(declaration(false, "b:mail")), shop...).wantStatus(200)
		a.post("/v1/apply", withoutPrune(declaration(false, "c:billing")), other...).wantPermissionDenied()
		a.post("/v1/apply", declaration(false, "a:mail"), shop...).wantStatus(200)
		a.get("/v1/schedules/b").wantStatus(404)
	})
}

func TestScheduleIsAuthorizedAsStored(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		for _, tt := range []struct{ method, path, body string }{
			{"DELETE", "schedules/s", ""},
			{"PUT", "schedules/s", `{"expressions":"@hourly","template":{"type":"echo","queue":"mail"}}`},
			{"POST", "schedules/s/pause", ""},
			{"POST", "schedules/s/run", ""},
			{"POST", "apply", declaration(false, "s:mail")}, // only adopts the schedule
		} {
			a := newTestAPI(t)
			app := a.signInAs("app", mailOperatorRole)
			a.put("/v1/schedules/s", `{"expressions":"@daily","template":{"type":"echo","queue":"mail"}}`, app...).wantStatus(201)
			s, err := a.machine.Schedule("s")
			if err != nil {
				t.Fatal(err)
			}
			move := &command.SetSchedule{Name: "s", Spec: s.ScheduleSpec, ExpectedRev: s.Rev}
			move.Spec.Template.Queue = "billing"
			a.reconfigure(func(c *httpapi.Config) { c.Node = &outdatedNode{a.node, move} })
			a.sendRequest(tt.method, "/v1/"+tt.path, tt.body, app...).wantPermissionDenied()
		}
	})
}
