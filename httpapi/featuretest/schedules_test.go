package featuretest

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

const nightlyScheduleJSON = `{"expressions":"0 3 * * *","timezone":"Europe/Berlin","template":{"type":"echo","payload":{"a":1}}}`

func (p *testAPI) put(target, body string, headers ...string) *testResponse {
	p.t.Helper()
	return p.sendRequest(http.MethodPut, target, body, headers...)
}

func (p *testAPI) patch(target, body string, headers ...string) *testResponse {
	p.t.Helper()
	return p.sendRequest(http.MethodPatch, target, body, headers...)
}

func (r *testResponse) schedule() *api.Schedule {
	r.t.Helper()
	s := new(api.Schedule)
	r.decode(s)
	return s
}

// storedSchedule reads a schedule directly from the state machine.
func (p *testAPI) storedSchedule(name string) *model.Schedule {
	p.t.Helper()
	row, err := p.machine.Schedule(model.Key(name))
	if err != nil {
		p.t.Fatal(err)
	}
	return row
}

func TestPutSchedule(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		r := a.put("/v1/schedules/nightly", nightlyScheduleJSON).wantStatus(201)
		s := r.schedule()
		if r.header.Get("Location") != "/v1/schedules/nightly" || !strings.HasPrefix(r.header.Get("ETag"), fmt.Sprintf(`"%d-`, s.Rev)) || r.header.Get("Orrery-Index") == "" {
			t.Errorf("got headers %v, want Location, ETag and Orrery-Index", r.header)
		}
		if s.Name != "nightly" || s.State != "active" || s.Summary != "at 03:00 every day, Europe/Berlin" || s.NextAt == 0 || s.Template.Queue != "default" ||
			s.CatchUp != (job.CatchUp{Window: job.Day, Max: 100}) || string(s.Template.Payload) != `{"a":1}` || s.Template.Priority != job.DefaultPriority {
			t.Errorf("%s", r.body)
		}
		if slices.ContainsFunc(s.Warnings, func(w string) bool { return !strings.Contains(w, "Europe/Berlin") }) {
			t.Errorf("unexpected warnings %q", s.Warnings)
		}
		if again := a.get("/v1/schedules/nightly").wantStatus(200); again.header.Get("ETag") != r.header.Get("ETag") || again.schedule().Rev != s.Rev {
			t.Errorf("%s", again.body)
		}

		// An equivalent definition changes nothing, regardless of its formatting.
		same := `{ "timezone":"Europe/Berlin", "template":{"payload":{"a":1},"type":"echo"},"overlap":"allow","catch_up":"last","expressions":["0 3 * * *"]}`
		if got := a.put("/v1/schedules/nightly", same).wantStatus(200).schedule(); got.Rev != s.Rev {
			t.Errorf("got revision %d, want it unchanged at %d", got.Rev, s.Rev)
		}
		other := a.put("/v1/schedules/nightly", strings.Replace(nightlyScheduleJSON, "0 3", "0 4", 1)).wantStatus(200).schedule()
		if other.Rev <= s.Rev || other.Summary != "at 04:00 every day, Europe/Berlin" || other.CreatedAt != s.CreatedAt || other.ID != s.ID {
			t.Errorf("%+v", other)
		}
		a.put("/v1/schedules/a%2Fb:c", nightlyScheduleJSON).wantStatus(201)
		if got := a.get("/v1/schedules/a%2Fb:c").wantStatus(200).schedule(); got.Name != "a/b:c" {
			t.Errorf("got name %q, want a/b:c", got.Name)
		}
		a.put("/v1/schedules/a%20b", nightlyScheduleJSON).wantProblem(400, "invalid_name")
		a.put("/v1/schedules/x", nightlyScheduleJSON, "Content-Type", "text/plain").wantProblem(415, "unsupported_media_type")
		a.put("/v1/schedules/x", "").wantProblem(415, "unsupported_media_type")
		a.put("/v1/schedules/x", "{").wantProblem(400, "invalid_json")
		if p := a.get("/v1/schedules/x").wantProblem(404, "schedule_not_found"); !strings.Contains(p.Detail, `"x"`) || p.Hint == "" {
			t.Errorf("%+v", p)
		}
	})
}

func TestPutScheduleConditions(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		changed := func(n int) string { return strings.Replace(nightlyScheduleJSON, `"a":1`, fmt.Sprintf(`"a":%d`, n), 1) }
		a.put("/v1/schedules/s", nightlyScheduleJSON, "If-Match", "*").wantProblem(412, "precondition_failed")
		a.put("/v1/schedules/s", nightlyScheduleJSON, "If-Match", `"7"`).wantProblem(412, "precondition_failed")
		first := a.put("/v1/schedules/s", nightlyScheduleJSON, "If-None-Match", "*").wantStatus(201).header.Get("ETag")
		if p := a.put("/v1/schedules/s", changed(2), "If-None-Match", "*").wantProblem(412, "precondition_failed"); !strings.Contains(p.Detail, "already exists") {
			t.Errorf("%+v", p)
		}
		second := a.put("/v1/schedules/s", changed(2), "If-Match", first).wantStatus(200).header.Get("ETag")
		if p := a.put("/v1/schedules/s", changed(3), "If-Match", first).wantProblem(412, "precondition_failed"); !strings.Contains(p.Detail, strings.Split(strings.Trim(second, `"`), "-")[0]) {
			t.Errorf("%+v", p)
		}
		a.put("/v1/schedules/s", changed(3), "If-Match", "*").wantStatus(200)
		for name, headers := range map[string][]string{
			"a bare number":            {"If-Match", "7"},
			"a weak tag":               {"If-Match", `W/"7"`},
			"a list":                   {"If-Match", `"7", "8"`},
			"two":                      {"If-Match", `"7"`, "If-Match", `"8"`},
			"nothing":                  {"If-Match", `""`},
			"zero":                     {"If-Match", `"0"`},
			"If-None-Match with a tag": {"If-None-Match", `"7"`},
			"both headers":             {"If-Match", "*", "If-None-Match", "*"},
			"invalid request ID":       {"Orrery-Request-Id", "a b"},
		} {
			if p := a.put("/v1/schedules/s", nightlyScheduleJSON, headers...).wantProblem(400, "invalid_header"); p.Errors[0].Pointer == "" {
				t.Errorf("%s: %+v", name, p)
			}
		}
		if got := a.storedSchedule("s"); string(got.Template.Payload) != `{"a":3}` {
			t.Errorf("a rejected request changed the payload to %s", got.Template.Payload)
		}
	})
}

// TestPutScheduleStartsTicksFromNow checks that a schedule's tick cursor is reset when its timing
// changes, but not when other fields change.
func TestPutScheduleStartsTicksFromNow(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		before := now()
		a.put("/v1/schedules/s", nightlyScheduleJSON).wantStatus(201)
		created := a.storedSchedule("s")
		if created.TickCursor < before || created.Next <= created.TickCursor || created.IntervalAnchor%1000 != 0 || created.IntervalAnchor > created.TickCursor {
			t.Fatalf("unexpected cursor %s, next tick %s or anchor %s", created.TickCursor, created.Next, created.IntervalAnchor)
		}
		a.patch("/v1/schedules/s", `{"jitter":"1m","overlap":"skip","description":"x","template":{"type":"other"}}`).wantStatus(200)
		if row := a.storedSchedule("s"); row.TickCursor != created.TickCursor || row.Next != created.Next || row.Jitter != job.Minute || row.Template.Type != "other" {
			t.Errorf("got cursor %s and next tick %s, want both unchanged", row.TickCursor, row.Next)
		}
		for _, patch := range []string{`{"expressions":"@every 1h"}`, `{"timezone":"UTC"}`, `{"exclude":["12-24"]}`, `{"start":"2020-01-01T00:00:00Z"}`} {
			previous := a.storedSchedule("s")
			a.patch("/v1/schedules/s", patch).wantStatus(200)
			if row := a.storedSchedule("s"); row.TickCursor < previous.TickCursor || row.Rev <= previous.Rev || row.Next <= row.TickCursor || row.IntervalAnchor != created.IntervalAnchor {
				t.Errorf("%s: unexpected cursor %s, next tick %s or anchor %s", patch, row.TickCursor, row.Next, row.IntervalAnchor)
			}
		}
		// A schedule that has no future ticks is in the state "ended" and has a warning.
		s := a.patch("/v1/schedules/s", `{"end":"2020-01-02T00:00:00Z"}`).wantStatus(200).schedule()
		if s.State != "ended" || s.NextAt != 0 || len(s.Warnings) == 0 || !strings.HasPrefix(s.Warnings[0], "the schedule never fires") {
			t.Errorf("got state %s, next tick %s and warnings %q; want an ended schedule with a warning", s.State, s.NextAt, s.Warnings)
		}
	})
}

func now() job.Time { return job.TimeOf(time.Now()) }

// racingNode simulates a concurrent writer. Just before each SetSchedule command, it calls
// competingCommandForTry. If that function returns a command, racingNode proposes that command
// first.
type racingNode struct {
	*fakeNode
	competingCommandForTry func(try int) command.Command
	proposalCount          int
}

func (n *racingNode) Propose(ctx context.Context, items ...command.Item) ([]command.Result, error) {
	if _, ok := items[0].Command.(*command.SetSchedule); ok {
		if c := n.competingCommandForTry(n.proposalCount); c != nil {
			if _, err := n.fakeNode.Propose(ctx, command.Item{Command: c}); err != nil {
				return nil, err
			}
		}
		n.proposalCount++
	}
	return n.fakeNode.Propose(ctx, items...)
}

func TestSetScheduleWithConcurrentChanges(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		race := func(f func(try int) command.Command) {
			a.setNode(&racingNode{fakeNode: a.node, competingCommandForTry: f})
		}
		set := func(change func(*model.ScheduleSpec)) command.Command {
			c := &command.SetSchedule{Name: "s", Spec: a.storedSchedule("s").ScheduleSpec, ExpectedRev: a.storedSchedule("s").Rev}
			change(&c.Spec)
			return c
		}

		t.Log("concurrent create")
		race(func(try int) command.Command {
			if try > 0 {
				return nil
			}
			return &command.SetSchedule{Name: "s", IntervalAnchor: 1000, Spec: model.ScheduleSpec{Expressions: []string{"@daily"}, Template: model.Template{Spec: model.Spec{Type: "x", Queue: "q"}}}}
		})
		a.put("/v1/schedules/s", nightlyScheduleJSON, "Orrery-Request-Id", "r1").wantStatus(200)
		if row := a.storedSchedule("s"); row.Expressions[0] != "0 3 * * *" || row.Next == 0 {
			t.Errorf("%+v", row)
		}

		t.Log("concurrent change to another field")
		race(func(try int) command.Command {
			if try > 1 {
				return nil
			}
			return set(func(s *model.ScheduleSpec) { s.Description += "x" })
		})
		s := a.patch("/v1/schedules/s", `{"overlap":"skip"}`, "Orrery-Request-Id", "r2").wantStatus(200).schedule()
		if s.Overlap != job.OverlapSkip || s.Description != "xx" {
			t.Errorf("got overlap %s and description %q, want both changes", s.Overlap, s.Description)
		}
		before := a.storedSchedule("s").Rev
		a.setNode(a.node)
		a.patch("/v1/schedules/s", `{"overlap":"skip"}`, "Orrery-Request-Id", "r2").wantStatus(200)
		if a.storedSchedule("s").Rev != before {
			t.Error("the repeated request was applied twice")
		}

		t.Log("concurrent delete")
		race(func(try int) command.Command {
			if try > 0 {
				return nil
			}
			return &command.DeleteSchedule{Name: "s"}
		})
		a.patch("/v1/schedules/s", `{"overlap":"allow"}`).wantProblem(404, "schedule_not_found")

		t.Log("concurrent change with If-Match")
		a.setNode(a.node)
		tag := a.put("/v1/schedules/s", nightlyScheduleJSON).wantStatus(201).header.Get("ETag")
		race(func(int) command.Command {
			return set(func(s *model.ScheduleSpec) { s.Description += "x" })
		})
		a.patch("/v1/schedules/s", `{"overlap":"skip"}`, "If-Match", tag).wantProblem(412, "precondition_failed")

		t.Log("continuous conflicts")
		race(func(int) command.Command {
			return set(func(s *model.ScheduleSpec) { s.Description += "x" })
		})
		a.patch("/v1/schedules/s", `{"overlap":"skip"}`).wantProblem(409, "revision_conflict")
	})
}

// TestSetScheduleOnLaggingNode checks that a lagging node handles a schedule update according to
// the leader's state instead of its own stale copy.
func TestSetScheduleOnLaggingNode(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		spec := model.ScheduleSpec{Expressions: []string{"0 3 * * *"}, Template: model.Template{Spec: model.Spec{Type: "echo"}}}
		model.NormalizeScheduleSpec(&spec)
		// behind(c) simulates a lagging node: the leader has committed c, but this node applies c only
		// when it next catches up with the leader (ReadIndex).
		behind := func(c command.Command) {
			a.node.onReadIndex = func(context.Context) error {
				a.node.onReadIndex = nil
				a.propose(c)
				return nil
			}
		}
		behind(&command.SetSchedule{Name: "s", IntervalAnchor: 1000, Spec: spec})
		a.put("/v1/schedules/s", nightlyScheduleJSON, "If-Match", "*").wantStatus(200)
		behind(&command.SetSchedule{Name: "t", IntervalAnchor: 1000, Spec: spec})
		a.get("/v1/schedules/t").wantStatus(200)
		behind(&command.SetSchedule{Name: "u", IntervalAnchor: 1000, Spec: spec})
		a.patch("/v1/schedules/u", `{"overlap":"skip"}`).wantStatus(200)
		// Simulate a lagging node. Its copy of the schedule equals the PUT body, so the PUT looks like
		// a no-op. However, the leader has a newer version, which the PUT must overwrite.
		other := spec
		other.Description = "changed meanwhile"
		behind(&command.SetSchedule{Name: "s", Spec: other, ExpectedRev: a.storedSchedule("s").Rev})
		a.put("/v1/schedules/s", nightlyScheduleJSON).wantStatus(200)
		if row := a.storedSchedule("s"); row.Description != "" || a.node.onReadIndex != nil {
			t.Errorf("got description %q, want the PUT to catch up and overwrite it", row.Description)
		}
	})
}

func TestPutScheduleReportsAllFieldErrors(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		field := func(pointer, detail string) job.FieldError { return job.FieldError{Pointer: pointer, Detail: detail} }
		tests := []struct {
			name string
			body string
			code string
			want []job.FieldError
		}{
			{"nothing", `{}`, "invalid_request", []job.FieldError{
				field("/template", "is required"), field("/expressions", "at least one expression is required"),
			}},
			{"invalid expressions with positions", `{"expressions":["0 3 * * *","0 0 30 2 *","0 25 * * *"],"exclude":["12-24","SATT"],"timezone":"Europe/Berln","template":{"type":"a"}}`, "invalid_schedule", []job.FieldError{
				{Pointer: "/expressions/1", Position: 5, Detail: "at position 5: the expression never matches"},
				{Pointer: "/expressions/2", Position: 3, Detail: "at position 3: the hour must be from 0 to 23, not 25"},
				field("/timezone", "did you mean Europe/Berlin?"),
				{Pointer: "/exclude/1", Position: 1, Detail: "at position 1: "},
			}},
			{"a single invalid expression", `{"expressions":"0 25 * * *","template":{"type":"a"}}`, "invalid_schedule", []job.FieldError{
				{Pointer: "/expressions/0", Position: 3, Detail: "at position 3: the hour must be from 0 to 23, not 25"},
			}},
			{"several kinds of errors", `{"expresions":"@daily","expressions":"0 25 * * *","jitter":5,"overlap":"never","catch_up":{"max":0},"template":{"typ":"a"}}`, "invalid_request", []job.FieldError{
				field("/expresions", `did you mean "expressions"?`), field("/jitter", "must be a duration"), field("/overlap", "is not an overlap policy"),
				field("/catch_up/max", "is 0"), field("/template/typ", `did you mean "type"?`),
				{Pointer: "/expressions/0", Position: 3, Detail: "at position 3"},
			}},
			{"fields not allowed in a template", `{"expressions":"@daily","template":{"type":"a b","run_at":"2027-01-01T00:00:00Z","expires_at":"2027-01-02T00:00:00Z","idempotency_key":"k"}}`, "invalid_value", []job.FieldError{
				field("/template/type", "contains the invalid character"), field("/template/run_at", "is not allowed in a schedule; use delay"), field("/template/expires_at", "use expires_in"), field("/template/idempotency_key", "all ticks would share one job"),
			}},
			{"out of range", `{"expressions":"@daily","jitter":"25h","catch_up":{"window":"1ms"},"start":"2027-01-02T00:00:00Z","end":"2027-01-01T00:00:00Z","template":{"type":"a"}}`, "invalid_value", []job.FieldError{
				field("/end", "must be later than start"), field("/jitter", "at most 24h"), field("/catch_up/window", "it must be 1s to"),
			}},
			{"read-only fields", `{"id":1,"name":"x","paused":true,"expressions":"@daily","template":{"type":"a"}}`, "read_only_field", []job.FieldError{
				field("/paused", "POST …/pause"),
			}},
			{"wrong types", `{"expressions":["@daily",5],"exclude":"12-24","template":[]}`, "wrong_type", []job.FieldError{
				field("/expressions/1", "must be a string"), field("/exclude", "must be an array of strings"), field("/template", "must be an object"),
			}},
			{"not an object", `[]`, "wrong_type", []job.FieldError{field("", "must be an object")}},
		}
		for _, tt := range tests {
			t.Log(tt.name)
			for _, target := range []string{"PUT /v1/schedules/s", "POST /v1/schedules/preview"} {
				method, path, _ := strings.Cut(target, " ")
				body := tt.body
				if method == http.MethodPost && strings.Contains(body, `"name"`) {
					continue // skip this case for a preview, which accepts the "name" field
				}
				p := a.sendRequest(method, path, body).wantProblem(400, tt.code)
				if len(p.Errors) != len(tt.want) {
					t.Errorf("%s: got %+v", target, p.Errors)
					continue
				}
				for i, want := range tt.want {
					got := p.Errors[i]
					if got.Pointer != want.Pointer || got.Position != want.Position || !strings.Contains(got.Detail, want.Detail) {
						t.Errorf("%s: error %d is %+v, want %+v", target, i, got, want)
					}
				}
			}
		}
		huge := fmt.Sprintf(`{"expressions":"@daily","template":{"type":"a","payload":"%s"}}`, strings.Repeat("x", job.MaxPayloadBytes))
		if p := a.put("/v1/schedules/s", huge).wantProblem(413, "too_large"); p.Errors[0].Pointer != "/template/payload" {
			t.Errorf("%+v", p)
		}
		if n := a.node.proposedCount(); n != 0 {
			t.Errorf("%d commands were proposed, want none", n)
		}
	})
}

func TestDeleteSchedule(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		tag := a.put("/v1/schedules/s", nightlyScheduleJSON).wantStatus(201).header.Get("ETag")
		a.post("/v1/schedules/s/run", "").wantStatus(201)
		a.sendRequest("DELETE", "/v1/schedules/s", "", "If-Match", `"999"`).wantProblem(412, "precondition_failed")
		a.sendRequest("DELETE", "/v1/schedules/s", "", "If-None-Match", "*").wantProblem(400, "invalid_header")
		if r := a.sendRequest("DELETE", "/v1/schedules/s", "", "If-Match", tag).wantStatus(204); len(r.body) != 0 {
			t.Errorf("got body %s, want none", r.body)
		}
		a.sendRequest("DELETE", "/v1/schedules/s", "").wantProblem(404, "schedule_not_found")
		a.sendRequest("DELETE", "/v1/schedules/s", "", "If-Match", tag).wantProblem(404, "schedule_not_found")
		a.get("/v1/schedules/s/ticks").wantProblem(404, "schedule_not_found")
		var jobs api.JobList
		a.get("/v1/jobs?schedule=s").wantStatus(200).decode(&jobs)
		if len(jobs.Jobs) != 1 {
			t.Errorf("%d jobs are left, want 1", len(jobs.Jobs))
		}
	})
}

func TestScheduleWarnsWithoutAgent(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		agent := model.Agent{ID: "a1", Queues: []string{"default"}, Capabilities: []job.Capability{{Type: "report"}}, Status: job.AgentReady, Session: "s"}
		warning := func(template string) string {
			t.Helper()
			s := a.put("/v1/schedules/s", `{"expressions":"@daily","template":`+template+`}`).schedule()
			return strings.Join(s.Warnings, "; ")
		}
		if got := warning(`{"type":"repot"}`); got != "" {
			t.Errorf("without agents: got %q, want no warning", got)
		}
		a.propose(&command.SetAgent{Agent: agent})
		for template, want := range map[string]string{
			`{"type":"report"}`:                "",
			`{"type":"repot"}`:                 `no connected agent handles jobs of type repot; did you mean "report"?`,
			`{"type":"report","queue":"slow"}`: "connected agents handle job type report, but none of them serves queue slow",
		} {
			if got := warning(template); got != want {
				t.Errorf("%s: got %q, want %q", template, got, want)
			}
		}
		for requires, want := range map[string]bool{"host=typo": true, "id=" + agent.ID: false, "gauges.load < 1": false} {
			if got := warning(`{"type":"report","requires":"` + requires + `"}`); strings.Contains(got, "matches no connected agent") != want {
				t.Errorf("%s: got %q, want a warning: %t", requires, got, want)
			}
		}
		agent.Status = job.AgentLost
		a.propose(&command.SetAgent{Agent: agent})
		if got := warning(`{"type":"repot"}`); got != "" {
			t.Errorf("with a lost agent: got %q, want no warning", got)
		}
	})
}
