package cluster

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/cluster/internal/machinetest"
	"github.com/orrery-io/orrery/cluster/internal/raftquirks"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/fsm"
)

// populatedDataDir returns the log directory and database of a stopped node that has 25 jobs and
// took a snapshot after the first 20.
func populatedDataDir(t *testing.T) (dir string, disk *machinetest.DurableState) {
	t.Helper()
	dir, disk = t.TempDir(), &machinetest.DurableState{}
	n := startNode(t, Config{LogDir: dir, Machine: machinetest.New(disk)})
	n.awaitLeadership(t)
	for _, p := range numberedPayloads(1, 20) {
		n.mustPropose(t, newSubmitItem(p))
	}
	n.machine.Flush()
	if err := n.takeSnapshot(n.raft.Load()); err != nil {
		t.Fatal(err)
	}
	for _, p := range numberedPayloads(21, 25) {
		n.mustPropose(t, newSubmitItem(p))
	}
	if err := n.stop(); err != nil {
		t.Fatal(err)
	}
	n.machine.Flush()
	return dir, disk
}

// offlineLog is the log of a stopped node. Its rawBackend bypasses the checks of the Store.
type offlineLog struct {
	*logstore.Store
	rawBackend logstore.Backend
}

// editLog opens the log of a stopped node, calls f and closes the log.
func editLog(t *testing.T, dir string, f func(s *offlineLog)) {
	t.Helper()
	file, err := logstore.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	s, err := logstore.New(logstore.Config{Backend: file})
	if err != nil {
		t.Fatal(err)
	}
	f(&offlineLog{s, file})
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestStartupChecks(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name string
		// change damages the log directory or the database.
		change func(t *testing.T, dir string, disk *machinetest.DurableState)
		// want lists substrings of the expected error. If it is empty, New must succeed.
		want []string
	}{
		{
			name:   "untouched",
			change: func(*testing.T, string, *machinetest.DurableState) {},
		},
		{
			name: "log lost",
			change: func(t *testing.T, dir string, _ *machinetest.DurableState) {
				if err := os.Remove(filepath.Join(dir, logstore.FileName)); err != nil {
					t.Fatal(err)
				}
			},
			want: []string{"is missing from", "orrery cluster recover"},
		},
		{
			name: "log truncated at the end",
			change: func(t *testing.T, dir string, _ *machinetest.DurableState) {
				editLog(t, dir, func(l *offlineLog) {
					last, _ := l.rawBackend.LastIndex()
					if err := l.rawBackend.DeleteRange(last, last); err != nil {
						t.Fatal(err)
					}
				})
			},
			want: []string{"is truncated", "orrery cluster recover"},
		},
		{
			name: "all entries lost",
			change: func(t *testing.T, dir string, _ *machinetest.DurableState) {
				editLog(t, dir, func(l *offlineLog) {
					if err := l.rawBackend.DeleteRange(0, 1<<40); err != nil {
						t.Fatal(err)
					}
				})
			},
			want: []string{"is missing from", "orrery cluster recover"},
		},
		{
			name:   "database lost",
			change: func(_ *testing.T, _ string, disk *machinetest.DurableState) { disk.State = machinetest.State{} },
			want:   []string{"the database that belongs to the log", "is missing", "orrery cluster recover"},
		},
		{
			name: "database lost and log truncated at the start",
			change: func(t *testing.T, dir string, disk *machinetest.DurableState) {
				disk.State = machinetest.State{}
				editLog(t, dir, func(l *offlineLog) {
					if err := l.rawBackend.DeleteRange(1, 3); err != nil {
						t.Fatal(err)
					}
					if err := l.rawBackend.SetUint64(logstore.KeyHighestMarkerIndex, 0); err != nil {
						t.Fatal(err)
					}
				})
			},
			want: []string{"is missing"},
		},
		{
			name: "older database put in place",
			change: func(_ *testing.T, _ string, disk *machinetest.DurableState) {
				disk.State.AppliedIndex = 5
				disk.State.SnapshotMarker = &fsm.SnapshotMarker{Index: 5, Term: 2}
			},
			want: []string{"the database is older than the log", "ends at entry 5", "orrery cluster recover"},
		},
		{
			name: "database with every entry but an older snapshot marker",
			change: func(_ *testing.T, _ string, disk *machinetest.DurableState) {
				disk.State.SnapshotMarker = &fsm.SnapshotMarker{Index: 5, Term: 2}
			},
			want: []string{"the database is older than the log", "has no record of the snapshot", "orrery cluster recover"},
		},
		{
			name: "database marked as damaged",
			change: func(t *testing.T, dir string, _ *machinetest.DurableState) {
				editLog(t, dir, func(l *offlineLog) {
					if err := l.rawBackend.SetUint64(logstore.KeyDiscardDatabase, 1); err != nil {
						t.Fatal(err)
					}
				})
			},
			want: []string{"was marked as damaged", "orrery cluster recover"},
		},
		{
			name:   "database from a different history",
			change: func(_ *testing.T, _ string, disk *machinetest.DurableState) { disk.State.AppliedTerm++ },
			want:   []string{"don't belong together", "orrery cluster recover"},
		},
		{
			name: "log of another node put in place",
			change: func(t *testing.T, dir string, _ *machinetest.DurableState) {
				editLog(t, dir, func(l *offlineLog) {
					if err := l.rawBackend.Set(logstore.KeyNodeID, []byte("n2")); err != nil {
						t.Fatal(err)
					}
				})
			},
			want: []string{"belongs to node n2", "to node n1", "orrery cluster recover"},
		},
		{
			name: "one of several nodes has lost its log",
			change: func(t *testing.T, dir string, disk *machinetest.DurableState) {
				disk.State.RaftConfiguration = raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "a"}, {ID: "n2", Address: "b"}}})
				if err := os.Remove(filepath.Join(dir, logstore.FileName)); err != nil {
					t.Fatal(err)
				}
			},
			want: []string{"if the other nodes are healthy", "may be the last copy"},
		},
		{
			name: "killed between a new database and the wipe of the old log",
			change: func(t *testing.T, dir string, disk *machinetest.DurableState) {
				disk.State.AppliedIndex, disk.State.AppliedTerm = 1000, 7
				disk.State.SnapshotMarker = &fsm.SnapshotMarker{Index: 990, Term: 7, Configuration: disk.State.RaftConfiguration, ConfigurationIndex: 1}
				editLog(t, dir, func(l *offlineLog) {
					if err := l.rawBackend.SetUint64(logstore.KeyInstalledSnapshotIndex, 1<<63); err != nil {
						t.Fatal(err)
					}
				})
			},
		},
	}
	for _, tt := range tests {
		runSynctestCase(t, tt.name, func(t *testing.T) {
			dir, disk := populatedDataDir(t)
			tt.change(t, dir, disk)
			n, err := New(Config{ID: "n1", LogDir: dir, Machine: machinetest.New(disk)})
			if err == nil {
				n.Close()
			}
			switch {
			case len(tt.want) == 0 && err != nil:
				t.Fatalf("New failed: %v", err)
			case len(tt.want) > 0 && err == nil:
				t.Fatal("New succeeded, want an error")
			}
			for _, w := range tt.want {
				if !strings.Contains(err.Error(), w) {
					t.Errorf("error %q does not contain %q", err, w)
				}
			}
		})
	}

	runSynctestCase(t, "a new log records its node's ID", func(t *testing.T) {
		dir, _ := populatedDataDir(t)
		editLog(t, dir, func(l *offlineLog) {
			if owner, err := l.StringOrEmpty(logstore.KeyNodeID); owner != "n1" || err != nil {
				t.Errorf("got owner %q, %v; want n1", owner, err)
			}
		})
	})

	runSynctestCase(t, "the old log is dropped after an interrupted install", func(t *testing.T) {
		dir, disk := populatedDataDir(t)
		disk.State.AppliedIndex, disk.State.AppliedTerm = 1000, 7
		disk.State.SnapshotMarker = &fsm.SnapshotMarker{Index: 990, Term: 7, Configuration: disk.State.RaftConfiguration, ConfigurationIndex: 1}
		editLog(t, dir, func(l *offlineLog) {
			if err := l.rawBackend.SetUint64(logstore.KeyInstalledSnapshotIndex, 1<<63); err != nil {
				t.Fatal(err)
			}
		})
		node := startNode(t, Config{LogDir: dir, Machine: machinetest.New(disk)})
		node.awaitLeadership(t)
		if st := node.Status(); st.FirstLogIndex != 991 {
			t.Errorf("log starts at %d, want 991", st.FirstLogIndex)
		}
	})

	runSynctestCase(t, "a node that crashed before its first entry bootstraps again", func(t *testing.T) {
		dir := t.TempDir()
		editLog(t, dir, func(l *offlineLog) {
			if err := l.rawBackend.SetUint64(raftquirks.KeyCurrentTerm, 1); err != nil {
				t.Fatal(err)
			}
		})
		node := startNode(t, Config{LogDir: dir})
		node.awaitLeadership(t)
	})

	runSynctestCase(t, "a second node cannot open the same directory", func(t *testing.T) {
		node := startNode(t, Config{})
		node.awaitLeadership(t)
		_, err := New(Config{ID: "n2", LogDir: node.cfg.LogDir, Machine: machinetest.New(nil)})
		if err == nil || !strings.Contains(err.Error(), "another process uses the log") {
			t.Errorf("New returned %v, want an error that the log is in use", err)
		}
	})

	runSynctestCase(t, "missing required fields are reported", func(t *testing.T) {
		for _, cfg := range []Config{{}, {ID: "a"}, {ID: "a", LogDir: t.TempDir()}} {
			if _, err := New(cfg); err == nil || !strings.Contains(err.Error(), "required") {
				t.Errorf("New(%+v): %v", cfg, err)
			}
		}
	})

	runSynctestCase(t, "the error for an unusable directory contains its path", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := New(Config{ID: "a", LogDir: file, Machine: machinetest.New(nil)}); err == nil || !strings.Contains(err.Error(), file) {
			t.Errorf("New returned %v, want an error that contains the path", err)
		}
	})

	runSynctestCase(t, "the error for a truncated log file contains its path and advice", func(t *testing.T) {
		dir, disk := populatedDataDir(t)
		size := int64(os.Getpagesize())
		for _, pages := range []int64{4, 3, 2, 1} {
			if err := os.Truncate(filepath.Join(dir, logstore.FileName), pages*size); err != nil {
				t.Fatal(err)
			}
			n, err := New(Config{ID: "n1", LogDir: dir, Machine: machinetest.New(disk)})
			if err == nil {
				n.Close()
				t.Fatal("New succeeded, want an error")
			}
			for _, want := range []string{"damaged", logstore.FileName, "orrery cluster recover"} {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("error %q does not contain %q", err, want)
				}
			}
		}
	})

	runSynctestCase(t, "a corrupt page in the log file does not crash the process", func(t *testing.T) {
		dir, disk := populatedDataDir(t)
		path := filepath.Join(dir, logstore.FileName)
		whole, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		rejected := 0
		for at := 0; at < len(whole); at += os.Getpagesize() {
			for _, n := range []int{16, 256} { // damaging 16 bytes hits bbolt's page header; 256 bytes also hit the element table that follows
				damaged := slices.Clone(whole)
				for i := at; i < at+n; i++ {
					damaged[i] ^= 0x5a
				}
				if err := os.WriteFile(path, damaged, 0o600); err != nil {
					t.Fatal(err)
				}
				n, err := New(Config{ID: "n1", LogDir: dir, Machine: machinetest.New(disk)})
				if err == nil {
					n.Close()
					continue
				}
				rejected++
				if !strings.Contains(err.Error(), "orrery cluster recover") {
					t.Errorf("page %d: error %q does not advise a recovery", at/os.Getpagesize(), err)
				}
			}
		}
		if rejected == 0 {
			t.Error("no corruption was detected")
		}
	})

	runSynctestCase(t, "Close without Run releases the directory", func(t *testing.T) {
		dir := t.TempDir()
		for range 2 {
			n, err := New(Config{ID: "a", LogDir: dir, Machine: machinetest.New(nil)})
			if err != nil {
				t.Fatal(err)
			}
			n.Close()
			n.Close()
			if err := n.Run(t.Context()); err == nil {
				t.Error("Run succeeded after Close")
			}
		}
	})
}
