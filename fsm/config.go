package fsm

import (
	"cmp"
	"log/slog"
	"time"

	"github.com/orrery-io/orrery/fsm/internal/requestlog"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/atomicfs"
	"github.com/prometheus/client_golang/prometheus"
)

// Config is what a Machine needs. Only Dir is required.
type Config struct {
	// Dir holds the file CURRENT and a folder gen-N with the database. It is
	// created when missing.
	Dir string
	// Log gets what an operator should know; nil means nowhere.
	Log *slog.Logger
	// Registerer gets the metrics; nil means nobody.
	Registerer prometheus.Registerer
	// MinFlushInterval is the shortest time between two flushes, 20 ms by default, and half a
	// second while very much changes. When idle, a change is flushed at once.
	MinFlushInterval time.Duration
	// MaxDirtyJobs bounds the jobs that SQLite does not have yet, 65,536 by default;
	// apply waits for the flusher beyond it.
	MaxDirtyJobs int
	// MaxDirtyBytes bounds the same, and everything else that is not flushed, in bytes,
	// 64 MiB by default. As much again may be on its way to SQLite.
	MaxDirtyBytes int
	// MaxCachedJobs bounds the jobs that have not ended and are kept in memory although
	// SQLite has them, 32,768 by default.
	MaxCachedJobs int
	// MaxJobCacheBytes bounds the jobs in memory by their size, those included that are not
	// flushed, 256 MiB by default. MaxLogCacheBytes bounds the lines of logs likewise, 32 MiB
	// by default, and MaxEventRingBytes the newest events with the rows that they refer to, 32
	// MiB by default.
	MaxJobCacheBytes, MaxLogCacheBytes, MaxEventRingBytes int
	// MaxResidentBytes is from when on ResidentMemoryFull reports that the rows which always stay in
	// memory take too much of it, 1 GiB by default.
	MaxResidentBytes int
	// MaxTriggerBytes is the limit that CheckTriggerMemory enforces, 64 MiB by default. Apply ignores it.
	MaxTriggerBytes int

	// OnDamage is told when a read meets a row that is damaged, each time; the reader
	// gets the error. It must not wait or ask the machine. Nil does nothing.
	OnDamage func(error)
	// FilePinRegistry receives the files of the database that is in use. It may be nil.
	FilePinRegistry *atomicfs.FileIdentityChecker
	// DiskReserve returns the disk reserve in bytes; see backupfile.FreeBytesNeeded. Nil means none.
	DiskReserve func() int64

	migrations         []schema.Migration // for tests; nil means those of this program
	maxRequestLogBytes int64              // for tests; how much room remembered requests may take
}

func (c *Config) normalize() {
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.OnDamage == nil {
		c.OnDamage = func(error) {}
	}
	if c.DiskReserve == nil {
		c.DiskReserve = func() int64 { return 0 }
	}
	c.MinFlushInterval = cmp.Or(c.MinFlushInterval, 20*time.Millisecond)
	c.MaxDirtyJobs = cmp.Or(c.MaxDirtyJobs, 1<<16)
	c.MaxDirtyBytes = cmp.Or(c.MaxDirtyBytes, 64<<20)
	c.MaxCachedJobs = cmp.Or(c.MaxCachedJobs, 1<<15)
	c.MaxJobCacheBytes = cmp.Or(c.MaxJobCacheBytes, 256<<20)
	c.MaxLogCacheBytes = cmp.Or(c.MaxLogCacheBytes, 32<<20)
	c.MaxEventRingBytes = cmp.Or(c.MaxEventRingBytes, 32<<20)
	c.MaxResidentBytes = cmp.Or(c.MaxResidentBytes, 1<<30)
	c.MaxTriggerBytes = cmp.Or(c.MaxTriggerBytes, 64<<20)
	c.maxRequestLogBytes = cmp.Or(c.maxRequestLogBytes, requestlog.MaxStoredBytes)
	if c.migrations == nil {
		c.migrations = schema.Migrations()
	}
}
