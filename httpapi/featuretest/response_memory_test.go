package featuretest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/scheduleapi"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func TestLogPagesAreLimitedInBytes(t *testing.T) {
	testenv.SkipIfShort(t)
	withAPI(t, func(t *testing.T, a *testAPI) {
		id := a.submitJob()
		// The log lines total 400 KB. They grow to 2.4 MB in a JSON response, because each byte is
		// escaped as \u0001.
		texts := slices.Repeat([]string{strings.Repeat("\x01", 4000)}, 100)
		a.propose(&command.AppendLog{Job: id, Fence: a.dispatchJob(id), Lines: makeLogLines(1, texts...)})
		path := "/v1/jobs/" + id.String() + "/logs"
		for query, first := range map[string]int64{"": 1, "?tail=90": 11, "?tail=60&before=71": 11} {
			var page api.JobLog
			a.get(path + query).wantStatus(200).decode(&page)
			if n := int64(len(page.Lines)); n == 0 || n > 50 || page.Lines[0].Seq != first || page.NextCursor != fmt.Sprint("1.", first+n-1) {
				t.Errorf("%q returns %d lines and next_cursor %q", query, n, page.NextCursor)
			}
		}
		for query, want := range map[string]int{"": 100, "?tail=90": 90, "?limit=70": 70, "?tail=60&before=71": 60} {
			if n := strings.Count(string(a.get(path+query, "Accept", rest.MediaText).wantStatus(200).body), "\n"); n != want {
				t.Errorf("%q returns %d lines of text, want %d", query, n, want)
			}
		}
	})
}

func TestSchedulePagesCountWorkflowInputs(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		input := job.JSON(`{"text":"` + strings.Repeat("x", 600_000) + `"}`)
		for _, name := range []string{"a", "b", "c"} {
			spec, err := scheduleapi.DecodeSchedule([]byte(`{"expressions":"0 3 * * *","workflow":"w"}`))
			if err != nil {
				t.Fatal(err)
			}
			spec.Input = input
			c, err := scheduleapi.NewSetScheduleCommand(name, nil, spec, 1_000_000)
			if err != nil {
				t.Fatal(err)
			}
			c.QueuedRunSpec = &model.RunSpec{Workflow: "w", Version: 1}
			a.propose(c)
		}
		var list api.ScheduleList
		a.get("/v1/schedules").wantStatus(200).decode(&list)
		if len(list.Schedules) != 2 || list.NextCursor == "" {
			t.Errorf("got %d schedules and cursor %q, want 2 and a cursor", len(list.Schedules), list.NextCursor)
		}
	})
}
