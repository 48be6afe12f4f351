package cluster

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
)

// TestRestoreSucceedsWhenRetried checks that an interrupted transfer does not block the next one.
func TestRestoreSucceedsWhenRetried(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newDBCluster(t, 2, 0, nil)
		path, before, after := backUpBetweenSubmissions(t, c)
		leader := c.awaitLeaderIndex(t)
		follower := c.node(1 - leader)
		_, err := follower.restorer.restoreViaLeader(t.Context(), string(dbNodeID(leader)), strings.NewReader("short"), 100, RestoreOptions{})
		if !errors.Is(err, errRestoreInterrupted) {
			t.Fatalf("got %v, want errRestoreInterrupted", err)
		}
		_, err = follower.Restore(t.Context(), path, RestoreOptions{})
		mustSucceed(t, err)
		c.assertRestored(t, before, after)
	})
}
