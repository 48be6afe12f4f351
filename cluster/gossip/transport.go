package gossip

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

const (
	maxPacketBytes  = 64 << 10
	packetQueueSize = 256                    // received packets that memberlist has not read yet
	readRetryDelay  = 100 * time.Millisecond // delay after a temporary read error
)

// transport implements memberlist.NodeAwareTransport and encrypts its packets. Its goroutines run
// from startTransport until Shutdown.
type transport struct {
	cfg             Config
	rejectedPackets prometheus.Counter
	advertisedAddr  netip.AddrPort
	packets         chan *memberlist.Packet
	streams         chan net.Conn

	ctx     context.Context //nolint:containedctx // cancelled by Shutdown; memberlist's interface passes no context
	stop    context.CancelFunc
	dialCtx context.Context //nolint:containedctx // for outgoing connections; cancelled before the node announces that it is leaving
	loopsWG sync.WaitGroup
}

var _ memberlist.NodeAwareTransport = (*transport)(nil)

func startTransport(dialCtx context.Context, cfg Config, rejectedPackets prometheus.Counter, self netip.AddrPort) *transport {
	t := &transport{
		cfg:             cfg,
		rejectedPackets: rejectedPackets,
		advertisedAddr:  self,
		dialCtx:         dialCtx,
		packets:         make(chan *memberlist.Packet, packetQueueSize),
		streams:         make(chan net.Conn),
	}

	t.ctx, t.stop = context.WithCancel(context.Background())
	t.loopsWG.Go(t.receiveLoop)
	t.loopsWG.Go(t.acceptLoop)
	return t
}

// receiveLoop reads packets until Shutdown. It drops packets when the queue to memberlist is full.
func (t *transport) receiveLoop() {
	buf := make([]byte, maxPacketBytes)
	for {
		n, from, err := t.cfg.PacketConn.ReadFrom(buf)
		receivedAt := time.Now()
		if t.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // keep reading: an error, such as an ICMP error, affects only one packet
			ctxutil.Sleep(t.ctx, readRetryDelay)
			continue
		}

		plain, err := decryptPacket(t.cfg.PacketKeys(), buf[:n])
		if err != nil {
			t.rejectedPackets.Inc()
			continue
		}

		select {
		case t.packets <- &memberlist.Packet{Buf: plain, From: from, Timestamp: receivedAt}:
		default:
		}
	}
}

// acceptLoop passes incoming streams to memberlist until Shutdown.
func (t *transport) acceptLoop() {
	for {
		conn, err := t.cfg.Listener.Accept()
		if err != nil {
			return // the listener of the cluster port fails only when it is closed
		}
		select {
		case t.streams <- conn:
		case <-t.ctx.Done():
			_ = conn.Close()
			return
		}
	}
}

// FinalAdvertiseAddr implements memberlist.Transport.
func (t *transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return t.advertisedAddr.Addr().AsSlice(), int(t.advertisedAddr.Port()), nil
}

// WriteTo implements memberlist.Transport.
func (t *transport) WriteTo(plain []byte, addr string) (time.Time, error) {
	target, err := netip.ParseAddrPort(addr)
	if err != nil {
		return time.Time{}, err
	}
	packet, err := encryptPacket(t.cfg.PacketKeys(), plain)
	if err != nil {
		return time.Time{}, err
	}

	_, err = t.cfg.PacketConn.WriteTo(packet, net.UDPAddrFromAddrPort(target))
	return time.Now(), err
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (t *transport) WriteToAddress(b []byte, addr memberlist.Address) (time.Time, error) {
	return t.WriteTo(b, addr.Addr)
}

// PacketCh implements memberlist.Transport.
func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh implements memberlist.Transport.
func (t *transport) StreamCh() <-chan net.Conn { return t.streams }

// DialTimeout implements memberlist.Transport.
func (t *transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t *transport) DialAddressTimeout(addr memberlist.Address, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(t.dialCtx, timeout)
	defer cancel()

	node, _ := parseIncarnationName(addr.Name)
	conn, err := t.cfg.Dial(ctx, addr.Addr, node)
	if err != nil {
		return nil, err
	}
	return ctxutil.NewConn(t.dialCtx, conn), nil
}

// Shutdown implements memberlist.Transport.
func (t *transport) Shutdown() error {
	t.stop()
	_ = t.cfg.PacketConn.Close()
	_ = t.cfg.Listener.Close()
	t.loopsWG.Wait()
	return nil
}
