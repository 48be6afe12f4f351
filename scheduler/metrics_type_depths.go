package scheduler

import (
	"cmp"
	"slices"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/prometheus/client_golang/prometheus"
)

// labeledKeySet is the set of queues or job types that have their own metric series.
type labeledKeySet map[model.Key]struct{}

// selectBusiest chooses which queues or job types get their own metric series. The first result
// holds the entries with the most jobs from each namespace in turn, up to the given limit. The second
// result holds the remaining entries. The input slice may be reordered.
//
// k remembers the chosen keys. The next call doubles their job counts when it ranks the entries,
// which keeps the choice stable.
func (k *labeledKeySet) selectBusiest(all []record.QueueInfo, limit int) (named, others []record.QueueInfo) {
	weight := func(x *record.QueueInfo) (n int64) {
		if x.Key() == overflowMetricLabel {
			return -1 // rank a queue or type named "_other" last, because that label belongs to the overflow series
		}
		for s := job.Scheduled; s <= job.Running; s++ {
			n += x.CountsByState[s]
		}
		if _, ok := (*k)[x.Key()]; ok {
			n *= 2
		}
		return n
	}
	if len(all) > limit {
		weights := make(map[model.Key]int64, len(all))
		for i := range all {
			weights[all[i].Key()] = weight(&all[i])
		}
		unnamed := func(key model.Key) int {
			if _, ok := (*k)[key]; ok {
				return 0
			}
			return 1
		}
		slices.SortFunc(all, func(a, b record.QueueInfo) int {
			return cmp.Or(cmp.Compare(weights[b.Key()], weights[a.Key()]), unnamed(a.Key())-unnamed(b.Key()), a.Key().Compare(b.Key()))
		})
		busy := all
		if i := slices.IndexFunc(all, func(x record.QueueInfo) bool { return weights[x.Key()] <= 0 }); i >= 0 {
			busy = all[:i]
		}
		interleaveNamespaces(busy)
		interleaveNamespaces(all[len(busy):])
	}
	n := min(len(all), limit)
	if i := slices.IndexFunc(all[:n], func(x record.QueueInfo) bool { return x.Key() == overflowMetricLabel }); i >= 0 {
		last := len(all) - 1
		all[i], all[last] = all[last], all[i]
		n = min(n, last)
	}
	named, others = all[:n:n], all[n:]
	*k = make(labeledKeySet, n)
	for i := range named {
		(*k)[named[i].Key()] = struct{}{}
	}
	return named, others
}

// interleaveNamespaces moves the first entry of each namespace to the front, then the second, and so on.
func interleaveNamespaces(list []record.QueueInfo) {
	var rounds [][]record.QueueInfo
	seen := map[string]int{}
	for i := range list {
		round := seen[list[i].Namespace]
		if seen[list[i].Namespace]++; round == len(rounds) {
			rounds = append(rounds, nil)
		}
		rounds[round] = append(rounds[round], list[i])
	}
	for _, round := range rounds {
		list = list[copy(list, round):]
	}
}

// typeDepthCollector collects the number of unfinished jobs of each type across all queues. As with
// the queues in queueMetrics, only the types with the most jobs get their own series.
type typeDepthCollector struct {
	scheduler                            *Scheduler
	jobCountDesc, unlabeledTypeCountDesc *prometheus.Desc

	mu           sync.Mutex
	labeledTypes labeledKeySet
}

func newTypeDepthCollector(s *Scheduler) *typeDepthCollector {
	return &typeDepthCollector{
		scheduler: s,
		jobCountDesc: prometheus.NewDesc("orrery_scheduler_type_jobs", "Number of unfinished jobs, by type and state. The types with the most jobs have their own series, "+
			"up to --metrics-label-limit. The others are summed as _other.", []string{"type", "state"}, nil),
		unlabeledTypeCountDesc: prometheus.NewDesc("orrery_scheduler_types_aggregated", "Number of job types that are summed as _other in orrery_scheduler_type_jobs.", nil, nil),
	}
}

// Describe implements prometheus.Collector.
func (d *typeDepthCollector) Describe(c chan<- *prometheus.Desc) {
	c <- d.jobCountDesc
	c <- d.unlabeledTypeCountDesc
}

// Collect implements prometheus.Collector.
func (d *typeDepthCollector) Collect(c chan<- prometheus.Metric) {
	if d.scheduler.loadedTerm() == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	named, others := d.labeledTypes.selectBusiest(d.scheduler.machine.JobCountsByType(), d.scheduler.cfg.MaxMetricLabels)
	c <- prometheus.MustNewConstMetric(d.unlabeledTypeCountDesc, prometheus.GaugeValue, float64(len(others)))
	if len(others) > 0 {
		rest := record.QueueInfo{Queue: model.Queue{Name: overflowMetricLabel}}
		for i := range others {
			for s := job.Scheduled; s <= job.Running; s++ {
				rest.CountsByState[s] += others[i].CountsByState[s]
			}
		}
		named = append(named, rest)
	}
	for i := range named {
		for s := job.Scheduled; s <= job.Running; s++ {
			c <- prometheus.MustNewConstMetric(d.jobCountDesc, prometheus.GaugeValue, float64(named[i].CountsByState[s]), named[i].Name, s.String())
		}
	}
}
