package agent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"time"
)

func TestObserve(t *testing.T) {
	cancelled, cancel := context.WithCancelCause(t.Context())
	cancel(&stopCause{sentinel: ErrCancelled})
	dropped, drop := context.WithCancelCause(t.Context())
	drop(ErrDropped)
	suspended, suspend := context.WithCancelCause(t.Context())
	suspend(ErrSuspended)
	broken := errors.New("broken")
	tests := []struct {
		name    string
		ctx     context.Context
		handler HandlerFunc
		outcome string
		err     string
	}{
		{"success", t.Context(), func(context.Context, *RawJob) (any, error) { return 1, nil }, "completed", ""},
		{"an error", t.Context(), func(context.Context, *RawJob) (any, error) { return nil, broken }, "failed", "broken"},
		{"a panic", t.Context(), func(context.Context, *RawJob) (any, error) { panic("oh") }, "failed", "oh"},
		{"snoozed", t.Context(), func(context.Context, *RawJob) (any, error) { return nil, Snooze(time.Minute) }, "snoozed", "snoozed for 1m0s"},
		{"cancelled", cancelled, func(context.Context, *RawJob) (any, error) { return nil, broken }, "cancelled", "broken"},
		{"suspended", suspended, func(context.Context, *RawJob) (any, error) { return nil, ErrSuspended }, "suspended", ErrSuspended.Error()},
		{"dropped", dropped, func(context.Context, *RawJob) (any, error) { return nil, broken }, "", "broken"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var got []HandlerOutcome
			h := Observe(func(_ context.Context, j *RawJob, o HandlerOutcome) { got = append(got, o) })(tt.handler)
			_, err := h(tt.ctx, &RawJob{Type: "t"})
			if len(got) != 1 || got[0].Outcome != tt.outcome || !errors.Is(got[0].Err, err) {
				t.Fatalf("got %+v, %v", got, err)
			}
			if err != nil && err.Error() != tt.err {
				t.Errorf("got error %q, want %q", err, tt.err)
			}
		})
	}
	t.Run("keeps_the_stack_of_a_panic", func(t *testing.T) {
		h := Observe(func(context.Context, *RawJob, HandlerOutcome) {})(func(context.Context, *RawJob) (any, error) { panic("oh") })
		_, err := h(t.Context(), &RawJob{})
		if f := toWireFailure(err); f.Kind != "panic" || !strings.Contains(f.Stack, "middleware_test.go") {
			t.Errorf("got failure %+v, want a panic with a stack trace", f)
		}
	})
	t.Run("reports_Goexit_as_a_failure", func(t *testing.T) {
		ended := make(chan HandlerOutcome, 1)
		h := Observe(func(_ context.Context, _ *RawJob, o HandlerOutcome) { ended <- o })(func(context.Context, *RawJob) (any, error) { runtime.Goexit(); return nil, nil })
		go func() { _, _ = h(t.Context(), &RawJob{}) }()
		if o := <-ended; o.Outcome != "failed" {
			t.Errorf("got %+v", o)
		}
	})
}

func TestLogTo(t *testing.T) {
	var out bytes.Buffer
	log := slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey || a.Key == "duration" {
			return slog.Attr{}
		}
		return a
	}}))
	mw := LogTo(log)
	for _, err := range []error{nil, fmt.Errorf("no route")} {
		_, _ = mw(func(context.Context, *RawJob) (any, error) { return nil, err })(t.Context(), &RawJob{ID: 7, Type: "mail", Attempt: 2})
	}
	want := `level=INFO msg="handler finished" type=mail outcome=completed job_id=7 attempt=2
level=WARN msg="handler finished" type=mail outcome=failed job_id=7 attempt=2 error="no route"
`
	if out.String() != want {
		t.Errorf("got\n%s", out.String())
	}
	leak := func(_ context.Context, j *RawJob) (any, error) { return nil, errors.New(j.Secret("KEY")) }
	_, _ = mw(leak)(t.Context(), &RawJob{secrets: &map[string]string{"KEY": "hunter2"}})
	if strings.Contains(out.String(), "hunter2") {
		t.Errorf("the log contains a secret:\n%s", out.String())
	}
}
