package server

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/processtest"
	"github.com/orrery-io/orrery/internal/testenv"
	"github.com/orrery-io/orrery/server/recovery"
)

// TestNodeStopsWhenItLosesFiles checks that a running node stops with an error when it loses its
// data files. The test then carries out the advice in that error message, and checks that a job
// acknowledged before the loss still exists.
func TestNodeStopsWhenItLosesFiles(t *testing.T) {
	t.Parallel()
	replace := func(path string) error {
		return errors.Join(os.WriteFile(path+".other", []byte("other"), 0o600), os.Rename(path+".other", path))
	}
	move := func(path string) error { return os.Rename(path, path+".moved") }
	for _, c := range []struct {
		name, path string
		lose       func(string) error
		idle, long bool
	}{
		{name: "directory deleted", lose: os.RemoveAll},
		{name: "node.json replaced while idle", path: "node.json", lose: replace, idle: true},
		{name: "directory moved", lose: move, long: true},
		{name: "raft deleted", path: "raft", lose: os.RemoveAll, long: true},
		{name: "log replaced", path: "raft/raft.db", lose: replace, long: true},
		{name: "journal deleted", path: "raft/journal-1", lose: os.Remove, long: true},
		{name: "database replaced", path: "db/gen-1/state.db", lose: replace, long: true},
		{name: "WAL deleted", path: "db/gen-1/state.db-wal", lose: os.Remove, long: true},
		{name: "CURRENT deleted", path: "db/CURRENT", lose: os.Remove, long: true},
		{name: "LOCK deleted", path: "LOCK", lose: os.Remove, long: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.long {
				testenv.RequireLong(t, "starts two processes for each file")
			}
			t.Parallel()
			data, addr := newDataDir(t), processtest.FreeAddr(t)
			env := []string{dataDirEnv + "=" + data, httpAddrEnv + "=" + addr}
			node, cl := startChild(t, "node", env...), newClient(t, addr)
			before, err := cl.Submit(timeoutContext(t), api.Submission{Type: "before"})
			if err != nil {
				t.Fatal(err)
			}
			if err := c.lose(filepath.Join(data, c.path)); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(timeoutContext(t))
			defer cancel()
			go func() { <-node.Exited; cancel() }()
			if !c.idle {
				if _, err := cl.Submit(ctx, api.Submission{Type: "after"}); err == nil {
					t.Fatal("a job was acknowledged after the loss")
				}
			}
			select {
			case <-node.Exited:
			case <-time.After(testTimeout):
				t.Fatal("the node is still running")
			}
			backup := regexp.MustCompile("`orrery cluster recover --data (.+) --from-backup (.+)`").FindStringSubmatch(node.stderr.String())
			if node.ExitErr == nil || backup == nil || !strings.Contains(node.stderr.String(), "can no longer keep its data: "+data) {
				t.Fatalf("exit: %v\n%s", node.ExitErr, node.stderr)
			}

			if err := os.Rename(data, data+".aside"); err != nil && !errors.Is(err, syscall.ENOENT) {
				t.Fatal(err)
			}
			if err := runRecovery(t.Context(), recovery.Config{Data: backup[1], Backup: backup[2]}); err != nil {
				t.Fatal(err)
			}
			startChild(t, "node", env...)
			if j, err := cl.Get(timeoutContext(t), before.ID); err != nil || j.Type != "before" {
				t.Errorf("after the rebuild: %+v, %v", j, err)
			}
		})
	}
}
