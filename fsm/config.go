package fsm

import (
	"cmp"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/internal/requestlog"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/shared/atomicfs"
	"github.com/orrery-io/orrery/internal/wallclock"
)

// Config configures a Machine. Only Dir is required.
type Config struct {
	// Dir is the directory that holds the CURRENT file and the gen-N subdirectory with the
	// database. It is created if it does not exist.
	Dir string
	// ReadOnly opens the database for inspection, without changing or creating any file. A missing
	// database appears empty. Do not call Run, Apply or any other method that changes the state.
	ReadOnly bool
	// Clock is the source of Machine.Now. The default is the system clock.
	Clock *wallclock.Clock
	// Log receives the machine's log messages. If nil, they are discarded.
	Log *slog.Logger
	// Registerer is used to register metrics. If nil, metrics are not registered.
	Registerer prometheus.Registerer
	// FlushInterval is how long changes wait to be written to SQLite, unless a query needs them or
	// they reach half of MaxDirtyJobs or MaxDirtyBytes. The default is 4 seconds.
	FlushInterval time.Duration
	// MaxDirtyJobs is the maximum number of changed jobs that have not been flushed to SQLite. When
	// the limit is reached, Apply blocks until a flush has completed. The default is 65,536.
	MaxDirtyJobs int
	// MaxDirtyBytes limits the size of the changes that are waiting to be flushed to SQLite. When
	// the limit is reached, Apply blocks until a flush has completed. The default is 64 MiB.
	//
	// Changes stop counting toward the limit as soon as their flush starts, so memory use can reach
	// twice this value.
	MaxDirtyBytes int
	// MaxCachedJobs limits the number of unfinished jobs that stay cached after they have been
	// flushed. The default is 32,768.
	MaxCachedJobs int
	// These fields limit memory use:
	//   - MaxJobCacheBytes covers jobs, including unflushed jobs. The default is 256 MiB.
	//   - MaxLogCacheBytes covers job log lines, including unflushed lines. The default is 32 MiB.
	//   - MaxEventRingBytes covers recent events and the rows that they refer to. The default is
	//     32 MiB.
	MaxJobCacheBytes, MaxLogCacheBytes, MaxEventRingBytes int
	// MaxKeyIndexBytes limits the memory for the index of idempotency and deduplication keys. With
	// less than 16 bytes per key, the index writes more; with less than 5, it also reads more. The
	// default is 256 MiB.
	MaxKeyIndexBytes int
	// MaxResidentBytes limits the total size of the rows that always stay in memory, such as
	// schedules, queues and agents. When the limit is reached, Machine.ResidentMemoryFull
	// returns true. The default is 1 GiB.
	MaxResidentBytes int

	// OnDamage, if not nil, is called each time a read finds a corrupt row. The reader also
	// receives the error. OnDamage must not block or call methods of the Machine.
	OnDamage func(error)
	// FileChecker, if not nil, tracks the files of the open database so that their deletion or
	// replacement can be detected.
	FileChecker *atomicfs.FileIdentityChecker
	// DiskReserve returns the disk space to keep free, in bytes (see backupfile.FreeBytesNeeded).
	// If nil, no space is reserved.
	DiskReserve func() int64
	// BackupRecipients are the public keys, if any, that compressed backups are encrypted to.
	BackupRecipients backupfile.Recipients

	migrations         []schema.Migration // for tests; nil means schema.Migrations()
	noSegments         bool               // for tests; see tables.Config.NoSegments
	maxRequestLogBytes int64              // for tests; limits the size of the stored request results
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

	c.FlushInterval = cmp.Or(c.FlushInterval, 4*time.Second)
	c.MaxDirtyJobs = cmp.Or(c.MaxDirtyJobs, 1<<16)
	c.MaxDirtyBytes = cmp.Or(c.MaxDirtyBytes, 64<<20)
	c.MaxCachedJobs = cmp.Or(c.MaxCachedJobs, 1<<15)
	c.MaxJobCacheBytes = cmp.Or(c.MaxJobCacheBytes, 256<<20)
	c.MaxLogCacheBytes = cmp.Or(c.MaxLogCacheBytes, 32<<20)
	c.MaxEventRingBytes = cmp.Or(c.MaxEventRingBytes, 32<<20)
	c.MaxKeyIndexBytes = cmp.Or(c.MaxKeyIndexBytes, 256<<20)
	c.MaxResidentBytes = cmp.Or(c.MaxResidentBytes, 1<<30)
	c.maxRequestLogBytes = cmp.Or(c.maxRequestLogBytes, requestlog.MaxStoredBytes)

	if c.migrations == nil {
		c.migrations = schema.Migrations()
	}
}
