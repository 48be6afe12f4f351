// Package netpoll keeps a burst of work on many sockets from starving the other sockets.
//
// While goroutines are runnable, the Go runtime collects only 128 socket events every 10 ms, oldest
// first (see netpoll and sysmon in package runtime). A loop that accepts or writes to thousands of
// connections causes events faster than that. Raft's heartbeats then wait behind them for long
// enough to cause an election. runtime.Gosched does not help, because its caller stays runnable.
package netpoll
