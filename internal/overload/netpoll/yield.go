package netpoll

import "os"

// Burst is the number of sockets that a loop should use between calls to Yield.
const Burst = 128

// Yield waits until the runtime has collected the socket events that are already pending. It does so
// by waiting for an event of its own. It returns immediately if it cannot poll a pipe, as on Windows.
func Yield() {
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
