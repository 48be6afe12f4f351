package cluster

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
)

// slowCopyMachine pauses for a minute after it has copied 250 bytes.
type slowCopyMachine struct{ Machine }

func (m slowCopyMachine) CopyDatabaseTo(ctx context.Context, path string) (int64, error) {
	if err := os.WriteFile(path, make([]byte, 250), 0o600); err != nil {
		return 0, err
	}
	time.Sleep(time.Minute)
	return m.Machine.CopyDatabaseTo(ctx, path)
}

func TestSlowSnapshotCopy(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "shows progress and serves both new nodes", func(t *testing.T) {
		c := newMemCluster(t, 1, func(cfg *Config) { cfg.Machine = slowCopyMachine{cfg.Machine} })
		for i := range 3 {
			c.submitAndCompact(t, 100*i, "n1")
		}
		for _, id := range []string{"n2", "n3"} {
			c.addNode(id, nil)
			c.start(id)
		}
		want := api.SnapshotProgress{Phase: api.SnapshotPreparing, Bytes: 250, Size: 1000}
		c.awaitMember("n2", func(m api.Member) bool { return m.Installing != nil && *m.Installing == want })
		time.Sleep(time.Minute)
		for _, line := range []string{"node=n1 phase=preparing bytes=250 total=1000 member=n2", "node=n2 phase=preparing bytes=250 total=1000"} {
			if c.logOutput.Count(line) == 0 {
				t.Errorf("the log lacks %q", line)
			}
		}
		c.awaitVoters("n1", "n2", "n3")
		if got := c.countSnapshotCopies("n1"); got != 1 {
			t.Errorf("the database was copied %d times, want 1", got)
		}
	})
}
