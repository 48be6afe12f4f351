package obs

import (
	"log/slog"
	"time"
)

// JobID returns the log attribute for a job ID.
func JobID[T ~int64](id T) slog.Attr { return slog.Int64("job_id", int64(id)) }

// BatchID returns the log attribute for a batch ID.
func BatchID[T ~int64](id T) slog.Attr { return slog.Int64("batch_id", int64(id)) }

// RunID returns the log attribute for a workflow run ID.
func RunID[T ~int64](id T) slog.Attr { return slog.Int64("run_id", int64(id)) }

// Fence returns the log attribute for an attempt's fencing token.
func Fence[T ~uint64](f T) slog.Attr { return slog.Uint64("fence", uint64(f)) }

// JobType returns the log attribute for a job type.
func JobType(t string) slog.Attr { return slog.String("job_type", t) }

// Queue returns the log attribute for a queue name.
func Queue(name string) slog.Attr { return slog.String("queue", name) }

// Schedule returns the log attribute for a schedule name.
func Schedule(name string) slog.Attr { return slog.String("schedule", name) }

// Workflow returns the log attribute for a workflow name.
func Workflow(name string) slog.Attr { return slog.String("workflow", name) }

// Agent returns the log attribute for an agent ID.
func Agent(id string) slog.Attr { return slog.String("agent", id) }

// Session returns the log attribute for a session ID, which identifies one connection of an agent.
func Session(s string) slog.Attr { return slog.String("session", s) }

// Node returns the log attribute for a node ID.
func Node(id string) slog.Attr { return slog.String("node", id) }

// LogIndex returns the log attribute for a Raft log index.
func LogIndex(i uint64) slog.Attr { return slog.Uint64("index", i) }

// Term returns the log attribute for a Raft term.
func Term(t uint64) slog.Attr { return slog.Uint64("term", t) }

// Addr returns the log attribute for a network address.
func Addr(a string) slog.Attr { return slog.String("addr", a) }

// Path returns the log attribute for a file or directory path.
func Path(p string) slog.Attr { return slog.String("path", p) }

// Count returns the log attribute for a number of items.
func Count(n int) slog.Attr { return slog.Int("count", n) }

// Bytes returns the log attribute for a size in bytes.
func Bytes(n int64) slog.Attr { return slog.Int64("bytes", n) }

// Elapsed returns the log attribute for the duration of an operation.
func Elapsed(d time.Duration) slog.Attr { return slog.Duration("duration", d) }

// Err returns the log attribute for an error.
func Err(err error) slog.Attr { return slog.Any("error", err) }

// Component returns the log attribute for the name of a service within a node.
func Component(name string) slog.Attr { return slog.String("part", name) }

// Reason returns the log attribute for a human-readable explanation.
func Reason(s string) slog.Attr { return slog.String("reason", s) }

// PeerNode returns the log attribute for the ID of another node.
func PeerNode(id string) slog.Attr { return slog.String("member", id) }

// Leader returns the log attribute for the leader's node ID.
func Leader(id string) slog.Attr { return slog.String("leader", id) }

// Cluster returns the log attribute for a cluster ID.
func Cluster(id string) slog.Attr { return slog.String("cluster", id) }

// SchemaVersion returns the log attribute for a database schema version.
func SchemaVersion(v int) slog.Attr { return slog.Int("schema", v) }

// PreviousValue returns the log attribute for the old value of something that changed.
func PreviousValue(s string) slog.Attr { return slog.String("previous", s) }

// Draining returns the log attribute for whether a node is draining (moving its agents to other
// nodes).
func Draining(on bool) slog.Attr { return slog.Bool("draining", on) }

// GoroutineStacks returns the log attribute for a stack dump of all goroutines.
func GoroutineStacks(s string) slog.Attr { return slog.String("stacks", s) }

// TokenName returns the log attribute for a token's name. Never pass the secret.
func TokenName(name string) slog.Attr { return slog.String("token", name) }

// TokenNames returns the log attribute for the names of all valid tokens.
func TokenNames(names []string) slog.Attr { return slog.Any("tokens", names) }

// CertificatePin returns the log attribute for the hash of a certificate's public key.
func CertificatePin(p string) slog.Attr { return slog.String("pin", p) }

// CertificateExpiry returns the log attribute for a certificate's expiration time.
func CertificateExpiry(t time.Time) slog.Attr { return slog.Time("expires", t) }
