package builtin

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/sliceutil"
)

// bodyScanner splits a response into JSON objects and lines of other text. An object starts a line or
// follows another object, and may span lines. A JSON decoder could not resume after the text.
type bodyScanner struct {
	r *bufio.Reader
	// token is valid until the next scan. An oversized token keeps only its first maxMessageBytes and a tail.
	token    []byte
	isObject bool
	err      error
}

// scan reads the next token, which is incomplete if the body ends in it. It never waits for input
// beyond the token.
func (s *bodyScanner) scan() bool {
	s.token = s.token[:0]
	s.isObject = false
	for s.readByte() {
		switch string(s.token) {
		case " ", "\t", "\r", "\uFEFF": // skip white space and a byte order mark at the start of a token
			s.token = s.token[:0]
		case "{":
			s.isObject = true
			s.readObject()
			return true
		}
		if bytes.HasSuffix(s.token, []byte("\n")) {
			break
		}
	}
	return len(s.token) > 0
}

// readObject reads up to the closing brace, or up to a newline that no object could contain.
func (s *bodyScanner) readObject() {
	// hasKey is set at the first quote. hasText means that something else came before it, so the brace did not
	// start a JSON object. A newline ends such text, and also ends a string, because JSON strings cannot contain one.
	var inString, escaped, hasKey, hasText bool
	for depth := 1; depth > 0 && s.readByte(); {
		c := s.token[len(s.token)-1]
		switch {
		case c == '\n' && (inString || hasText):
			return
		case escaped:
			escaped = false
		case c == '"':
			inString = !inString
			hasKey = true
		case inString:
			escaped = c == '\\'
		case c == '{':
			depth++
		case c == '}':
			depth--
		case c > ' ' && !hasKey:
			hasText = true
		}
	}
}

// readByte appends one byte to the token. It returns false at the end of the body or after an error.
func (s *bodyScanner) readByte() bool {
	if s.err != nil {
		return false
	}
	c, err := s.r.ReadByte()
	if err != nil {
		s.err = err
		return false
	}

	// Bound the memory of an oversized token by discarding the older half of its tail whenever the tail is full.
	if len(s.token) == maxMessageBytes+2*messageTailBytes {
		s.token = slices.Delete(s.token, maxMessageBytes, maxMessageBytes+messageTailBytes)
	}
	s.token = append(s.token, c)
	return true
}

// jsonObject is a handler's message, a framework's error or the response to a probe.
type jsonObject map[string]json.RawMessage

func decodeObject(b []byte) (jsonObject, error) {
	var o jsonObject
	if err := jsonv2.Unmarshal(b, &o, jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(true)); err != nil {
		return nil, describeJSONError(err)
	}
	return o, nil
}

// fieldAs returns the value of a field, or zero if the field is absent or has another type.
func fieldAs[T any](o jsonObject, name string) T {
	var value, zero T
	if o[name] == nil || json.Unmarshal(o[name], &value) != nil {
		return zero
	}
	return value
}

// message converts the object to a handler's message. It ignores unknown fields and fields of the wrong
// type, because rejecting the message would repeat finished work.
func (o jsonObject) message() message {
	msg := message{
		Result:     o["result"],
		Part:       o["part"],
		Checkpoint: o["checkpoint"],
		Snooze:     fieldAs[*retryDelay](o, "snooze"),
		Log:        fieldAs[*string](o, "log"),
		Level:      fieldAs[string](o, "level"),
		Progress:   fieldAs[*float64](o, "progress"),
		Message:    fieldAs[string](o, "message"),
		Kind:       fieldAs[string](o, "kind"),
		Permanent:  fieldAs[bool](o, "permanent"),
		RetryAfter: fieldAs[*retryDelay](o, "retry_after"),
	}

	switch string(o["error"]) {
	case "", "null", "false", "0", "[]": // the field is absent, or has a common way to say "no error"
	case `""`: // an empty error counts only if the object says nothing else
		if msg.Result == nil && !msg.isReport() {
			msg.Error = new("")
		}
	default: // use the error's text, or derive one if the error is not a string
		msg.Error = cmp.Or(fieldAs[*string](o, "error"), new(o.reason()))
	}

	// Ignoring an invalid snooze would complete the job if the message also has "result":null.
	wantsSnooze := !slices.Contains([]string{"", "null", "false"}, string(o["snooze"]))
	if wantsSnooze && msg.Snooze == nil {
		msg.Error = new(`"snooze" must be ` + delayFormats)
	}
	msg.dropZeroSnooze()
	return msg
}

// isUnmistakableMessage reports whether a framework or proxy would not have sent the object as its own
// error. Many of them use the fields "error" and "message", and some use "result".
//
// An error is therefore unmistakable only if it uses a field that is specific to Orrery. A result must
// be alone or come with "success":true, and a report may have one other field, such as its level.
func (o jsonObject) isUnmistakableMessage() bool {
	msg := o.message()
	fieldCount := len(o)
	for _, name := range []string{"id", "fence"} { // any message may have these
		if o[name] != nil {
			fieldCount--
		}
	}

	switch {
	case msg.Snooze != nil:
		return true
	case msg.Error != nil:
		hasOnlyRetryAfter := msg.RetryAfter != nil && fieldCount == 2
		return msg.Kind != "" || o["permanent"] != nil || hasOnlyRetryAfter
	case msg.Result != nil:
		return fieldCount == 1 || fieldAs[bool](o, "success")
	}
	return fieldCount <= 2
}

// reason joins the fields in which frameworks describe an error. It omits the others, which hold stack
// traces and request headers in development.
func (o jsonObject) reason() string {
	const maxObjects = 4
	names := []string{"title", "error", "Error", "message", "Message", "errorMessage", "error_description", "detail", "exception"}
	objects := append([]jsonObject{o, fieldAs[jsonObject](o, "error")}, fieldAs[[]jsonObject](o, "errors")...)

	var parts []string
	for _, object := range sliceutil.First(objects, maxObjects) {
		for _, name := range names {
			text := fieldAs[string](object, name)
			if text != "" && !htmlPage.MatchString(text) && !slices.Contains(parts, text) {
				parts = append(parts, text)
			}
		}
	}

	if len(parts) == 0 {
		parts = slices.DeleteFunc(fieldAs[[]string](o, "errors"), htmlPage.MatchString)
	}
	return strings.Join(parts, ": ")
}
