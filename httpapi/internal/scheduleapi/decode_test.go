package scheduleapi

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/internal/model"
)

// TestScheduleFields checks that the decoder's fields match the request and response types in the
// api package.
func TestScheduleFields(t *testing.T) {
	t.Parallel()
	if got := rest.JSONFieldNames(reflect.TypeFor[api.ScheduleDefinition]()); !slices.Equal(got, writableScheduleFields()) {
		t.Errorf("ScheduleDefinition has fields %q, but the decoder accepts %q", got, writableScheduleFields())
	}
	if got := rest.JSONFieldNames(reflect.TypeFor[api.CatchUpConfig]()); !slices.Equal(got, catchUpFields(new(job.CatchUp)).Names()) {
		t.Errorf("CatchUpConfig has fields %q, but the decoder accepts %q", got, catchUpFields(new(job.CatchUp)).Names())
	}
	view := rest.JSONFieldNames(reflect.TypeFor[api.Schedule]())
	for _, name := range append(writableScheduleFields(), readOnlyScheduleFields()...) {
		if !slices.Contains(view, name) {
			t.Errorf("api.Schedule has no field %s", name)
		}
	}
	for _, name := range view {
		if !slices.Contains(append(writableScheduleFields(), readOnlyScheduleFields()...), name) {
			t.Errorf("the decoder does not recognize the response field %s", name)
		}
	}
	body, fields := rest.JSONFieldNames(reflect.TypeFor[api.SchedulePreviewRequest]()), append(writableScheduleFields(), new(previewRequest).extraFields().Names()...)
	if !slices.Equal(body, fields) {
		t.Errorf("SchedulePreviewRequest has fields %q, but the decoder accepts %q", body, fields)
	}
}

func TestInputRequiresWorkflow(t *testing.T) {
	t.Parallel()
	_, err := DecodeSchedule([]byte(`{"expressions":"@daily","template":{"type":"a"},"input":{}}`))
	if problem, ok := rest.ProblemFromError(err); !ok || len(problem.Errors) != 1 || problem.Errors[0].Pointer != "/input" {
		t.Errorf("got %v, want an error about input", err)
	}

	for _, fields := range []string{`"workflow":"w","input":{}`, `"template":{"type":"a"},"input":null`} {
		if _, err := DecodeSchedule([]byte(`{"expressions":"@daily",` + fields + `}`)); err != nil {
			t.Errorf("%s: %v", fields, err)
		}
	}
}

func FuzzDecodeSchedule(f *testing.F) {
	for _, s := range []string{
		nightlyScheduleSeed, everyHourSeed, `{}`, `[]`, `{"expressions":["H H L * ?","@every 90s"],"exclude":["12-24..12-26","SAT,SUN"],"catch_up":"all","template":{"type":"a"}}`,
		`{"expressions":"0 0 30 2 *","timezone":"x","start":"2027-01-01T00:00:00Z","template":{"type":"a","retry":{"backoff":"list","delays":["1s"]}}}`,
		`{"expressions":"ä ö ü","template":{"payload":{"a":"\u0000"}},"id":1}`,
	} {
		f.Add([]byte(s), []byte(`{"overlap":"skip","template":{"payload":{"x":null}}}`))
	}
	f.Fuzz(func(t *testing.T, raw, patch []byte) {
		if rest.CheckJSON("the body", raw) != nil {
			return
		}
		spec, err := DecodeSchedule(raw)
		if err != nil {
			p, ok := rest.ProblemFromError(err)
			if !ok || p.Status >= 500 || len(p.Errors) == 0 {
				t.Fatalf("DecodeSchedule(%q) returned %v, want a client error with field errors", raw, err)
			}
			for _, e := range p.Errors {
				if e.Detail == "" || e.Position < 0 || e.Position > len(raw)+1 {
					t.Fatalf("%q: %+v", raw, e)
				}
			}
			return
		}
		// An accepted definition must produce a valid command and survive a JSON round trip.
		if _, err := NewSetScheduleCommand("s", nil, spec, 1_800_000_000_000); err != nil {
			t.Fatalf("NewSetScheduleCommand for %q: %v", raw, err)
		}
		var b bytes.Buffer
		if err := rest.AppendJSONLine(&b, spec); err != nil {
			t.Fatal(err)
		}
		again, err := DecodeSchedule(job.JSON(b.Bytes()).MergePatch(submission.PatchRemovingInheritedFields(spec.Template.OmittedFields)))
		if err != nil {
			t.Fatalf("DecodeSchedule(%q): %v", b.Bytes(), err)
		}
		again.Template.Payload = spec.Template.Payload // encoding may remove whitespace
		if !model.ScheduleSpecsEqual(spec, again) {
			t.Fatalf("%q changed to %q in a round trip", raw, b.Bytes())
		}
		if rest.CheckJSON("the body", patch) == nil && rejectUnknownPatchFields(patch) == nil {
			if _, err := applySchedulePatch(spec, patch, replaceableFields()); err != nil && job.KindOf(err) != job.Invalid && job.KindOf(err) != job.TooLarge {
				t.Fatalf("applySchedulePatch(%q): %v", patch, err)
			}
		}
	})
}

// TestScheduleDocument checks that a schedule definition from a response can be sent back unchanged
// in a PUT request.
func TestScheduleDocument(t *testing.T) {
	t.Parallel()
	spec := model.ScheduleSpec{
		Description: "d", RunAs: "ann", Expressions: []string{"@daily"}, Timezone: "UTC", Start: 1_800_000_000_000, End: 1_900_000_000_000, Exclude: []string{"12-24"},
		Jitter: 5, CatchUp: job.CatchUp{Policy: job.CatchUpAll, Window: job.Hour, Max: 3}, Overlap: job.OverlapCancelRunning,
		Template: model.Template{Delay: 5, ExpiresIn: 6, Spec: model.Spec{
			Type: "t", Queue: "q", PayloadBytes: []byte{1}, Priority: 0, MaxAttempts: 2,
			Retry:   job.Retry{Backoff: job.BackoffList, Initial: 1, Max: 2, Multiplier: 1.5, Delays: []job.Duration{1, 2}, NoJitter: true, On: []string{"exit:75"}, Except: []string{"panic"}},
			Timeout: 3, Lease: 4000, Tags: []string{"a"}, Metadata: job.Labels{{Key: "k", Value: "v"}}, CorrelationID: "c", Traceparent: "p", Retention: 7,
			Concurrency: []job.Concurrency{{Key: "k", Limit: 1, Units: 2, WhenFull: job.DropWhenFull}},
			Rate:        []job.Rate{{KeyFrom: "queue", N: 1, Per: job.Second, Burst: 2, Units: 3, WhenFull: job.DropWhenFull}},
			Secrets:     []string{"KEY"}, OnFailure: "cleanup", FairnessKey: "f", OrderingKey: "o", Requires: "env=prod", Placement: "spread zone", Resources: job.Resources{{Name: "gpu", Units: 2}}, Unique: &model.Unique{By: []string{"queue"}, OnConflict: job.ConflictReject},
		}},
	}
	// Check that the test schedule sets every field, so that the round trip covers them all. The
	// switch below skips these exceptions:
	//   - fields that do not apply to this kind of schedule
	//   - Payload, which cannot be combined with PayloadBytes
	//   - Priority, which is set to 0
	for _, v := range []any{spec, spec.Template.Spec, spec.Template.Retry} {
		r := reflect.ValueOf(v)
		for i := range r.NumField() {
			switch name := r.Type().Field(i).Name; name {
			case "Payload", "Priority", "RunAt", "ExpiresAt", "IdempotencyKey", "Debounce", "Collect", "DependsOn", "Batch", "KeyExpressions", "CreatedBy", "DisplacementScope", "RestoresAgent", "InitialLease", "MinRetention", "Workflow", "Input",
				"FormerAgent", "OrderingKeyFrom", "Unset", "FromTask", "IgnoredOptions", "PayloadVersion":
			default:
				if r.Field(i).IsZero() {
					t.Errorf("%T.%s is not set in the test schedule", v, name)
				}
			}
		}
	}
	ofRuns := spec
	ofRuns.Template, ofRuns.Workflow, ofRuns.Input = model.Template{}, "w", job.JSON(`{"a":1}`)
	for _, spec := range []model.ScheduleSpec{spec, ofRuns} {
		var b bytes.Buffer
		if err := rest.AppendJSONLine(&b, &spec); err != nil {
			t.Fatal(err)
		}
		got, err := DecodeSchedule(b.Bytes())
		if err != nil {
			t.Fatalf("DecodeSchedule(%s): %v", b.String(), err)
		}
		if spec.Template.Unique != nil {
			spec.Template.Unique.Digest = "" // the digest is computed during admission
		}
		if !reflect.DeepEqual(*got, spec) {
			t.Errorf("got\n%+v, want\n%+v", *got, spec)
		}
	}
}

const everyHourSeed = `{"expressions":"@every 1h from 2020-01-01T00:00:00Z","overlap":"skip","template":{"type":"echo","payload":"x"}}`

const nightlyScheduleSeed = `{"expressions":"0 3 * * *","timezone":"Europe/Berlin","template":{"type":"echo","payload":{"a":1}}}`
