package disk

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// SpaceLevel classifies the available disk space. Higher is worse.
type SpaceLevel int32

// The levels. See the package documentation for their effects.
const (
	OK SpaceLevel = iota
	Low
	Full
)

const (
	// maxDefaultReserve is enough for the Raft log, SQLite's write-ahead log and the unflushed
	// rows, all at their maximum sizes.
	maxDefaultReserve = 512 << 20
	// maxWarningMargin limits the share of a large file system that RunningLow requires to be free.
	maxWarningMargin = 5 << 30
	checkInterval    = 100 * time.Millisecond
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

// headroom returns the disk space that must stay free on top of the reserve. The space must be
// enough for a backup, or for a transaction that rewrites every row.
func (d DatabaseUsage) headroom() int64 { return d.UsedBytes + d.UnflushedBytes }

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

// MaxUploadBytes returns the size of the largest artifact that may be uploaded. NewWorkBytes reaches
// past the threshold of the Low level, but an upload must leave space for new jobs.
func (w WriteAllowance) MaxUploadBytes(reserve int64) int64 {
	return max(w.NewWorkBytes-reserve/8, 0)
}

// UnlimitedWriteAllowance allows any number of bytes. It applies when the disk budget is disabled.
var UnlimitedWriteAllowance = WriteAllowance{NewWorkBytes: math.MaxInt64, AnyWriteBytes: math.MaxInt64}

// allowanceFor computes the Allowance from the current disk space. The allowance deliberately lets
// writes go slightly past the thresholds of the Low and Full levels. Otherwise, small writes would
// be rejected just short of a threshold, and the budget would never report that level.
func allowanceFor(free, available, needed, reserve int64) WriteAllowance {
	if reserve == 0 {
		return UnlimitedWriteAllowance
	}
	// A command takes space in the Raft log, the write-ahead log and the database.
	const copies = 3
	return WriteAllowance{
		NewWorkBytes:  (max(min(available-needed, free-reserve/2), 0) + reserve/4) / copies,
		AnyWriteBytes: (max(min(available-reserve/2, free-reserve/4), 0) + reserve/8) / copies,
	}
}

// measurement is the state of the disk at one point in time, in bytes.
type measurement struct {
	free      int64 // free space on the file system
	temporary int64 // the size of Config.ScratchDir
	reserve   int64
	db        DatabaseUsage
}

// available returns the free space plus the space that can be reused, minus pending writes.
func (m measurement) available() int64 {
	return m.free + m.db.FreePageBytes + m.temporary - 2*m.db.UnflushedBytes
}

func (m measurement) allowance() WriteAllowance {
	return allowanceFor(m.free, m.available(), m.reserve+m.db.headroom(), m.reserve)
}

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
	// Log receives a message whenever the disk Level changes. If Log is nil, the messages are
	// discarded.
	Log *slog.Logger
	// Registerer receives the metrics. It may be nil.
	Registerer prometheus.Registerer

	measureFileSystem func(dir string) (free, total int64, err error) // replaces Usage in tests
}

// Budget tracks the available space of one data directory. Its methods are safe for concurrent use.
type Budget struct {
	cfg               Config
	reserveBytes      atomic.Int64
	freeBytes         atomic.Int64
	requiredBytes     atomic.Int64 // the reserve plus the database's headroom
	totalBytes        atomic.Int64
	runningLow        atomic.Bool
	level             atomic.Int32
	latest            atomic.Pointer[measurement]
	lastMeasuredLevel SpaceLevel    // the result of the latest complete check; used only by Run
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
	free, err := b.measureFreeSpace()
	if err != nil {
		return nil, err
	}
	if total := b.totalBytes.Load(); total > 0 && cfg.ReserveBytes >= total {
		return nil, fmt.Errorf("the disk reserve is %d MiB, but the file system of %s has only %d MiB; lower --disk-reserve, or omit it to use the default",
			cfg.ReserveBytes>>20, cfg.Dir, total>>20)
	}
	b.level.Store(int32(classifyLevel(free, free, b.ReserveBytes(), b.ReserveBytes(), OK)))
	b.latest.Store(&measurement{free: free, reserve: b.ReserveBytes()})
	if cfg.Registerer != nil {
		gauge := func(name, help string, value func() int64) {
			cfg.Registerer.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) }))
		}
		gauge("orrery_disk_free_bytes", "Free space on the file system of the data directory.", b.freeBytes.Load)
		gauge("orrery_disk_reserve_bytes", "Disk space reserved for work that has already been accepted.", b.ReserveBytes)
		gauge("orrery_disk_needed_bytes", "Minimum available disk space required to accept new work. This is the disk reserve plus space for a copy of the database.", b.requiredBytes.Load)
		gauge("orrery_disk_level", "0 if this node has enough disk space, 1 if it is low, 2 if it is full.", func() int64 { return int64(b.SpaceLevel()) })
	}
	return b, nil
}

// TotalBytes returns the size of the file system.
func (b *Budget) TotalBytes() int64 { return b.totalBytes.Load() }

// SpaceLevel returns the level as of the latest check.
func (b *Budget) SpaceLevel() SpaceLevel { return SpaceLevel(b.level.Load()) }

// RunningLow gives early warning of the Low level. It reports whether the space above that level's
// threshold is less than the threshold itself, or less than a tenth of the file system (at most 5 GiB).
func (b *Budget) RunningLow() bool { return b.runningLow.Load() }

// FreeBytes returns the free space in bytes as of the latest check.
func (b *Budget) FreeBytes() int64 { return b.freeBytes.Load() }

// WriteAllowance returns the allowance as of the latest check.
func (b *Budget) WriteAllowance() WriteAllowance { return b.latest.Load().allowance() }

// RefreshWriteAllowance lowers the allowance if free space has dropped since the latest check, for
// example because another process wrote a file. It accesses the file system but, unlike a full
// check, never waits for the database.
func (b *Budget) RefreshWriteAllowance() {
	old := b.latest.Load()
	if old.reserve == 0 {
		return
	}
	free, _, err := b.cfg.measureFileSystem(b.cfg.Dir)
	if err != nil || free >= old.free {
		return
	}
	m := *old
	m.free, m.temporary = free, max(m.temporary, dirSize(b.cfg.ScratchDir))
	b.latest.CompareAndSwap(old, &m)
}

// ReserveBytes returns the reserved space in bytes, or zero if the budget is disabled.
func (b *Budget) ReserveBytes() int64 { return b.reserveBytes.Load() }

// MinFreeAfterBackup returns the bytes that must remain free after an automatic backup.
func (b *Budget) MinFreeAfterBackup() int64 { return b.requiredBytes.Load() + b.ReserveBytes() }

// Run checks the disk ten times a second until ctx is cancelled, and then returns nil.
func (b *Budget) Run(ctx context.Context) error {
	interval := checkInterval
	if b.cfg.ReserveBytes < 0 {
		interval = time.Minute // the budget is disabled, so only the metrics need updates
	}
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		b.updateLevel(ctx)
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// measureFreeSpace returns the free space. It also updates the default reserve, because file systems can
// be resized while they are mounted.
func (b *Budget) measureFreeSpace() (int64, error) {
	free, total, err := b.cfg.measureFileSystem(b.cfg.Dir)
	if err != nil {
		return 0, err
	}
	reserve := max(b.cfg.ReserveBytes, 0)
	if b.cfg.ReserveBytes == 0 {
		reserve = min(total/4, maxDefaultReserve) // 0 on file systems that report no size
	}
	b.reserveBytes.Store(reserve)
	b.freeBytes.Store(free)
	b.totalBytes.Store(total)
	return free, nil
}

func (b *Budget) updateLevel(ctx context.Context) {
	free, err := b.measureFreeSpace()
	reserve := b.ReserveBytes()
	var db DatabaseUsage
	if err == nil && reserve > 0 && b.cfg.MeasureDatabase != nil {
		db, err = b.cfg.MeasureDatabase(ctx)
	}
	needed := reserve + db.headroom()
	// If there is too little space for a backup, shrink the database and measure again. Free pages
	// count toward the size of a backup, because the backup copies them too.
	if err == nil && free < needed+db.FreePageBytes+reserve && b.shrinkIfWorthwhile(ctx, db, free) {
		if db, err = b.cfg.MeasureDatabase(ctx); err == nil {
			free, err = b.measureFreeSpace()
		}
	}
	// For temporary files, use the larger of the scratch directory's current and previous sizes.
	// When a database copy is deleted, the file disappears before the file system frees its space.
	// That space would otherwise briefly count as neither free nor temporary. Measure the directory
	// after the free space, so that a copy that is growing is counted in full.
	previous := b.scratchBytes
	b.scratchBytes = dirSize(b.cfg.ScratchDir)
	temporary := max(previous, b.scratchBytes)
	if target := max(needed+reserve/2-db.FreePageBytes-temporary, reserve); err == nil && free < target && b.cfg.DeleteExpendableFiles != nil {
		b.cfg.DeleteExpendableFiles(ctx, target)
		free, err = b.measureFreeSpace()
	}
	if err != nil {
		return // keep the previous level; if the disk is broken, failed writes will reveal the problem
	}
	b.requiredBytes.Store(needed)
	m := measurement{free: free, temporary: temporary, reserve: reserve, db: db}
	b.latest.Store(&m)
	available := m.available()
	level := classifyLevel(free, available, needed, reserve, b.lastMeasuredLevel)
	b.level.Store(int32(level))
	margin := max(needed, min(b.totalBytes.Load()/10, maxWarningMargin))
	if b.RunningLow() {
		margin += margin / 8 // avoid switching back and forth
	}
	b.runningLow.Store(level != OK || available < needed+margin)
	if level == b.lastMeasuredLevel {
		return
	}
	b.lastMeasuredLevel = level
	attrs := []any{slog.String("path", b.cfg.Dir), slog.Int64("free_bytes", free), slog.Int64("needed_bytes", needed)}
	switch level {
	case OK:
		b.cfg.Log.InfoContext(ctx, "disk space is sufficient again", attrs...)
	case Low:
		b.cfg.Log.WarnContext(ctx, "disk space is low; cancel and delete runs, delete artifacts and finished jobs, shorten retention or add space", attrs...)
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
	if !worthwhile || b.cfg.ShrinkDatabase == nil || db == b.usageAtLastShrink {
		return false
	}
	b.usageAtLastShrink = db
	if err := b.cfg.ShrinkDatabase(); err != nil {
		b.cfg.Log.WarnContext(ctx, "failed to return free database pages to the file system", slog.Any("error", err))
	}
	return true
}

// classifyLevel returns the Level for two measurements of disk space:
//   - free is the free space on the file system.
//   - available is the same space plus the free pages inside the database.
//
// Each level has a separate threshold for each measurement, because the Raft log and the
// write-ahead log cannot use the database's free pages.
func classifyLevel(free, available, needed, reserve int64, old SpaceLevel) SpaceLevel {
	if reserve == 0 {
		return OK
	}
	// Returning to a better level requires some extra space. This margin keeps the level from
	// switching back and forth near a threshold.
	margin := func(l SpaceLevel) int64 {
		if old >= l {
			return reserve / 8
		}
		return 0
	}
	switch {
	case available < reserve/2+margin(Full), free < reserve/4:
		return Full
	case available < needed+margin(Low), free < reserve/2:
		return Low
	default:
		return OK
	}
}
