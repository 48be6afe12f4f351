package featuretest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// newRolloutAPI returns an API with the workflow "w" and these agents:
//
//   - a1, a2, b1 and b2 are connected and handle exec. Their zone is the first letter of their ID.
//   - plain is connected and does not handle exec.
//   - off is offline.
func newRolloutAPI(t *testing.T) *testAPI {
	t.Helper()
	a := newTestAPI(t)
	for _, id := range []string{"a1", "a2", "b1", "b2", "plain"} {
		agent := model.Agent{ID: id, Name: id, Slots: 1, Queues: []string{"default"}, Capabilities: []job.Capability{{Type: "echo"}}, Status: job.AgentReady}
		if id != "plain" {
			agent.Labels, agent.Capabilities = job.Labels{{Key: "zone", Value: id[:1]}}, []job.Capability{{Type: "exec"}}
		}
		a.propose(&command.SetAgent{Agent: agent})
	}
	a.addOfflineAgent("off")
	a.sendRequest("PUT", "/v1/workflows/w", `{"workflow":"w","input":{"v":{"type":"string"}},"steps":[{"job":"echo"}]}`).wantStatus(201)
	return a
}

func TestPlanRollout(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newRolloutAPI(t)
		for _, c := range []struct{ fields, want string }{
			{`"match":"zone"`, "a1:1 a2:2 b1:3 b2:4"},
			{`"match":"zone","batch":["100%"]`, "a1:1 a2:1 b1:1 b2:1"},
			{`"match":"zone","batch":[1,"50%"]`, "a1:1 a2:2 b1:2 b2:3"},
			{`"match":"zone","batch":["2"],"spread":"zone"`, "a1:1 b1:1 a2:2 b2:2"},
			{`"match":"zone","target":"2"`, "a1:1 a2:2"},
			{`"match":"id=a1|off"`, "off:unreachable a1:skipped"},
			{`"match":"id=a1|off","tolerate_unreachable":1`, "off:unreachable a1:1"},
			{`"match":"id=a1|off","on_budget_exceeded":"pause"`, "off:unreachable a1:1"},
			{`"match":"id=a1|off","offline":"skip"`, "off:skipped a1:1"},
			{`"match":"id=a1|off","offline":"wait"`, "off:waiting a1:1"},
		} {
			var plan api.RolloutPlan
			a.post("/v1/rollouts/plan", `{"command":["true"],`+c.fields+`}`).wantStatus(200).decode(&plan)
			var got []string
			for _, x := range plan.Targets {
				if x.State == api.TargetPending {
					got = append(got, fmt.Sprint(x.Agent, ":", x.Batch))
				} else {
					got = append(got, fmt.Sprint(x.Agent, ":", x.State))
				}
			}
			if strings.Join(got, " ") != c.want {
				t.Errorf("%s: got the plan %q, want %q", c.fields, got, c.want)
			}
		}
		// Only commands need the exec handler. The job type can set their queue.
		a.post("/v1/rollouts/plan", `{"match":"id=plain","workflow":"w","input":{"v":"1"}}`).wantStatus(200)
		a.sendRequest("PUT", "/v1/types/exec", `{"defaults":{"queue":"ops"}}`).wantStatus(201)
		a.post("/v1/rollouts/plan", `{"match":"zone","command":["true"]}`).wantProblem(400, "invalid_value")
		a.post("/v1/rollouts/plan", `{"match":"zone","command":["true"],"queue":"default"}`).wantStatus(200)
	})
}

func TestInvalidRolloutsAreRejected(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newRolloutAPI(t)
		const command, workflow = `"match":"zone","command":["true"],`, `"match":"zone","workflow":"w","input":{"v":"1"},`
		for _, c := range []struct {
			fields string
			status int
			want   string
		}{
			{`"command":["true"]`, 400, "use id=* to select every agent"},
			{`"match":"a==(","command":["true"]`, 400, `"/match"`},
			{`"match":"id=none","command":["true"]`, 404, "no registered agent matches"},
			{`"match":"zone"`, 400, "is required, unless workflow is set"},
			{`"match":"zone","command":[""]`, 400, "must start with the name of a program"},
			{`"match":"zone","workflow":"none"`, 404, "not found"},
			{`"match":"zone","workflow":"w"`, 400, `"/input/v"`},
			{`"match":"id=a1|plain","command":["true"]`, 400, "1 agent without the exec handler, such as plain"},
			{`"match":"id=plain","workflow":"w","input":{"v":"1"},"health_command":["true"]`, 400, "without the exec handler"},
			{command + `"queue":"ops"`, 400, "4 agents without the queue ops, such as a1"},
			{command + `"batch":[1],"spread":"zoen"`, 400, `did you mean \"zone\"`},
			{command + `"workflow":"w"`, 400, "cannot be combined with command"},
			{command + `"input":{}`, 400, "requires workflow"},
			{command + `"batch":[1,"0%"]`, 400, `"/batch/1"`},
			{command + `"target":"101%"`, 400, `"/target"`},
			{command + `"tolerate":-1`, 400, `"/tolerate"`},
			{command + `"offline":"ignore"`, 400, "must be one of fail, skip, wait"},
			{command + `"unreachable_after":"0s"`, 400, "unreachable_after"},
			{command + `"lock":"a b"`, 400, `"/lock"`},
			{command + `"on_budget_exceeded":"rollback"`, 400, "without a rollback command"},
			{command + `"batch":[1],"health_workflow":"none"`, 404, "not found"},
			{command + `"batch":[1],"health_workflow":"w"`, 400, "must accept an input with the fields batch"},
			{command + `"approval":true,"batch":["100%"]`, 400, `"/approval"`},
			{command + `"approval":true,"batch":[4]`, 400, `"/approval"`},
			{command + `"delay":"1s","batch":["100%"]`, 400, "has no effect"},
			{command + `"health_workflow":"w","batch":["100%"]`, 400, "has no effect"},
			{command + `"spread":"zone","batch":["100%"]`, 400, "has no effect"},
			{command + `"offline":"wait","tolerate_unreachable":1`, 400, "has no effect"},
			{workflow + `"on_budget_exceeded":"rollback"`, 400, "no compensate fields"},
			{command + `"batches":[1]`, 400, `"/batches"`},
			{workflow + `"rollback_command":["true"]`, 400, "add compensate fields"},
			{workflow + `"timeout":"1s"`, 400, `"/timeout"`},
			{workflow + `"queue":"ops"`, 400, `"/queue"`},
		} {
			for _, path := range []string{"/v1/rollouts", "/v1/rollouts/plan"} {
				if r := a.post(path, "{"+c.fields+"}"); r.status != c.status || !strings.Contains(string(r.body), c.want) {
					t.Errorf("%s with %s: got %d %s, want %d and %s", path, c.fields, r.status, r.body, c.status, c.want)
				}
			}
		}
		if r := a.get("/v1/workflows"); strings.Contains(string(r.body), "rollout-") {
			t.Errorf("a rejected rollout saved its workflow: %s", r.body)
		}
	})
}
