package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"syscall"

	"github.com/orrery-io/orrery/internal/memory"
)

const (
	// reservedDescriptors are never available to clients. They cover two generations of SQLite
	// connections, the Raft log, snapshots, eight verifications, one backup and one restore (72),
	// authenticated connections to other nodes (64), and the listeners, the profiling port and
	// configuration files (24).
	reservedDescriptors = 160
	// minSharedDescriptors is the smallest number that is divided among clients.
	minSharedDescriptors = 64
	// notifyDescriptors is the peak use of one notify request: an IPv4 and an IPv6 socket.
	notifyDescriptors = 2
	// recommendedDescriptors is the limit that messages suggest.
	recommendedDescriptors = 65536
)

// socketLimits bounds every kind of socket that a client can make the node open.
type socketLimits struct {
	clients    int // authenticated connections of clients and agents
	spare      int // further HTTP connections, for health checks and rejections
	handshakes int // unauthenticated connections on the cluster port
	notify     int // notify requests in flight
}

// computeSocketLimits derives the socket limits from the memory budget and from the open file
// limit, of which inUse descriptors are taken. clients is the desired number of connections.
func computeSocketLimits(b *memory.Budget, limit, inUse, clients int) (socketLimits, error) {
	shared := limit - inUse - reservedDescriptors
	if shared < minSharedDescriptors {
		return socketLimits{}, fmt.Errorf("the limit on open files is %d, and a node needs at least %d; raise it with `ulimit -n %[3]d`, or with LimitNOFILE=%[3]d in a systemd unit",
			limit, inUse+reservedDescriptors+minSharedDescriptors, recommendedDescriptors)
	}
	l := socketLimits{
		spare:      min(maxAnonymousConnections(b), shared/5),
		handshakes: min(maxAnonymousConnections(b), shared/8),
		notify:     min(maxNotifyRequests(b), shared/8/notifyDescriptors),
	}
	l.clients = min(clients, shared-l.spare-l.handshakes-l.notify*notifyDescriptors)
	return l, nil
}

// limitSockets sets s.sockets. The Go runtime has already raised the soft limit to the hard limit.
func (s *Server) limitSockets(ctx context.Context) (err error) {
	var rlimit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &rlimit); err != nil {
		return fmt.Errorf("read the limit on open files: %w", err)
	}
	limit := int(min(rlimit.Cur, 1<<30))
	open, _ := os.ReadDir("/dev/fd") // inherited, or opened by a program that embeds the node
	desired := cmp.Or(s.cfg.MaxConnections, maxConnections(s.memory))
	if s.sockets, err = computeSocketLimits(s.memory, limit, len(open), desired); err != nil {
		return err
	}
	attrs := []any{slog.Int("open_file_limit", limit), slog.Int("max_connections", s.sockets.clients)}
	switch {
	case s.sockets.clients < s.cfg.MaxConnections:
		s.log.WarnContext(ctx, "--max-connections was lowered to fit the limit on open files; raise that limit with `ulimit -n` or LimitNOFILE=",
			append(attrs, slog.Int("requested", desired))...)
	case s.sockets.clients < desired:
		s.log.InfoContext(ctx, "the limit on open files determines the number of connections; raise it with `ulimit -n` or LimitNOFILE= to allow more", attrs...)
	}
	return nil
}

// isOutOfDescriptors reports whether err means that the process or the system has too many open files.
func isOutOfDescriptors(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}
