package job

import (
	"strings"
	"testing"
)

func TestBatchSpecValidate(t *testing.T) {
	callback := func(change func(*Template)) *Template {
		x := &Template{Spec: Spec{Type: "x"}}
		NormalizeSpec(&x.Spec)
		change(x)
		return x
	}
	for _, tt := range []struct {
		name string
		spec BatchSpec
		want string // the pointers
	}{
		{"empty", BatchSpec{}, ""},
		{"full", BatchSpec{Description: "two\nlines", Tags: []string{"a"}, OnSuccess: callback(func(x *Template) { x.Delay = Hour })}, ""},
		{"texts", BatchSpec{Description: "\x00", Tags: []string{"a,b"}, Metadata: Labels{{Key: ""}}}, "/description /tags/0 /metadata"},
		{"callbacks", BatchSpec{
			OnSuccess: callback(func(x *Template) { x.Type = "" }), OnFailure: callback(func(x *Template) { x.RunAt, x.Batch = 5, 7 }),
			OnComplete: callback(func(x *Template) { x.IdempotencyKey = "k"; x.ExpiresAt = 9 }),
		}, "/on_success/type /on_failure/run_at /on_failure/batch /on_complete/start_by /on_complete/idempotency_key"},
		{"callbacks that others could keep from being made", BatchSpec{
			OnSuccess: callback(func(x *Template) { x.Unique = &Unique{} }), OnFailure: callback(func(x *Template) { x.Debounce = &Debounce{Wait: 1} }),
			OnComplete: callback(func(x *Template) { x.DependsOn = &DependsOn{Jobs: []ID{1}} }),
		}, "/on_success/unique /on_failure/debounce /on_complete/depends_on"},
		{"too large", BatchSpec{OnComplete: callback(func(x *Template) { x.PayloadBytes = make([]byte, MaxBatchSpec) })}, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var pointers []string
			errs := ValidateBatchSpec(&tt.spec)
			for _, e := range errs {
				pointers = append(pointers, e.Pointer)
			}
			if got := strings.Join(pointers, " "); got != tt.want {
				t.Errorf("wrong are %q, want %q", got, tt.want)
			}
			if tt.name == "too large" && len(errs) != 1 {
				t.Errorf("got %v", errs)
			}
		})
	}
}

func TestTypeSpecValidate(t *testing.T) {
	good := TypeSpec{
		Description: "two\nlines", Schema: JSON(`{}`), Defaults: &Defaults{Queue: "mail", Priority: new(9), Timeout: Second},
		Errors: []ErrorPolicy{{Match: "*", Action: ErrorRetry, Delay: Day}}, Retention: &Retention{Failed: Day},
	}
	if faults := ValidateTypeSpec(&good); len(faults) > 0 {
		t.Errorf("a good one: %v", faults)
	}
	bad := TypeSpec{
		Description: "\a", Schema: JSON(strings.Repeat("[", MaxDepth+1)), Defaults: &Defaults{Priority: new(10), Lease: Second},
		Errors: []ErrorPolicy{{}, {Match: "a", Action: ErrorFail, Delay: 1}}, Retention: &Retention{Failed: MaxDuration + 1},
	}
	want := []string{"/description", "/schema", "/defaults/priority", "/defaults/lease", "/errors/0/match", "/errors/0/do", "/errors/1/delay", "/retention/failed"}
	faults := ValidateTypeSpec(&bad)
	for i, f := range faults {
		if i >= len(want) || f.Pointer != want[i] {
			t.Errorf("fault %d is %v", i, f)
		}
	}
	if len(faults) != len(want) {
		t.Errorf("%d faults, want %d", len(faults), len(want))
	}
}
