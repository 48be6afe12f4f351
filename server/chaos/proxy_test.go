//go:build linux

package chaos

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"sync"
	"time"
)

// clientsHostName is the name that the simulated network uses for the test process, which runs all
// clients.
const clientsHostName = "clients"

// directedLink is one direction between two hosts. A host is a node, an agent or the clients.
type directedLink struct{ from, to string }

// network connects all hosts. Clients always connect through proxies. Nodes and agents either do
// the same or have their own network namespaces.
//
// Each service has its own proxy, which identifies the sender by the process that owns the socket
// (TCP) or by the source port (UDP). Each direction between two hosts can therefore be blocked
// separately. On a blocked link, TCP data is delayed, as it would be during retransmission, and UDP
// packets are dropped.
type network struct {
	mu               sync.Mutex
	blockedLinks     map[directedLink]bool
	blockedUDP       map[directedLink]bool
	throttledLinks   map[directedLink]bool // throttling affects only connections that go through a proxy
	resetOnDataLinks map[directedLink]bool // the proxy resets a connection on one of these links as soon as data is sent
	rulesChanged     chan struct{}         // closed and replaced on every change
	hostByPort       map[int]string
	closers          []io.Closer
	done             chan struct{}
	wg               sync.WaitGroup
	netNamespaces    *netNamespaces // nil if nodes and agents connect through proxies
	namespaceErr     error          // the first error from applying rules to namespaces
}

func newNetwork() *network {
	return &network{
		blockedLinks: map[directedLink]bool{}, blockedUDP: map[directedLink]bool{}, throttledLinks: map[directedLink]bool{}, resetOnDataLinks: map[directedLink]bool{},
		rulesChanged: make(chan struct{}), hostByPort: map[int]string{}, done: make(chan struct{}),
	}
}

// kind returns "namespaces" or "proxies".
func (n *network) kind() string {
	if n.netNamespaces != nil {
		return "namespaces"
	}
	return "proxies"
}

func (n *network) close() {
	close(n.done)
	n.mu.Lock()
	for _, c := range n.closers {
		_ = c.Close()
	}
	n.mu.Unlock()
	n.wg.Wait()
}

// registerPort records that UDP packets sent from the given local port belong to the named host.
func (n *network) registerPort(port int, name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hostByPort[port] = name
}

// updateRules calls f to change the rules, and wakes the goroutines that wait for a change.
func (n *network) updateRules(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
	if n.netNamespaces != nil {
		if err := n.netNamespaces.applyBlockedLinks(n.blockedLinks, n.blockedUDP); err != nil && n.namespaceErr == nil {
			n.namespaceErr = err
		}
	}
	close(n.rulesChanged)
	n.rulesChanged = make(chan struct{})
}

// block blocks all traffic on the given links.
func (n *network) block(links ...directedLink) {
	n.updateRules(func() {
		for _, l := range links {
			n.blockedLinks[l] = true
		}
	})
}

// blockUDP blocks only UDP traffic on the given links.
func (n *network) blockUDP(links ...directedLink) {
	n.updateRules(func() {
		for _, l := range links {
			n.blockedUDP[l] = true
		}
	})
}

// throttle limits the bandwidth of the given links.
func (n *network) throttle(links ...directedLink) {
	n.updateRules(func() {
		for _, l := range links {
			n.throttledLinks[l] = true
		}
	})
}

// throttleDelay is the delay for each chunk of up to 64 KiB on a throttled link.
const throttleDelay = 200 * time.Millisecond

// resetOnData makes the proxies reset any connection as soon as it carries data on one of the given
// links. A request can then take effect even though its response is lost.
func (n *network) resetOnData(links ...directedLink) {
	n.updateRules(func() {
		for _, l := range links {
			n.resetOnDataLinks[l] = true
		}
	})
}

// heal removes all network faults.
func (n *network) heal() {
	n.updateRules(func() {
		clear(n.blockedLinks)
		clear(n.blockedUDP)
		clear(n.throttledLinks)
		clear(n.resetOnDataLinks)
	})
}

// isLinkOpen reports whether l is open. The returned channel is closed when the rules change.
func (n *network) isLinkOpen(l directedLink) (open bool, changed <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.blockedLinks[l], n.rulesChanged
}

func (n *network) closeOnShutdown(c io.Closer) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closers = append(n.closers, c)
}

// proxyTCP starts a proxy that forwards to target, a TCP address of the named host. It returns the
// proxy's address.
func (n *network) proxyTCP(host, target string) (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	n.closeOnShutdown(l)
	n.acceptLoop(l, host, target)
	return l.Addr().String(), nil
}

func (n *network) acceptLoop(l net.Listener, host, target string) {
	n.wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			n.wg.Go(func() { n.proxyConn(c, host, target) })
		}
	})
}

// proxyTCPAndUDP starts a proxy for host's cluster port, with the same address for TCP and UDP.
func (n *network) proxyTCPAndUDP(host, target string) (string, error) {
	for range 50 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return "", err
		}
		addr := l.Addr().String()
		u, err := net.ListenPacket("udp", addr)
		if err != nil {
			_ = l.Close()
			continue
		}
		n.closeOnShutdown(l)
		n.closeOnShutdown(u)
		n.acceptLoop(l, host, target)
		n.wg.Go(func() { n.proxyPackets(u, host, target) })
		return addr, nil
	}
	return "", errors.New("no port is free for both TCP and UDP")
}

// proxyConn forwards a connection to the host behind the proxy.
func (n *network) proxyConn(c net.Conn, to, target string) {
	defer c.Close()
	from := clientsHostName // with network namespaces, only clients use the proxies, so there is no need to look up the sender
	if n.netNamespaces == nil {
		from = connectionOwner(c)
	}
	if from == "" {
		return // the connection is already closed
	}
	there, back := directedLink{from, to}, directedLink{to, from}
	// A new connection over a blocked link waits, as if its SYN were lost.
	if !n.waitUntilOpen(there) || !n.waitUntilOpen(back) {
		return
	}
	d, err := net.DialTimeout("tcp", target, 5*time.Second)
	if err != nil {
		// The target is unreachable. The proxy has already accepted the connection and can no
		// longer refuse it, so reset it instead.
		_ = c.(*net.TCPConn).SetLinger(0)
		return
	}
	defer d.Close()
	var both sync.WaitGroup
	both.Go(func() { n.copyDirection(d, c, there) })
	both.Go(func() { n.copyDirection(c, d, back) })
	both.Wait()
}

// waitUntilOpen waits until l is open. It returns false if the network is closed, or after 30
// seconds, by which time the peers have given up.
func (n *network) waitUntilOpen(l directedLink) bool {
	limit := time.NewTimer(30 * time.Second)
	defer limit.Stop()
	for {
		open, changed := n.isLinkOpen(l)
		if open {
			return true
		}
		select {
		case <-changed:
		case <-limit.C:
			return false
		case <-n.done:
			return false
		}
	}
}

// copyDirection copies data in one direction, and closes both connections when it is done.
func (n *network) copyDirection(to, from net.Conn, l directedLink) {
	defer to.Close()
	defer from.Close()
	buf := make([]byte, 64<<10)
	for {
		k, err := from.Read(buf)
		if k > 0 {
			if !n.waitUntilOpen(l) {
				return
			}
			n.mu.Lock()
			silent, slow := n.resetOnDataLinks[l], n.throttledLinks[l]
			n.mu.Unlock()
			if slow {
				time.Sleep(throttleDelay)
			}
			if silent {
				_ = to.(*net.TCPConn).SetLinger(0)
				return
			}
			if _, err := to.Write(buf[:k]); err != nil {
				return
			}
		}
		if err != nil {
			return
		}
	}
}

// proxyPackets forwards UDP packets to a host, and forwards its replies to the sender.
func (n *network) proxyPackets(u net.PacketConn, to, target string) {
	addr, err := net.ResolveUDPAddr("udp", target)
	if err != nil {
		return
	}
	var mu sync.Mutex
	flows := map[string]*net.UDPConn{}
	defer func() {
		mu.Lock()
		defer mu.Unlock()
		for f := range maps.Values(flows) {
			_ = f.Close()
		}
	}()
	buf := make([]byte, 64<<10)
	for {
		k, src, err := u.ReadFrom(buf)
		if err != nil {
			return
		}
		n.mu.Lock()
		from := n.hostByPort[src.(*net.UDPAddr).Port]
		drop := n.blockedLinks[directedLink{from, to}] || n.blockedUDP[directedLink{from, to}]
		n.mu.Unlock()
		if drop {
			continue
		}
		mu.Lock()
		f := flows[src.String()]
		if f == nil {
			if f, err = net.DialUDP("udp", nil, addr); err == nil {
				flows[src.String()] = f
				n.wg.Go(func() { n.proxyReplyPackets(f, u, src, directedLink{to, from}) })
			}
		}
		mu.Unlock()
		if f != nil {
			_, _ = f.Write(buf[:k]) // treat a failed write as a lost packet
		}
	}
}

func (n *network) proxyReplyPackets(f *net.UDPConn, u net.PacketConn, src net.Addr, l directedLink) {
	buf := make([]byte, 64<<10)
	for {
		k, err := f.Read(buf)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			select {
			case <-n.done:
				return
			case <-time.After(10 * time.Millisecond): // the target is not listening
				continue
			}
		}
		n.mu.Lock()
		drop := n.blockedLinks[l] || n.blockedUDP[l]
		n.mu.Unlock()
		if !drop {
			_, _ = u.WriteTo(buf[:k], src)
		}
	}
}

func loopbackAddr(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }
