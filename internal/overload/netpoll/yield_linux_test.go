package netpoll

import (
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

func TestPaceLetsReadyReadersRun(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var waiting sync.WaitGroup
	var woken atomic.Int32
	var writers []*os.File
	for range 3 * burst {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		writers = append(writers, w)
		waiting.Add(1)
		go func() {
			waiting.Done()
			r.Read(make([]byte, 1))
			woken.Add(1)
		}()
	}
	waiting.Wait()
	for _, w := range writers {
		w.Close()
	}
	Pace(burst)
	if n := woken.Load(); n < 2*burst { // the last batch of events may run in any order
		t.Errorf("only %d of %d readers ran", n, len(writers))
	}
}
