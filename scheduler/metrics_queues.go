package scheduler

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// These constants limit the cost of finding each queue's oldest pending job. The database is
// queried at most once per oldestJobAgeRefreshInterval. Each query makes at most
// maxSeeksPerJobAgeQuery index seeks per queue.
const (
	oldestJobAgeRefreshInterval = 10 * time.Second
	maxSeeksPerJobAgeQuery      = 100
	oldestJobAgeQueryTimeout    = 2 * time.Second
)

// queueMetrics collects the number of unfinished jobs by queue and by type, and each queue's backlog
// and the age of its oldest pending job.
type queueMetrics struct {
	scheduler     *Scheduler
	backlogDesc   *prometheus.Desc
	oldestAgeDesc *prometheus.Desc

	mu              sync.Mutex
	byQueue, byType jobCountSeries
	// oldestReadyAt records when each queue's oldest pending job became ready. It covers only the
	// queues that have their own series. The times were read at agesRefreshedAt.
	oldestReadyAt   map[model.Key]job.Time
	agesRefreshedAt time.Time
}

func newQueueMetrics(s *Scheduler) *queueMetrics {
	return &queueMetrics{
		scheduler: s,
		byQueue:   newJobCountSeries("queue"),
		byType:    newJobCountSeries("type"),
		backlogDesc: prometheus.NewDesc("orrery_queue_backlog",
			"Number of jobs that are pending, dispatched, running or waiting for their ordering key, without the waiting jobs of a paused queue. "+
				"The largest backlogs have their own series, up to --metrics-label-limit. The others are summed as _other.",
			[]string{"queue"}, nil),
		oldestAgeDesc: prometheus.NewDesc("orrery_scheduler_queue_oldest_waiting_seconds",
			"Wait time of the oldest pending job in each queue that has its own series, or 0 if no job is pending. "+
				"Updated at most every 10 seconds. Only about the first 30 combinations of type and priority in a queue are examined.",
			[]string{"queue"}, nil),
	}
}

// Describe implements prometheus.Collector.
func (q *queueMetrics) Describe(c chan<- *prometheus.Desc) {
	c <- q.backlogDesc
	c <- q.oldestAgeDesc
	c <- q.byQueue.jobs
	c <- q.byQueue.aggregated
	c <- q.byType.jobs
	c <- q.byType.aggregated
}

// Collect implements prometheus.Collector.
func (q *queueMetrics) Collect(c chan<- prometheus.Metric) {
	q.collectBacklogs(c)
	if q.scheduler.loadedTerm() == nil {
		return
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	machine, limit := q.scheduler.machine, q.scheduler.cfg.MaxMetricLabels
	q.byType.collect(c, machine.JobCountsByType(), limit)
	labeledQueues := q.byQueue.collect(c, machine.Queues(), limit)

	now := time.Now()
	if now.Sub(q.agesRefreshedAt) >= oldestJobAgeRefreshInterval {
		q.refreshOldestJobAges(labeledQueues, now)
	}
	for _, info := range labeledQueues {
		if since, ok := q.oldestReadyAt[info.Key()]; ok {
			age := 0.0
			if since > 0 && info.CountsByState[job.Pending] > 0 {
				age = max(0, machine.Now().Sub(since).Duration().Seconds())
			}
			c <- prometheus.MustNewConstMetric(q.oldestAgeDesc, prometheus.GaugeValue, age, string(info.Key()))
		}
	}
}

// collectBacklogs reports each queue's backlog. Unlike the other metrics, it runs on every node, because
// an autoscaler would read a missing series during a failover as zero. The queues are ranked strictly by
// backlog, so that an idle queue never causes such a gap by keeping a series that a busy one needs.
func (q *queueMetrics) collectBacklogs(c chan<- prometheus.Metric) {
	queues := q.scheduler.machine.Queues()
	slices.SortStableFunc(queues, func(a, b record.QueueInfo) int { return cmp.Compare(b.Backlog(), a.Backlog()) })

	backlogs := make(map[model.Key]int64)
	for i, info := range queues {
		label := info.Key()
		if i >= q.scheduler.cfg.MaxMetricLabels {
			label = overflowMetricLabel
		}
		backlogs[label] += info.Backlog()
	}

	for label, n := range backlogs {
		c <- prometheus.MustNewConstMetric(q.backlogDesc, prometheus.GaugeValue, float64(n), string(label))
	}
}

// refreshOldestJobAges reads from the database when each queue's oldest pending job became ready.
// The caller passes the queues that currently have their own metric series. If another queue gets a
// series later, that series has no age until the next refresh.
func (q *queueMetrics) refreshOldestJobAges(queues []record.QueueInfo, now time.Time) {
	ctx, cancel := context.WithTimeout(context.Background(), oldestJobAgeQueryTimeout)
	defer cancel()

	q.oldestReadyAt = make(map[model.Key]job.Time, len(queues))
	q.agesRefreshedAt = now
	if q.scheduler.machine.WaitFlushed(ctx) != nil {
		return
	}

	for i := range queues {
		var since job.Time
		if queues[i].CountsByState[job.Pending] > 0 {
			var err error
			since, err = q.scheduler.machine.OldestReadyTime(ctx, queues[i].Key(), maxSeeksPerJobAgeQuery)
			if err != nil {
				q.scheduler.cfg.Log.WarnContext(ctx, "cannot read the age of the oldest pending job", obs.Err(err))
				return
			}
		}
		q.oldestReadyAt[queues[i].Key()] = since
	}
}

// jobCountSeries reports the number of unfinished jobs of each queue, or of each job type. Those with
// the most jobs have their own series, and the others are summed into one.
type jobCountSeries struct {
	jobs, aggregated *prometheus.Desc
	// labeled holds the keys that had their own series in the previous scrape.
	labeled map[model.Key]bool
}

func newJobCountSeries(label string) jobCountSeries {
	return jobCountSeries{
		jobs: prometheus.NewDesc("orrery_scheduler_"+label+"_jobs",
			"Number of unfinished jobs, by "+label+" and state. Those with the most jobs have their own series, "+
				"up to --metrics-label-limit. The others are summed as _other.", []string{label, "state"}, nil),
		aggregated: prometheus.NewDesc("orrery_scheduler_"+label+"s_aggregated",
			"Number of "+label+"s that are summed as _other instead of having their own series.", nil, nil),
	}
}

// compare orders entries by their claim to a series of their own, strongest first. An entry that already
// has a series loses it only to one with more than twice as many jobs: its jobs count double, and it wins
// a tie. Otherwise, entries of similar size would swap places on every scrape.
func (m *jobCountSeries) compare(a, b record.QueueInfo) int {
	if order := cmp.Compare(m.weight(&b), m.weight(&a)); order != 0 {
		return order
	}

	switch {
	case m.labeled[a.Key()] == m.labeled[b.Key()]:
		return cmp.Compare(a.Key(), b.Key())
	case m.labeled[a.Key()]:
		return -1
	default:
		return 1
	}
}

// weight returns the entry's number of unfinished jobs, doubled if the entry already has a series.
func (m *jobCountSeries) weight(entry *record.QueueInfo) int64 {
	var jobs int64
	for state := job.Scheduled; state <= job.Running; state++ {
		jobs += entry.CountsByState[state]
	}
	if m.labeled[entry.Key()] {
		return 2 * jobs
	}
	return jobs
}

// collect reports up to limit entries under their own labels, and the sum of the others under
// overflowMetricLabel. It returns the entries that have their own labels.
func (m *jobCountSeries) collect(c chan<- prometheus.Metric, entries []record.QueueInfo, limit int) []record.QueueInfo {
	labeled, others := m.assignLabels(entries, limit)
	for _, entry := range labeled {
		m.report(c, &entry)
	}

	if len(others) > 0 {
		sum := record.QueueInfo{Queue: model.Queue{Name: overflowMetricLabel}}
		for _, entry := range others {
			for state, n := range entry.CountsByState {
				sum.CountsByState[state] += n
			}
		}
		m.report(c, &sum)
	}

	c <- prometheus.MustNewConstMetric(m.aggregated, prometheus.GaugeValue, float64(len(others)))
	return labeled
}

// assignLabels chooses the entries that get their own series, and remembers them for the next scrape. An
// entry that is itself named overflowMetricLabel never gets one, because it would collide with the sum.
func (m *jobCountSeries) assignLabels(entries []record.QueueInfo, limit int) (labeled, others []record.QueueInfo) {
	slices.SortFunc(entries, m.compare)

	m.labeled = make(map[model.Key]bool)
	for _, entry := range entries {
		if len(labeled) < limit && entry.Key() != overflowMetricLabel {
			labeled = append(labeled, entry)
			m.labeled[entry.Key()] = true
		} else {
			others = append(others, entry)
		}
	}
	return labeled, others
}

// report sends the entry's number of jobs in each unfinished state.
func (m *jobCountSeries) report(c chan<- prometheus.Metric, entry *record.QueueInfo) {
	for state := job.Scheduled; state <= job.Running; state++ {
		jobs := float64(entry.CountsByState[state])
		c <- prometheus.MustNewConstMetric(m.jobs, prometheus.GaugeValue, jobs, string(entry.Key()), state.String())
	}
}
