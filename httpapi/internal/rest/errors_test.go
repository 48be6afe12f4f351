package rest

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestStatusOfEveryKind(t *testing.T) {
	t.Parallel()
	want := map[job.ErrorKind]int{
		job.Internal: 500, job.Invalid: 400, job.NotFound: 404, job.Conflict: 409, job.IdempotencyMismatch: 422, job.TooLarge: 413,
		job.Unauthorized: 401, job.Forbidden: 403, job.Unavailable: 503, job.Overloaded: 429, job.Unknown: 504,
	}
	for k := job.Internal; k <= job.Unknown; k++ {
		if got := statusForKind(k); got != want[k] {
			t.Errorf("kind %d: got status %d, want %d", k, got, want[k])
		}
	}
}

func TestDroppedErrorsGetNoSuggestion(t *testing.T) {
	t.Parallel()
	for reported, want := range map[int]string{MaxFieldErrors - 1: `; did you mean "queue"?`, MaxFieldErrors: ""} {
		if got := SpellingHint(make([]job.FieldError, reported), "qeue", []string{"queue"}); got != want {
			t.Errorf("after %d errors: got %q, want %q", reported, got, want)
		}
	}
}

func TestSpellingHintKnowsSynonyms(t *testing.T) {
	known := []string{"payload", "retry", "expressions"}
	for name, want := range map[string]string{
		"args":    `; did you mean "payload"?`,
		"backoff": `; did you mean "retry"?`,
		"cron":    `; did you mean "expressions"?`,
		"tz":      "", // "tz" is a synonym for "timezone", which is not in the known list
	} {
		if got := SpellingHint(nil, name, known); got != want {
			t.Errorf("SpellingHint(%q) = %q, want %q", name, got, want)
		}
	}
}

func TestQuotaReachedAfterCommitIsAConflict(t *testing.T) {
	t.Parallel()
	p, _ := ProblemFromError(errorAfterCommit("PATCH", job.Errorf(job.Overloaded, job.CodeQuotaExceeded, "full")))
	if p.Status != 409 || p.Code != job.CodeQuotaExceeded {
		t.Errorf("got %d %s, want 409 %s", p.Status, p.Code, job.CodeQuotaExceeded)
	}
}
