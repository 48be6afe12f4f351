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
	// FlushEvery is the shortest time between two flushes, 20 ms by default, and half a
	// second while very much changes. When idle, a change is flushed at once.
	FlushEvery time.Duration
	// DirtyRows bounds the jobs that SQLite does not have yet, 65,536 by default;
	// apply waits for the flusher beyond it.
	DirtyRows int
	// DirtyBytes bounds the same, and everything else that is not flushed, in bytes,
	// 64 MiB by default. As much again may be on its way to SQLite.
	DirtyBytes int
	// CachedJobs bounds the jobs that have not ended and are kept in memory although
	// SQLite has them, 32,768 by default.
	CachedJobs int
	// CachedBytes bounds the jobs in memory by their size, those included that are not
	// flushed, 256 MiB by default. ChunkBytes bounds the lines of logs likewise, 32 MiB
	// by default, and RingBytes the newest events with the rows that they refer to, 32
	// MiB by default.
	CachedBytes, ChunkBytes, RingBytes int
	// ResidentBytes is from when on ResidentMemoryFull reports that the rows which always stay in
	// memory take too much of it, 1 GiB by default.
	ResidentBytes int
	// TriggerBytes is the limit that CheckTriggers enforces, 64 MiB by default. Apply ignores it.
	TriggerBytes int

	// OnDamage is told when a read meets a row that is damaged, each time; the reader
	// gets the error. It must not wait or ask the machine. Nil does nothing.
	OnDamage func(error)
	// Pins receives the files of the database that is in use. It may be nil.
	Pins *atomicfs.Pins
	// DiskReserve returns the disk reserve in bytes; see SpaceNeeded. Nil means none.
	DiskReserve func() int64

	migrations   []schema.Migration // for tests; nil means those of this program
	requestBytes int64              // for tests; how much room remembered requests may take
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
	c.FlushEvery = cmp.Or(c.FlushEvery, 20*time.Millisecond)
	c.DirtyRows = cmp.Or(c.DirtyRows, 1<<16)
	c.DirtyBytes = cmp.Or(c.DirtyBytes, 64<<20)
	c.CachedJobs = cmp.Or(c.CachedJobs, 1<<15)
	c.CachedBytes = cmp.Or(c.CachedBytes, 256<<20)
	c.ChunkBytes = cmp.Or(c.ChunkBytes, 32<<20)
	c.RingBytes = cmp.Or(c.RingBytes, 32<<20)
	c.ResidentBytes = cmp.Or(c.ResidentBytes, 1<<30)
	c.TriggerBytes = cmp.Or(c.TriggerBytes, 64<<20)
	c.requestBytes = cmp.Or(c.requestBytes, requestlog.MaxBytes)
	if c.migrations == nil {
		c.migrations = schema.Migrations()
	}
}
