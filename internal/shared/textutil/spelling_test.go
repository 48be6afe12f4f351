package textutil

import (
	"strings"
	"testing"
)

func TestClosestMatch(t *testing.T) {
	known := []string{"type", "queue", "payload", "priority", "run_at", "max_attempts", "idempotency_key", "tags", "metadata"}
	for word, want := range map[string]string{
		"paylod": "payload", "prio": "priority", "Queue": "queue", "maxattempts": "max_attempts", "tag": "tags", "meta": "metadata",
		"idempotencyKey": "idempotency_key", "tpye": "type", "run": "run_at", "queue_name": "queue", "zzz": "", "": "", strings.Repeat("x", 1000): "",
	} {
		if got := ClosestMatch(word, known); got != want {
			t.Errorf("ClosestMatch(%.20q) = %q, want %q", word, got, want)
		}
	}
	if got := DidYouMean("paylod", known); got != `; did you mean "payload"?` {
		t.Error(got)
	}
	if got := DidYouMean("zzz", known); got != "" {
		t.Error(got)
	}
}

func TestClosestMatchIgnoresLookalikes(t *testing.T) {
	known := []string{"@monthly", "@weekly", "max_age", "set", "batch", "pause", "install", "type", "MAR", "MAY", "retry_min", "retry_max", "web17"}
	for _, word := range []string{"@minutely", "@biweekly", "min_age", "get", "watch", "unpause", "uninstall", "typescript", "MAI", "retry", "web18", "web1", "type_not", "batch_size", "pause-until"} {
		if got := ClosestMatch(word, known); got != "" {
			t.Errorf("ClosestMatch(%q) = %q, want no suggestion", word, got)
		}
	}
}
