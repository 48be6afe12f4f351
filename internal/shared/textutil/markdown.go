package textutil

import "strings"

// EscapeMarkdown returns s as one line of Markdown that is safe in a table cell. Text in backquotes
// is kept as inline code, and all other markup is escaped.
func EscapeMarkdown(s string) string {
	var b strings.Builder
	inCode := false
	for _, r := range SingleLine(s) {
		switch {
		case r == '`':
			inCode = !inCode
		case r == '|', !inCode && strings.ContainsRune(`\*_[]<>~&`, r):
			b.WriteByte('\\')
		}
		b.WriteRune(r)
	}
	return b.String()
}
