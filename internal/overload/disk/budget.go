package disk

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/metric"
)

// SpaceLevel classifies the available disk space. Higher is worse.
type SpaceLevel int32

// The levels. See the package documentation for their effects.
const (
	OK   SpaceLevel = 0
	Low  SpaceLevel = 1
	Full SpaceLevel = 2
)

const (
	// maxDefaultReserve is enough for the Raft log, SQLite's write-ahead log and the unflushed
	// rows, all at their maximum sizes.
	maxDefaultReserve = 512 << 20
	// maxWarningMargin limits the share of a large file system that RunningLow requires to be free.
	maxWarningMargin = 5 << 30
	checkInterval    = 100 * time.Millisecond
	// A node cannot write ampleBytes within ampleCheckInterval, so it checks less often while it has
	// that much space to spare.
	ampleBytes         = 2 << 30
	ampleCheckInterval = 500 * time.Millisecond
)

// FreeBytes returns the bytes available to this process on the file system that holds dir.
func FreeBytes(dir string) (int64, error) {
	free, _, err := Usage(dir)
	return free, err
}

// DatabaseUsage describes the space that the database needs, in bytes.
type DatabaseUsage struct {
	// UsedBytes is the total size of the pages that hold data. FreePageBytes is the total size of
	// the free pages, which the database can reuse.
	UsedBytes, FreePageBytes int64
	// UnflushedBytes estimates the size of the rows that are waiting to be written.
	UnflushedBytes int64
}

// WriteAllowance limits how many bytes of commands may be written before the disk space is measured
// again. Without this limit, a burst of commands could fill the disk between two measurements.
type WriteAllowance struct {
	// NewWorkBytes limits the total size of commands that add new work. These are the commands that
	// the Low level rejects.
	NewWorkBytes int64 `json:"new_work"`
	// AnyWriteBytes limits the total size of all commands. Commands that are allowed even on a full
	// disk are exempt.
	AnyWriteBytes int64 `json:"writes"`
}

// MaxUploadBytes returns the size of the largest artifact that may be uploaded. NewWorkBytes deliberately
// reaches past the threshold of the Low level, by a twelfth of the reserve. An upload must leave space
// for new jobs, so it gets an eighth of the reserve less.
func (w WriteAllowance) MaxUploadBytes(reserve int64) int64 {
	return max(w.NewWorkBytes-reserve/8, 0)
}

// UnlimitedWriteAllowance allows any number of bytes. It applies when the disk budget is disabled.
var UnlimitedWriteAllowance = WriteAllowance{NewWorkBytes: math.MaxInt64, AnyWriteBytes: math.MaxInt64}

// Config describes a budget. Dir is required.
type Config struct {
	// Dir is the data directory.
	Dir string
	// ScratchDir is the directory for temporary copies of the database, or "" if there is none. The
	// budget counts the space of these copies as free, because they are deleted when the disk runs
	// low (see CancelWhenLow). A backup therefore does not cause other work to be rejected.
	ScratchDir string
	// ReserveBytes is the reserved space in bytes. Zero means a quarter of the file system, but at
	// most 512 MiB. A negative value disables the budget.
	ReserveBytes int64
	// MeasureDatabase returns the database's space usage. It is nil if there is no database.
	MeasureDatabase func(context.Context) (DatabaseUsage, error)
	// ShrinkDatabase returns some of the database's free pages to the file system. It may be nil.
	ShrinkDatabase func() error
	// DeleteExpendableFiles deletes expendable files until target bytes are free or no such files
	// remain. It may be nil.
	DeleteExpendableFiles func(ctx context.Context, target int64)
	// Log receives a message whenever the SpaceLevel changes. If Log is nil, the messages are
	// discarded.
	Log *slog.Logger
	// Registerer receives the metrics. It may be nil.
	Registerer prometheus.Registerer

	measureFileSystem func(dir string) (free, total int64, err error) // replaces Usage in tests
}

// Budget tracks the available space of one data directory. Its methods are safe for concurrent use.
type Budget struct {
	cfg               Config
	latest            atomic.Pointer[measurement]
	checked           measurement   // the result of the latest complete check; used only by Run
	scratchBytes      int64         // the size of Config.ScratchDir at the latest check; used only by Run
	usageAtLastShrink DatabaseUsage // the database's usage at the latest call of ShrinkDatabase; used only by Run
}

// New returns a budget. The database has not been measured yet, so the initial level is based only
// on the file system's free space. That is enough to prevent work from starting on a full disk.
// Call Run to keep the level up to date.
func New(cfg Config) (*Budget, error) {
	if cfg.measureFileSystem == nil {
		cfg.measureFileSystem = Usage
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}

	b := &Budget{cfg: cfg}
	m, err := b.measureFileSystem()
	if err != nil {
		return nil, err
	}
	if m.total > 0 && cfg.ReserveBytes >= m.total {
		return nil, fmt.Errorf("the disk reserve is %d MiB, but the file system of %s has only %d MiB; lower --disk-reserve, or omit it to use the default",
			cfg.ReserveBytes>>20, cfg.Dir, m.total>>20)
	}
	m.classify(new(measurement)) // there is no previous measurement
	b.latest.Store(&m)

	if cfg.Registerer != nil {
		b.registerMetrics(cfg.Registerer)
	}
	return b, nil
}

func (b *Budget) registerMetrics(r prometheus.Registerer) {
	gauge := func(name, help string, value func() int64) {
		metric.GaugeFunc(r, name, help, func() float64 { return float64(value()) })
	}

	gauge("orrery_disk_free_bytes", "Free space on the file system of the data directory.", b.FreeBytes)
	gauge("orrery_disk_reserve_bytes", "Disk space reserved for work that has already been accepted.", b.ReserveBytes)
	gauge("orrery_disk_needed_bytes",
		"Minimum available disk space required to accept new work. This is the disk reserve plus space for a copy of the database.",
		func() int64 { return b.latest.Load().needed() })
	gauge("orrery_disk_level", "0 if this node has enough disk space, 1 if it is low, 2 if it is full.",
		func() int64 { return int64(b.SpaceLevel()) })
}

// TotalBytes returns the size of the file system.
func (b *Budget) TotalBytes() int64 { return b.latest.Load().total }

// SpaceLevel returns the level as of the latest check.
func (b *Budget) SpaceLevel() SpaceLevel { return b.latest.Load().level }

// RunningLow gives early warning of the Low level. It reports whether the space above that level's
// threshold is less than the threshold itself, or less than a tenth of the file system (at most 5 GiB).
func (b *Budget) RunningLow() bool { return b.latest.Load().runningLow }

// FreeBytes returns the free space in bytes as of the latest check.
func (b *Budget) FreeBytes() int64 { return b.latest.Load().free }

// WriteAllowance returns the allowance as of the latest check.
func (b *Budget) WriteAllowance() WriteAllowance { return b.latest.Load().allowance() }

// RefreshWriteAllowance lowers the allowance if free space has dropped since the latest check, for
// example because another process wrote a file. It accesses the file system but, unlike a full
// check, never waits for the database.
func (b *Budget) RefreshWriteAllowance() {
	old := b.latest.Load()
	if old.reserve == 0 { // the budget is disabled
		return
	}

	free, _, err := b.cfg.measureFileSystem(b.cfg.Dir)
	if err != nil || free >= old.free {
		return
	}

	lowered := *old
	lowered.free = free
	lowered.temporary = max(lowered.temporary, dirSize(b.cfg.ScratchDir))
	b.latest.CompareAndSwap(old, &lowered) // if another measurement was stored meanwhile, keep that one
}

// ReserveBytes returns the reserved space in bytes, or zero if the budget is disabled.
func (b *Budget) ReserveBytes() int64 { return b.latest.Load().reserve }

// MinFreeAfterBackup returns the bytes that must remain free after an automatic backup.
func (b *Budget) MinFreeAfterBackup() int64 { return b.latest.Load().needed() + b.ReserveBytes() }

// Run checks the disk several times a second until ctx is cancelled, and then returns nil.
func (b *Budget) Run(ctx context.Context) error {
	for {
		b.updateLevel(ctx)

		interval := checkInterval
		if b.cfg.ReserveBytes < 0 {
			interval = time.Minute // the budget is disabled, so only the metrics need updates
		} else if b.checked.free > b.checked.needed()+ampleBytes {
			interval = ampleCheckInterval
		}
		if !ctxutil.Tick(ctx, interval) {
			return nil
		}
	}
}

// measureFileSystem measures everything but the database. It computes the default reserve each
// time, because file systems can be resized while they are mounted.
func (b *Budget) measureFileSystem() (m measurement, err error) {
	m.free, m.total, err = b.cfg.measureFileSystem(b.cfg.Dir)
	defaultReserve := min(m.total/4, maxDefaultReserve)
	m.reserve = max(cmp.Or(b.cfg.ReserveBytes, defaultReserve), 0) // a negative setting disables the budget
	return m, err
}

// measure measures the file system and, unless the budget is disabled, the database.
func (b *Budget) measure(ctx context.Context) (measurement, error) {
	m, err := b.measureFileSystem()
	if err != nil || m.reserve == 0 || b.cfg.MeasureDatabase == nil {
		return m, err
	}
	m.db, err = b.cfg.MeasureDatabase(ctx)
	return m, err
}

// measureAndMakeRoom measures the disk after shrinking the database and deleting expendable files, if
// that is necessary.
func (b *Budget) measureAndMakeRoom(ctx context.Context) (measurement, error) {
	m, err := b.measure(ctx)

	// Free pages count toward the size of a backup, because the backup copies them too.
	lacksRoomForBackup := m.free < m.needed()+m.db.FreePageBytes+m.reserve
	if err == nil && lacksRoomForBackup && b.shrinkIfWorthwhile(ctx, m.db, m.free) {
		m, err = b.measure(ctx)
	}

	// Temporary copies of the database count as available space, so undercounting them would reject work.
	// A deleted copy disappears from the directory before its space is free, so use the larger of the current
	// and previous sizes. Measure the directory after the free space, so that a growing copy counts in full.
	scratch := dirSize(b.cfg.ScratchDir)
	m.temporary = max(b.scratchBytes, scratch)
	b.scratchBytes = scratch
	if err != nil {
		return m, err
	}

	// Start deleting half a reserve before the Low level would be reached. Reusable space counts toward that
	// goal, but the reserve itself must really be free.
	reusable := m.db.FreePageBytes + m.temporary
	target := max(m.needed()+m.reserve/2-reusable, m.reserve)
	if m.free < target && b.cfg.DeleteExpendableFiles != nil {
		b.cfg.DeleteExpendableFiles(ctx, target)
		m.free, _, err = b.cfg.measureFileSystem(b.cfg.Dir)
	}
	return m, err
}

func (b *Budget) updateLevel(ctx context.Context) {
	m, err := b.measureAndMakeRoom(ctx)
	if err != nil {
		return // keep the previous level; if the disk is broken, failed writes will reveal the problem
	}

	previous := b.checked
	m.classify(&previous)
	b.checked = m
	b.latest.Store(&m)

	attrs := []any{slog.String("path", b.cfg.Dir), slog.Int64("free_bytes", m.free), slog.Int64("needed_bytes", m.needed())}
	switch m.level {
	case previous.level: // only changes are logged
	case OK:
		b.cfg.Log.InfoContext(ctx, "disk space is sufficient again", attrs...)
	case Low:
		b.cfg.Log.WarnContext(ctx,
			"disk space is low; cancel and delete runs, delete artifacts and finished jobs, shorten retention or add space",
			attrs...)
	case Full:
		b.cfg.Log.ErrorContext(ctx, "the disk is almost full; delete artifacts, finished jobs and runs or add space", attrs...)
	}
}

// shrinkIfWorthwhile calls ShrinkDatabase if that is likely to free space, and reports whether it
// did so.
//
// When free space is below the reserve, it shrinks even a database that has no free pages, because
// shrinking also truncates the write-ahead log.
func (b *Budget) shrinkIfWorthwhile(ctx context.Context, db DatabaseUsage, free int64) bool {
	worthwhile := db.FreePageBytes >= b.ReserveBytes()/16 || free < b.ReserveBytes()
	alreadyTried := db == b.usageAtLastShrink
	if !worthwhile || alreadyTried || b.cfg.ShrinkDatabase == nil {
		return false
	}

	b.usageAtLastShrink = db
	if err := b.cfg.ShrinkDatabase(); err != nil {
		b.cfg.Log.WarnContext(ctx, "failed to return free database pages to the file system", slog.Any("error", err))
	}
	return true
}
