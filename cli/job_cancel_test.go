package cli

import (
	"strings"
	"testing"
	"time"
)

func TestCancelOverlapsRoundTrips(t *testing.T) {
	withDistantNode(t, func(t *testing.T, n *distantNode) {
		var ids []string
		var want strings.Builder
		for range 60 {
			id := strings.TrimSpace(n.run(time.Second, 0, "", "job", "submit", "mail", "--quiet"))
			ids = append(ids, id)
			want.WriteString("job " + id + " is cancelled\n")
		}

		if got := n.run(time.Second, 0, "", append([]string{"job", "cancel"}, ids...)...); got != want.String() {
			t.Errorf("got %q, want %q", got, want.String())
		}
	})
}

// Job 2 is behind job 1, and job 3 depends on it. Job 3 would fail if job 2 were cancelled first.
func TestCancelOrdersDependentsOfOrderedJobs(t *testing.T) {
	withDistantNode(t, func(t *testing.T, n *distantNode) {
		n.run(time.Second, 0, "", "job", "submit", "mail", "--ordering-key", "a")
		n.run(time.Second, 0, "", "job", "submit", "mail", "--ordering-key", "a")
		n.run(time.Second, 0, "", "job", "submit", "mail", "--depends-on", "2")

		got := n.run(2*time.Second, 0, "", "job", "cancel", "1", "2", "3")
		if want := "job 3 is cancelled\njob 2 is cancelled\njob 1 is cancelled\n"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// A dependent fails if its dependency is cancelled first, and the command then reports an error.
func TestCancelTakesDependentsFirst(t *testing.T) {
	withDistantNode(t, func(_ *testing.T, n *distantNode) {
		var oldestFirst []string
		submit := []string{"job", "submit", "mail", "--quiet"}
		for range 20 {
			id := strings.TrimSpace(n.run(time.Second, 0, "", submit...))
			oldestFirst = append(oldestFirst, id)
			submit = append(submit[:4], "--depends-on", id)
		}

		n.run(2*time.Second, 0, "", append([]string{"job", "cancel"}, oldestFirst...)...)
	})
}
