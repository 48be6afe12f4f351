package disk

import (
	"context"
	"os"
	"path/filepath"
	"testing"
)

func TestLevels(t *testing.T) {
	var free, reusable, unflushed, backups int64
	b, err := New(Config{
		measureFileSystem: func(string) (int64, int64, error) { return free, 3200, nil },
		MeasureDatabase: func(context.Context) (DatabaseUsage, error) {
			return DatabaseUsage{FreePageBytes: reusable, UnflushedBytes: unflushed}, nil
		},
		DeleteExpendableFiles: func(_ context.Context, target int64) {
			for ; backups > 0 && free < target; backups-- {
				free += 100
			}
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	if b.ReserveBytes() != 800 {
		t.Fatalf("the reserve is %d, want a quarter of the disk", b.ReserveBytes())
	}
	backups = 5
	for _, step := range []struct {
		name                      string
		free, reusable, unflushed int64
		want                      SpaceLevel
		wantBackups               int64
	}{
		{"plenty of space", 1200, 0, 0, OK, 5},
		{"only as many backups are deleted as necessary", 1050, 0, 0, OK, 3},
		{"backups are deleted before work is rejected", 700, 0, 0, OK, 0},
		{"unflushed rows count as written", 850, 0, 50, Low, 0},
		{"the level does not flap", 850, 0, 0, Low, 0},
		{"a quarter of the reserve is used", 590, 0, 0, Low, 0},
		{"half of the reserve is used", 390, 0, 0, Full, 0},
		{"the full level does not flap", 450, 0, 0, Full, 0},
		{"some space was added", 750, 0, 0, Low, 0},
		{"deleted rows make space in the database", 600, 400, 0, OK, 0},
		{"new work stops before the logs run out of space", 390, 2000, 0, Low, 0},
		{"the logs cannot use space in the database", 190, 2000, 0, Full, 0},
	} {
		free, reusable, unflushed = step.free, step.reusable, step.unflushed
		b.updateLevel(t.Context())
		if b.SpaceLevel() != step.want || backups != step.wantBackups {
			t.Errorf("%s: level %d with %d backups, want level %d with %d", step.name, b.SpaceLevel(), backups, step.want, step.wantBackups)
		}
	}
}

func TestDatabaseNeedsHeadroom(t *testing.T) {
	const total = 10_000
	var db DatabaseUsage
	b, err := New(Config{
		ReserveBytes:      1000,
		measureFileSystem: func(string) (int64, int64, error) { return total - db.UsedBytes - db.FreePageBytes, total, nil },
		MeasureDatabase:   func(context.Context) (DatabaseUsage, error) { return db, nil },
		ShrinkDatabase: func() error {
			db.FreePageBytes -= min(db.FreePageBytes, 2000)
			return nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		name         string
		db           DatabaseUsage
		want         SpaceLevel
		wantReusable int64
	}{
		{"a copy of the database and the reserve fit", DatabaseUsage{UsedBytes: 4400}, OK, 0},
		{"a copy and the reserve no longer fit", DatabaseUsage{UsedBytes: 4600}, Low, 0},
		{"half of the needed space is used", DatabaseUsage{UsedBytes: 6400}, Low, 0},
		{"free pages that prevent a backup are released", DatabaseUsage{UsedBytes: 100, FreePageBytes: 6000}, OK, 4000},
		{"other free pages are kept", DatabaseUsage{UsedBytes: 100, FreePageBytes: 2000}, OK, 2000},
	} {
		db = step.db
		b.updateLevel(t.Context())
		if b.SpaceLevel() != step.want || db.FreePageBytes != step.wantReusable {
			t.Errorf("%s: level %d with %d reusable bytes, want level %d with %d", step.name, b.SpaceLevel(), db.FreePageBytes, step.want, step.wantReusable)
		}
	}
}

func TestTemporaryCopyCountsAsAvailable(t *testing.T) {
	scratch := t.TempDir()
	if err := os.WriteFile(filepath.Join(scratch, "backup.db"), make([]byte, 4000), 0o600); err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]SpaceLevel{scratch: OK, "": Low} {
		b, err := New(Config{
			ScratchDir: dir, ReserveBytes: 1000,
			measureFileSystem: func(string) (int64, int64, error) { return 2000, 10_000, nil },
			MeasureDatabase:   func(context.Context) (DatabaseUsage, error) { return DatabaseUsage{UsedBytes: 4000}, nil },
		})
		if err != nil {
			t.Fatal(err)
		}
		if b.updateLevel(t.Context()); b.SpaceLevel() != want {
			t.Errorf("scratch directory %q: level %d, want %d", dir, b.SpaceLevel(), want)
		}
	}
}

func TestReserve(t *testing.T) {
	for _, tt := range []struct {
		name                    string
		configured, total, want int64
	}{
		{"large disk", 0, 1 << 40, 512 << 20},
		{"configured", 10 << 30, 1 << 40, 10 << 30},
		{"disabled", -1, 1 << 40, 0},
		{"unknown size", 0, 0, 0},
	} {
		b, err := New(Config{ReserveBytes: tt.configured, measureFileSystem: func(string) (int64, int64, error) { return 0, tt.total, nil }})
		if err != nil {
			t.Fatal(err)
		}
		if b.ReserveBytes() != tt.want || (b.SpaceLevel() == OK) != (tt.want == 0) {
			t.Errorf("%s: reserve %d and level %d on a full disk, want reserve %d", tt.name, b.ReserveBytes(), b.SpaceLevel(), tt.want)
		}
	}
}

func TestRefreshWriteAllowance(t *testing.T) {
	free, scratch := int64(10_000), t.TempDir()
	b, err := New(Config{
		ReserveBytes: 1000, ScratchDir: scratch,
		measureFileSystem: func(string) (int64, int64, error) { return free, 20_000, nil },
		MeasureDatabase:   func(context.Context) (DatabaseUsage, error) { return DatabaseUsage{UsedBytes: 5000}, nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	b.updateLevel(t.Context())
	before := b.WriteAllowance()

	if err := os.WriteFile(filepath.Join(scratch, "backup"), make([]byte, 5000), 0o600); err != nil {
		t.Fatal(err)
	}
	free -= 5000
	b.RefreshWriteAllowance()
	if got := b.WriteAllowance(); got.NewWorkBytes < before.NewWorkBytes {
		t.Errorf("a temporary copy lowered the allowance for new work from %d to %d", before.NewWorkBytes, got.NewWorkBytes)
	}

	free = 600
	b.RefreshWriteAllowance()
	got := b.WriteAllowance()
	b.updateLevel(t.Context())
	if want := b.WriteAllowance(); got != want || got.AnyWriteBytes >= free {
		t.Errorf("with %d bytes free, the allowance is %+v, want %+v as after a full check", free, got, want)
	}
}

func TestReserveMustFitOnTheDisk(t *testing.T) {
	if _, err := New(Config{Dir: t.TempDir(), ReserveBytes: 1 << 62}); err == nil {
		t.Error("a reserve that is larger than the file system was accepted")
	}
}

func TestUploadsLeaveSpaceForNewWork(t *testing.T) {
	m := measurement{free: 256 << 20, reserve: 64 << 20}
	for range 20 {
		size := m.allowance().MaxUploadBytes(m.reserve)
		m.free -= 2 * size // in the Raft log and in the database
		m.db.UsedBytes += size
	}
	if m.classify(new(measurement)); m.level != OK || m.db.UsedBytes < 50<<20 {
		t.Errorf("got level %d after %d MiB of uploads, want level 0 and at least 50 MiB", m.level, m.db.UsedBytes>>20)
	}
}
