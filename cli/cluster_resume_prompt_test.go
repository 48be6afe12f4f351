package cli

import (
	"os"
	"strings"
	"testing"
)

func TestResumePromptsBeforeTicksMayRepeat(t *testing.T) {
	const caughtUp, unknown = `{"action":"caught_up","count":1}`, `{"action":"unknown","count":1}`
	for _, c := range []struct {
		ticks, flags string
		prompts      bool
	}{
		{caughtUp, "", true},
		{caughtUp, "--force", true},
		{caughtUp, "--yes", false},
		{caughtUp, "--dry-run", false},
		{unknown + "," + caughtUp, "", false},
	} {
		f := newFixture(t)
		f.stubResponse("POST /", 200, `{"overdue":{"schedules":[{"name":"payroll","ticks":[`+c.ticks+`]}]}}`)
		code, out, errs := f.runCLI(strings.Fields("cluster resume " + c.flags)...)
		if (code != 0) != c.prompts || strings.Contains(errs, "schedule pause payroll") != c.prompts {
			t.Errorf("%+v: got status %d and the output %q", c, code, out+errs)
		}
	}
}

func TestResumeWithoutTerminalListsTicksAndProceeds(t *testing.T) {
	stdin, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer stdin.Close()
	f := newFixture(t)
	f.stdin = stdin
	f.stubResponse("POST /", 200, `{"overdue":{"schedules":[{"name":"payroll","ticks":[{"action":"caught_up","count":1}]}]}}`)
	if code, out, errs := f.runCLI("cluster", "resume"); code != 0 || !strings.Contains(out, "payroll") {
		t.Errorf("got status %d and the output %q", code, out+errs)
	}
}
