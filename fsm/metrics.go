package fsm

import (
	"context"
	"math"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/prometheus/client_golang/prometheus"
)

// metrics holds the Prometheus collectors of a Machine.
type metrics struct {
	appliedEntries        prometheus.Counter
	alreadyAppliedEntries prometheus.Counter
	appliedCommands       prometheus.Counter
	backpressureFlushes   prometheus.Counter
	flushDuration         prometheus.Histogram
	flushedRows           prometheus.Counter

	collectors []prometheus.Collector
}

func newMetrics(m *Machine, registerer prometheus.Registerer) *metrics {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	gauge := func(name, help string, value func() float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value)
	}
	counterFunc := func(name, help string, value func() float64) prometheus.Collector {
		return prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, value)
	}

	created := &metrics{
		appliedEntries: counter("orrery_fsm_applied_entries_total", "Log entries applied."),
		alreadyAppliedEntries: counter("orrery_fsm_skipped_entries_total",
			"Log entries skipped because they had already been applied."),
		appliedCommands: counter("orrery_fsm_applied_commands_total", "Commands applied."),
		backpressureFlushes: counter("orrery_fsm_apply_waits_total",
			"Times that the node paused applying log entries because too many changes were waiting to be flushed to SQLite."),
		flushDuration: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "orrery_fsm_flush_duration_seconds",
			Help:    "Time taken to flush changes to SQLite.",
			Buckets: prometheus.ExponentialBuckets(0.0005, 2, 14),
		}),
		flushedRows: counter("orrery_fsm_flushed_rows_total", "Rows written to SQLite."),
	}

	created.collectors = []prometheus.Collector{
		created.appliedEntries, created.alreadyAppliedEntries, created.appliedCommands,
		created.backpressureFlushes, created.flushDuration, created.flushedRows,
		gauge("orrery_fsm_applied_index", "Index of the last applied log entry.",
			func() float64 { return float64(m.appliedIndex.Load()) }),
		gauge("orrery_fsm_flushed_index", "Index of the last log entry flushed to SQLite.",
			func() float64 { return float64(m.flusher.flushedIndex.Load()) }),
		gauge("orrery_fsm_feed_bytes", "Size of the stored event feed.",
			func() float64 { return float64(m.feed.SizeOnDisk()) }),
		gauge("orrery_fsm_database_bytes", "Size of the SQLite database, including its write-ahead log.",
			func() float64 {
				main, wal := m.databaseAndWALSizes()
				return float64(main + wal)
			}),
		gauge("orrery_fsm_database_used_bytes", "Size of the database pages that hold data. The retention_size setting limits this size.",
			m.usedDatabaseBytes),
		gauge("orrery_fsm_wal_bytes", "Size of the SQLite write-ahead log.",
			func() float64 { return float64(m.WALBytes()) }),
		gauge("orrery_fsm_request_cache_entries",
			"Responses stored for deduplication by request ID. A batch counts as one response.",
			func() float64 { return float64(m.RequestStats().ResultCount) }),
		gauge("orrery_fsm_request_cache_bytes",
			"Size of the stored responses in the database. New request IDs are rejected when it reaches 768 MiB.",
			func() float64 { return float64(m.RequestStats().Bytes) }),
		gauge("orrery_fsm_request_cache_oldest_age_seconds",
			"Age of the oldest stored response, relative to the last applied log entry.",
			func() float64 { return m.RequestStats().OldestResultAge.Duration().Seconds() }),
		counterFunc("orrery_fsm_requests_rejected_total", "Commands rejected because the storage for request IDs was full.",
			func() float64 { return float64(m.RequestStats().RejectedWhenFull) }),
		counterFunc("orrery_fsm_requests_mismatched_total",
			"Commands rejected because their request ID had been used for a different request.",
			func() float64 { return float64(m.RequestStats().ReusedIDCount) }),
		counterFunc("orrery_fsm_key_reads_total", "SQLite queries for idempotency and deduplication keys.",
			func() float64 { return float64(m.keyReads()) }),
		counterFunc("orrery_fsm_job_cache_hits_total", "Job lookups served from memory.",
			func() float64 {
				hits, _ := m.jobCacheLookups()
				return float64(hits)
			}),
		counterFunc("orrery_fsm_job_cache_misses_total", "Job lookups served from SQLite.",
			func() float64 {
				_, misses := m.jobCacheLookups()
				return float64(misses)
			}),
	}

	for _, state := range job.BatchStates {
		created.collectors = append(created.collectors, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name:        "orrery_fsm_batches",
			Help:        "Batches, by state.",
			ConstLabels: prometheus.Labels{"state": state.String()},
		}, func() float64 { return float64(m.CountBatches()[state]) }))
	}

	if registerer != nil {
		registerer.MustRegister(created.collectors...)
	}
	return created
}

// usedDatabaseBytes returns the size of the used pages, or NaN if it cannot be read within a second.
func (m *Machine) usedDatabaseBytes() float64 {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()

	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	used, _, err := m.liveStore.DB.UsedAndFreeBytes(ctx)
	if err != nil {
		return math.NaN()
	}
	return float64(used)
}

func (m *Machine) keyReads() int64 {
	return m.memory().IdempotencyAndDedupKeys.DatabaseReads()
}

func (m *metrics) observeFlush(rows int, elapsed time.Duration) {
	m.flushDuration.Observe(elapsed.Seconds())
	m.flushedRows.Add(float64(rows))
}

func (m *metrics) unregister(registerer prometheus.Registerer) {
	if registerer == nil {
		return
	}
	for _, c := range m.collectors {
		registerer.Unregister(c)
	}
}
