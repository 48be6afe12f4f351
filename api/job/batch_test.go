package job

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

func TestBatchStates(t *testing.T) {
	for _, s := range BatchStates {
		var back BatchState
		if err := back.UnmarshalText([]byte(s.String())); err != nil || back != s {
			t.Errorf("%s reads back as %s, %v", s, back, err)
		}
		if s.Ended() != slices.Contains([]BatchState{BatchSucceeded, BatchFailed, BatchCancelled}, s) {
			t.Errorf("%s has ended: %t", s, s.Ended())
		}
	}
}

func TestStateCounts(t *testing.T) {
	c := StateCounts{Pending: 3, Running: 1, Completed: 5}
	if c.Total() != 9 || c.Unfinished() != 4 {
		t.Errorf("%d jobs, %d have not ended", c.Total(), c.Unfinished())
	}
	text, err := json.Marshal(c)
	if want := `{"pending":3,"running":1,"completed":5}`; err != nil || string(text) != want {
		t.Errorf("got %s, %v, want %s", text, err, want)
	}
	var back StateCounts
	if err := json.Unmarshal([]byte(`{"pending":3,"running":1,"completed":5,"newer":7}`), &back); err != nil || back != c {
		t.Errorf("it reads back as %v, %v", back, err)
	}
}

func TestBatchSpecValidate(t *testing.T) {
	callback := func(change func(*Template)) *Template {
		x := &Template{Spec: Spec{Type: "x"}}
		x.Normalize()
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
			errs := tt.spec.Validate()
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
