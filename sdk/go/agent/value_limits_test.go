package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

type listNode struct{ Next *listNode }

// sharedTree returns a value that refers to leaf 2^levels times.
func sharedTree[T any](leaf T, levels int, pair func(T) T) T {
	for range levels {
		leaf = pair(leaf)
	}
	return leaf
}

func pairOfValues(v any) any { return []any{v, v} }

func TestOversizedValueIsNotEncoded(t *testing.T) {
	text := strings.Repeat(" ", 64<<10)
	var pointerCycle any
	pointerCycle = &pointerCycle
	type embedded struct{ Rows []string }
	for name, tc := range map[string]struct {
		value any
		kind  string
	}{
		"linked list":     {sharedTree(nil, 100, func(n *listNode) *listNode { return &listNode{n} }), "bad_result"},
		"nested slices":   {sharedTree(nil, 100, func(v any) any { return []any{v} }), "bad_result"},
		"pointer cycle":   {pointerCycle, "bad_result"},
		"shared string":   {slices.Repeat([]string{text}, 20), "result_too_large"},
		"shared bytes":    {slices.Repeat([][]byte{[]byte(text)}, 20), "result_too_large"},
		"shared key":      {slices.Repeat([]map[string]int{{text: 1}}, 20), "result_too_large"},
		"shared raw JSON": {slices.Repeat([]job.JSON{job.JSON(`"\"` + text + `"`)}, 20), "result_too_large"},
		"shared children": {sharedTree[any](text, 5, pairOfValues), "result_too_large"},
		"embedded struct": {struct{ *embedded }{&embedded{slices.Repeat([]string{text}, 20)}}, "result_too_large"},
	} {
		t.Run(name, func(t *testing.T) {
			v := map[string]any{"a": trap(func() { t.Error("the encoder ran") }), "b": tc.value}
			expectEqual(t, "error kind", buildResult(v, nil, nil).Error.Kind, tc.kind)
			if _, err := encodeStepResult(new(stepState), v); err == nil {
				t.Error("the step result was accepted")
			}
			if _, err := encodeReportedState(v); err == nil {
				t.Error("the reported state was accepted")
			}
		})
	}
}

type (
	shortJSON     []string
	shortText     struct{ Text string }
	alwaysZero    struct{ Text string }
	promotedLeft  struct{ Hidden, Ambiguous, Tagged string }
	promotedRight struct {
		Ambiguous string
		Winner    int `json:"Tagged"`
	}
	selfEmbedding struct {
		*selfEmbedding
		Text string
	}
)

func (shortJSON) MarshalJSON() ([]byte, error)  { return []byte("1"), nil }
func (*shortText) MarshalText() ([]byte, error) { return nil, nil }
func (*alwaysZero) IsZero() bool                { return true }

func TestValueThatFitsIsEncoded(t *testing.T) {
	huge := strings.Repeat(" ", 2*job.MaxPayloadBytes)
	for name, v := range map[string]any{
		"largest string": huge[:job.MaxPayloadBytes-2],
		"largest object": map[string]any{"a": []any{1, struct{ B string }{huge[:job.MaxPayloadBytes-len(`{"a":[1,{"B":""}]}`)]}}},
		"deepest value":  sharedTree[any]([]byte("a"), job.MaxJSONDepth, func(v any) any { return &[]any{v} }),
		"deepest nil":    sharedTree[any](map[string]any(nil), job.MaxJSONDepth, func(v any) any { return []any{v} }),
		"marshalers":     []any{shortJSON{huge}, &shortText{huge}, []shortText{{huge}}},
		"padded JSON":    []json.RawMessage{json.RawMessage(`["\\"` + huge + "]")},
		"self-embedding": selfEmbedding{selfEmbedding: &selfEmbedding{Text: huge}},
		"omitted fields": struct {
			Skipped string     `json:"-"`
			Zero    alwaysZero `json:",omitzero"`
			private string
		}{huge, alwaysZero{huge}, huge},
		"empty fields": make([]struct {
			Empty []int `json:"a_long_name_that_would_exceed_the_limit_if_it_were_counted,omitempty"`
		}, 20_000),
		"hidden fields": struct {
			promotedLeft
			promotedRight
			Hidden int
		}{promotedLeft{huge, huge, huge}, promotedRight{Ambiguous: huge}, 1},
	} {
		if err := encodeResult(new(wire.Result), v); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// lastLineSink records the text of the latest log call.
type lastLineSink struct {
	handlerSink
	text string
}

func (s *lastLineSink) writeLogLines(_ time.Time, _, text string) { s.text = text }

type namedMap map[string]any

func (namedMap) String() string { return "named" }

func TestOversizedValueIsNotFormatted(t *testing.T) {
	// A deep value takes the same path as a cyclic one, but a failure does not end the test process.
	deep := sharedTree(nil, 2*maxValueDepth, func(v any) any { return []any{v} })
	named, text := namedMap{"a": deep}, strings.Repeat("x", 1<<20)
	joined := sharedTree(errors.New(text), 5, func(e error) error { return errors.Join(e, e) })
	sink := new(lastLineSink)
	j := &RawJob{sink: sink}
	for i, tc := range []struct {
		format string
		args   []any
	}{
		{"%d", []any{named}},
		{"%#v", []any{named}},
		{"%w", []any{named}},
		{"%% %-*d %d", []any{1, 2, named}},
		{"%[2]d %[1]v", []any{1, named}},
		{"extra", []any{deep}},
		{"%s", []any{[]any{&struct{ M namedMap }{named}}}},
		{"%v", []any{reflect.ValueOf(deep)}},
		{"%v", []any{slog.AnyValue(deep)}},
		{"%v", []any{new(slog.AnyValue(deep))}},
		{"%v", []any{[]slog.Attr{slog.Group("g", "a", deep)}}},
		{"%v", []any{sharedTree[any](text, 5, pairOfValues)}},
		{"%v", []any{Permanent(joined)}},
	} {
		if j.Logf(tc.format, tc.args...); !strings.HasPrefix(sink.text, tc.format+" (a value that") {
			t.Errorf("case %d: Logf(%q) logged %.50q", i, tc.format, sink.text)
		}
	}
	for _, v := range []any{reflect.ValueOf(deep), joined} {
		if j.Log().Info("m", "k", v); !strings.Contains(sink.text, "(a value that") {
			t.Errorf("an attribute of type %T was logged as %.50q", v, sink.text)
		}
	}
	j.Log().Info("m", slog.GroupAttrs("g", slices.Repeat([]slog.Attr{slog.String("k", text)}, 18)...))
	if !strings.HasSuffix(sink.text, "dropped)") {
		t.Errorf("a large group was logged in full, as %d bytes", len(sink.text))
	}
}

func TestValueThatFitsIsFormatted(t *testing.T) {
	cyclic := namedMap{}
	cyclic["a"] = cyclic
	list := new(listNode)
	list.Next = list
	sink := new(lastLineSink)
	for format, args := range map[string][]any{
		"%v %s %+v %q %T %p": {cyclic, cyclic, cyclic, cyclic, cyclic, cyclic},
		"%[2]d %[1]v":        {cyclic, 1},
		"%v %s %#v":          {list, list, list},
		"%v %v %v %v":        {nil, (*Error)(nil), errors.Join(errors.New("a"), (*StepError)(nil)), reflect.Value{}},
		"%.3s":               {strings.Repeat("x", 17<<20)},
		"%[9]d %[x %":        {1},
	} {
		(&RawJob{sink: sink}).Logf(format, args...)
		expectEqual(t, format, sink.text, fmt.Sprintf(format, args...))
	}
}

type errorList []error

func (errorList) Error() string     { return "list" }
func (l errorList) Unwrap() []error { return l }

func TestErrorWithSharedChildrenIsReplaced(t *testing.T) {
	for _, err := range []error{
		sharedTree(errors.New("x"), 20, func(e error) error { return errorList{e, e} }),
		errors.Join(slices.Repeat([]error{errors.New(strings.Repeat("x", 1<<20))}, 20)...),
	} {
		if got := toWireFailure(err).Message; !strings.HasPrefix(got, "the error of type") {
			t.Errorf("an error of type %T was reported as %.50q", err, got)
		}
	}
	if !toWireFailure(Permanent(errors.New(strings.Repeat("x", 17<<20)))).Permanent {
		t.Error("a single long error was replaced")
	}
}

func BenchmarkSmallValue(b *testing.B) {
	type order struct {
		ID    int      `json:"id"`
		Name  string   `json:"name"`
		Tags  []string `json:"tags,omitempty"`
		Total float64  `json:"total"`
	}
	var structValue any = order{1, "a small order", []string{"a", "b"}, 9.5}
	var mapValue any = map[string]any{"id": 1, "name": "a small order", "tags": []any{"a", "b"}}
	j, err := &RawJob{sink: new(lastLineSink)}, Permanent(errors.New("no"))
	for name, f := range map[string]func(){
		"struct":      func() { buildResult(structValue, nil, nil) },
		"map":         func() { buildResult(mapValue, nil, nil) },
		"error":       func() { buildResult(nil, err, nil) },
		"Logf":        func() { j.Logf("item %d of %s", 1, "order") },
		"Logf struct": func() { j.Logf("got %v", structValue) },
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				f()
			}
		})
	}
}
