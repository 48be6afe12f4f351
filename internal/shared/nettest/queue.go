package nettest

import (
	"bytes"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"
)

// packet is the data of one write. In a TCP stream, an empty packet marks the end.
type packet struct {
	data    []byte
	from    netip.AddrPort
	arrival time.Time
}

// queue holds the inbound packets and the deadlines of a TCP or UDP socket.
type queue struct {
	host                        *Host
	local                       netip.AddrPort
	changed                     *sync.Cond // wakes the socket's readers and writers
	packets                     []packet
	readDeadline, writeDeadline time.Time
	closed                      bool
}

func newQueue(h *Host, local netip.AddrPort) queue {
	return queue{host: h, local: local, changed: sync.NewCond(&h.net.mu)}
}

func (q *queue) push(data []byte, from netip.AddrPort) {
	q.packets = append(q.packets, packet{data: bytes.Clone(data), from: from, arrival: q.host.net.arrivalTime()})
	q.changed.Broadcast()
}

func (q *queue) pop() {
	q.packets[0] = packet{}
	q.packets = q.packets[1:]
}

// awaitPacket returns the first packet when it has arrived and isHeld returns false.
func (q *queue) awaitPacket(isHeld func() bool) (*packet, error) {
	for {
		if err := q.check(q.readDeadline); err != nil {
			return nil, opError("read", err)
		}

		wakeAt := q.readDeadline
		if len(q.packets) > 0 && !isHeld() {
			first := &q.packets[0]
			if !time.Now().Before(first.arrival) {
				return first, nil
			}
			if wakeAt.IsZero() || first.arrival.Before(wakeAt) {
				wakeAt = first.arrival
			}
		}
		q.waitUntil(wakeAt)
	}
}

// check returns an error if the socket is closed or the deadline has passed.
func (q *queue) check(deadline time.Time) error {
	switch {
	case q.closed:
		return net.ErrClosed
	case !deadline.IsZero() && !time.Now().Before(deadline):
		return os.ErrDeadlineExceeded
	}
	return nil
}

// waitUntil releases the lock until the socket changes, or until t unless t is zero.
func (q *queue) waitUntil(t time.Time) {
	if !t.IsZero() {
		wake := func() { _ = q.update(func() {}) }
		timer := time.AfterFunc(time.Until(t), wake)
		defer timer.Stop()
	}
	q.changed.Wait()
}

// update calls change with the lock held, unless the socket is closed, and wakes all waiters.
func (q *queue) update(change func()) error {
	q.host.net.mu.Lock()
	defer q.host.net.mu.Unlock()
	if q.closed {
		return net.ErrClosed
	}
	change()
	q.changed.Broadcast()
	return nil
}

func (q *queue) SetDeadline(t time.Time) error {
	return q.update(func() { q.readDeadline, q.writeDeadline = t, t })
}

func (q *queue) SetReadDeadline(t time.Time) error {
	return q.update(func() { q.readDeadline = t })
}

func (q *queue) SetWriteDeadline(t time.Time) error {
	return q.update(func() { q.writeDeadline = t })
}
