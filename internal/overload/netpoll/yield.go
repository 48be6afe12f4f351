package netpoll

import (
	"os"
	"runtime"
	"runtime/metrics"
)

// burst is the number of socket events that the runtime collects at a time.
const burst = 128

// Pace lets other sockets be served after every 128 sockets of a loop. Call it in each iteration,
// with the number of sockets that the loop has used.
func Pace(used int) {
	if used != 0 && used%burst == 0 {
		yield()
	}
}

// yield waits until the runtime has collected the socket events that are already pending. It does so
// by waiting for an event of its own. It returns immediately if it cannot poll a pipe, as on Windows.
func yield() {
	r, w, err := os.Pipe()
	if err != nil {
		return
	}
	defer r.Close()
	defer w.Close()

	if conn, err := r.SyscallConn(); err == nil {
		// The first call causes the event and waits for it. In the second call, w is already closed.
		_ = conn.Read(func(uintptr) (done bool) { return w.Close() != nil })
	}
}

// PaceAccepts is Pace for a loop that accepts connections. Each connection starts a handshake, and
// each step of a Raft message waits behind the runnable ones. PaceAccepts therefore also yields
// while the run queue is long. It gives up after a few tries, because other work may be the cause.
func PaceAccepts(accepted int) {
	const checkEvery, maxYields, maxRunnablePerCPU = 32, 4, 16
	if accepted%checkEvery != 0 {
		return
	}
	Pace(accepted)

	runnable := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	for range maxYields {
		metrics.Read(runnable)
		if runnable[0].Value.Uint64() < uint64(maxRunnablePerCPU*runtime.GOMAXPROCS(0)) {
			return
		}
		yield()
	}
}
