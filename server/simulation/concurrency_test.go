package simulation

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// The tests in this file compare the start and end times inside handlers with the promises in
// docs/guides/limits.md.

const (
	longestModelJob = time.Second
	// modelTick is how often the tests submit jobs and sample the idle capacity.
	modelTick = 100 * time.Millisecond
	// modelFaultTime is how long a leader change may take, including the agents' reconnection.
	modelFaultTime = 7 * time.Second

	defaultQueueLimit = "queue:default"
)

// modelJob is a job as the reference model sees it.
type modelJob struct {
	queue    string
	tenant   string
	priority int
	units    map[string]int // by concurrency key
	rates    []job.Rate
	duration time.Duration
	// stream identifies the backlog that the job belongs to, or is empty.
	stream string
	// firstSince is when the job became the first waiting job by priority and age.
	firstSince, startedAt time.Time
}

// slotModel records the jobs of one episode and checks the concurrency limits at every start.
type slotModel struct {
	*episode

	rand  *rand.Rand
	slots int

	mu               sync.Mutex
	jobs             []*modelJob
	waiting, running []*modelJob // waiting is ordered by priority and age
	limits           map[string]int
	// undisturbedAt is when the latest leader change or edit has taken full effect.
	undisturbedAt time.Time
}

func runSlotModel(t *testing.T, seeds uint64, run func(m *slotModel, seed uint64)) {
	t.Helper()
	for i := range seeds {
		seed := *flagFirstSeed + i
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				m := &slotModel{episode: newEpisode(t, seed), rand: rand.New(rand.NewPCG(seed, 3)), limits: map[string]int{}}
				m.schedulerMaxGroupBytes = 0 // the order of jobs is promised only among the groups in memory
				m.startCluster(1)
				defer m.stop()
				run(m, seed)
			})
		})
	}
}

// startAgents starts one or two agents with the given total number of slots.
func (m *slotModel) startAgents(slots int) {
	m.slots = slots
	first := 1 + m.rand.IntN(slots)
	for i, n := range slices.DeleteFunc([]int{first, slots - first}, func(n int) bool { return n == 0 }) {
		m.startAgent(fmt.Sprint("a", i), job.DefaultQueue, n)
	}
	time.Sleep(modelTick)
}

func (m *slotModel) startAgent(name, queue string, slots int) {
	m.startGoAgent(agent.Config{ID: name, Slots: slots, Queues: []string{queue}}, func(a *agent.Agent) {
		agent.Handle(a, "work", func(_ context.Context, j *agent.Job[int]) (any, error) {
			m.runJob(j.Args)
			return true, nil
		})
	})
}

func (m *slotModel) runJob(index int) {
	m.mu.Lock()
	j := m.jobs[index]
	if !m.fits(j, nil) {
		m.failf("a job with units %v started above the limits %v", j.units, m.limits)
	}
	if j.startedAt = time.Now(); *flagTraceOps {
		fmt.Println(j.startedAt.Format(time.StampMilli), "started job", index, j.tenant, j.priority, j.units, "for", j.duration)
	}
	m.waiting = slices.DeleteFunc(m.waiting, func(o *modelJob) bool { return o == j })
	m.running = append(m.running, j)
	m.mu.Unlock()

	time.Sleep(j.duration)

	m.mu.Lock()
	defer m.mu.Unlock()
	m.running = slices.DeleteFunc(m.running, func(o *modelJob) bool { return o == j })
}

// fits reports whether j can start and still leave room for the given jobs.
func (m *slotModel) fits(j *modelJob, others []*modelJob) bool {
	for key, units := range j.units {
		used := min(units, m.limits[key])
		for _, o := range slices.Concat(m.running, others) {
			used += o.units[key]
		}
		if used > m.limits[key] {
			return false
		}
	}
	return true
}

func (m *slotModel) request(method, path string, body jsonObject) {
	text, err := json.Marshal(body)
	if err != nil {
		m.t.Fatal(err)
	}
	m.send(operation{MethodOrAction: method, Path: path, Body: string(text), MustSucceed: true})
}

func (m *slotModel) submit(j *modelJob) {
	m.mu.Lock()
	body := jsonObject{"type": "work", "payload": len(m.jobs), "priority": j.priority}
	m.jobs = append(m.jobs, j)
	m.waiting = append(m.waiting, j)
	slices.SortStableFunc(m.waiting, func(a, b *modelJob) int { return b.priority - a.priority })
	m.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(j.units)) {
		if key == defaultQueueLimit {
			continue // a job uses its queue's limit without naming it
		}
		list, _ := body["concurrency"].([]jsonObject)
		body["concurrency"] = slices.Insert(list, m.rand.IntN(len(list)+1), jsonObject{"key": key, "units": j.units[key]})
	}
	if len(j.rates) > 0 {
		body["rate"] = j.rates
	}
	if j.queue != "" {
		body["queue"] = j.queue
	}
	if j.tenant != "" {
		body["fairness_key"] = j.tenant
	}
	m.request(http.MethodPost, "/v1/jobs", body)
}

// refill submits copies of a job until n jobs of its stream are waiting. Their durations vary
// between half of the template's duration and all of it.
func (m *slotModel) refill(template modelJob, n int) {
	m.mu.Lock()
	for _, j := range m.waiting {
		if j.stream == template.stream {
			n--
		}
	}
	m.mu.Unlock()
	for range n {
		j := template
		j.duration -= time.Duration(m.rand.Int64N(int64(j.duration / 2)))
		m.submit(&j)
	}
}

// setLimit declares a concurrency limit. A lower limit applies to the model only after the
// dispatches that are in flight have started.
func (m *slotModel) setLimit(key string, limit int) {
	m.mu.Lock()
	m.limits[key] = max(m.limits[key], limit)
	m.mu.Unlock()
	m.request(http.MethodPut, "/v1/limits/"+key, jsonObject{"concurrency": limit})
	time.Sleep(modelTick)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.limits[key] = limit
}

func (m *slotModel) changeLeader() {
	m.undisturbedAt = time.Now().Add(modelFaultTime)
	m.execute(operation{MethodOrAction: []string{doSuspend, doRestart}[m.rand.IntN(2)], Duration: 300 * time.Millisecond})
}

// TestConcurrencyModel keeps a backlog of small jobs on every key, and adds jobs that need several
// keys or units.
func TestConcurrencyModel(t *testing.T) {
	t.Parallel()
	runSlotModel(t, testSize[uint64](1, 2, 100), func(m *slotModel, seed uint64) {
		keys := []string{"a", "b", "c"}
		var streams []modelJob
		for _, key := range keys {
			m.setLimit(key, 1+m.rand.IntN(3))
			streams = append(streams, modelJob{stream: key, priority: 1, units: map[string]int{key: 1}, duration: longestModelJob})
		}
		if seed%2 == 0 { // jobs without keys keep every slot busy
			m.startAgents(1 + m.rand.IntN(6))
			streams = append(streams, modelJob{stream: "plain", priority: 1, duration: longestModelJob})
		} else {
			m.startAgents(10)
		}
		samples, wasted, ticks := 0, 0, testenv.NormalOrLong(200, 500)
		for tick := 0; tick < ticks && m.failureCount.Load() == 0; tick++ {
			for _, s := range streams {
				m.refill(s, 3)
			}
			switch {
			case tick == ticks/2:
				m.changeLeader()
			case tick%40 == 0:
				j := &modelJob{priority: []int{1, 1, 5, 9}[m.rand.IntN(4)], units: map[string]int{}, duration: longestModelJob / 2}
				for _, i := range m.rand.Perm(len(keys))[:1+m.rand.IntN(len(keys))] {
					j.units[keys[i]] = []int{1, 1, 2, 4}[m.rand.IntN(4)]
				}
				m.submit(j)
			case tick%150 == 70 && time.Now().After(m.undisturbedAt):
				m.setLimit(keys[m.rand.IntN(len(keys))], 1+m.rand.IntN(3))
			}
			time.Sleep(modelTick)
			if time.Now().After(m.undisturbedAt) {
				if samples++; m.checkWaitingJobs() {
					wasted++
				}
			}
		}
		if wasted*10 > samples {
			m.failf("a job could have started in %d of %d samples", wasted, samples)
		}
	})
}

// TestQueueLimitModel declares, changes and deletes a queue's limit while jobs are waiting and running.
func TestQueueLimitModel(t *testing.T) {
	t.Parallel()
	runSlotModel(t, testSize[uint64](1, 2, 50), func(m *slotModel, _ uint64) {
		const slots = 8
		m.limits[defaultQueueLimit] = slots
		m.setLimit("db", 2)
		m.startAgents(slots)
		streams := []modelJob{
			{stream: "plain", units: map[string]int{defaultQueueLimit: 1}, duration: longestModelJob},
			{stream: "db", units: map[string]int{defaultQueueLimit: 1, "db": 1}, duration: longestModelJob},
			{stream: "tenant", tenant: "x", units: map[string]int{defaultQueueLimit: 1}, duration: longestModelJob},
		}
		// runFor returns the highest number of running jobs in the last half of the time.
		runFor := func(d time.Duration) (peak int) {
			for left := d; left > 0; left -= modelTick {
				for _, s := range streams {
					m.refill(s, 3)
				}
				time.Sleep(modelTick)
				m.mu.Lock()
				if left < d/2 {
					peak = max(peak, len(m.running))
				}
				m.mu.Unlock()
			}
			return peak
		}

		for round := range 3 {
			if peak := runFor(3 * longestModelJob); peak != slots {
				m.failf("%d jobs ran without a limit, want %d", peak, slots)
			}

			limit, settleTime := 1+m.rand.IntN(3), 3*longestModelJob
			m.setLimit(defaultQueueLimit, limit)
			if round == 1 {
				m.changeLeader()
				settleTime += modelFaultTime
			}
			if peak := runFor(settleTime); peak != limit {
				m.failf("%d jobs ran under a limit of %d", peak, limit)
			}

			m.setLimit(defaultQueueLimit, slots)
			m.send(operation{MethodOrAction: http.MethodDelete, Path: "/v1/limits/" + defaultQueueLimit, MustSucceed: true})
		}
	})
}

// checkWaitingJobs checks that the first waiting job is not overtaken for too long. It reports
// whether capacity is wasted: a slot is free, and a small job fits beside all waiting large jobs.
func (m *slotModel) checkWaitingJobs() (wasted bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.waiting) == 0 {
		return false
	}
	// The job misses two chances, and waits for a slot, for its units, and for a slot again.
	const maxWait = 5 * longestModelJob
	if first := m.waiting[0]; first.firstSince.Before(m.undisturbedAt) || first.firstSince.IsZero() {
		first.firstSince = time.Now()
	} else if time.Since(first.firstSince) > maxWait {
		m.failf("a job with priority %d and units %v has been first for %s; the limits are %v", first.priority, first.units, maxWait, m.limits)
	}
	for _, j := range m.waiting[1:] {
		j.firstSince = time.Time{}
	}
	large := slices.DeleteFunc(slices.Clone(m.waiting), func(j *modelJob) bool { return j.stream != "" })
	return len(m.running) < m.slots && slices.ContainsFunc(m.waiting, func(j *modelJob) bool { return j.stream != "" && m.fits(j, large) })
}

// TestSeveralRatesModel keeps a backlog on every rate key, and adds jobs that need several keys.
// These jobs must not starve, and each key must be neither exceeded nor left idle.
func TestSeveralRatesModel(t *testing.T) {
	t.Parallel()
	runSlotModel(t, testSize[uint64](1, 2, 100), func(m *slotModel, seed uint64) {
		m.startAgents(10)
		// A job misses two chances, or eight behind other tenants, and then waits for its slowest key.
		const slowest = time.Second
		tenants, maxWait := []string{"", "", ""}, 4*slowest
		if seed%2 == 0 {
			tenants, maxWait = []string{"x", "y", "z"}, 12*slowest
		}
		var streams []modelJob
		for i, key := range []string{"a", "b", "c"} {
			rate := job.Rate{Key: key, N: 1, Per: job.DurationOf(slowest / time.Duration(1+m.rand.IntN(2)))}
			streams = append(streams, modelJob{stream: key, tenant: tenants[i], priority: 1, rates: []job.Rate{rate}, duration: modelTick})
			m.refill(streams[i], 3)
			time.Sleep(time.Duration(50+m.rand.IntN(150)) * time.Millisecond) // the keys are out of phase
		}
		var several *modelJob
		from := time.Now()
		for time.Since(from) < 30*time.Second && m.failureCount.Load() == 0 {
			for _, s := range streams {
				m.refill(s, 3)
			}
			m.mu.Lock()
			waiting := slices.Contains(m.waiting, several)
			m.mu.Unlock()
			if !waiting {
				several = &modelJob{tenant: pickOne(m.rand, tenants...), priority: 5, duration: modelTick, firstSince: time.Now()}
				for _, i := range m.rand.Perm(len(streams))[:2+m.rand.IntN(2)] {
					several.rates = append(several.rates, streams[i].rates...)
				}
				m.submit(several)
			} else if time.Since(several.firstSince) > maxWait {
				m.failf("a job with the rates %v has waited for %s", several.rates, maxWait)
			}
			time.Sleep(modelTick)
		}
		for _, s := range streams {
			m.checkStartIntervals(s.rates[0])
		}
	})
}

// checkStartIntervals checks the time between the starts on a busy rate key with a burst of 1. A
// reservation may keep the key idle for one interval.
func (m *slotModel) checkStartIntervals(rate job.Rate) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var starts []time.Time
	for _, j := range m.jobs {
		if !j.startedAt.IsZero() && slices.Contains(j.rates, rate) {
			starts = append(starts, j.startedAt)
		}
	}
	slices.SortFunc(starts, time.Time.Compare)
	starts = append(starts, time.Now())
	for i := 2; i < len(starts); i++ { // the first start may have waited for a heartbeat
		gap, interval := starts[i].Sub(starts[i-1]), rate.Per.Duration()
		if gap > 2*interval+deliveryTolerance || gap < interval-deliveryTolerance && i < len(starts)-1 {
			m.failf("starts on rate key %s are %s apart, want %s to %s", rate.Key, gap, interval, 2*interval)
		}
	}
}

// TestRateAndSlotsModel keeps a pool busy with plain jobs and with a backlog on a rate key. A second
// pool has free slots and a backlog on a concurrency key. Jobs that need these keys and the busy pool
// must not starve. The pools share no rate key, because that wait has no bound.
func TestRateAndSlotsModel(t *testing.T) {
	t.Parallel()
	runSlotModel(t, testSize[uint64](1, 3, 60), func(m *slotModel, seed uint64) {
		interval := time.Second / time.Duration(1+m.rand.IntN(4))
		rates := []job.Rate{{Key: "api", N: 1, Per: job.DurationOf(interval)}, {Key: "other", N: 1, Per: job.Second}}
		m.setLimit("db", 2)
		m.startAgent("busy", "busy", 1+m.rand.IntN(2))
		m.startAgents(4)
		streams := []modelJob{
			{stream: "plain", queue: "busy", priority: 1, duration: longestModelJob},
			{stream: "api", queue: "busy", priority: 1, rates: rates[:1], duration: modelTick},
			{stream: "other", queue: "busy", priority: 1, rates: rates[1:], duration: modelTick},
			{stream: "db", priority: 1, units: map[string]int{"db": 1}, duration: longestModelJob},
		}
		// A job misses up to eight chances, and then takes the next.
		maxWait := 9 * (longestModelJob + time.Second)
		for _, j := range []*modelJob{
			{rates: rates[:1]},
			{rates: rates},
			{units: map[string]int{"db": 1}},
			{units: map[string]int{"db": 2}},
			{units: map[string]int{"db": 1}, rates: rates[:1]},
			{units: map[string]int{"db": 2}, rates: rates},
		} {
			// The job is as important as its rivals, is more urgent, or belongs to another tenant.
			j.queue, j.priority, j.tenant, j.duration = "busy", []int{1, 9, 1}[seed%3], []string{"", "", "x"}[seed%3], modelTick
			for from, waiting := time.Now(), true; waiting; time.Sleep(modelTick) {
				for _, s := range streams {
					m.refill(s, 3)
				}
				if j.firstSince.IsZero() {
					j.firstSince = from
					m.submit(j)
				} else if time.Since(from) > maxWait {
					m.failf("a job with the units %v and the rates %v has waited for %s", j.units, j.rates, maxWait)
					return
				}
				m.mu.Lock()
				waiting = j.startedAt.IsZero()
				m.mu.Unlock()
			}
		}
	})
}

// TestFairnessModel lets tenants with different weights and job durations compete for slots, for a
// concurrency key, or for both.
func TestFairnessModel(t *testing.T) {
	t.Parallel()
	runSlotModel(t, testSize[uint64](1, 2, 100), func(m *slotModel, seed uint64) {
		capacity := []int{2, 1, 1, 3, 5}[seed%5]
		var units map[string]int
		if seed%2 == 0 {
			units = map[string]int{"shared": 1}
			m.setLimit("shared", capacity)
			m.startAgents(capacity + m.rand.IntN(3))
		} else {
			m.startAgents(capacity)
		}
		weights, scale := map[string]int{}, []int{1, 1, 25}[m.rand.IntN(3)]
		setWeight := func(tenant string, weight int) {
			weights[tenant] = weight * scale
			m.request(http.MethodPut, "/v1/limits/"+tenant, jsonObject{"weight": weights[tenant]})
		}
		var streams []modelJob
		for i, tenant := range []string{"x", "y", "z"} {
			setWeight(tenant, []int{3, 1, 1 + m.rand.IntN(5)}[i])
			streams = append(streams, modelJob{stream: tenant, tenant: tenant, priority: m.rand.IntN(10), units: units, duration: longestModelJob / time.Duration(1+m.rand.IntN(2))})
		}
		compete := func(streams []modelJob, length time.Duration) (from time.Time) {
			for from = time.Now(); time.Since(from) < length; time.Sleep(modelTick) {
				for _, s := range streams {
					m.refill(s, capacity+1)
				}
			}
			return from
		}
		const phase = 30 * longestModelJob
		// Tenant z is idle at first. It must not catch up on that time.
		m.checkShares(streams[:2], weights, capacity, compete(streams[:2], phase))
		m.checkShares(streams, weights, capacity, compete(streams, phase))
		setWeight("y", 1+m.rand.IntN(5))
		m.changeLeader()
		compete(streams, modelFaultTime)
		m.checkShares(streams, weights, capacity, compete(streams, phase))
	})
}

// checkShares checks the slot time that the tenants have received since the given time.
func (m *slotModel) checkShares(streams []modelJob, weights map[string]int, capacity int, from time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	seconds, total, totalWeight := map[string]float64{}, 0.0, 0
	for _, j := range m.jobs {
		if j.startedAt.IsZero() {
			continue
		}
		start := max(0, j.startedAt.Sub(from))
		end := min(time.Since(from), j.startedAt.Add(j.duration).Sub(from))
		seconds[j.tenant] += max(0, end-start).Seconds()
		total += max(0, end-start).Seconds()
	}
	if available := time.Since(from).Seconds() * float64(capacity); total < 0.9*available {
		m.failf("jobs used %.1f of %.1f slot seconds", total, available)
	}
	for _, s := range streams {
		totalWeight += weights[s.tenant]
	}
	for _, s := range streams {
		want := total * float64(weights[s.tenant]) / float64(totalWeight)
		if math.Abs(seconds[s.tenant]-want) > 2*longestModelJob.Seconds()*float64(capacity) {
			m.failf("tenant %s got %.1f slot seconds, want %.1f; the capacity is %d and the weights are %v", s.tenant, seconds[s.tenant], want, capacity, weights)
		}
	}
}

// TestWeightsWithShortJobs uses jobs that are short enough for an agent with one slot to prefetch.
func TestWeightsWithShortJobs(t *testing.T) {
	t.Parallel()
	runSlotModel(t, testenv.NormalOrLong[uint64](1, 3), func(m *slotModel, seed uint64) {
		m.request(http.MethodPut, "/v1/limits/x", jsonObject{"weight": 3})
		duration := []time.Duration{2, 30, 10}[seed%3] * time.Millisecond
		for range 60 {
			m.submit(&modelJob{tenant: "x", duration: duration})
			m.submit(&modelJob{tenant: "y", duration: duration})
		}
		m.startAgents(1)
		time.Sleep(5 * time.Second)
		m.mu.Lock()
		defer m.mu.Unlock()
		byStart := slices.SortedFunc(slices.Values(m.jobs), func(a, b *modelJob) int { return a.startedAt.Compare(b.startedAt) })
		x := slices.DeleteFunc(byStart[:60], func(j *modelJob) bool { return j.tenant != "x" })
		if len(m.waiting) > 0 || len(x) < 42 || len(x) > 48 {
			m.failf("tenant x started %d of the first 60 jobs, want about 45; %d jobs never started", len(x), len(m.waiting))
		}
	})
}
