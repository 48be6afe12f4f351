package raftlog

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/orrery-io/orrery/cluster/internal/logrepeat"
)

// New returns a logger for Raft that writes to log.
func New(log *slog.Logger) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Level: hclog.Off, Output: io.Discard})
	l.RegisterSink(&sink{log: log})
	return l
}

type sink struct {
	log     *slog.Logger
	repeats logrepeat.Filter
}

// peerFailureMessages lists Raft's messages about unresponsive peers. Raft logs these messages as
// errors. The sink lowers them to warnings, because they do not indicate an error on this node.
var peerFailureMessages = []string{
	"failed to appendEntries to", "failed to heartbeat to", "failed to pipeline appendEntries",
	"failed to start pipeline replication to", "failed to make requestVote RPC", "failed to contact",
	"failed to send snapshot to", "failed to install snapshot", "failed to open snapshot", "failed to get log",
}

// peerArgKeys lists the log argument keys whose value identifies another node.
var peerArgKeys = []any{"peer", "server-id", "target", "from", "candidate"}

func slogLevel(l hclog.Level) slog.Level {
	switch l {
	case hclog.Warn:
		return slog.LevelWarn
	case hclog.Error:
		return slog.LevelError
	default:
		return slog.LevelDebug
	}
}

// Accept implements hclog.SinkAdapter.
func (s *sink) Accept(_ string, raftLevel hclog.Level, msg string, args ...any) {
	level := slogLevel(raftLevel)
	if level == slog.LevelError && slices.Contains(peerFailureMessages, msg) {
		level = slog.LevelWarn
	}
	if level >= slog.LevelWarn && !s.repeats.Allow(msg+peerFromArgs(args)) {
		level = slog.LevelDebug
	}

	for i, arg := range args {
		if f, ok := arg.(hclog.Format); ok && len(f) > 0 {
			if format, ok := f[0].(string); ok {
				args[i] = fmt.Sprintf(format, f[1:]...)
			}
		}
	}

	s.log.Log(context.Background(), level, "raft: "+msg, args...) //nolint:sloglint // the message comes from Raft
}

// peerFromArgs returns the peer that a log message's arguments refer to, with a leading space, as
// in " n2". It returns "" if they refer to no peer.
func peerFromArgs(args []any) string {
	for i := 0; i+1 < len(args); i += 2 {
		if slices.Contains(peerArgKeys, args[i]) {
			return fmt.Sprintf(" %v", args[i+1])
		}
	}
	return ""
}
