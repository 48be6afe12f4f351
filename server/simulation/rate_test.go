package simulation

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

const (
	// deliveryTolerance is the longest time from a dispatch to its start when nothing is faulty.
	deliveryTolerance = 10 * commitLatency
	// faultTolerance is the tolerance that docs/guides/limits.md promises under all conditions.
	faultTolerance = time.Second + deliveryTolerance
	// recoveryTime is how long agents may take to reconnect and accept jobs after a fault.
	recoveryTime = 6 * time.Second
)

// TestRateLimitModel compares the start times inside handlers with a token bucket. Jobs must never
// exceed the rate limit, and must use 90% of it while jobs and slots are available.
func TestRateLimitModel(t *testing.T) {
	t.Parallel()
	for i := range testenv.NormalOrLong[uint64](1, 100) {
		seed := *flagFirstSeed + i
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				e := &rateEpisode{episode: newEpisode(t, seed), rand: rand.New(rand.NewPCG(seed, 2))}
				e.unitChoices = [][]int{{1}, {1, 1, 2, 12}, {10}}[seed%3]
				e.run(40)
			})
		})
	}
}

// rateModel is the reference model of one rate limit. It consists of three token buckets, because
// an edit or a fault leaves the level of the real bucket unknown. Each check then continues from the
// level that is most favorable to the server.
type rateModel struct {
	failf func(format string, args ...any)

	mu               sync.Mutex
	limit            job.RateLimit
	perSecond, burst float64
	// always detects an excess over faultTolerance. whileHealthy detects an excess over
	// deliveryTolerance. unused detects tokens that overflow although a job could have used them.
	always, whileHealthy, unused float64
	lastUnits                    float64
	updatedAt, healthyAt         time.Time
	waitingJobs, freeSlots       int
	// demandTime is the time without faults during which jobs were waiting. wastedTime is the part
	// of it during which a slot was free and the bucket was full.
	demandTime, wastedTime time.Duration
}

// update advances the model to the current time and then calls change.
func (m *rateModel) update(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	earned := now.Sub(m.updatedAt).Seconds() * m.perSecond
	if healthy := min(now.Sub(m.updatedAt), now.Sub(m.healthyAt)); healthy > 0 && m.waitingJobs > 0 {
		m.demandTime += healthy
		if overflow := m.unused + earned - m.burst; overflow > 0 && m.freeSlots > 0 {
			m.wastedTime += min(healthy, time.Duration(overflow/m.perSecond*float64(time.Second)))
		}
	}
	for _, level := range []*float64{&m.always, &m.whileHealthy, &m.unused} {
		*level = min(m.burst, *level+earned)
	}
	if m.updatedAt.Before(m.healthyAt) {
		m.whileHealthy = m.burst
	}
	m.updatedAt = now
	change()
}

// setLimit records an edit. Dispatches that are in flight were decided under the previous limit, so
// the caller must let them start first.
func (m *rateModel) setLimit(l job.RateLimit) {
	m.update(func() {
		m.limit, m.perSecond, m.burst = l, float64(l.N)/l.Per.Duration().Seconds(), float64(model.EffectiveBurst(l))
		m.always, m.whileHealthy, m.unused = m.burst, m.burst, min(0, m.burst-m.lastUnits)
	})
}

func (m *rateModel) noteFault(length time.Duration) {
	m.update(func() {
		if at := time.Now().Add(length + recoveryTime); at.After(m.healthyAt) {
			m.healthyAt = at
		}
	})
}

// charge records the start of a rate-limited job. The caller holds m.mu.
func (m *rateModel) charge(units float64) {
	check := func(level float64, tolerance time.Duration) {
		if early := time.Duration((min(units, m.burst) - level) / m.perSecond * float64(time.Second)); early > tolerance {
			m.failf("a job with %v units started %s too early for the limit %s, want at most %s", units, early, m.limit, tolerance)
		}
	}
	check(m.always, faultTolerance)
	check(m.whileHealthy, deliveryTolerance)
	m.always, m.whileHealthy, m.unused, m.lastUnits = m.always-units, m.whileHealthy-units, m.unused-units, units
}

// rateEpisode runs random operations on jobs that share the rate key "api".
type rateEpisode struct {
	*episode
	rand        *rand.Rand
	model       rateModel
	unitChoices []int
	jobLimit    job.RateLimit // the limit that jobs specify, which applies while none is declared
	declared    bool
	slots       int
	startedJobs sync.Map
}

func pickOne[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func (e *rateEpisode) run(steps int) {
	e.startCluster(1)
	defer e.stop()
	e.model.failf, e.model.updatedAt = e.failf, time.Now()
	e.jobLimit = e.randomLimit()
	e.model.setLimit(e.jobLimit)
	for i := range 1 + e.rand.IntN(3) {
		e.startRateAgent(i, pickOne(e.rand, 1, 4, 16))
	}
	e.model.noteFault(0) // the first dispatch to an agent waits for its first heartbeat
	for range steps {
		e.operationIndex.Add(1)
		e.step()
		time.Sleep(time.Duration(e.rand.IntN(4000)) * time.Millisecond)
	}
	e.model.update(func() {
		if m := &e.model; m.demandTime == 0 || m.wastedTime > m.demandTime/10 {
			e.failf("the limit went unused for %s of the %s during which jobs were waiting", m.wastedTime, m.demandTime)
		}
	})
}

// randomLimit returns a limit that allows a few jobs per second.
func (e *rateEpisode) randomLimit() job.RateLimit {
	units := slices.Max(e.unitChoices)
	return job.RateLimit{N: units * (1 + e.rand.IntN(6)), Per: pickOne(e.rand, job.Second, 2*job.Second), Burst: pickOne(e.rand, 0, 0, 3, 2*units)}
}

func (e *rateEpisode) step() {
	name, length := fmt.Sprint("a", e.rand.IntN(len(e.agents))), time.Duration(e.rand.IntN(5000))*time.Millisecond
	switch e.rand.IntN(24) {
	case 0:
		e.model.noteFault(length)
		e.submitLimited(10)
		e.execute(operation{MethodOrAction: doSuspend, Duration: length})
	case 1:
		e.model.noteFault(2 * length) // agents reconnect with exponential backoff
		e.submitLimited(10)
		e.execute(operation{MethodOrAction: doRestart, Duration: length})
	case 2, 3:
		// Stall an agent, possibly just as its session starts or moves to a new leader.
		e.model.noteFault(length)
		e.execute(pickOne(e.rand, operation{MethodOrAction: doSleep}, operation{MethodOrAction: doDisconnect, Agent: name}))
		e.agents[name].stalledUntil.Store(time.Now().Add(length).UnixNano())
		e.execute(operation{MethodOrAction: pickOne(e.rand, doSleep, doSuspend)})
		e.submitLimited(20)
	case 4, 5:
		e.editLimit()
	case 6, 7: // an edit of another key must have no effect
		e.send(operation{MethodOrAction: http.MethodPut, Path: "/v1/limits/other", Body: `{"concurrency":1}`, MustSucceed: true})
	case 8, 9:
		// Short jobs turn on prefetching. Long jobs of the same type then fill every slot.
		e.submit(slices.Repeat([]jsonObject{{"type": "work"}}, 40))
		time.Sleep(100 * time.Millisecond)
		e.submit(slices.Repeat([]jsonObject{{"type": "work", "payload": jsonObject{"ms": 900}}}, e.slots))
		e.submitLimited(10)
	case 10, 11, 12, 13: // single jobs can be dispatched at submission, and the key is unused between them
		for range 5 {
			e.submitLimited(1)
			time.Sleep(length / 10)
		}
	default:
		e.submitLimited(8)
	}
}

// editLimit declares a new limit or deletes the declared one. It pauses the key meanwhile, so that
// every start belongs to exactly one limit.
func (e *rateEpisode) editLimit() {
	var recovered time.Time
	e.model.update(func() { recovered = e.model.healthyAt })
	time.Sleep(time.Until(recovered))
	e.send(operation{MethodOrAction: http.MethodPost, Path: "/v1/limits/api/pause", MustSucceed: true})
	time.Sleep(deliveryTolerance)
	limit, edit := e.jobLimit, operation{MethodOrAction: http.MethodDelete, Path: "/v1/limits/api", MustSucceed: true}
	if e.declared = !e.declared || e.rand.IntN(2) == 0; e.declared {
		limit = e.randomLimit()
		edit.MethodOrAction, edit.Body = http.MethodPut, encodeJSON(jsonObject{"rate": limit})
	}
	e.send(edit)
	e.model.setLimit(limit)
	e.send(operation{MethodOrAction: http.MethodPost, Path: "/v1/limits/api/resume", MustSucceed: true})
}

// submitLimited submits n rate-limited jobs. Some of them fail, snooze or sleep, and then start again.
func (e *rateEpisode) submitLimited(n int) {
	jobs, millis := make([]jsonObject, n), pickOne(e.rand, 0, 0, 20, 700)
	for i := range jobs {
		units := pickOne(e.rand, e.unitChoices...)
		payload := jsonObject{"units": units, "ms": e.rand.IntN(millis + 1)}
		switch e.rand.IntN(20) {
		case 0:
			payload["end"] = "flaky"
		case 1:
			payload["end"] = "snooze"
		case 2:
			payload["do"] = "sleep"
		}
		jobs[i] = jsonObject{
			"type": "work", "payload": payload,
			"rate": []job.Rate{{Key: "api", N: e.jobLimit.N, Per: e.jobLimit.Per, Burst: e.jobLimit.Burst, Units: units}},
		}
	}
	e.model.update(func() { e.model.waitingJobs += n })
	e.submit(jobs)
}

func (e *rateEpisode) submit(jobs []jsonObject) {
	e.send(operation{MethodOrAction: http.MethodPost, Path: "/v1/jobs/batch", Body: encodeJSON(jobs), MustSucceed: true})
}

func (e *rateEpisode) startRateAgent(index, slots int) {
	e.slots += slots
	e.model.update(func() { e.model.freeSlots += slots })
	e.startGoAgent(agent.Config{ID: fmt.Sprint("a", index), Slots: slots}, func(a *agent.Agent) { agent.Handle(a, "work", e.handle) })
}

func (e *rateEpisode) handle(ctx context.Context, j *agent.Job[job.JSON]) (any, error) {
	var payload struct {
		Units float64
		Do    string
	}
	_ = json.Unmarshal(j.Payload, &payload) // a job without a payload has no rate limit
	m := &e.model
	m.update(func() {
		if m.freeSlots--; payload.Units == 0 {
			return
		}
		if _, again := e.startedJobs.LoadOrStore(j.ID, true); !again {
			m.waitingJobs--
		} else if payload.Do == "sleep" {
			return // continuing after a sleep is not a start
		}
		if *flagTraceOps {
			fmt.Printf("%s job %d starts with %v units\n", time.Now().UTC().Format("15:04:05.000"), j.ID, payload.Units)
		}
		m.charge(payload.Units)
	})
	defer m.update(func() { m.freeSlots++ })
	return runJobScript(ctx, j)
}
