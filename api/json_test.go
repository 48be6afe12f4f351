package api_test

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

func TestSubmissionJSON(t *testing.T) {
	s := api.Submission{
		Type: "a", Delay: 1500 * time.Microsecond, Timeout: time.Hour + 30*time.Minute, ExpiresIn: 48 * time.Hour,
		Lease: 20 * time.Second, Retention: time.Minute, RunAt: time.Date(2027, 1, 31, 8, 0, 0, 0, time.UTC),
		Retry: api.RetryPolicy{Backoff: job.BackoffList, Delays: []time.Duration{time.Second, 2 * time.Minute}, NoJitter: true},
	}
	const want = `{"type":"a","run_at":"2027-01-31T08:00:00Z","delay":"2ms","retry":{"backoff":"list","delays":["1s","2m"],"no_jitter":true},` +
		`"timeout":"1h30m","lease":"20s","expires_in":"48h","retention":"1m"}`
	text, err := json.Marshal(s)
	if err != nil || string(text) != want {
		t.Errorf("got  %s, %v\nwant %s", text, err, want)
	}
	var back api.Submission
	if err := json.Unmarshal(text, &back); err != nil {
		t.Fatal(err)
	}
	s.Delay = 2 * time.Millisecond // encoding rounds up to whole milliseconds
	if !reflect.DeepEqual(back, s) {
		t.Errorf("round trip returned\n%+v, want\n%+v", back, s)
	}
	if err := json.Unmarshal([]byte(`{"type":"a","timeout":"soon"}`), &back); err == nil {
		t.Error("Unmarshal accepted \"soon\" as a duration")
	}
}

func TestInvalidDurationNamesItsField(t *testing.T) {
	for text, want := range map[string]string{
		`{"timeout":5}`:                   "timeout: ",
		`{"type":"a","delay":"soon"}`:     `delay: "soon" is not a duration`,
		`{"retry":{"delays":["1s","x"]}}`: `retry.delays.1: "x" is not a duration`,
		`{"unique":{"period":{}}}`:        "unique.period: ",
	} {
		if err := json.Unmarshal([]byte(text), new(api.Submission)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: got %v, want prefix %q", text, err, want)
		}
	}
}

func TestSubmissionDedupAndDependencies(t *testing.T) {
	for want, s := range map[string]api.Submission{
		`{"type":"a","unique":{}}`: {Type: "a", Unique: &api.UniquePolicy{}},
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
			t.Errorf("round trip returned\n%+v, %v; want\n%+v", back, err, s)
		}
	}
}

func TestScheduleDefinitionJSON(t *testing.T) {
	d := api.ScheduleDefinition{
		Expressions: []string{"@daily"}, Start: time.Date(2027, 1, 31, 8, 0, 0, 0, time.UTC), Jitter: 5 * time.Minute,
		CatchUp:  api.CatchUpConfig{Policy: job.CatchUpAll, Window: time.Hour, Max: 3},
		Overlap:  job.OverlapSkip,
		Template: api.ScheduleTemplate{Type: "a", Timeout: time.Minute, Retry: api.RetryPolicy{Max: time.Hour, Multiplier: 3}},
	}
	const want = `{"expressions":["@daily"],"start":"2027-01-31T08:00:00Z","jitter":"5m","catch_up":{"policy":"all","window":"1h","max":3},"overlap":"skip",` +
		`"template":{"type":"a","retry":{"max":"1h","multiplier":3},"timeout":"1m"}}`
	text, err := json.Marshal(d)
	if err != nil || string(text) != want {
		t.Errorf("got  %s, %v\nwant %s", text, err, want)
	}
	var back api.ScheduleDefinition
	if err := json.Unmarshal(text, &back); err != nil || !reflect.DeepEqual(back, d) {
		t.Errorf("round trip returned\n%+v, %v; want\n%+v", back, err, d)
	}
}

// Zero fields are omitted, so that the server applies its defaults.
func TestZeroValuesJSON(t *testing.T) {
	for want, v := range map[string]any{
		`{"type":""}`:          api.Submission{},
		`{}`:                   api.RetryPolicy{},
		`{"expressions":null}`: api.ScheduleDefinition{},
	} {
		if text, err := json.Marshal(v); err != nil || string(text) != want {
			t.Errorf("%T: got %s, %v; want %s", v, text, err, want)
		}
	}
}

// fillEveryField sets every field of v to a nonzero value, so that tests also cover fields added
// later.
func fillEveryField(v reflect.Value) {
	for _, sample := range []any{job.JSON(`{"a":1}`), time.Second, time.Unix(1e9, 0).UTC(), map[string]string{"k": "v"}} {
		if v.Type() == reflect.TypeOf(sample) {
			v.Set(reflect.ValueOf(sample))
			return
		}
	}
	switch v.Kind() {
	case reflect.Struct:
		for _, field := range v.Fields() {
			fillEveryField(field)
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillEveryField(v.Elem())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fillEveryField(v.Index(0))
	case reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fillEveryField(key)
		fillEveryField(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case reflect.Interface:
		v.Set(reflect.ValueOf(json.RawMessage(`"a \"b\"\nü"`)))
	case reflect.String:
		v.Set(reflect.ValueOf("a \"b\"\n<ü>").Convert(v.Type()))
	case reflect.Bool:
		v.SetBool(true)
	default:
		v.Set(reflect.ValueOf(2).Convert(v.Type()))
	}
}

func jsonRoundTrip[T any](t *testing.T, v *T) *T {
	t.Helper()
	back := new(T)
	text, err := json.Marshal(v)
	if err == nil {
		err = json.Unmarshal(text, back)
	}
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return back
}

func TestSubmissionEncodesEveryField(t *testing.T) {
	for field := range reflect.TypeFor[api.Submission]().Fields() {
		s := new(api.Submission)
		fillEveryField(reflect.ValueOf(s).Elem().FieldByIndex(field.Index))
		if back := jsonRoundTrip(t, s); !reflect.DeepEqual(back, s) {
			t.Errorf("%s: got %+v, want %+v", field.Name, back, s)
		}
	}
}

func TestSubmissionRawPayload(t *testing.T) {
	for payload, want := range map[string]string{
		"":                                      `{"type":"a"}`,
		"{ \"b\": 1.0,\n\"b\": \"<\\u00fc> \"}": `{"type":"a","payload":{"b":1.0,"b":"<\u00fc> "}}`,
		`1},{"type":"b"`:                        "",
		`{`:                                     "",
	} {
		got, err := api.Submission{Type: "a", Payload: json.RawMessage(payload)}.MarshalJSON()
		if (err != nil) != (want == "") || err == nil && string(got) != want {
			t.Errorf("%s: got %s, %v; want %s", payload, got, err, want)
		}
	}
}

func TestPayloadDurationsKeepTheirEncoding(t *testing.T) {
	got, err := json.Marshal(api.Submission{Type: "a", Payload: map[string]any{"D": []any{time.Duration(5)}}, Delay: time.Second})
	if want := `{"type":"a","payload":{"D":[5]},"delay":"1s"}`; err != nil || string(got) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

// TestRequestDurationsAreStrings checks that requests encode durations as strings, not as
// nanoseconds. To pass, a request type with a duration needs a MarshalJSON method, either on the
// type itself or on an enclosing type.
func TestRequestDurationsAreStrings(t *testing.T) {
	for _, request := range []any{
		new(api.Submission), new(api.ScheduleDefinition), new(api.SchedulePreviewRequest), new(api.BatchDefinition), new(api.JobTypeDefinition),
		new(api.RetentionPolicy), new(api.JobPatch), new(api.OperationRequest), new(api.PauseRequest), new(api.CordonRequest), new(api.AgentStopRequest),
	} {
		v := reflect.ValueOf(request).Elem()
		fillEveryField(v)
		text, err := json.Marshal(request)
		if err != nil || strings.Contains(string(text), "1000000000") {
			t.Errorf("%T: got %s, %v; want durations encoded as strings", request, text, err)
		}
		for field := range v.Type().Fields() {
			if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" && !strings.Contains(string(text), `"`+name+`":`) {
				t.Errorf("%T: %s is missing in %s", request, name, text)
			}
		}
	}
}

// The limits and defaults in Submission's struct tags repeat constants from package job, because
// tags cannot refer to constants. This test checks that the values match.
func TestSubmissionTagsMatchConstants(t *testing.T) {
	want := map[string]any{
		"type maxLength": job.MaxNameBytes, "queue maxLength": job.MaxNameBytes, "queue default": job.DefaultQueue,
		"priority maximum": job.MaxPriority, "priority default": job.DefaultPriority,
		"max_attempts maximum": job.MaxAttempts,
		"secrets maxItems":     job.MaxSecretsPerJob, "tags maxItems": job.MaxTags, "correlation_id maxLength": job.MaxKeyBytes, "idempotency_key maxLength": job.MaxKeyBytes,
		"concurrency maxItems": job.MaxLimitKeysPerJob, "rate maxItems": job.MaxLimitKeysPerJob,
		"fairness_key maxLength": job.MaxLimitKeyBytes, "fairness_key_from maxLength": job.MaxKeyExpressionBytes, "placement maxLength": job.MaxPlacementBytes,
	}
	tags := map[string]reflect.StructTag{}
	for _, f := range api.SubmissionFields() {
		tags[f.Name] = f.Field.Tag
	}
	for key, value := range want {
		field, tag, _ := strings.Cut(key, " ")
		if got := tags[field].Get(tag); got != fmt.Sprint(value) {
			t.Errorf("%s is %q, want %v", key, got, value)
		}
	}
}

func TestDecodingKeepsPayloadBytes(t *testing.T) {
	for _, value := range []string{`{"z":9007199254740993,"a":1.0}`, `1e400`, `null`, `"\u00fc"`} {
		for format, request := range map[string]any{
			`{"type":"a","payload":%s}`:                                       new(api.Submission),
			`{"expressions":["@daily"],"template":{"type":"a","payload":%s}}`: new(api.ScheduleDefinition),
			`{"payload":%s}`:                           new(api.JobPatch),
			`{"ids":[1],"payload":%s}`:                 new(api.DeadLetterRetryRequest),
			`{"input":%s,"version":1}`:                 new(api.RunRequest),
			`{"form":%s}`:                              new(api.VoteRequest),
			`{"on_success":{"type":"a","payload":%s}}`: new(api.BatchDefinition),
		} {
			want := fmt.Sprintf(format, value)
			if err := json.Unmarshal([]byte(want), request); err != nil {
				t.Fatalf("%s: %v", want, err)
			}
			if got, err := json.Marshal(request); err != nil || string(got) != want {
				t.Errorf("got %s, %v; want %s", got, err, want)
			}
		}
	}
}

func TestDecodingIntoTypedPayload(t *testing.T) {
	var payload struct{ ID int64 }
	s := api.Submission{Payload: &payload}
	if err := json.Unmarshal([]byte(`{"payload":{"id":9007199254740993}}`), &s); err != nil || payload.ID != 9007199254740993 {
		t.Errorf("got ID %d, %v; want 9007199254740993", payload.ID, err)
	}
}

func TestDecodingAcceptsShortForms(t *testing.T) {
	for text, want := range map[string]any{
		`{"unique":true}`:          &api.Submission{Unique: &api.UniquePolicy{}},
		`{"depends_on":[1,2]}`:     &api.Submission{DependsOn: &job.DependsOn{Jobs: []job.ID{1, 2}}},
		`{"expressions":"@daily"}`: &api.ScheduleDefinition{Expressions: api.Expressions{"@daily"}},
		`{"catch_up":"all"}`:       &api.ScheduleDefinition{CatchUp: api.CatchUpConfig{Policy: job.CatchUpAll}},
	} {
		got := reflect.New(reflect.TypeOf(want).Elem()).Interface()
		if err := json.Unmarshal([]byte(text), got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v; want %+v", text, got, err, want)
		}
	}
	if err := json.Unmarshal([]byte(`{"unique":false}`), new(api.Submission)); err == nil {
		t.Error(`accepted "unique":false, which the server rejects`)
	}
}
