package secret

import (
	"regexp"
	"strings"
)

// ansiCode matches an ECMA-48 control sequence, operating system command or other escape sequence, even
// if the end of the text cuts it off. For some terminals, tput follows a reset with the shift-in character.
var ansiCode = regexp.MustCompile(`\x1b(?:\[[0-?]*[ -/]*[@-~]?|\][^\x07\x1b\n]*\x07?|[ -/]*[0-~]?)\x0f?`)

// stripANSI returns the text that a viewer displays for s, and the offset in s of each of its bytes.
// It returns nothing if s has no ANSI codes.
func stripANSI(s string) (visible string, offsets []int) {
	if !strings.Contains(s, "\x1b") {
		return "", nil
	}

	text := make([]byte, 0, len(s))
	offsets = make([]int, 0, len(s))
	for i := 0; i < len(s); {
		if s[i] == '\x1b' {
			i += len(ansiCode.FindString(s[i:]))
			continue
		}
		text = append(text, s[i])
		offsets = append(offsets, i)
		i++
	}
	return string(text), offsets
}
