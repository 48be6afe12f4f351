package model

import (
	"fmt"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// fieldErrors collects the problems of a definition. The first argument of each method is the JSON
// pointer of a field. A check that passes allocates nothing.
type fieldErrors []job.FieldError

func (e *fieldErrors) add(pointer, format string, args ...any) {
	*e = append(*e, job.FieldError{Pointer: pointer, Detail: fmt.Sprintf(format, args...)})
}

// addAll adds problems whose pointers are relative to the given one.
func (e *fieldErrors) addAll(pointer string, problems []job.FieldError) {
	for _, p := range problems {
		e.report(pointer+p.Pointer, p.Detail)
	}
}

// report adds a problem, unless it is empty.
func (e *fieldErrors) report(pointer, problem string) {
	if problem != "" {
		e.add(pointer, "%s", problem)
	}
}

// forbid adds the problem if the field is set.
func (e *fieldErrors) forbid(pointer string, isSet bool, problem string) {
	if isSet {
		e.report(pointer, problem)
	}
}

func (e *fieldErrors) checkLength(pointer, s string, limit int) {
	if len(s) > limit {
		e.add(pointer, "is %d bytes long; the limit is %d", len(s), limit)
	}
}

// checkEntries checks the length of a list, and reports whether it is within the limit.
func (e *fieldErrors) checkEntries(pointer string, n, limit int) bool {
	if n > limit {
		e.add(pointer, "has %d entries; the limit is %d", n, limit)
	}
	return n <= limit
}

func (e *fieldErrors) checkRange(pointer string, n, low, high int) {
	if n < low || n > high {
		e.add(pointer, "is %d; it must be %d to %d", n, low, high)
	}
}

// checkOptional checks a positive number for which zero means that it is not set.
func (e *fieldErrors) checkOptional(pointer string, n, high int) {
	if n != 0 {
		e.checkRange(pointer, n, 1, high)
	}
}

func (e *fieldErrors) checkDuration(pointer string, d job.Duration) {
	if d < 0 || d > job.MaxDuration {
		e.add(pointer, "must be between 0 and 100 years")
	}
}

func (e *fieldErrors) checkKey(pointer, key string) {
	if key != "" && !isText(key, job.MaxKeyBytes) {
		e.add(pointer, "must be at most %d bytes of printable text", job.MaxKeyBytes)
	}
}

func (e *fieldErrors) checkDescription(pointer, s string) {
	e.checkLength(pointer, s, job.MaxDescriptionBytes)
	if !textutil.IsPrintable(strings.ReplaceAll(s, "\n", "")) {
		e.add(pointer, "must not contain control characters other than newlines")
	}
}

// oneError returns a list with a single problem.
func oneError(pointer, format string, args ...any) (e fieldErrors) {
	e.add(pointer, format, args...)
	return e
}

// isText reports whether s has 1 to maxBytes bytes of printable text.
func isText(s string, maxBytes int) bool {
	return s != "" && len(s) <= maxBytes && textutil.IsPrintable(s)
}
