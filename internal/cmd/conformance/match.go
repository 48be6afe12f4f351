package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// agentMessage is a message from the agent. jsonFields holds the body of the message. Numbers in
// jsonFields are stored as json.Number, so that no precision is lost.
type agentMessage struct {
	conn       *agentConn
	kind       string
	jsonFields map[string]any
	decoded    wire.Message
}

func (m agentMessage) String() string {
	return formatTruncatedJSON(map[string]any{m.kind: m.jsonFields})
}

// formatTruncatedJSON formats v as JSON for display, truncated to 400 bytes.
func formatTruncatedJSON(v any) string {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return err.Error()
	}

	const limit = 400
	text := strings.TrimSpace(b.String())
	if len(text) > limit {
		text = strings.ToValidUTF8(text[:limit], "") + fmt.Sprintf("… (%d bytes)", len(text))
	}
	return text
}

func decodeJSON(b []byte) (any, error) {
	decoder := jsonvalue.NewNumberDecoder(b)
	var v any
	if err := decoder.Decode(&v); err != nil {
		return nil, err
	}
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("unexpected data after the JSON value")
	}
	return v, nil
}

// repeatedStringPattern matches a script's shorthand for a long string, such as "900000 × a".
var repeatedStringPattern = regexp.MustCompile(`^(\d+) × (.+)$`)

func expandRepeatedStrings(v any) any {
	switch v := v.(type) {
	case string:
		if m := repeatedStringPattern.FindStringSubmatch(v); m != nil {
			n, _ := strconv.Atoi(m[1])
			return strings.Repeat(m[2], n)
		}
	case map[string]any:
		for k := range v {
			v[k] = expandRepeatedStrings(v[k])
		}
	case []any:
		for i := range v {
			v[i] = expandRepeatedStrings(v[i])
		}
	}
	return v
}

// scriptMessage is a message to send or a pattern to match, as written in a script.
type scriptMessage struct {
	kind string
	body map[string]any
}

func (s scriptMessage) String() string { return formatTruncatedJSON(map[string]any{s.kind: s.body}) }

// parseScriptMessages parses a JSON message or an array of messages. In a "<" step, an array is
// sent as one frame.
func parseScriptMessages(text string) ([]scriptMessage, error) {
	v, err := decodeJSON([]byte(text))
	if err != nil {
		return nil, err
	}

	items, ok := expandRepeatedStrings(v).([]any)
	if !ok {
		items = []any{v}
	}

	messages := make([]scriptMessage, 0, len(items))
	for _, item := range items {
		object, _ := item.(map[string]any)
		if len(object) != 1 {
			return nil, fmt.Errorf("invalid message %s: it must be an object with exactly one key", formatTruncatedJSON(item))
		}
		for kind, body := range object {
			fields, ok := body.(map[string]any)
			if !ok {
				return nil, fmt.Errorf("invalid message %s: its body must be an object", formatTruncatedJSON(item))
			}
			messages = append(messages, scriptMessage{kind, fields})
		}
	}
	return messages, nil
}

// nonEmptyWildcard matches any non-empty value in a script's pattern.
const nonEmptyWildcard = "*"

// unorderedFields lists the array fields whose order does not matter.
var unorderedFields = []string{"assigned", "outbox", "capabilities"}

// matchObject reports whether a received object matches every field of a pattern. If a field is
// empty in the pattern, the object may omit that field, because the protocol treats empty and
// missing fields as equivalent.
func matchObject(pattern, got map[string]any) bool {
	for field := range pattern {
		if !matchValue(field, pattern[field], got[field]) {
			return false
		}
	}
	return true
}

// matchValue reports whether the received value of a field matches its pattern. The protocol's objects may
// have more fields than the pattern, but the fields that carry a handler's own data must match exactly.
// The name of the field is "" for an element of an array.
func matchValue(field string, pattern, got any) bool {
	if pattern == nonEmptyWildcard {
		return !isEmptyValue(got)
	}
	if isEmptyValue(pattern) {
		return isEmptyValue(got)
	}
	isHandlerData := field == "result" || field == "data" || field == "reported"
	if isHandlerData {
		return equalJSON(pattern, got)
	}

	switch p := pattern.(type) {
	case map[string]any:
		object, ok := got.(map[string]any)
		return ok && matchObject(p, object)
	case []any:
		elements, ok := got.([]any)
		switch {
		case !ok:
			return false
		case field == "capabilities": // the agent may have additional capabilities
			return matchUnorderedSubset(p, elements)
		case len(elements) != len(p):
			return false
		case slices.Contains(unorderedFields, field):
			return matchUnorderedSubset(p, elements)
		}
		return slices.EqualFunc(p, elements, func(p, g any) bool { return matchValue("", p, g) })
	}
	return equalJSON(pattern, got)
}

// matchUnorderedSubset reports whether each element of pattern matches a different element of got.
func matchUnorderedSubset(pattern, got []any) bool {
	used := make([]bool, len(got))
next:
	for _, p := range pattern {
		for i, g := range got {
			if !used[i] && matchValue("", p, g) {
				used[i] = true
				continue next
			}
		}
		return false
	}
	return true
}

func isEmptyValue(v any) bool {
	switch v := v.(type) {
	case nil:
		return true
	case string:
		return v == ""
	case bool:
		return !v
	case json.Number:
		f, err := v.Float64()
		return err == nil && f == 0
	case []any:
		return len(v) == 0
	case map[string]any:
		return len(v) == 0
	}
	return false
}

// attemptOrCallKey returns a key for the attempt or call that a message refers to, or "" if it
// refers to neither.
func attemptOrCallKey(body map[string]any) string {
	switch {
	case body["job"] != nil:
		return fmt.Sprintf("job %v fence %v", body["job"], body["fence"])
	case body["call"] != nil:
		return fmt.Sprintf("call %v", body["call"])
	}
	return ""
}

// violates returns a violation that reports m in place of what was expected.
func (m agentMessage) violates(expected string) *Violation { return newViolation(expected, "%s", m) }

// equalJSON reports whether two decoded values are equal. Numbers are compared by value.
func equalJSON(a, b any) bool {
	switch a := a.(type) {
	case map[string]any:
		b, ok := b.(map[string]any)
		return ok && maps.EqualFunc(a, b, equalJSON)
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, equalJSON)
	case json.Number:
		b, ok := b.(json.Number)
		if !ok {
			return false
		}
		if areIntegers := !strings.ContainsAny(string(a+b), ".eE"); areIntegers {
			return a == b // compare the text, because a float64 would round large integers
		}
		x, _ := a.Float64()
		y, _ := b.Float64()
		return x == y
	}
	return a == b
}
