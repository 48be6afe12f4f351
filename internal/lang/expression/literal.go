package expression

import (
	"regexp"
	"strconv"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// tokenPattern matches the CEL tokens that can contain digits. An unterminated string extends to the
// end of the text, which keeps the search linear.
var tokenPattern = regexp.MustCompile(`(?is)` +
	`b?rb?(?:""".*?(?:"""|$)|'''.*?(?:'''|$)|"[^"]*"?|'[^']*'?)` + // raw strings
	`|"""(?:\\.|.)*?(?:"""|$)|'''(?:\\.|.)*?(?:'''|$)` + // triple-quoted strings
	`|"(?:\\.|[^"])*"?|'(?:\\.|[^'])*'?` + // other strings
	`|//[^\n]*` + // comments
	`|\.?\d(?:e[+-]|\w|\.\d)*` + // numbers
	`|\w+`) // names

// maskLongNumbers hides long number literals from CEL's parser, which could reject or round them.
// It replaces each such literal with a placeholder identifier of the same length. It returns the
// new text and a map from each placeholder to its number.
func maskLongNumbers(text string) (string, map[string]ref.Val) {
	const longestExactLiteral = 15
	values := map[string]ref.Val{}
	masked := tokenPattern.ReplaceAllStringFunc(text, func(token string) string {
		if len(token) <= longestExactLiteral {
			return token
		}
		v, ok := parseNumber(token)
		if !ok {
			return token
		}

		name := "_number" + strconv.Itoa(len(values))
		name += strings.Repeat("_", len(token)-len(name))
		values[name] = v
		return name
	})
	return masked, values
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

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
