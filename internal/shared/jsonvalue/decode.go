package jsonvalue

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"math"
	"strconv"
	"strings"
)

var exactIntegers = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsonv2.WithUnmarshalers(jsonv2.JoinUnmarshalers(
	jsonv2.UnmarshalFromFunc(decodeNumber),
	jsonv2.UnmarshalFunc(func(text []byte, n *json.Number) error { return json.Unmarshal(text, n) }),
)))

// Decode is like [json.Unmarshal], but does not round an integer that it stores in an interface. From
// 2^53, it uses int64, uint64 or [json.Number] instead of float64.
func Decode(text []byte, into any) error {
	if hasLongNumber(text) && jsonv2.Unmarshal(text, into, exactIntegers) == nil {
		return nil
	}
	return json.Unmarshal(text, into) // also after a failure, because callers inspect this package's errors
}

// hasLongNumber reports whether text has as many consecutive digits as 2^53.
func hasLongNumber(text []byte) bool {
	digits := 0
	for _, c := range text {
		if c < '0' || c > '9' {
			digits = 0
			continue
		}
		digits++
		if digits == 16 {
			return true
		}
	}
	return false
}

func decodeNumber(dec *jsontext.Decoder, v *any) error {
	if dec.PeekKind() != '0' {
		return errors.ErrUnsupported // selects the default decoding
	}
	text, err := dec.ReadValue()
	if err != nil {
		return err
	}
	*v, err = parseNumber(string(text))
	return err
}

func parseNumber(text string) (any, error) {
	float, err := strconv.ParseFloat(text, 64)
	if math.Abs(float) < 1<<53 || strings.ContainsAny(text, ".eE") {
		return float, err
	}

	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n, nil
	}
	if n, err := strconv.ParseUint(text, 10, 64); err == nil {
		return n, nil
	}
	if strconv.FormatFloat(float, 'f', -1, 64) == text {
		return float, nil
	}
	return json.Number(text), nil
}

// NewNumberDecoder returns a decoder for text that stores every number in an interface as a [json.Number].
func NewNumberDecoder(text []byte) *json.Decoder {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	return decoder
}
