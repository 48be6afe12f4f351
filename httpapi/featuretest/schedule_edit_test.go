package featuretest

import (
	"net/http"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	jobScheduleJSON      = `{"expressions":"@daily","overlap":"queue_one","template":{"type":"echo"}}`
	workflowScheduleJSON = `{"expressions":"@daily","overlap":"queue_one","workflow":"w"}`
)

func TestQueuedTickFollowsScheduleEdit(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, before, after string
		// wantInput is the input of the workflow run that the tick starts. It is empty if the tick
		// creates a job instead.
		wantInput string
	}{
		{"job to workflow", jobScheduleJSON, workflowScheduleJSON, `{"n":0}`},
		{"workflow to job", workflowScheduleJSON, jobScheduleJSON, ""},
		{"new input", workflowScheduleJSON, `{"expressions":"@daily","overlap":"queue_one","workflow":"w","input":{"n":2}}`, `{"n":2}`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withAPI(t, func(t *testing.T, a *testAPI) {
				a.sendRequest(http.MethodPut, "/v1/workflows/w", `{"workflow":"w","input":{"n":{"type":"integer","default":0}},"steps":[{"log":"x"}]}`).wantStatus(201)
				a.sendRequest(http.MethodPut, "/v1/schedules/s", jobScheduleJSON).wantStatus(201)
				open := a.post("/v1/schedules/s/run", "").wantStatus(201).job().ID
				a.sendRequest(http.MethodPut, "/v1/schedules/s", tt.before).wantStatus(200)
				row := a.storedSchedule("s")
				var run *model.RunSpec
				if row.Workflow != "" {
					var err error
					if run, err = a.cfg.WorkflowDefinitions.NewRunSpec(t.Context(), "", row.Workflow, 0, row.Input); err != nil {
						t.Fatal(err)
					}
				}
				a.propose(&command.RecordTick{Schedule: "s", ScheduleRev: row.Rev, Planned: row.TickCursor + 1, Action: job.TickQueued, RunSpec: run})

				a.sendRequest(http.MethodPut, "/v1/schedules/s", tt.after).wantStatus(200)
				a.propose(&command.Cancel{Job: open})

				created := a.storedSchedule("s").OpenJobs
				if len(created) != 1 {
					t.Fatalf("the queued tick created %v, want one job or run", created)
				}
				if tt.wantInput == "" {
					if j, err := a.machine.Job(t.Context(), created[0]); err != nil || j.Type != "echo" {
						t.Errorf("got job %+v, %v; want an echo job", j, err)
					}
				} else if r, err := a.machine.WorkflowRun(t.Context(), created[0]); err != nil || string(r.RunSpec.Input) != tt.wantInput {
					t.Errorf("got run %+v, %v; want the edited schedule's input", r, err)
				}
			})
		})
	}
}

func TestRepeatedRunNowAfterScheduleEdit(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.sendRequest(http.MethodPut, "/v1/workflows/w", `{"workflow":"w","steps":[{"log":"x"}]}`).wantStatus(201)
		a.sendRequest(http.MethodPut, "/v1/schedules/s", jobScheduleJSON).wantStatus(201)
		first := a.post("/v1/schedules/s/run", "", rest.RequestIDHeader, "r1").wantStatus(201).job()
		a.sendRequest(http.MethodPut, "/v1/schedules/s", workflowScheduleJSON).wantStatus(200)
		if again := a.post("/v1/schedules/s/run", "", rest.RequestIDHeader, "r1").wantStatus(201).job(); again.ID != first.ID {
			t.Errorf("got job %d, want %d", again.ID, first.ID)
		}
	})
}
