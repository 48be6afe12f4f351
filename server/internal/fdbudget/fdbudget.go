package fdbudget

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"

	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/server/internal/notify"
)

const (
	// reservedDescriptors is the number of file descriptors that are never available to clients. It
	// is the sum of:
	//
	//   - 72 for storage: two generations of SQLite connections, the Raft log, snapshots, eight
	//     verifications, one backup and one restore.
	//   - 64 for authenticated connections to other nodes.
	//   - 24 for the listeners, the profiling port and configuration files.
	reservedDescriptors = 160
	// minSharedDescriptors is the minimum number of descriptors that must remain for clients.
	minSharedDescriptors = 64
	// descriptorsPerNotify is the most descriptors that one request of a "notify" step uses at a
	// time: an IPv4 socket and an IPv6 socket.
	descriptorsPerNotify = 2
	// recommendedDescriptors is the open file limit that messages recommend to the operator.
	recommendedDescriptors = 65536
)

// Limits holds the maximum number of sockets of each kind that clients can make the node open.
type Limits struct {
	MaxClientConns       int // authenticated connections of clients and agents
	MaxAnonymousConns    int // unauthenticated HTTP connections
	MaxClusterHandshakes int // unauthenticated connections on the cluster port
	MaxNotifyRequests    int // notify requests in flight
}

// maxReservedClientConns limits the connections that agents must leave for clients. The number of
// clients does not grow with the size of the fleet.
const maxReservedClientConns = 2048

// MaxAgentConns returns how many of MaxClientConns agents may use. They leave a quarter for clients,
// up to maxReservedClientConns.
func (l Limits) MaxAgentConns() int {
	return max(l.MaxClientConns/4*3, l.MaxClientConns-maxReservedClientConns)
}

// allocateDescriptors divides the available file descriptors among the kinds of sockets. Its
// arguments are:
//   - budget: the memory budget, which also caps every kind of socket except client connections.
//   - limit: the process's limit on open files.
//   - inUse: the number of files that are already open.
//   - clients: the maximum number of client connections.
func allocateDescriptors(budget *memory.Budget, limit, inUse, clients int) (Limits, error) {
	shared := limit - inUse - reservedDescriptors
	if shared < minSharedDescriptors {
		return Limits{}, fmt.Errorf("the limit on open files is %d, and a node needs at least %d; raise it with `ulimit -n %[3]d`, or with LimitNOFILE=%[3]d in a systemd unit",
			limit, inUse+reservedDescriptors+minSharedDescriptors, recommendedDescriptors)
	}

	// Each kind of socket other than client connections is capped twice: by a share of the memory budget,
	// and by a fraction of the descriptors. Client connections get the descriptors that remain.
	anonymousByMemory := int(budget.ClampedShare(32, 8*mib, 64*mib)) / anonymousConnBytes
	notifyByMemory := int(budget.ClampedShare(16, 8*mib, 2048*mib)) / notify.BytesPerRequest
	limits := Limits{
		MaxAnonymousConns:    min(anonymousByMemory, shared/5),
		MaxClusterHandshakes: min(anonymousByMemory, shared/8),
		MaxNotifyRequests:    min(notifyByMemory, shared/8/descriptorsPerNotify),
	}

	allocated := limits.MaxAnonymousConns + limits.MaxClusterHandshakes + limits.MaxNotifyRequests*descriptorsPerNotify
	limits.MaxClientConns = min(clients, shared-allocated)
	return limits, nil
}

// Compute returns the socket limits of this process. The "requested" parameter is the configured
// number of connections. If it is zero, the number is derived from the memory budget. If the open
// file limit allows fewer connections, Compute lowers the number and logs a message.
//
// Compute does not try to raise the open file limit, because the Go runtime has already raised the
// soft limit to the hard limit.
func Compute(ctx context.Context, budget *memory.Budget, requested int, log *slog.Logger) (limits Limits, err error) {
	limit, err := openFileLimit()
	if err != nil {
		return limits, err
	}

	// Some descriptors are already open, such as inherited ones or those of an embedding program.
	open, _ := os.ReadDir("/dev/fd")
	desired := cmp.Or(requested, defaultClientConns(budget))
	limits, err = allocateDescriptors(budget, limit, len(open), desired)
	if err != nil {
		return limits, err
	}

	attrs := []any{slog.Int("open_file_limit", limit), slog.Int("max_connections", limits.MaxClientConns)}
	switch {
	case limits.MaxClientConns < requested:
		log.WarnContext(ctx, "--max-connections was lowered to fit the limit on open files; raise that limit with `ulimit -n` or LimitNOFILE=",
			append(attrs, slog.Int("requested", desired))...)
	case limits.MaxClientConns < desired:
		log.InfoContext(ctx, "the limit on open files determines the number of connections; to allow more connections, raise that limit with `ulimit -n` or LimitNOFILE=", attrs...)
	}
	return limits, nil
}

// defaultClientConns returns how many connections fit in the memory budget. It leaves a quarter of the
// budget for the rest of the node, and at least as much as the smallest node needs.
func defaultClientConns(budget *memory.Budget) int {
	const minConns, maxConns = 256, 1 << 16
	available := budget.Limit() - max(budget.Limit()/4, memory.MinBudgetBytes)
	return int(min(max(available/connBytes, minConns), maxConns))
}

const mib = 1 << 20

// The memory of an idle agent or stream, and of a connection during its handshake. Both include room
// for the garbage collector.
const connBytes, anonymousConnBytes = 56 << 10, 64 << 10
