package model

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestBatchSpecValidate(t *testing.T) {
	callback := func(change func(*Template)) *Template {
		template := &Template{Spec: Spec{Type: "x"}}
		NormalizeSpec(&template.Spec)
		change(template)
		return template
	}
	for _, tt := range []struct {
		name string
		spec BatchSpec
		want string // the JSON pointers of the expected errors
	}{
		{"empty", BatchSpec{}, ""},
		{"full", BatchSpec{Description: "two\nlines", Tags: []string{"a"}, OnSuccess: callback(func(template *Template) { template.Delay = job.Hour })}, ""},
		{"texts", BatchSpec{Description: "\x00", Tags: []string{"a,b"}, Metadata: job.Labels{{Key: ""}}}, "/description /tags/0 /metadata"},
		{"callbacks", BatchSpec{
			OnSuccess: callback(func(template *Template) { template.Type = "" }), OnFailure: callback(func(template *Template) { template.RunAt, template.Batch = 5, 7 }),
			OnComplete: callback(func(template *Template) { template.IdempotencyKey = "k"; template.ExpiresAt = 9 }),
		}, "/on_success/type /on_failure/run_at /on_failure/batch /on_complete/expires_at /on_complete/idempotency_key"},
		{"callbacks with deduplication or dependencies", BatchSpec{
			OnSuccess: callback(func(template *Template) { template.Unique = &Unique{} }), OnFailure: callback(func(template *Template) { template.Debounce = &job.Debounce{Wait: 1} }),
			OnComplete: callback(func(template *Template) { template.DependsOn = &job.DependsOn{Jobs: []job.ID{1}} }),
		}, "/on_success/unique /on_failure/debounce /on_complete/depends_on"},
		{"too large", BatchSpec{OnComplete: callback(func(template *Template) { template.PayloadBytes = make([]byte, job.MaxBatchSpecBytes) })}, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var pointers []string
			errs := ValidateBatchSpec(&tt.spec)
			for _, e := range errs {
				pointers = append(pointers, e.Pointer)
			}
			if got := strings.Join(pointers, " "); got != tt.want {
				t.Errorf("got errors at %q, want %q", got, tt.want)
			}
			if tt.name == "too large" && len(errs) != 1 {
				t.Errorf("got %v, want one error", errs)
			}
		})
	}
}

func TestTypeSpecValidate(t *testing.T) {
	good := job.TypeSpec{
		Description: "two\nlines", Schema: job.JSON(`{}`), Defaults: &job.Defaults{Queue: "mail", Priority: new(9), Timeout: job.Second},
		ErrorRules: []job.ErrorPolicy{{Match: "*", Action: job.ErrorRetry, Delay: job.Day}}, Retention: &job.Retention{Failed: job.Day},
	}
	if fieldErrs := ValidateTypeSpec(&good); len(fieldErrs) > 0 {
		t.Errorf("valid spec: got %v, want no errors", fieldErrs)
	}
	bad := job.TypeSpec{
		Description: "\a", Schema: job.JSON(strings.Repeat("[", job.MaxJSONDepth+1)), Defaults: &job.Defaults{Priority: new(10), Lease: job.Second},
		ErrorRules: []job.ErrorPolicy{{}, {Match: "http:5", Action: job.ErrorFail, Delay: 1}}, Retention: &job.Retention{Failed: job.MaxDuration + 1},
	}
	want := []string{"/description", "/schema", "/defaults/priority", "/defaults/lease", "/error_rules/0/match", "/error_rules/0/action", "/error_rules/1/match", "/error_rules/1/delay", "/retention/failed"}
	fieldErrs := ValidateTypeSpec(&bad)
	for i, f := range fieldErrs {
		if i >= len(want) || f.Pointer != want[i] {
			t.Errorf("unexpected error %d: %v", i, f)
		}
	}
	if len(fieldErrs) != len(want) {
		t.Errorf("got %d errors, want %d", len(fieldErrs), len(want))
	}
}
