// Package nettest provides in-memory TCP and UDP for tests that run in virtual time. Unlike a real
// socket, a blocked call here lets the clock of a testing/synctest bubble advance.
//
//	n := nettest.New(seed)
//	a, b := n.Host("127.0.0.2"), n.Host("127.0.0.3")
//	server := b.StartServer(t, handler)
//	n.Isolate(b.IP())
//	a.HTTPClient().Get(server.URL) // blocks until n.Heal()
//
// A partition drops UDP packets, and holds TCP data until it heals. Keepalives, socket options and
// host names other than localhost are not modeled. Everything is safe for concurrent use.
//
// network.go injects faults, host.go opens sockets, and tcp.go and udp.go implement them on top of
// queue.go.
package nettest
