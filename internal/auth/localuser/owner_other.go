//go:build !linux

package localuser

import (
	"errors"
	"net/netip"
)

// CanIdentify reports whether the system reveals the owner of a loopback connection.
func CanIdentify() bool { return false }

func socketOwner(_, _ netip.AddrPort) (uid uint32, found bool, err error) {
	return 0, false, errors.ErrUnsupported
}
