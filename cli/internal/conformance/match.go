package conformance

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/internal/wire"
)

// message is one that the agent has sent, as it was written: numbers keep their digits.
type message struct {
	conn *conn
	kind string
	body map[string]any
	wire wire.Message
}

func (m message) String() string { return show(map[string]any{m.kind: m.body}) }

// show writes JSON for a person, shortened.
func show(v any) string {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return err.Error()
	}
	const most = 400
	text := strings.TrimSpace(b.String())
	if len(text) > most {
		text = strings.ToValidUTF8(text[:most], "") + fmt.Sprintf("… (%d bytes)", len(text))
	}
	return text
}

func decode(b []byte) (any, error) {
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil {
		return nil, err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("something comes after the JSON")
	}
	return v, nil
}

// repeated stands in a script for a long text: "900000 × a".
var repeated = regexp.MustCompile(`^(\d+) × (.+)$`)

func expand(v any) any {
	switch v := v.(type) {
	case string:
		if m := repeated.FindStringSubmatch(v); m != nil {
			n, _ := strconv.Atoi(m[1])
			return strings.Repeat(m[2], n)
		}
	case map[string]any:
		for k := range v {
			v[k] = expand(v[k])
		}
	case []any:
		for i := range v {
			v[i] = expand(v[i])
		}
	}
	return v
}

// scripted is a message of a script.
type scripted struct {
	kind string
	body map[string]any
}

func (s scripted) String() string { return show(map[string]any{s.kind: s.body}) }

// readScript reads one message, or an array of them, which is sent as one frame.
func readScript(text string) ([]scripted, error) {
	v, err := decode([]byte(text))
	if err != nil {
		return nil, err
	}
	list, ok := expand(v).([]any)
	if !ok {
		list = []any{v}
	}
	all := make([]scripted, 0, len(list))
	for _, item := range list {
		object, _ := item.(map[string]any)
		if len(object) != 1 {
			return nil, fmt.Errorf("%s is no message", show(item))
		}
		for kind, body := range object {
			fields, ok := body.(map[string]any)
			if !ok {
				return nil, fmt.Errorf("%s is no message", show(item))
			}
			all = append(all, scripted{kind, fields})
		}
	}
	return all, nil
}

// anything in a script stands for any value that is not empty.
const anything = "*"

// lists are the fields whose order says nothing.
var lists = []string{"held", "outbox", "capabilities"}

// matches reports whether got has everything that the pattern has. What is empty in the
// pattern may be absent: the protocol means the same by both.
func matches(pattern, got map[string]any) bool {
	for field := range pattern {
		if !match(field, pattern[field], got[field]) {
			return false
		}
	}
	return true
}

func match(field string, pattern, got any) bool {
	if pattern == anything {
		return !empty(got)
	}
	if empty(pattern) {
		return empty(got)
	}
	if field == "result" || field == "data" {
		return same(pattern, got)
	}
	switch p := pattern.(type) {
	case map[string]any:
		g, ok := got.(map[string]any)
		return ok && matches(p, g)
	case []any:
		g, ok := got.([]any)
		switch {
		case !ok:
			return false
		case field == "capabilities": // there may be more
			return matchSet(p, g)
		case len(g) != len(p):
			return false
		case slices.Contains(lists, field):
			return matchSet(p, g)
		}
		for i := range p {
			if !match("", p[i], g[i]) {
				return false
			}
		}
		return true
	case json.Number:
		g, ok := got.(json.Number)
		return ok && sameNumber(p, g)
	}
	return pattern == got
}

// same reports whether two values of a user are equal: nothing is left out of them.
func same(a, b any) bool {
	switch a := a.(type) {
	case map[string]any:
		b, ok := b.(map[string]any)
		if !ok || len(a) != len(b) {
			return false
		}
		for k := range a {
			v, there := b[k]
			if !there || !same(a[k], v) {
				return false
			}
		}
		return true
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, same)
	case json.Number:
		b, ok := b.(json.Number)
		return ok && sameNumber(a, b)
	}
	return a == b
}

func matchSet(pattern, got []any) bool {
	used := make([]bool, len(got))
next:
	for _, p := range pattern {
		for i, g := range got {
			if !used[i] && match("", p, g) {
				used[i] = true
				continue next
			}
		}
		return false
	}
	return true
}

// sameNumber compares digits, because those of a fence don't fit into a float.
func sameNumber(a, b json.Number) bool {
	if a == b {
		return true
	}
	if !strings.ContainsAny(string(a)+string(b), ".eE") {
		return false
	}
	x, errX := a.Float64()
	y, errY := b.Float64()
	return errX == nil && errY == nil && x == y
}

func empty(v any) bool {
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

// about is what a message belongs to: an attempt, a call, or the agent itself.
func about(body map[string]any) string {
	switch {
	case body["job"] != nil:
		return fmt.Sprintf("job %v fence %v", body["job"], body["fence"])
	case body["call"] != nil:
		return fmt.Sprintf("call %v", body["call"])
	}
	return ""
}
