package unused

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// loggedWarnings holds the warnings that this process has logged.
var loggedWarnings sync.Map

// Warn logs a warning in log/slog, once in each process. The attributes must have few distinct values.
func Warn(message string, attrs ...any) {
	if _, isLogged := loggedWarnings.LoadOrStore(fmt.Sprint(message, attrs), true); !isLogged {
		slog.Warn(message, attrs...) //nolint:sloglint // the callers pass constants
	}
}

// Reset makes Warn log each warning again. It is for tests.
func Reset() { loggedWarnings.Clear() }

// CheckRetry warns about the fields that a policy's backoff does not use. The node accepts them, so
// a policy that was fetched from it may have them.
func CheckRetry(policy api.RetryPolicy) {
	isList := policy.Backoff == job.BackoffList
	ignoresMax := isList || policy.Backoff == job.BackoffFixed

	var fields []string
	if policy.Multiplier != 0 && (ignoresMax || policy.Backoff == job.BackoffLinear) {
		fields = append(fields, "Multiplier")
	}
	if policy.Max != 0 && ignoresMax {
		fields = append(fields, "Max")
	}
	if policy.Initial != 0 && isList {
		fields = append(fields, "Initial")
	}

	if len(fields) > 0 {
		Warn("a retry policy has fields that its backoff does not use",
			"backoff", policy.Backoff.String(), "fields", strings.Join(fields, ", "))
	}
}
