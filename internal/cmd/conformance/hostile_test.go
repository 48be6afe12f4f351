package main

import (
	"context"
	"fmt"
	"math"
	"runtime"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// trap is an error and a marshaler that calls a function whenever it is converted.
type trap func()

func (t trap) Error() string                { t(); return "" }
func (t trap) MarshalJSON() ([]byte, error) { t(); return nil, nil }

func newHostileValue(name string) any {
	switch name {
	case "huge":
		return strings.Repeat("x", 2_200_000)
	case "control_characters":
		return strings.Repeat("\x01", 400_000)
	case "invalid_text":
		return "a\xff\xed\xa0\x80"
	case "deep":
		var v any
		for range 20_000 {
			v = []any{v}
		}
		return v
	case "cyclic":
		type node struct{ Next *node }
		n := new(node)
		n.Next = n
		return n
	case "nan":
		return math.NaN()
	case "infinity":
		return math.Inf(1)
	case "huge_number":
		return math.MaxInt
	case "negative_number":
		return math.MinInt
	case "fraction":
		return 1.5
	case "null":
		return (*agent.Error)(nil)
	case "throwing":
		return trap(func() { panic("a planned panic") })
	case "exiting", "interrupting":
		return trap(runtime.Goexit)
	case "cancelling":
		return trap(func() { panic(context.Canceled) })
	}
	return make(chan int)
}

type hostileArgs struct{ Use, Value string }

// useHostileValue is the handler for conformance.hostile. Where a parameter's type does not admit
// the value, it passes the zero value.
func useHostileValue(ctx context.Context, j *agent.Job[hostileArgs]) (any, error) {
	v := newHostileValue(j.Args.Value)
	text, _ := v.(string)
	n, _ := v.(int)
	f, _ := v.(float64)
	switch j.Args.Use {
	case "result":
		return v, nil
	case "error":
		if err, ok := v.(error); ok {
			return nil, err
		}
		return nil, &agent.Error{Message: text}
	case "exception":
		if t, ok := v.(trap); ok {
			t()
		}
		panic(v)
	case "error_fields":
		return nil, &agent.Error{Kind: text, Message: text, ExitCode: &n, HTTPStatus: n}
	case "retry_delay":
		return nil, agent.RetryAfter(context.Canceled, time.Duration(n))
	case "snooze_delay":
		return nil, agent.Snooze(time.Duration(n))
	case "log_text":
		j.Log().Info("value", "v", v)
	case "log_level":
		j.LogLine(text, "text")
	case "progress_percent":
		j.Progress(f, "")
		time.Sleep(10 * time.Millisecond)
	case "progress_step":
		j.ProgressStep(n, n, "")
		time.Sleep(10 * time.Millisecond)
	case "progress_message":
		j.Progress(1, text)
		time.Sleep(10 * time.Millisecond)
	case "checkpoint":
		return nil, j.Checkpoint(ctx, []byte(text))
	case "output":
		if text != "" {
			_ = j.Send(job.JSON(text))
		}
		return nil, j.Send(v)
	default:
		return nil, fmt.Errorf("unknown use %q", j.Args.Use)
	}
	return nil, nil
}
