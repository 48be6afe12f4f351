package job

import (
	"fmt"
	"slices"
	"strings"
)

// MaxEventDataBytes is the maximum size of the data of a custom event, as JSON.
const MaxEventDataBytes = 16 << 10

// reservedEventPrefixes lists the words that a custom event type cannot start with, such as "job"
// in "job.paid". They are the existing resource kinds, plus names that are reserved for future
// built-in types.
var reservedEventPrefixes = append(EventKinds(), "orrery", "cluster", "node", "artifact")

// ValidateCustomEventType returns "" if s is a valid type for a custom event. Otherwise, it returns
// a description of the problem, such as "is required".
//
// A custom type has two or more segments, separated by dots, as in "order.paid". A segment consists
// of lowercase letters, digits, underscores and hyphens.
//
// A misspelled built-in type should cause an error instead of being accepted as a custom type.
// These types are therefore rejected too:
//   - A type whose first segment is a reserved word, such as "job".
//   - A type that differs from a built-in type by one typo, such as
//     "jobs.completed". Only built-in types with the same first letter
//     are compared.
func ValidateCustomEventType(s string) string {
	segments := strings.Split(s[:min(len(s), MaxNameBytes)], ".")
	switch {
	case s == "":
		return "is required"
	case len(s) > MaxNameBytes:
		return fmt.Sprintf("is %d bytes long; the limit is %d", len(s), MaxNameBytes)
	case !EventType(s).IsCustom():
		return "is a built-in event type, which only Orrery can emit; use a type of your own, such as order.paid"
	case len(segments) < 2 || slices.ContainsFunc(segments, isInvalidEventSegment):
		return "must be two or more words separated by dots, such as order.paid; use only lowercase letters, digits, _ and -"
	case slices.Contains(reservedEventPrefixes, segments[0]):
		return fmt.Sprintf("starts with %q, which is reserved for built-in events; use another prefix, as in app.%s", segments[0]+".", s)
	}

	for _, builtin := range builtinEventTypes {
		if s[0] == builtin[0] && isOneEditApart(s, string(builtin)) {
			return fmt.Sprintf("is too similar to the built-in type %s; use another prefix, as in app.%s", builtin, s)
		}
	}
	return ""
}

func isInvalidEventSegment(s string) bool {
	return s == "" || strings.Trim(s, "abcdefghijklmnopqrstuvwxyz0123456789_-") != ""
}

// isOneEditApart reports whether inserting, deleting or replacing one byte, or swapping two
// adjacent bytes, turns a into b.
func isOneEditApart(a, b string) bool {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	if len(a) == 2 && len(b) == 2 {
		return a[0] == b[1] && a[1] == b[0]
	}
	return max(len(a), len(b)) == 1
}
