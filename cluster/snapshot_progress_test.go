package cluster

import (
	"os"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cluster/internal/machinetest"
)

func TestSlowSnapshotCopy(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "shows progress and serves both new nodes", func(t *testing.T) {
		slow := machinetest.New(nil)
		slow.BeforeCopy = func(path string) {
			if err := os.WriteFile(path, make([]byte, 250), 0o600); err != nil {
				t.Error(err)
			}
			time.Sleep(time.Minute)
		}
		c := newMemCluster(t, 1, func(cfg *Config) { cfg.Machine = slow })
		for i := range 3 {
			c.submitAndCompact(t, 100*i, "n1")
		}
		c.addNode("n2", nil)
		c.start("n2")
		want := api.SnapshotProgress{Phase: api.SnapshotPreparing, Bytes: 250, Size: 1000}
		c.awaitMember("n2", func(m api.Member) bool { return m.Installing != nil && *m.Installing == want })
		time.Sleep(time.Minute)
		for _, line := range []string{"node=n1 phase=preparing bytes=250 total=1000 member=n2", "node=n2 phase=preparing bytes=250 total=1000"} {
			if c.logOutput.Count(line) == 0 {
				t.Errorf("the log lacks %q", line)
			}
		}
		c.addNode("n3", nil)
		c.start("n3")
		c.awaitVoters("n1", "n2", "n3")
		if got := c.countSnapshotCopies("n1"); got != 1 {
			t.Errorf("the database was copied %d times, want 1", got)
		}
	})
}
