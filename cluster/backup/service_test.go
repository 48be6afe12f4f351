package backup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/internal/wallclock"
)

func TestScheduleAndRetention(t *testing.T) {
	// The clock in a synctest bubble starts at 2000-01-01.
	run := func(name string, test func(t *testing.T, dir string, s *Service, broken *error)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var broken error
				dir := filepath.Join(t.TempDir(), "backups")
				s, err := New(Config{Dir: dir, WriteBackup: func(_ context.Context, path string, _ time.Time) (backupfile.Info, error) {
					if broken != nil {
						return backupfile.Info{}, broken
					}
					return backupfile.Info{}, os.WriteFile(path, []byte("x"), 0o600)
				}})
				if err != nil {
					t.Fatal(err)
				}
				test(t, dir, s, &broken)
			})
		})
	}
	files := func(t *testing.T, dir string) (names []string) {
		entries, err := os.ReadDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range entries {
			names = append(names, e.Name())
		}
		return names
	}
	pass := func(t *testing.T, s *Service, d time.Duration) {
		ctx, cancel := context.WithTimeout(t.Context(), d)
		defer cancel()
		if err := s.Run(ctx); err != nil {
			t.Error(err)
		}
	}
	run("first backup after a minute, then daily, keeping three", func(t *testing.T, dir string, s *Service, _ *error) {
		pass(t, s, 2*time.Minute)
		if got := files(t, dir); !slices.Equal(got, []string{"orrery-20000101T000100Z.db.zst"}) {
			t.Errorf("got files %q, want one backup", got)
		}
		pass(t, s, 100*time.Hour)
		if got := files(t, dir); !slices.Equal(got, []string{"orrery-20000103T000100Z.db.zst", "orrery-20000104T000100Z.db.zst", "orrery-20000105T000100Z.db.zst"}) {
			t.Errorf("got files %q, want the backups of days 3 to 5", got)
		}
	})
	run("a restart keeps the schedule and catches up once", func(t *testing.T, dir string, s *Service, _ *error) {
		pass(t, s, time.Hour)
		pass(t, s, time.Hour)
		time.Sleep(100 * time.Hour) // the node is offline
		pass(t, s, time.Hour)
		if got := files(t, dir); !slices.Equal(got, []string{"orrery-20000101T000100Z.db.zst", "orrery-20000105T060100Z.db.zst"}) {
			t.Errorf("got files %q, want the first backup and one after the downtime", got)
		}
	})
	run("existing backups are kept when a backup fails", func(t *testing.T, dir string, s *Service, broken *error) {
		pass(t, s, 60*time.Hour)
		have := files(t, dir)
		if err := os.WriteFile(filepath.Join(dir, "orrery-20000109T000000Z.db.zst.part"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		*broken = errors.New("injected backup failure")
		pass(t, s, 100*time.Hour)
		if got := files(t, dir); !slices.Equal(got, have) {
			t.Errorf("got files %q, want %q", got, have)
		}
		*broken = nil
		pass(t, s, 2*time.Minute)
		if got := files(t, dir); len(got) != 3 || !slices.Contains(got, have[len(have)-1]) {
			t.Errorf("got files %q, want three that include the newest of %q", got, have)
		}
	})
	run("backups follow the cluster's time", func(t *testing.T, dir string, s *Service, _ *error) {
		s.cfg.Clock = new(wallclock.Clock)
		s.cfg.Clock.Set(wallclock.ReadingOf(time.Now().AddDate(-1, 0, 0)))
		pass(t, s, 25*time.Hour)
		if got := files(t, dir); !slices.Equal(got, []string{"orrery-19990101T000100Z.db.zst", "orrery-19990102T000100Z.db.zst"}) {
			t.Errorf("got files %q, want two daily backups from 1999", got)
		}
	})
	run("other files are left alone", func(t *testing.T, dir string, s *Service, _ *error) {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		userFiles := []string{"notes.txt", "orrery-before-upgrade.db"}
		for _, name := range userFiles {
			if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		pass(t, s, 200*time.Hour+time.Minute)
		if got := files(t, dir); len(got) != 5 || !slices.Contains(got, userFiles[0]) || !slices.Contains(got, userFiles[1]) {
			t.Errorf("got files %q, want three backups and the two other files", got)
		}
	})
	run("a negative interval disables backups", func(t *testing.T, dir string, s *Service, _ *error) {
		s.cfg.Interval = -1
		pass(t, s, 1000*time.Hour)
		if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
			t.Error("the backup directory was created")
		}
	})
}
