package submission

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/admission"
)

type noTypes struct{}

func (noTypes) Type(model.Key) *model.Type { return nil }

// admitUntyped admits a submission whose type has no definition.
func admitUntyped(s *Submission, now job.Time) (*command.Submit, error) {
	t := s.Template()
	c, rejection := admission.New(noTypes{}).AdmitJob(access.Local(), "", &t, now)
	return c, RejectionError(rest.FieldPath{}, rejection)
}

func FuzzDecodeSubmission(f *testing.F) {
	for _, s := range []string{
		`{"type":"echo"}`, `{"type":"a","retry":{"backoff":"list","delays":["1s"]},"tags":["x"],"metadata":{"a":"b"}}`,
		`{"type":"a","payload":{"a":[1,2,{"b":null}]},"priority":1e0}`, `[]`, `{"":1,"type":"\ud800"}`, `{"type" : "x" , "delay":"1h"}`,
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		if rest.CheckJSON("the body", raw) != nil {
			return
		}
		s, err := Decode(rest.FieldPath{}, raw)
		if err != nil {
			if p, ok := rest.ProblemFromError(err); !ok || p.Status >= 500 {
				t.Fatalf("Decode(%q) = %v, want a client error", raw, err)
			}
			return
		}
		if len(s.Spec.Payload) > 0 && !json.Valid(s.Spec.Payload) {
			t.Fatalf("Decode(%q) returned the invalid JSON payload %q", raw, s.Spec.Payload)
		}
		if len(s.IdempotencyHash()) == 0 {
			t.Fatal("IdempotencyHash returned an empty hash")
		}
		if _, err := admitUntyped(s, 1); err != nil && job.KindOf(err) != job.Invalid {
			t.Fatalf("admitting %q returned %v, want a validation error", raw, err)
		}
	})
}

func TestUniqueDigest(t *testing.T) {
	t.Parallel()
	digest := func(body string) string {
		t.Helper()
		s, err := Decode(rest.FieldPath{}, []byte(body))
		if err != nil {
			t.Fatal(err)
		}
		c, err := admitUntyped(s, job.TimeOf(time.Now()))
		if err != nil {
			t.Fatal(err)
		}
		return c.Spec.Unique.Digest
	}
	for _, tt := range []struct {
		name, a, b string
		same       bool
	}{
		{"different field order", `{"type":"x","payload":{"a":1,"b":2},"unique":true}`, `{"type":"x","payload":{"b":2,"a":1},"unique":true}`, true},
		{"different payload value", `{"type":"x","payload":{"a":1},"unique":true}`, `{"type":"x","payload":{"a":2},"unique":true}`, false},
		{"different job type", `{"type":"x","payload":1,"unique":true}`, `{"type":"y","payload":1,"unique":true}`, false},
		{"missing and null payload", `{"type":"x","unique":true}`, `{"type":"x","payload":null,"unique":true}`, true},
		{"JSON and binary payload", `{"type":"x","payload":"QQ==","unique":true}`, `{"type":"x","payload_bytes":"QQ==","unique":true}`, false},
		{"difference outside the selected path", `{"type":"x","payload":{"id":1,"at":1},"unique":{"by":["/id"]}}`, `{"type":"x","payload":{"id":1,"at":2},"unique":{"by":["/id"]}}`, true},
		{"different nested value", `{"type":"x","payload":{"a/b":[{"c":1}]},"unique":{"by":["/a~1b/0/c"]}}`, `{"type":"x","payload":{"a/b":[{"c":2}]},"unique":{"by":["/a~1b/0/c"]}}`, false},
		{"same value at a different path", `{"type":"x","payload":{"a":1,"b":1},"unique":{"by":["/a"]}}`, `{"type":"x","payload":{"a":1,"b":1},"unique":{"by":["/b"]}}`, false},
		{"different order of by", `{"type":"x","unique":{"by":["queue","payload"]}}`, `{"type":"x","queue":"default","unique":{"by":["payload","queue"]}}`, true},
		{"different queue, not in by", `{"type":"x","unique":true}`, `{"type":"x","queue":"q","unique":true}`, true},
		{"different queue, in by", `{"type":"x","unique":{"by":["queue"]}}`, `{"type":"x","queue":"q","unique":{"by":["queue"]}}`, false},
		{"reordered and repeated tags", `{"type":"x","tags":["a","b"],"unique":{"by":["tags"]}}`, `{"type":"x","tags":["b","a","b"],"unique":{"by":["tags"]}}`, true},
		{"unique by type only", `{"type":"x","payload":1,"unique":{"by":["type"]}}`, `{"type":"x","payload":2,"unique":{"by":["type"]}}`, true},
	} {
		if x, y := digest(tt.a), digest(tt.b); (x == y) != tt.same || len(x) != 22 {
			t.Errorf("%s: digests %s and %s have the wrong length or compare incorrectly", tt.name, x, y)
		}
	}
	// Stored jobs contain digests, so the algorithm must never change.
	if got := digest(`{"type":"x","payload":{"a":[1,"ü"]},"unique":true}`); got != "XNxdjK6L2ncss-RkYoDc4A" {
		t.Errorf("digest changed to %s", got)
	}
}

func BenchmarkDecodeSubmission(b *testing.B) {
	raw := []byte(`{"type":"email.send","queue":"mail","payload":{"to":"ada@example.org","subject":"hello"},"priority":7,"tags":["a","b"],"metadata":{"env":"prod"}}`)
	b.ReportAllocs()
	b.SetBytes(int64(len(raw)))
	for b.Loop() {
		if rest.CheckJSON("the body", raw) != nil {
			b.Fatal("benchmark input is not valid JSON")
		}
		if _, err := Decode(rest.FieldPath{}, raw); err != nil {
			b.Fatal(err)
		}
	}
}

// TestSubmissionFields checks that every field of api.Submission is decoded.
func TestSubmissionFields(t *testing.T) {
	t.Parallel()
	values := map[reflect.Type]string{
		reflect.TypeFor[string](): `"x"`, reflect.TypeFor[int](): `1`, reflect.TypeFor[job.Duration](): `"1h"`, reflect.TypeFor[job.Time](): `"2100-01-01T00:00:00Z"`, reflect.TypeFor[job.JSON](): `{}`,
		reflect.TypeFor[[]byte](): `"AA=="`, reflect.TypeFor[[]string](): `["delay"]`, reflect.TypeFor[job.Labels](): `{"k":"v"}`, reflect.TypeFor[job.Retry](): `{"initial":"1s"}`, reflect.TypeFor[job.ID](): `1`,
		reflect.TypeFor[*model.Unique](): `true`, reflect.TypeFor[*job.Debounce](): `{"wait":"1s"}`, reflect.TypeFor[*job.Collect](): `{"wait":"1s"}`, reflect.TypeFor[*job.DependsOn](): `[1]`,
		reflect.TypeFor[[]job.Concurrency](): `[{"key":"k"}]`, reflect.TypeFor[[]job.Rate](): `[{"key":"k"}]`, reflect.TypeFor[job.Resources](): `{"gpu":1}`,
	}
	for i := range submissionFields {
		f := &submissionFields[i]
		empty := reflect.ValueOf(f.destinationIn(new(Submission))).Elem()
		s, err := Decode(rest.FieldPath{}, []byte(`{"`+f.Name+`":`+values[empty.Type()]+`}`))
		if err != nil {
			t.Errorf("decode field %s: %v", f.Name, err)
		} else if got := reflect.ValueOf(f.destinationIn(s)).Elem(); reflect.DeepEqual(got.Interface(), empty.Interface()) {
			t.Errorf("field %s was not decoded", f.Name)
		}
	}
	for documented, fields := range map[reflect.Type]rest.Fields{
		reflect.TypeFor[api.RetryPolicy]():    retryFields(new(job.Retry)),
		reflect.TypeFor[api.UniquePolicy]():   uniquePolicyFields(new(model.Unique)),
		reflect.TypeFor[api.DebouncePolicy](): debouncePolicyFields(new(job.Debounce)),
		reflect.TypeFor[api.CollectPolicy]():  collectPolicyFields(new(job.Collect)),
		reflect.TypeFor[Dependencies]():       dependsOnFields(new(job.DependsOn)),
		reflect.TypeFor[job.Concurrency]():    concurrencyFields(new(job.Concurrency)),
		reflect.TypeFor[job.Rate]():           rateFields(new(job.Rate)),
		reflect.TypeFor[job.RateLimit]():      RateLimitFields(new(job.RateLimit)),
	} {
		if got, read := rest.JSONFieldNames(documented), fields.Names(); !slices.Equal(got, read) {
			t.Errorf("%s has fields %q, but the decoder accepts %q", documented, got, read)
		}
	}
}

func (noTypes) Declaration(model.Key) *model.Declaration { return nil }
func (noTypes) Identity(string) *model.Identity          { return nil }
func (noTypes) SchemaVersion() int                       { return gate.OrderingKeys }
