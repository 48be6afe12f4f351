package selector

import (
	"cmp"
	"strconv"
	"strings"
)

// CompareVersions returns -1 if a is older than b, 0 if they are equal, and +1 if a is newer. A
// plain number is a valid version.
//
// It compares the dot-separated parts from left to right. Two parts that are both numbers are
// compared numerically, so 1.9 < 1.10 < v2. Other parts are compared as strings. As in semantic
// versioning, a prerelease such as 1.0-rc.1 is older than its release. Build metadata after a plus
// sign is ignored.
func CompareVersions(a, b string) int {
	a, prereleaseA := splitVersion(a)
	b, prereleaseB := splitVersion(b)
	if c := compareVersionParts(a, b); c != 0 || prereleaseA == prereleaseB {
		return c
	}

	switch {
	case prereleaseA == "":
		return 1
	case prereleaseB == "":
		return -1
	}
	return compareVersionParts(prereleaseA, prereleaseB)
}

// splitVersion splits a version such as "v1.2-rc.1+build" into "1.2" and "rc.1".
func splitVersion(v string) (release, prerelease string) {
	v, _, _ = strings.Cut(strings.TrimSpace(v), "+")
	hasVPrefix := strings.IndexAny(v, "vV") == 0 && strings.IndexAny(v, "0123456789") == 1
	if hasVPrefix {
		v = v[1:]
	}
	if i := strings.IndexByte(v, '-'); i > 0 {
		return v[:i], v[i+1:]
	}
	return v, ""
}

func compareVersionParts(a, b string) int {
	for a != "" || b != "" {
		var partA, partB string
		partA, a, _ = strings.Cut(a, ".")
		partB, b, _ = strings.Cut(b, ".")

		numberA, errA := strconv.ParseUint(cmp.Or(partA, "0"), 10, 64)
		numberB, errB := strconv.ParseUint(cmp.Or(partB, "0"), 10, 64)
		order := strings.Compare(partA, partB)
		if errA == nil && errB == nil {
			order = cmp.Compare(numberA, numberB)
		}
		if order != 0 {
			return order
		}
	}
	return 0
}
