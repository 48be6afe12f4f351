//go:build !linux

package connlimit

import (
	"net"
	"time"
)

// Socket buffers are limited and measured only on Linux.

func limitUnsent(net.Conn, int) bool { return false }

func socketMemory(net.Conn) (receive, send int64) { return 0, 0 }

func idleDuration(net.Conn) time.Duration { return 0 }
