package selector

import (
	"cmp"
	"strconv"
	"strings"
)

// CompareVersions returns -1, 0 or +1 as a stands before, beside or behind b. It orders versions by
// their parts, as numbers where both are: 1.9 < 1.10 < v2. What stands after a hyphen comes before
// the version itself, and what stands after a plus doesn't count, as in semantic versions. Plain
// numbers are versions, too.
func CompareVersions(a, b string) int {
	a, prereleaseA := splitVersion(a)
	b, prereleaseB := splitVersion(b)
	if c := compareVersionParts(a, b); c != 0 || prereleaseA == prereleaseB {
		return c
	}
	switch "" {
	case prereleaseA:
		return 1
	case prereleaseB:
		return -1
	}
	return compareVersionParts(prereleaseA, prereleaseB)
}

// splitVersion returns "1.2" and "rc.1" of "v1.2-rc.1+build".
func splitVersion(v string) (release, prerelease string) {
	v, _, _ = strings.Cut(strings.TrimSpace(v), "+")
	if len(v) > 1 && (v[0] == 'v' || v[0] == 'V') && isDigit(v[1]) {
		v = v[1:]
	}
	if i := strings.IndexByte(v, '-'); i > 0 {
		return v[:i], v[i+1:]
	}
	return v, ""
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func compareVersionParts(a, b string) int {
	for a != "" || b != "" {
		var x, y string
		x, a, _ = strings.Cut(a, ".")
		y, b, _ = strings.Cut(b, ".")
		m, errX := strconv.ParseUint(cmp.Or(x, "0"), 10, 64)
		n, errY := strconv.ParseUint(cmp.Or(y, "0"), 10, 64)
		c := strings.Compare(x, y)
		if errX == nil && errY == nil {
			c = cmp.Compare(m, n)
		}
		if c != 0 {
			return c
		}
	}
	return 0
}
