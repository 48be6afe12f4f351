package workload

import (
	"math/rand/v2"
	"sync"
)

// poissonProcess holds the arrival times of a Poisson process, in units of its mean gap. It is safe
// for concurrent use, and stores eight bytes per job.
type poissonProcess struct {
	mu       sync.Mutex
	random   *rand.Rand
	arrivals []float64
}

// newPoissonProcess uses a fixed seed, so that every system is measured with the same arrivals.
func newPoissonProcess() *poissonProcess {
	return &poissonProcess{random: rand.New(rand.NewPCG(1, 1)), arrivals: []float64{0}}
}

// arrival returns the arrival time of a job. Job 0 arrives at time 0.
func (p *poissonProcess) arrival(job int64) float64 {
	p.mu.Lock()
	defer p.mu.Unlock()

	for int64(len(p.arrivals)) <= job {
		last := p.arrivals[len(p.arrivals)-1]
		p.arrivals = append(p.arrivals, last+p.random.ExpFloat64())
	}
	return p.arrivals[job]
}
