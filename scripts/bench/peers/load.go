package main

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/workload"
)

// numberDigits is the length of the job number at the start of each payload's text.
const numberDigits = 8

// submission is a job to submit. The payload is a JSON string, and the key may be empty.
type submission struct {
	payload []byte
	key     string
}

// handler runs a job and returns its result, or nil. It calls log only if the shape has log lines.
type handler func(payload []byte, log func(string)) []byte

// queue is the Go client of a running system.
type queue interface {
	// Submit returns when the system has acknowledged all jobs. Callers are numbered from zero.
	Submit(ctx context.Context, caller int, jobs []submission) error
	// StartWorker processes jobs in the background.
	StartWorker(ctx context.Context, handle handler) error
	Completed(ctx context.Context) (int, error)
}

// goApplication is an application that runs in this process.
type goApplication struct {
	queue
	env     *environment
	driver  *workload.Driver
	allowed int

	mu         sync.Mutex
	executions []int
	// dueTimes and latencies are keyed by job number. They are empty unless the shape measures latency.
	dueTimes  map[int]time.Time
	latencies map[int]time.Duration
}

// startProducer starts the callers, which wait for Allow.
func startProducer(ctx context.Context, env *environment, q queue) *goApplication {
	a := &goApplication{
		queue: q,
		env:   env,
		driver: workload.NewDriver(workload.Config{
			Callers: env.shape.Callers,
			Batch:   env.shape.Batch,
			Rate:    float64(env.shape.Rate),
			Poisson: true, // with equal gaps, no job would wait for another job's fsync
		}),
		dueTimes:  map[int]time.Time{},
		latencies: map[int]time.Duration{},
	}
	go func() { env.fail(a.driver.Run(ctx, a.send)) }()
	return a
}

func (a *goApplication) send(ctx context.Context, request workload.Request) error {
	sh := a.env.shape
	random := workload.New(rand.Uint64())
	jobs := make([]submission, request.Jobs)
	for i := range request.Jobs {
		jobs[i].payload = random.NumberedJSON(sh.Payload, numberDigits, request.FirstJob+i)
		if sh.Keys {
			jobs[i].key = random.Key()
		}
	}

	if sh.measuresLatency() {
		a.mu.Lock()
		a.dueTimes[int(request.FirstJob)] = request.Due
		a.mu.Unlock()
	}
	return a.Submit(ctx, request.Caller, jobs)
}

func (a *goApplication) handle(payload []byte, log func(string)) []byte {
	sh := a.env.shape
	random := workload.New(rand.Uint64())
	if len(payload) != sh.Payload {
		a.env.fail(fmt.Errorf("received a payload of %d bytes instead of %d", len(payload), sh.Payload))
		return nil
	}
	number, err := workload.Number(payload, numberDigits)
	if err != nil {
		a.env.fail(err)
	}

	if sh.measuresLatency() {
		a.mu.Lock()
		a.latencies[int(number)] = time.Since(a.dueTimes[int(number)])
		a.mu.Unlock()
	}

	if sh.work > 0 {
		time.Sleep(sh.work/2 + rand.N(sh.work)) // with equal durations, jobs would finish in waves
	}
	for range sh.LogLines {
		log(random.LogLine())
	}

	a.mu.Lock()
	a.executions = append(a.executions, int(number))
	a.mu.Unlock()

	if sh.Result == 0 {
		return nil
	}
	return random.JSON(sh.Result)
}

func (a *goApplication) Start(ctx context.Context) (time.Duration, error) {
	return 500 * time.Millisecond, a.StartWorker(ctx, a.handle)
}

func (a *goApplication) Allow(total int) error {
	a.driver.Allow(int64(total - a.allowed))
	a.allowed = total
	return nil
}

func (a *goApplication) Submitted() (int, error) { return int(a.driver.Acknowledged()), nil }

func (a *goApplication) Executed() (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.executions), nil
}

func (a *goApplication) Executions() ([]int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.executions), nil
}

func (a *goApplication) Latencies() (map[int]time.Duration, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return maps.Clone(a.latencies), nil
}
