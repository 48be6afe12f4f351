package cli

import (
	"net/http"
	"strings"
	"testing"
)

func TestWorkflowRun_retryHint(t *testing.T) {
	for steps, want := range map[string]string{
		`{"id":"a","state":"completed"},{"id":"b","state":"failed"}`:   "orrery run retry 7",
		`{"id":"b","state":"failed"},{"id":"~a","state":"completed"}`:  "start a new run",
		`{"id":"~b","state":"completed"},{"id":"~a","state":"failed"}`: "orrery run retry 7",
	} {
		f := newFixture(t)
		f.stubResponse("/v1/", 200, `{"id":7,"state":"failed","steps":[`+steps+`]}`)
		if _, _, errs := f.runCLI("workflow", "run", "order", "--wait"); !strings.Contains(errs, want) {
			t.Errorf("steps %s: got %q, want it to contain %q", steps, errs, want)
		}
	}
}

func TestWorkflowRun_retryHintAfterFailStep(t *testing.T) {
	f := newFixture(t)
	f.stubResponse("/v1/", 200, `{"id":7,"state":"failed","error":{"step":"late"},"graph":[{"id":"late","kind":"fail"}]}`)
	if _, _, errs := f.runCLI("workflow", "run", "order", "--wait"); !strings.Contains(errs, "orrery run retry 7 --from STEP") {
		t.Errorf("got %q, want a hint to use --from", errs)
	}
}

func TestTerminateReportsRunThatFinishedFirst(t *testing.T) {
	for run, terminated := range map[string]bool{
		`{"id":7,"state":"cancelled","error":{"kind":"terminated"}}`:         true,
		`{"id":7,"state":"completed"}`:                                       false,
		`{"id":7,"state":"failed","error":{"kind":"terminated","step":"a"}}`: false,
	} {
		f := newFixture(t)
		f.stubResponse("POST /v1/runs/7/terminate", http.StatusOK, run)
		code, out, errs := f.runCLI("run", "terminate", "7")
		if (code == 0) != terminated || strings.Contains(out, "is being terminated") != terminated || strings.Contains(errs, "already finished") == terminated {
			t.Errorf("response %s: got exit code %d and unexpected output:\n%s%s", run, code, out, errs)
		}
	}
}

func TestRunShowPrintsStepWarnings(t *testing.T) {
	f := newFixture(t)
	f.stubResponse("GET /v1/runs/7", http.StatusOK, `{"id":7,"state":"completed","warnings":[{"step":"b","job":9,"repeated":true,"message":"work was killed"}]}`)
	if code, out, errs := f.runCLI("run", "show", "7"); code != 0 || !strings.Contains(out, "warnings\n  step b (job 9 and others): work was killed\n") {
		t.Errorf("got exit code %d and unexpected output:\n%s%s", code, out, errs)
	}
}
