package expression

import (
	"crypto/sha256"
	"encoding/hex"
	"net/url"
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/orrery-io/orrery/internal/shared/textfile"
	"github.com/orrery-io/orrery/internal/text/jsonsyntax"
)

func mapString(f func(string) string) func(call) ref.Val {
	return func(c call) ref.Val { return types.String(f(c.stringArg(0))) }
}

func (c call) resultTooLarge() ref.Val {
	return types.NewErr("the result of %s() is larger than 4 MiB", c.node.name)
}

func celSplit(c call) ref.Val {
	if strings.Count(c.stringArg(0), c.stringArg(1)) >= maxListLength {
		return types.NewErr("split() would return more than %d parts", maxListLength)
	}
	return toList(strings.Split(c.stringArg(0), c.stringArg(1)))
}

func celJoin(c call) ref.Val {
	var b strings.Builder
	for i, x := range elementsOrKeys(c.args[0]) {
		if i > 0 && len(c.args) > 1 {
			b.WriteString(c.stringArg(1))
		}
		text, ok := toText(x).(types.String)
		if !ok {
			return types.NewErr("join() requires a list of strings or numbers; convert other values with json(x)")
		}
		if b.Len()+len(text) > MaxJSONBytes {
			return c.resultTooLarge()
		}
		b.WriteString(string(text))
	}
	return types.String(b.String())
}

func celReplace(c call) ref.Val {
	text := c.stringArg(0)
	from := c.stringArg(1)
	to := c.stringArg(2)
	if len(text)+strings.Count(text, from)*len(to) > MaxJSONBytes {
		return c.resultTooLarge()
	}
	return types.String(strings.ReplaceAll(text, from, to))
}

// celQuote quotes a value, or each element of a list, as one word for a POSIX shell.
func celQuote(c call) ref.Val {
	values := c.args
	if _, ok := values[0].(traits.Lister); ok {
		values = elementsOrKeys(values[0])
	}

	var b strings.Builder
	for i, v := range values {
		if v.Type() != types.StringType && !isNumber(v) {
			return types.NewErr("quote() requires a string, a number or a list of them, not a value of type %s; convert it with json(x)",
				v.Type().TypeName())
		}
		text := string(toText(v).(types.String))
		if strings.Contains(text, "\x00") {
			return types.NewErr("quote(%q): a shell word cannot contain a NUL character; encode it with base64.encode(x)",
				valueExcerpt(v))
		}

		if i > 0 {
			b.WriteByte(' ')
		}
		if b.Len()+len(text)+3*strings.Count(text, "'") > MaxJSONBytes {
			return c.resultTooLarge()
		}
		b.WriteString("'" + strings.ReplaceAll(text, "'", `'\''`) + "'")
	}
	return types.String(b.String())
}

func celToJSON(c call) ref.Val {
	b, err := appendValue(nil, c.args[0], 0)
	if err != nil {
		return types.NewErr("json() failed: %v", err)
	}
	return types.String(b)
}

func celParseJSON(c call) ref.Val {
	raw := textfile.Decode([]byte(c.stringArg(0)))
	if err := jsonsyntax.Check(raw); err != nil {
		return types.NewErr("the argument of parse() is %s", err.Error())
	}
	return types.DefaultTypeAdapter.NativeToValue(DecodeJSON(raw))
}

func celBase64(c call) ref.Val {
	c.args[0] = c.args[0].ConvertToType(types.BytesType)
	return c.callBuiltin()
}

func celSHA256(c call) ref.Val {
	sum := sha256.Sum256(c.args[0].ConvertToType(types.BytesType).(types.Bytes))
	return types.String(hex.EncodeToString(sum[:]))
}

// percentEncode escapes s for use in a URL. It encodes a space as %20 instead of "+", so that the
// result is valid in both a path and a query.
func percentEncode(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }

func celURLDecode(c call) ref.Val {
	text, err := url.QueryUnescape(c.stringArg(0))
	if err != nil {
		return types.NewErr("urlDecode(%q): %v", valueExcerpt(c.args[0]), err)
	}
	return types.Bytes(text).ConvertToType(types.StringType) // rejects invalid UTF-8
}
