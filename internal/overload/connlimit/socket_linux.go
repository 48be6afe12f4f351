package connlimit

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// withSocketFD calls f with the file descriptor of c, if c is an open TCP socket.
func withSocketFD(c net.Conn, f func(fd uintptr)) {
	if tcp, ok := c.(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			_ = raw.Control(f)
		}
	}
}

// limitUnsent makes writes to c block while at least n bytes are waiting to be sent. If n is zero,
// it restores the system's default.
func limitUnsent(c net.Conn, n int) {
	withSocketFD(c, func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, n) })
}

// idleDuration returns the time since c last received data. If c has never received data, it
// returns the age of the connection. If c has unread input, it returns zero.
func idleDuration(c net.Conn) (age time.Duration) {
	withSocketFD(c, func(fd uintptr) {
		if unread, err := unix.IoctlGetInt(int(fd), unix.SIOCINQ); err != nil || unread > 0 {
			return
		}
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			age = time.Duration(info.Last_data_recv) * time.Millisecond
		}
	})
	return age
}
