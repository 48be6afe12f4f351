package filetree

import (
	"encoding/hex"
	"fmt"
	"path/filepath"
	"strings"
	"unicode/utf8"
)

// EncodeName returns a form of name that survives JSON encoding. It replaces each backslash, and
// each byte that is not valid UTF-8, with \x and two lowercase hexadecimal digits.
func EncodeName(name string) string {
	var b strings.Builder
	for name != "" {
		r, n := utf8.DecodeRuneInString(name)
		isInvalid := r == utf8.RuneError && n == 1
		if r == '\\' || isInvalid {
			fmt.Fprintf(&b, `\x%02x`, name[0])
		} else {
			b.WriteString(name[:n])
		}
		name = name[n:]
	}
	return b.String()
}

// DecodeName reverses [EncodeName]. It returns false if EncodeName cannot have produced text. Each
// name therefore has only one encoding, and an escape cannot hide a slash or a dot.
func DecodeName(text string) (name string, ok bool) {
	parts := strings.Split(text, `\x`)
	for i := 1; i < len(parts); i++ {
		b, err := hex.DecodeString(parts[i][:min(2, len(parts[i]))])
		if err != nil || len(b) != 1 {
			return "", false
		}
		parts[i] = string(b) + parts[i][2:]
	}

	name = strings.Join(parts, "")
	return name, EncodeName(name) == text
}

// IsLocal reports whether the slash-separated name is a valid relative path that stays inside its
// directory. It does not access the file system.
func IsLocal(name string) bool {
	return filepath.IsLocal(name) && !strings.ContainsRune(name, 0) && filepath.ToSlash(name) == name
}
