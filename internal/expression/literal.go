package expression

import (
	"strconv"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// maskLongNumbers hides long number literals from CEL's parser, which could reject or round them.
// It replaces each such literal with a placeholder identifier of the same length. It returns the
// new text and a map from each placeholder to its number.
func maskLongNumbers(text string) (string, map[string]ref.Val) {
	const longestExactLiteral = 15
	var masked []byte
	var values map[string]ref.Val
	for start, end := 0, 0; start < len(text); start = end {
		end = tokenEnd(text, start)
		if end-start <= longestExactLiteral {
			continue
		}
		if v, ok := parseNumber(text[start:end]); ok {
			if values == nil {
				masked, values = []byte(text), make(map[string]ref.Val)
			}
			name := "_number" + strconv.Itoa(len(values))
			name += strings.Repeat("_", end-start-len(name))
			values[name] = v
			copy(masked[start:], name)
		}
	}
	if values == nil {
		return text, nil
	}
	return string(masked), values
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func isWordByte(c byte) bool { return isDigit(c) || c == '_' || 'a' <= c|0x20 && c|0x20 <= 'z' }

// tokenEnd returns the end of the string, comment, name or number that starts at text[i]. Any
// other token is treated as one byte long.
func tokenEnd(text string, i int) int {
	fractionAt := func(i int) bool { return i+1 < len(text) && text[i] == '.' && isDigit(text[i+1]) }
	switch c := text[i]; {
	case c == '"' || c == '\'':
		return stringEnd(text, i)
	case strings.HasPrefix(text[i:], "//"):
		comment, _, _ := strings.Cut(text[i:], "\n")
		return i + len(comment)
	case isDigit(c) || fractionAt(i):
		for i++; i < len(text) && (isWordByte(text[i]) || fractionAt(i) || text[i-1]|0x20 == 'e' && (text[i] == '+' || text[i] == '-')); {
			i++
		}
		return i
	case isWordByte(c):
		for i < len(text) && isWordByte(text[i]) {
			i++
		}
		return i
	}
	return i + 1
}

// stringEnd returns the end of the string literal whose opening quote is at text[i].
func stringEnd(text string, i int) int {
	prefix := strings.ToLower(text[max(i-2, 0):i])
	raw := strings.HasSuffix(prefix, "r") || prefix == "rb"
	quote := text[i : i+1]
	if triple := strings.Repeat(quote, 3); strings.HasPrefix(text[i:], triple) {
		quote = triple
	}
	for i += len(quote); i < len(text); i++ {
		if strings.HasPrefix(text[i:], quote) {
			return i + len(quote)
		}
		if text[i] == '\\' && !raw {
			i++
		}
	}
	return len(text)
}

// normalizeLiteral converts a number literal to its canonical representation (see numberType). If e
// is a placeholder that maskLongNumbers inserted, normalizeLiteral looks up the original number in
// the map and restores it.
func normalizeLiteral(e ast.Expr, masked map[string]ref.Val) {
	switch {
	case e.Kind() == ast.LiteralKind:
		e.SetKindCase(exprFactory.NewLiteral(e.ID(), normalizeNumber(e.AsLiteral())))
	case e.Kind() == ast.IdentKind && masked[e.AsIdent()] != nil:
		e.SetKindCase(exprFactory.NewLiteral(e.ID(), masked[e.AsIdent()]))
	}
}

// hideNumberLiterals replaces every number literal with zero, so that the type checker sees only
// numberType. It returns a function that restores the literals.
func (t *Tree) hideNumberLiterals() (restore func()) {
	values := make(map[ast.Expr]ref.Val)
	ast.PreOrderVisit(t.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		if e.Kind() == ast.LiteralKind && isNumber(e.AsLiteral()) {
			values[e] = e.AsLiteral()
			e.SetKindCase(exprFactory.NewLiteral(e.ID(), types.IntZero))
		}
	}))
	return func() {
		for e, v := range values {
			e.SetKindCase(exprFactory.NewLiteral(e.ID(), v))
		}
	}
}
