package payloads

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"unicode/utf8"

	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
)

// Scalar is a string that may be written as a JSON number or boolean, as in ["sleep", 5].
type Scalar string

// UnmarshalJSON keeps a number or boolean exactly as written. It rejects null, which would
// otherwise become an empty string.
func (s *Scalar) UnmarshalJSON(b []byte) error {
	switch string(b) {
	case "null":
		return errors.New(`an argument, variable or header cannot be null; in YAML, put quotes around "~" and "null"`)
	case "true", "false":
		*s = Scalar(b)
		return nil
	}
	return (*StringOrNumber)(s).UnmarshalJSON(b)
}

// StringOrNumber is a string that may be written as a JSON number.
type StringOrNumber string

// UnmarshalJSON accepts a string or a number. It keeps a number exactly as written.
func (n *StringOrNumber) UnmarshalJSON(b []byte) error {
	if jsonscan.Kind(b) == '0' { // any number
		*n = StringOrNumber(b)
		return nil
	}
	return json.Unmarshal(b, (*string)(n))
}

// Content is the content of a file or an HTTP body. In JSON, content that is valid UTF-8 is a
// string. Other content has the form {"base64":"…"}.
type Content []byte

// MarshalJSON implements json.Marshaler.
func (c Content) MarshalJSON() ([]byte, error) {
	if !utf8.Valid(c) {
		return c.MarshalBase64()
	}

	return jsonvalue.Encode(string(c)) // json.Marshal escapes HTML, which could make the content six times larger
}

// MarshalBase64 encodes the content as {"base64":"…"}, even if it is valid UTF-8.
func (c Content) MarshalBase64() ([]byte, error) {
	return json.Marshal(map[string]string{"base64": base64.StdEncoding.EncodeToString(c)})
}

// decodePlainBase64 decodes the output of MarshalBase64 in one pass, where UnmarshalJSON needs several. It
// reports false for any other JSON value.
func (c *Content) decodePlainBase64(b []byte) bool {
	text, hasPrefix := bytes.CutPrefix(b, []byte(`{"base64":"`))
	text, hasSuffix := bytes.CutSuffix(text, []byte(`"}`))
	data, err := base64.StdEncoding.AppendDecode([]byte{}, text)
	if !hasPrefix || !hasSuffix || err != nil {
		return false
	}
	*c = data
	return true
}

// UnmarshalJSON implements json.Unmarshaler.
func (c *Content) UnmarshalJSON(b []byte) error {
	if len(b) > 0 && b[0] == '"' {
		text, err := jsonscan.Unquote(b)
		*c = Content(text)
		return err
	}

	var raw struct {
		Base64 *[]byte `json:"base64"`
	}
	if err := Decode(b, &raw); err != nil || raw.Base64 == nil {
		return errors.New(`content must be a string or {"base64":"…"}`)
	}
	*c = *raw.Base64
	return nil
}
