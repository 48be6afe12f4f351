package agenttest_test

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"math/big"
	"math/rand/v2"
	"net/http"
	"reflect"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/agent/agenttest"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/outbox"
	"github.com/orrery-io/orrery/sdk/go/task"
)

type record struct {
	ID     int64
	Price  json.Number
	Name   *string
	Bytes  []byte
	Counts map[int]float32
	Extra  any
}

// generator creates random values, and notes whether JSON would change one of them.
type generator struct {
	*rand.Rand
	lossy bool
}

func (g *generator) text() string {
	if g.IntN(20) == 0 {
		g.lossy = true
		return string([]byte{'a', byte(0x80 + g.IntN(0x80))})
	}
	return string([]rune{g.Int32N(0x80), g.Int32N(0x20000)})
}

func (g *generator) value(depth int) any {
	switch g.IntN(4 + 2*depth) {
	case 0:
		return g.text()
	case 1:
		return []any{nil, true, g.NormFloat64(), float64(g.Int64N(1 << 53)), 1e20}[g.IntN(5)]
	case 2:
		return []any{g.Int64() | 1<<54, int64(-1<<53 - 1), g.Uint64() | 1<<63, json.Number("100000000000000000001")}[g.IntN(4)]
	case 3:
		g.lossy = true
		return []any{math.NaN(), errors.New("e"), struct{ n int }{1}, *big.NewInt(1), func() {}}[g.IntN(5)]
	case 4, 6:
		return []any{g.value(depth - 1), g.value(depth - 1)}
	}
	return map[string]any{g.text(): g.value(depth - 1)}
}

// viaOutbox returns the job that an agent would receive for a payload.
func viaOutbox(ctx context.Context, payload any) (agenttest.Job, error) {
	var s api.Submission
	exec := func(_ context.Context, _ string, args ...any) (int, error) {
		return 1, json.Unmarshal([]byte(args[0].(string)), &s)
	}
	err := outbox.Enqueue(ctx, exec, api.Submission{Type: "t", Payload: payload})
	return agenttest.Job{Payload: s.Payload, PayloadBytes: s.PayloadBytes}, err
}

func echoArgs[T any](_ context.Context, j *agent.Job[T]) (T, error) { return j.Args, nil }

func TestValueArrivesEqualOrIsRejected(t *testing.T) {
	for name, send := range map[string]func(record) (record, error){
		"payload": func(v record) (record, error) {
			j, err := viaOutbox(t.Context(), v)
			if err != nil {
				return v, err
			}
			return agenttest.Result[record](agenttest.Run(t, echoArgs[record], j))
		},
		"result": func(v record) (record, error) {
			o := agenttest.Run(t, func(context.Context, *agent.Job[any]) (record, error) { return v, nil }, agenttest.Job{})
			if _, err := agenttest.Result[record](o); err != nil {
				return v, err
			}
			return client.Result[record](&job.Job{State: job.Completed, HandlerResult: job.HandlerResult{Result: o.Result}})
		},
		"step": func(v record) (record, error) {
			return agenttest.Result[record](agenttest.Run(t, func(ctx context.Context, _ *agent.Job[any]) (record, error) {
				return agent.Step(ctx, "s", func(context.Context) (record, error) { return v, nil })
			}, agenttest.Job{}))
		},
	} {
		for seed := range uint64(150) {
			g := generator{Rand: rand.New(rand.NewPCG(seed, 0))}
			sent := record{g.Int64(), "1.10", new(g.text()), []byte{byte(seed)}, map[int]float32{g.Int(): g.Float32()}, g.value(2)}
			got, err := send(sent)
			if (err != nil) != g.lossy || err == nil && !reflect.DeepEqual(got, sent) {
				t.Errorf("%s, seed %d: sent %#v, got %#v, %v", name, seed, sent, got, err)
				break
			}
		}
	}
}

func TestBytesArriveAsBytes(t *testing.T) {
	submitted, err := viaOutbox(t.Context(), []byte("\xff"))
	if err != nil {
		t.Fatal(err)
	}
	for _, j := range []agenttest.Job{submitted, {Payload: []byte("\xff")}} {
		if got := agenttest.Run(t, echoArgs[[]byte], j).ResultBytes; string(got) != "\xff" {
			t.Errorf("got %q", got)
		}
	}
}

// countingTransport rejects every request.
type countingTransport struct{ requests int }

func (c *countingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	c.requests++
	return &http.Response{StatusCode: http.StatusBadRequest, Body: http.NoBody, Request: r}, nil
}

func errorOf[T any](_ T, err error) error { return err }

func TestClientDoesNotSendLossyValues(t *testing.T) {
	transport := new(countingTransport)
	c, err := client.New(client.Config{Addr: "http://127.0.0.1:1", HTTP: &http.Client{Transport: transport}})
	if err != nil {
		t.Fatal(err)
	}
	ctx, v := t.Context(), []string{"\xff"}
	for i, err := range []error{
		errorOf(task.Definition[[]string, any]{Type: "t"}.Enqueue(ctx, c, v)),
		errorOf(c.Submit(ctx, api.Submission{Type: "t", IdempotencyKey: v[0]})),
		errorOf(c.Schedules.PutBody(ctx, "s", map[string]any{"template": api.ScheduleTemplate{Payload: v}}, client.Precondition{})),
		errorOf(c.Jobs.Signal(ctx, 1, "s", v)),
		errorOf(c.Runs.Start(ctx, "w", v, client.RunOptions{})),
		errorOf(client.Invoke[any](ctx, c, "t", v, client.CallOptions{})),
		errorOf(client.Invoke[any](ctx, c, "t", []byte{1}, client.CallOptions{Input: http.NoBody})),
		errorOf(c.DeadLetters.Retry(ctx, client.DeadLetterSelection{IDs: []job.ID{1}, Payload: []byte{1}})),
		errorOf(api.JobPatch{Payload: []byte{1}}.MarshalJSON()),
	} {
		if err == nil {
			t.Errorf("case %d succeeded", i)
		}
	}
	if transport.requests > 0 {
		t.Errorf("%d requests were sent", transport.requests)
	}
}
