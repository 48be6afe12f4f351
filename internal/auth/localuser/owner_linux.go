package localuser

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// These are the sizes of the structures in sock_diag(7).
const (
	diagRequestBytes = 56 // inet_diag_req_v2
	diagReplyBytes   = 72 // inet_diag_msg
)

const loopbackInterface = 1

// CanIdentify reports whether the system reveals the owner of a loopback connection. Sandboxes such as
// gVisor lack the interface, and WSL also accepts connections from Windows, which have no Linux owner.
func CanIdentify() bool { return canIdentify() }

var canIdentify = sync.OnceValue(func() bool {
	release, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	return !strings.Contains(strings.ToLower(string(release)), "microsoft") && identifiesOwnConnection()
})

func identifiesOwnConnection() bool {
	listener, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return false
	}
	defer listener.Close()

	dialer := net.Dialer{Timeout: 5 * time.Second}
	client, err := dialer.DialContext(context.Background(), "tcp4", listener.Addr().String())
	if err != nil {
		return false
	}
	defer client.Close()

	uid, found, err := socketOwner(netip.MustParseAddrPort(client.LocalAddr().String()), netip.MustParseAddrPort(listener.Addr().String()))
	return err == nil && found && uid == uint32(os.Geteuid())
}

// socketOwner returns the user who has the given TCP socket open. The kernel finds it in a hash
// table, so the cost does not depend on the number of sockets, as it would with /proc/net/tcp.
func socketOwner(local, remote netip.AddrPort) (uid uint32, found bool, err error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return 0, false, err
	}
	defer unix.Close(fd)

	if _, err := unix.Write(fd, diagRequest(local, remote)); err != nil {
		return 0, false, err
	}
	var reply [1024]byte
	n, err := unix.Read(fd, reply[:]) // the kernel queues its reply before the write returns
	if err != nil {
		return 0, false, err
	}

	body := reply[unix.NLMSG_HDRLEN:]
	if binary.NativeEndian.Uint16(reply[4:]) == unix.NLMSG_ERROR {
		if errno := unix.Errno(-int32(binary.NativeEndian.Uint32(body))); errno != unix.ENOENT {
			return 0, false, errno
		}
		return 0, false, nil
	}
	if n < unix.NLMSG_HDRLEN+diagReplyBytes {
		return 0, false, errors.New("the kernel's reply is too short")
	}

	// A closed socket has no inode, and reports root as its owner. Without an exact match, the kernel returns a listener.
	isOpen := binary.NativeEndian.Uint32(body[68:]) != 0
	isExact := binary.BigEndian.Uint16(body[6:]) == remote.Port()
	return binary.NativeEndian.Uint32(body[64:]), isOpen && isExact, nil
}

func diagRequest(local, remote netip.AddrPort) []byte {
	request := make([]byte, unix.NLMSG_HDRLEN+diagRequestBytes)
	binary.NativeEndian.PutUint32(request, uint32(len(request)))
	binary.NativeEndian.PutUint16(request[4:], unix.SOCK_DIAG_BY_FAMILY)
	binary.NativeEndian.PutUint16(request[6:], unix.NLM_F_REQUEST)

	query := request[unix.NLMSG_HDRLEN:]
	query[0] = unix.AF_INET6
	if local.Addr().Unmap().Is4() {
		query[0] = unix.AF_INET // also finds an IPv6 socket with a mapped address, as Java and .NET use
	}
	query[1] = unix.IPPROTO_TCP
	binary.BigEndian.PutUint16(query[8:], local.Port())
	binary.BigEndian.PutUint16(query[10:], remote.Port())
	copy(query[12:], local.Addr().Unmap().AsSlice())
	copy(query[28:], remote.Addr().Unmap().AsSlice())
	binary.NativeEndian.PutUint32(query[44:], loopbackInterface) // also matches a socket that is bound to no interface
	binary.NativeEndian.PutUint64(query[48:], ^uint64(0))        // INET_DIAG_NOCOOKIE
	return request
}
