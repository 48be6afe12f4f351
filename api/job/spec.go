package job

import (
	"bytes"
	"fmt"
	"math"
	"strings"
)

// Limits on jobs. Submissions are checked against these limits before they are proposed to Raft, so
// the log never contains a submission that exceeds them.
const (
	// MaxPayloadBytes is the maximum size of a payload or result.
	MaxPayloadBytes = 1 << 20
	// MaxCheckpointBytes is the maximum size of a checkpoint. The size is limited because the
	// checkpoint and the payload must fit together in one dispatch message.
	MaxCheckpointBytes = 256 << 10
	// MaxNameBytes is the maximum length of a type name, queue name, agent ID or agent name.
	MaxNameBytes = 200
	// MaxKeyBytes is the maximum length of an idempotency key or correlation ID.
	MaxKeyBytes = 256
	// MaxTags is the maximum number of tags, and MaxTagBytes is the maximum length of each.
	// MaxLabels is the maximum number of metadata entries or agent labels.
	MaxTags     = 32
	MaxTagBytes = 100
	MaxLabels   = 64
	// MaxLabelKeyBytes and MaxLabelValueBytes are the maximum lengths of a key and a value in
	// metadata or labels.
	MaxLabelKeyBytes   = 100
	MaxLabelValueBytes = 1024
	// MaxAttempts is the maximum value of max_attempts.
	MaxAttempts = 100
	// MaxAttemptsKept is the maximum number of attempts stored with a job. Older attempts are
	// dropped. The limit is higher than MaxAttempts because some attempts do not count toward
	// max_attempts: manual retries, lost attempts and revoked attempts.
	MaxAttemptsKept = 200
	// MaxSlots is the maximum number of jobs that an agent can run concurrently.
	MaxSlots = 10_000
	// MaxEventIndexes limits the length of a job's event history. A job records the Raft log index
	// of each change, so that its events can be looked up. Only this many of the most recent
	// indexes are kept.
	MaxEventIndexes = 256
	// MaxBatchJobs is the maximum number of jobs submitted in one request.
	MaxBatchJobs = 10_000
	// MaxJSONDepth is the maximum nesting depth of a JSON payload.
	MaxJSONDepth = 64
)

// MinSnooze is the shortest snooze delay. Without a minimum, a job that snoozes on every attempt
// could overload the cluster.
const MinSnooze = Second

// Defaults and bounds of submission fields.
const (
	DefaultQueue       = "default"
	DefaultPriority    = 4
	DefaultMaxAttempts = 5
	// DefaultFailureHandlerAttempts replaces DefaultMaxAttempts for a failure handler, which must
	// often outlast the outage that caused the failure.
	DefaultFailureHandlerAttempts = 25
	// DefaultOrderedAttempts replaces DefaultMaxAttempts for a job with an ordering key, which later jobs
	// overtake once it has failed. With the default backoff, these attempts last almost two hours.
	DefaultOrderedAttempts = 20
	MaxPriority            = 9
	// MinLease is the shortest lease. It leaves time for a few heartbeats on a slow network.
	MinLease = 2 * Second
	// MaxAutomaticLease is the length up to which a lease grows, unless the job sets its own.
	MaxAutomaticLease = 5 * Minute
)

// Defaults of the cluster settings max_lost and max_snoozes.
const (
	DefaultMaxLost    = 5
	DefaultMaxSnoozes = 1000
)

// DefaultRetry is exponential backoff that starts at 1 second and doubles up to 10 minutes.
var DefaultRetry = Retry{Backoff: BackoffExponential, Initial: Second, Max: 10 * Minute, Multiplier: 2}

// FieldError is a validation error for one field of a request.
type FieldError struct {
	// Pointer is the location of the error: a JSON pointer into the body, ?name for a query parameter, or the
	// name of a header.
	Pointer string `json:"pointer"`
	// Detail is a description of the error.
	//
	// It is worded to follow the field's name, as in "is required".
	Detail string `json:"detail"`
	// Position is the 1-based character position of the error in the field's value. Omitted if the error
	// applies to the whole field.
	Position int `json:"position,omitempty"`
	// Line is the 1-based line of the error in a workflow definition.
	Line int `json:"line,omitempty"`
	// Message is the description without its location. Present only if detail starts with a line or a position.
	Message string `json:"message,omitempty"`
}

// Error returns the pointer followed by the detail.
func (e FieldError) Error() string { return e.Pointer + ": " + e.Detail }

// ValidateName checks the name of a type, queue or agent. It returns a description of the problem,
// or "" if the name is valid.
//
// A name consists of ASCII letters, digits and the characters . _ - : / @. A segment between
// slashes must not be empty, "." or "..". Names appear in URL paths, and clients and proxies would
// remove such segments when they normalize the path.
func ValidateName(s string) string {
	if s == "" {
		return "is required"
	}
	if len(s) > MaxNameBytes {
		return fmt.Sprintf("is %d bytes long; the limit is %d", len(s), MaxNameBytes)
	}

	for _, c := range s {
		isAlphanumeric := (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9')
		if !isAlphanumeric && !strings.ContainsRune("._-:/@", c) {
			return fmt.Sprintf("contains the invalid character %q; use only letters, digits and . _ - : / @", c)
		}
	}

	for part := range strings.SplitSeq(s, "/") {
		switch {
		case part == "." || part == "..":
			return fmt.Sprintf("contains the segment %q, which is reserved in URL paths", part)
		case part == "":
			return "must not start or end with a slash or contain consecutive slashes"
		}
	}
	return ""
}

// Depth returns the nesting depth of j, which must be valid JSON. It returns zero for a scalar or
// an empty value.
func (j JSON) Depth() int {
	maxDepth, depth := 0, 0
	for i := 0; i < len(j); i++ {
		switch j[i] {
		case '"':
			i = j.StringEnd(i) - 1
		case '{', '[':
			depth++
			maxDepth = max(maxDepth, depth)
		case '}', ']':
			depth--
		}
	}
	return maxDepth
}

// StringEnd returns the index just past the end of the JSON string whose opening quote is at
// j[start]. It returns len(j) if the string is unterminated.
func (j JSON) StringEnd(start int) int {
	for i := start + 1; i < len(j); i++ {
		n := bytes.IndexByte(j[i:], '"')
		if n < 0 {
			break
		}
		i += n

		// The quote is escaped if an odd number of backslashes precedes it.
		escaped := false
		for k := i - 1; k > start && j[k] == '\\'; k-- {
			escaped = !escaped
		}
		if !escaped {
			return i + 1
		}
	}
	return len(j)
}

// Delay returns how long to wait after the nth failure before starting the next attempt. The first
// failure has n = 1. The result does not include jitter.
func (r Retry) Delay(n int) Duration {
	initial := r.Initial
	maxDelay := r.Max
	factor := r.Multiplier
	if initial == 0 {
		initial = DefaultRetry.Initial
	}
	if maxDelay == 0 {
		maxDelay = max(DefaultRetry.Max, initial)
	}
	if factor == 0 {
		factor = DefaultRetry.Multiplier
	}

	n = max(n, 1)
	switch r.Backoff {
	case BackoffList:
		if len(r.Delays) == 0 {
			return initial
		}
		return r.Delays[min(n, len(r.Delays))-1]
	case BackoffFixed:
		return initial
	case BackoffLinear:
		return min(initial*Duration(n), maxDelay)
	case BackoffExponential: // computed below
	}

	// Compare as floats, because a large power would overflow a Duration.
	delay := float64(initial) * math.Pow(factor, float64(n-1))
	if delay >= float64(maxDelay) {
		return maxDelay
	}
	return Duration(delay)
}

// MaxPlacementBytes is the maximum length of a job's placement.
const MaxPlacementBytes = 200
