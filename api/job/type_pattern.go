package job

import (
	"slices"
	"strings"
)

// IsTypePattern reports whether a handler's type is a pattern, such as "email.*" or "*".
func IsTypePattern(s string) bool { return s == "*" || strings.HasSuffix(s, ".*") }

// ValidateTypePattern is like [ValidateName], but also accepts "*" and a name followed by ".*".
func ValidateTypePattern(s string) string {
	if IsTypePattern(s) {
		s = strings.TrimSuffix(s, "*") + "x" // validate a name that the pattern matches
	}
	if strings.Contains(s, "*") {
		return `has a misplaced "*"; a pattern looks like "email.*" or "*"`
	}
	return ValidateName(s)
}

var privilegedTypes = []string{"exec", "http", "file.*", "service.*", "system.*", "agent.*"}

// IsPrivilegedType reports whether a job type is reserved for control over an agent's machine or network.
func IsPrivilegedType(jobType string) bool {
	return slices.ContainsFunc(privilegedTypes, func(p string) bool { return MatchesType(p, jobType) })
}

// MatchesType reports whether a handler for a name or pattern accepts a job type. The pattern "*" does
// not match privileged types, so a catch-all handler cannot take the jobs of built-in handlers.
func MatchesType(pattern, jobType string) bool {
	if pattern == "*" {
		return !IsPrivilegedType(jobType)
	}
	if IsTypePattern(pattern) {
		return strings.HasPrefix(jobType, strings.TrimSuffix(pattern, "*"))
	}
	return pattern == jobType
}

// LookupType returns the value for a job type's name, or else for the longest pattern that matches it.
// It returns the zero value if there is neither.
func LookupType[V any](byPattern map[string]V, jobType string) (none V) {
	if v, ok := byPattern[jobType]; ok || len(byPattern) == 0 {
		return v
	}

	for i := strings.LastIndexByte(jobType, '.'); i >= 0; i = strings.LastIndexByte(jobType[:i], '.') {
		if v, ok := byPattern[jobType[:i]+".*"]; ok {
			return v
		}
	}
	if v, ok := byPattern["*"]; ok && MatchesType("*", jobType) {
		return v
	}
	return none
}
