package relay

import (
	"context"
	"sync"
	"time"
)

// RPCs to agents are started in batches, called waves, of callsPerWave each. The next wave starts
// when the previous wave has finished, or after waveTimeout.
//
// Without waves, thousands of goroutines could become runnable at the same time. That can delay
// Raft's goroutines for so long that the leader loses its lease.
const (
	callsPerWave = 128
	waveTimeout  = 20 * time.Millisecond
)

// runInWaves calls f(0) through f(n-1), each in its own goroutine, and waits for them to return. It
// starts the calls in waves of callsPerWave. The next wave starts when the current wave finishes,
// or after waveTimeout. No new wave starts after ctx ends.
func runInWaves(ctx context.Context, n int, f func(i int)) {
	var waves sync.WaitGroup
	defer waves.Wait()

	for first := 0; first < n && ctx.Err() == nil; first += callsPerWave {
		var wave sync.WaitGroup
		for i := first; i < min(n, first+callsPerWave); i++ {
			wave.Go(func() { f(i) })
		}

		waveCtx, endWave := context.WithTimeout(ctx, waveTimeout)
		waves.Go(func() {
			wave.Wait()
			endWave()
		})
		<-waveCtx.Done()
	}
}
