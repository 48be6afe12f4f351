package featuretest

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func (r *testResponse) decodeBackfillResult() *api.BackfillResult {
	r.t.Helper()
	result := new(api.BackfillResult)
	r.decode(result)
	return result
}

const hourlyScheduleJSON = `{"expressions":"@every 1h from 2020-01-01T00:00:00Z","overlap":"skip","template":{"type":"echo","payload":"x"}}`

func TestBackfill(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/schedules/s", hourlyScheduleJSON).wantStatus(201)
		at := func(hour int) job.Time { return job.TimeOf(time.Date(2020, 1, 1, hour, 0, 0, 0, time.UTC)) }
		body := func(from, to job.Time, more string) string {
			return fmt.Sprintf(`{"from":%q,"to":%q%s}`, from, to, more)
		}
		tests := []struct {
			name     string
			from, to job.Time
			want     int
		}{
			{"from is inclusive and to is exclusive", at(3), at(5), 2},
			{"one", at(3), at(3) + 1, 1},
			{"between two ticks", at(3) + 1, at(4), 0},
			{"shifted by a millisecond", at(3) + 1, at(5) + 1, 2},
		}
		for _, tt := range tests {
			t.Log(tt.name)
			before := a.node.proposedCount()
			dry := a.post("/v1/schedules/s/backfill", body(tt.from, tt.to, `,"dry_run":true`)).wantStatus(200).decodeBackfillResult()
			if dry.Count != tt.want || !dry.DryRun || len(dry.Jobs) != 0 || a.node.proposedCount() != before {
				t.Fatalf("%+v", dry)
			}
			got := a.post("/v1/schedules/s/backfill", body(tt.from, tt.to, `,"reason":"again"`)).wantStatus(200).decodeBackfillResult()
			if got.Count != tt.want || len(got.Jobs) != tt.want || got.DryRun || got.First != dry.First || got.Last != dry.Last {
				t.Fatalf("%+v", got)
			}
			for i, id := range got.Jobs {
				j, err := a.machine.Job(t.Context(), id)
				if want := got.First.Add(job.Duration(i) * job.Hour); err != nil || j.Schedule != "s" || j.Tick != want {
					t.Errorf("job %d has tick %s, want %s (error %v)", id, j.Tick, want, err)
				}
			}
		}
		list := a.get("/v1/schedules/s/ticks?limit=1").wantStatus(200).decodeTickList()
		if x := list.Ticks[0]; x.Action != job.TickBackfilled || x.Planned != at(4) || x.Through != at(5) || x.Count != 2 || x.Job == 0 || x.Reason != "again" || x.Late != 0 {
			t.Errorf("%+v", x)
		}

		t.Log("a repeated request is replayed")
		first := a.post("/v1/schedules/s/backfill", body(at(3), at(5), ""), "Orrery-Request-Id", "r").wantStatus(200).decodeBackfillResult()
		again := a.post("/v1/schedules/s/backfill", body(at(3), at(5), ""), "Orrery-Request-Id", "r").wantStatus(200).decodeBackfillResult()
		if fmt.Sprint(first.Jobs) != fmt.Sprint(again.Jobs) {
			t.Errorf("got jobs %v and then %v, want the same jobs", first.Jobs, again.Jobs)
		}

		t.Log("to defaults to now")
		got := a.post("/v1/schedules/s/backfill", fmt.Sprintf(`{"from":%q,"dry_run":true}`, now().Add(-10*job.Hour))).wantStatus(200).decodeBackfillResult()
		if got.Count != 10 {
			t.Errorf("%+v", got)
		}
		for name, x := range map[string]struct{ body, code, pointer string }{
			"missing from":      {`{}`, "missing_field", "/from"},
			"in the future":     {fmt.Sprintf(`{"from":%q,"to":%q}`, at(1), now().Add(job.Hour)), "invalid_value", "/to"},
			"reversed range":    {body(at(5), at(3), ""), "invalid_value", "/from"},
			"empty range":       {body(at(5), at(5), ""), "invalid_value", "/from"},
			"invalid timestamp": {`{"from":"yesterday"}`, "invalid_value", "/from"},
			"an unknown field":  {`{"from":"2020-01-01T00:00:00Z","until":"x"}`, "unknown_field", "/until"},
		} {
			t.Log(name)
			if p := a.post("/v1/schedules/s/backfill", x.body).wantProblem(400, x.code); p.Errors[0].Pointer != x.pointer {
				t.Errorf("%+v", p)
			}
		}
		a.post("/v1/schedules/none/backfill", body(at(3), at(5), "")).wantProblem(404, "schedule_not_found")
	})
}

func TestBackfillLimits(t *testing.T) {
	testenv.SkipIfShort(t)
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/schedules/s", strings.Replace(hourlyScheduleJSON, "1h", "1s", 1)).wantStatus(201)
		from := job.TimeOf(time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC))
		body := func(n int, more string) string {
			return fmt.Sprintf(`{"from":%q,"to":%q%s}`, from, from.Add(job.Duration(n)*job.Second), more)
		}
		p := a.post("/v1/schedules/s/backfill", body(25_000, "")).wantProblem(422, "too_many_ticks")
		if !strings.Contains(p.Detail, "25000 planned times") || !strings.Contains(p.Detail, "at most 10000") || !strings.Contains(p.Hint, `"2020-01-01T02:46:40.000Z" to cover 10000`) {
			t.Errorf("%+v", p)
		}
		if p := a.post("/v1/schedules/s/backfill", body(2_000_000, "")).wantProblem(422, "too_many_ticks"); !strings.Contains(p.Detail, "more than 100000 planned times") {
			t.Errorf("%+v", p)
		}
		got := a.post("/v1/schedules/s/backfill", body(job.MaxBackfillJobs, "")).wantStatus(200).decodeBackfillResult()
		if got.Count != job.MaxBackfillJobs || len(got.Jobs) != job.MaxBackfillJobs || a.storedSchedule("s").Open != job.MaxBackfillJobs {
			t.Errorf("got count %d, %d jobs and %d unfinished, want MaxBackfillJobs for each", got.Count, len(got.Jobs), a.storedSchedule("s").Open)
		}
		// The payload is copied into each job, so a larger payload lowers the number of jobs that one
		// backfill may create.
		payload, err := json.Marshal(strings.Repeat("x", 1<<20-2))
		if err != nil {
			t.Fatal(err)
		}
		a.put("/v1/schedules/s", fmt.Sprintf(`{"expressions":"@every 1s from 2020-01-01T00:00:00Z","template":{"type":"echo","payload":%s}}`, payload)).wantStatus(200)
		if p := a.post("/v1/schedules/s/backfill", body(65, `,"dry_run":true`)).wantProblem(422, "too_many_ticks"); !strings.Contains(p.Detail, "of this schedule can create at most 15 jobs") {
			t.Errorf("%+v", p)
		}
	})
}

// TestBackfillFitsOneRequest checks that the largest backfill command and its result fit in a
// single request from a follower to the leader.
func TestBackfillFitsOneRequest(t *testing.T) {
	t.Parallel()
	times, ids := make([]job.Time, job.MaxBackfillJobs), make([]job.ID, job.MaxBackfillJobs)
	for i := range times {
		times[i], ids[i] = 253402300799999, 1<<62
	}
	item := command.Item{Command: &command.TriggerSchedule{Schedule: strings.Repeat("x", job.MaxNameBytes), BackfillTimes: times, Reason: strings.Repeat("x", rest.MaxReasonBytes)}}
	res := command.Result{Jobs: ids}
	if n, m := item.MaxEncodedSize(), res.Msgsize(); n > 512<<10 || m > 512<<10 {
		t.Errorf("got a command of %d bytes and a result of %d, want at most 512 KiB each", n, m)
	}
}

func TestWorkflowScheduleResponses(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.put("/v1/workflows/w", `{"workflow":"w","steps":[{"log":"x"}]}`).wantStatus(201)
		a.put("/v1/schedules/s", `{"expressions":"@daily","workflow":"w"}`).wantStatus(201)
		backfill := func() string {
			return string(a.post("/v1/schedules/s/backfill", `{"from":"2020-01-01T00:00:00Z","to":"2020-01-04T00:00:00Z"}`, "Orrery-Request-Id", "backfill-0123456789").wantStatus(200).body)
		}
		if first, replayed := backfill(), backfill(); replayed != first {
			t.Errorf("the replayed backfill returned %s, want %s", replayed, first)
		}
		if got := a.post("/v1/schedules/s/run", "", "Prefer", "wait=1").wantStatus(201).header.Get("Preference-Applied"); got != "wait=1" {
			t.Errorf("got Preference-Applied %q, want wait=1", got)
		}
	})
}
