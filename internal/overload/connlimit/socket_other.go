//go:build !linux

package connlimit

import (
	"net"
	"time"
)

// These socket options exist only on Linux.

func limitUnsent(net.Conn, int) {}

func idleDuration(net.Conn) time.Duration { return 0 }
