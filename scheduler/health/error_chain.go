package health

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/model"
)

// maxChainLength limits the work for a message with many colons.
const maxChainLength = 16

// errorChain returns the pattern of an error message, followed by those of the errors that it may wrap. It
// relies only on the convention "context: cause", so it suits the errors of applications as well as those
// of steps and parent jobs. It leaves out a context of one word, which is usually the error's kind.
func errorChain(message string) (patterns []string) {
	for message != "" && len(patterns) < maxChainLength {
		context, cause, _ := strings.Cut(message, ": ")
		if cause == "" || strings.Contains(context, " ") {
			patterns = append(patterns, model.NormalizeErrorMessage(message))
		}
		message = cause
	}
	return patterns
}

// errorPattern returns the pattern of a whole message, without the error's kind.
func errorPattern(message string) string {
	if message == "" {
		return ""
	}
	return errorChain(message)[0]
}

// SameError reports whether two messages have the same pattern, or one wraps the other.
func SameError(a, b string) bool {
	chainA, chainB := errorChain(a), errorChain(b)
	if len(chainA) == 0 || len(chainB) == 0 {
		return false
	}
	return slices.Contains(chainA, chainB[0]) || slices.Contains(chainB, chainA[0])
}

// errorIndex is the set of the patterns of some conditions' errors.
type errorIndex map[string]bool

func newErrorIndex(conditions []api.Condition) errorIndex {
	index := errorIndex{}
	for i := range conditions {
		index[errorPattern(conditions[i].Error)] = true
	}
	return index
}

// root returns the pattern of the innermost error in message that is in the index, or "".
func (x errorIndex) root(message string) string {
	for _, pattern := range slices.Backward(errorChain(message)) {
		if x[pattern] {
			return pattern
		}
	}
	return ""
}
