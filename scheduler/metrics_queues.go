package scheduler

import (
	"context"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/prometheus/client_golang/prometheus"
)

// These constants limit the cost of finding each queue's oldest pending job. The database is
// queried at most once per oldestJobAgeRefreshInterval. Each query makes at most
// maxSeeksPerJobAgeQuery index seeks per queue.
const (
	oldestJobAgeRefreshInterval = 10 * time.Second
	maxSeeksPerJobAgeQuery      = 64
	oldestJobAgeQueryTimeout    = 2 * time.Second
)

// queueMetrics collects two values for each queue: the number of unfinished jobs, and the age of
// the oldest pending job. The queues with the most jobs have their own series, up to
// MaxMetricLabels queues. The other queues are summed into one overflow series.
//
// A queue that has its own series loses it only to a queue with at least twice as many jobs. This
// keeps queues of similar size from swapping places on every scrape.
type queueMetrics struct {
	scheduler                                            *Scheduler
	jobCountDesc, oldestAgeDesc, unlabeledQueueCountDesc *prometheus.Desc

	mu            sync.Mutex
	labeledQueues labeledKeySet
	// oldestReadyAt records when each queue's oldest pending job became ready. It covers only the
	// queues that have their own series. The times were read at agesRefreshedAt.
	oldestReadyAt   map[model.Key]job.Time
	agesRefreshedAt time.Time
}

func newQueueMetrics(s *Scheduler) *queueMetrics {
	return &queueMetrics{
		scheduler: s,
		jobCountDesc: prometheus.NewDesc("orrery_scheduler_queue_jobs", "Number of unfinished jobs, by queue and state. The largest queues have their own series, "+
			"up to --metrics-label-limit. The others are summed as _other.", []string{"queue", "state"}, nil),
		oldestAgeDesc: prometheus.NewDesc("orrery_scheduler_queue_oldest_waiting_seconds", "Wait time of the oldest pending job in each queue that has its own series, or 0 if no job is pending. "+
			"Updated at most every 10 seconds. Only about the first 20 combinations of type and priority in a queue are examined.", []string{"queue"}, nil),
		unlabeledQueueCountDesc: prometheus.NewDesc("orrery_scheduler_queues_aggregated", "Number of queues that are summed as _other instead of having their own series.", nil, nil),
	}
}

// Describe implements prometheus.Collector.
func (q *queueMetrics) Describe(c chan<- *prometheus.Desc) {
	c <- q.jobCountDesc
	c <- q.oldestAgeDesc
	c <- q.unlabeledQueueCountDesc
}

// Collect implements prometheus.Collector.
func (q *queueMetrics) Collect(c chan<- prometheus.Metric) {
	if q.scheduler.loadedTerm() == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	named, others := q.labeledQueues.selectBusiest(q.scheduler.machine.Queues(), q.scheduler.cfg.MaxMetricLabels)
	now := time.Now()
	if q.agesRefreshedAt.IsZero() || now.Sub(q.agesRefreshedAt) >= oldestJobAgeRefreshInterval {
		q.refreshOldestJobAges(named, now)
	}
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		c <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	var rest record.QueueInfo
	for i := range others {
		for s := job.Scheduled; s <= job.Running; s++ {
			rest.CountsByState[s] += others[i].CountsByState[s]
		}
	}
	gauge(q.unlabeledQueueCountDesc, float64(len(others)))
	rest.Name = overflowMetricLabel
	if len(others) > 0 {
		named = append(named, rest)
	}
	for i := range named {
		info := &named[i]
		for s := job.Scheduled; s <= job.Running; s++ {
			gauge(q.jobCountDesc, float64(info.CountsByState[s]), string(info.Key()), s.String())
		}
		if since, ok := q.oldestReadyAt[info.Key()]; ok {
			age := 0.0
			if since > 0 && info.CountsByState[job.Pending] > 0 {
				age = max(0, q.scheduler.machine.Now().Sub(since).Duration().Seconds())
			}
			gauge(q.oldestAgeDesc, age, string(info.Key()))
		}
	}
}

// refreshOldestJobAges reads from the database when each queue's oldest pending job became ready.
// The caller passes the queues that currently have their own metric series. If another queue gets a
// series later, that series has no age until the next refresh.
func (q *queueMetrics) refreshOldestJobAges(named []record.QueueInfo, now time.Time) {
	ctx, cancel := context.WithTimeout(context.Background(), oldestJobAgeQueryTimeout)
	defer cancel()
	q.oldestReadyAt, q.agesRefreshedAt = make(map[model.Key]job.Time, len(named)), now
	for i := range named {
		var since job.Time
		if named[i].CountsByState[job.Pending] > 0 {
			var err error
			if since, err = q.scheduler.machine.OldestReadyTime(ctx, named[i].Key(), maxSeeksPerJobAgeQuery); err != nil {
				q.scheduler.cfg.Log.WarnContext(ctx, "cannot read the age of the oldest pending job", obs.Err(err))
				return
			}
		}
		q.oldestReadyAt[named[i].Key()] = since
	}
}
