package client_test

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

func TestSubmission_asJSON(t *testing.T) {
	s := api.Submission{
		Type: "a", Delay: 1500 * time.Microsecond, Timeout: time.Hour + 30*time.Minute, ExpiresIn: 48 * time.Hour,
		Lease: 20 * time.Second, Retention: time.Minute, RunAt: time.Date(2027, 1, 31, 8, 0, 0, 0, time.UTC),
		Retry: api.RetryPolicy{Backoff: job.BackoffList, Delays: []time.Duration{time.Second, 2 * time.Minute}, NoJitter: true},
	}
	const want = `{"type":"a","run_at":"2027-01-31T08:00:00Z","retry":{"backoff":"list","delays":["1s","2m"],"no_jitter":true},` +
		`"delay":"2ms","timeout":"1h30m","expires_in":"48h","lease":"20s","retention":"1m"}`
	text, err := json.Marshal(s)
	if err != nil || string(text) != want {
		t.Errorf("got  %s, %v\nwant %s", text, err, want)
	}
	var back api.Submission
	if err := json.Unmarshal(text, &back); err != nil {
		t.Fatal(err)
	}
	s.Delay = 2 * time.Millisecond // rounded up
	if !reflect.DeepEqual(back, s) {
		t.Errorf("read back\n%+v, want\n%+v", back, s)
	}
	if err := json.Unmarshal([]byte(`{"type":"a","timeout":"soon"}`), &back); err == nil {
		t.Error("\"soon\" was read as a duration")
	}
}

func TestSubmissionDedupAndDependencies(t *testing.T) {
	for want, s := range map[string]api.Submission{
		`{"type":"a","unique":{"on_conflict":"return"}}`: {Type: "a", Unique: &api.UniquePolicy{}},
		`{"type":"a","unique":{"by":["/id"],"states":["scheduled","pending"],"on_conflict":"reject"}}`: {
			Type: "a", Unique: &api.UniquePolicy{By: []string{"/id"}, States: []job.State{job.Scheduled, job.Pending}, OnConflict: job.ConflictReject},
		},
		`{"type":"a","unique":{"period":"1h","on_conflict":"replace"}}`:          {Type: "a", Unique: &api.UniquePolicy{Period: time.Hour, OnConflict: job.ConflictReplace}},
		`{"type":"a","debounce":{"key":"k","wait":"10s","max_wait":"1m"}}`:       {Type: "a", Debounce: &api.DebouncePolicy{Key: "k", Wait: 10 * time.Second, MaxWait: time.Minute}},
		`{"type":"a","collect":{"key":"k","max":7,"wait":"10s"}}`:                {Type: "a", Collect: &api.CollectPolicy{Key: "k", Max: 7, Wait: 10 * time.Second}},
		`{"type":"a","depends_on":{"jobs":[7],"items":[1],"on_failure":"wait"}}`: {Type: "a", DependsOn: &job.DependsOn{Jobs: []job.ID{7}, Items: []int{1}, OnFailure: job.DependencyFailureWait}},
	} {
		text, err := json.Marshal(s)
		if err != nil || string(text) != want {
			t.Errorf("got  %s, %v\nwant %s", text, err, want)
		}
		var back api.Submission
		if err := json.Unmarshal(text, &back); err != nil || !reflect.DeepEqual(back, s) {
			t.Errorf("read back\n%+v, %v; want\n%+v", back, err, s)
		}
	}
}

func TestScheduleDefinition_asJSON(t *testing.T) {
	d := api.ScheduleDefinition{
		Expressions: []string{"@daily"}, Start: time.Date(2027, 1, 31, 8, 0, 0, 0, time.UTC), Jitter: 5 * time.Minute,
		CatchUp:  api.CatchUpConfig{Policy: job.CatchUpAll, Window: time.Hour, Max: 3},
		Overlap:  job.OverlapSkip,
		Template: api.ScheduleTemplate{Type: "a", Timeout: time.Minute, Retry: api.RetryPolicy{Max: time.Hour, Multiplier: 3}},
	}
	const want = `{"expressions":["@daily"],"start":"2027-01-31T08:00:00Z","catch_up":{"policy":"all","window":"1h","max":3},"overlap":"skip",` +
		`"template":{"type":"a","retry":{"max":"1h","multiplier":3},"timeout":"1m"},"jitter":"5m"}`
	text, err := json.Marshal(d)
	if err != nil || string(text) != want {
		t.Errorf("got  %s, %v\nwant %s", text, err, want)
	}
	var back api.ScheduleDefinition
	if err := json.Unmarshal(text, &back); err != nil || !reflect.DeepEqual(back, d) {
		t.Errorf("read back\n%+v, %v; want\n%+v", back, err, d)
	}
}

// Fields whose text is hidden by that of an outer one must not come twice, and a zero
// definition must not say more than it has to.
func TestZeroValues_asJSON(t *testing.T) {
	for want, v := range map[string]any{
		`{"type":""}`:          api.Submission{},
		`{}`:                   api.RetryPolicy{},
		`{"policy":"last"}`:    api.CatchUpConfig{},
		`{"expressions":null}`: api.ScheduleDefinition{},
	} {
		if text, err := json.Marshal(v); err != nil || string(text) != want {
			t.Errorf("%T: got %s, %v; want %s", v, text, err, want)
		}
	}
}
