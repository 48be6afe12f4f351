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
	dto "github.com/prometheus/client_model/go"
)

func TestBackupsArePrunedToFreeDiskSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		const size = 10
		capacity := int64(100)
		var s *Service
		days := func() (list []int) {
			found, _ := s.listBackups()
			for _, f := range found {
				list = append(list, f.createdAt.Day())
			}
			return list
		}
		s, err := New(Config{
			Dir:               dir,
			RequiredFreeBytes: func() int64 { return size + 20 },
			diskFree:          func(string) (int64, error) { return capacity - size*int64(len(days())), nil },
			WriteBackup: func(_ context.Context, path string, _ time.Time) (backupfile.Info, error) {
				return backupfile.Info{}, os.WriteFile(path, make([]byte, size), 0o600)
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		manual := filepath.Join(dir, "before-upgrade.db")
		if err := os.WriteFile(manual, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		backUp := func(wantErr error, wantDays ...int) {
			t.Helper()
			if err := s.createBackup(t.Context()); !errors.Is(err, wantErr) || !slices.Equal(days(), wantDays) {
				t.Fatalf("got %v and the backups of days %v, want %v and %v", err, days(), wantErr, wantDays)
			}
			time.Sleep(24 * time.Hour)
		}
		backUp(nil, 1)
		backUp(nil, 1, 2)
		backUp(nil, 1, 2, 3)
		capacity = 45 // a new backup fits only if the two oldest are deleted
		backUp(nil, 3, 4)
		capacity = 39 // a new backup would not fit even if only the latest one were kept, so none is deleted
		backUp(errNoSpace, 3, 4)

		s.PruneToFreeSpace(t.Context(), 25)
		if !slices.Equal(days(), []int{4}) {
			t.Errorf("pruning left the backups of days %v, want only the latest", days())
		}
		s.PruneToFreeSpace(t.Context(), 1000)
		if _, err := os.Stat(manual); err != nil || len(days()) != 0 {
			t.Errorf("pruning everything left days %v; the operator's own file: %v", days(), err)
		}
		var pruned dto.Metric
		if err := s.backupsPrunedForSpace.Write(&pruned); err != nil || pruned.GetCounter().GetValue() != 4 {
			t.Errorf("counted %v pruned backups, want 4 (error: %v)", pruned.GetCounter(), err)
		}
	})
}
