package raftlog

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Logger is an hclog.Logger that writes to slog. Loggers derived with With or Named share one rate
// limit for repeated messages.
type Logger struct {
	log         *slog.Logger
	name        string
	impliedArgs []any
	rateLimiter *logRateLimiter
}

var _ hclog.Logger = (*Logger)(nil)

// New returns a Logger that has the given name and writes to log.
func New(log *slog.Logger, name string) *Logger {
	return &Logger{log: log, name: name, rateLimiter: &logRateLimiter{stateByMessage: map[string]*repeatState{}}}
}

// logRateLimiter limits how often the same message is logged.
type logRateLimiter struct {
	mu             sync.Mutex
	stateByMessage map[string]*repeatState // keyed by message and peer
}

type repeatState struct {
	lastLoggedAt    time.Time
	suppressedCount int // repeats suppressed since lastLoggedAt
}

const (
	repeatInterval     = 30 * time.Second
	maxTrackedMessages = 256 // the filter is reset once it tracks this many messages
)

// allow reports whether msg should be logged now. If so, it also returns the number of times that
// msg was suppressed since it was last logged.
func (f *logRateLimiter) allow(msg string) (suppressed int, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	last := f.stateByMessage[msg]
	if last != nil && time.Since(last.lastLoggedAt) < repeatInterval {
		last.suppressedCount++
		return 0, false
	}
	if last != nil {
		suppressed = last.suppressedCount
	}
	if len(f.stateByMessage) >= maxTrackedMessages {
		clear(f.stateByMessage)
	}
	f.stateByMessage[msg] = &repeatState{lastLoggedAt: time.Now()}
	return suppressed, true
}

// peerFailureMessages lists Raft's messages about unresponsive peers. Raft logs these messages as
// errors. Logger lowers them to warnings, because they do not indicate an error on this node.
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

// Log implements hclog.Logger.
func (lo *Logger) Log(l hclog.Level, msg string, args ...any) {
	ctx, at := context.Background(), slogLevel(l)
	if at == slog.LevelError && slices.Contains(peerFailureMessages, msg) {
		at = slog.LevelWarn
	}
	if at >= slog.LevelWarn {
		suppressed, ok := lo.rateLimiter.allow(msg + peerFromArgs(args))
		switch {
		case !ok:
			at = slog.LevelDebug
		case suppressed > 0:
			args = append(slices.Clip(args), "suppressed", suppressed)
		}
	}
	if !lo.log.Enabled(ctx, at) {
		return
	}
	for i, a := range args {
		if f, ok := a.(hclog.Format); ok && len(f) > 0 {
			if format, ok := f[0].(string); ok {
				args[i] = fmt.Sprintf(format, f[1:]...)
			}
		}
	}
	lo.log.Log(ctx, at, "raft: "+msg, args...) //nolint:sloglint // the message comes from Raft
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

// Trace implements hclog.Logger.
func (lo *Logger) Trace(msg string, args ...any) { lo.Log(hclog.Trace, msg, args...) }

// Debug implements hclog.Logger.
func (lo *Logger) Debug(msg string, args ...any) { lo.Log(hclog.Debug, msg, args...) }

// Info implements hclog.Logger.
func (lo *Logger) Info(msg string, args ...any) { lo.Log(hclog.Info, msg, args...) }

// Warn implements hclog.Logger.
func (lo *Logger) Warn(msg string, args ...any) { lo.Log(hclog.Warn, msg, args...) }

// Error implements hclog.Logger.
func (lo *Logger) Error(msg string, args ...any) { lo.Log(hclog.Error, msg, args...) }

func (lo *Logger) enabled(l slog.Level) bool { return lo.log.Enabled(context.Background(), l) }

// IsTrace implements hclog.Logger.
func (lo *Logger) IsTrace() bool { return false }

// IsDebug implements hclog.Logger.
func (lo *Logger) IsDebug() bool { return lo.enabled(slog.LevelDebug) }

// IsInfo implements hclog.Logger.
func (lo *Logger) IsInfo() bool { return lo.enabled(slog.LevelDebug) }

// IsWarn implements hclog.Logger.
func (lo *Logger) IsWarn() bool { return lo.enabled(slog.LevelWarn) }

// IsError implements hclog.Logger.
func (lo *Logger) IsError() bool { return lo.enabled(slog.LevelError) }

// ImpliedArgs implements hclog.Logger.
func (lo *Logger) ImpliedArgs() []any { return lo.impliedArgs }

// With implements hclog.Logger.
func (lo *Logger) With(args ...any) hclog.Logger {
	return &Logger{log: lo.log.With(args...), name: lo.name, impliedArgs: append(slices.Clip(lo.impliedArgs), args...), rateLimiter: lo.rateLimiter}
}

// Name implements hclog.Logger.
func (lo *Logger) Name() string { return lo.name }

// Named implements hclog.Logger.
func (lo *Logger) Named(name string) hclog.Logger {
	return &Logger{log: lo.log, name: name, impliedArgs: lo.impliedArgs, rateLimiter: lo.rateLimiter}
}

// ResetNamed implements hclog.Logger.
func (lo *Logger) ResetNamed(name string) hclog.Logger { return lo.Named(name) }

// SetLevel implements hclog.Logger. It does nothing, because the slog handler controls the level.
func (lo *Logger) SetLevel(hclog.Level) {}

// GetLevel implements hclog.Logger.
func (lo *Logger) GetLevel() hclog.Level {
	if lo.IsDebug() {
		return hclog.Debug
	}
	return hclog.Warn
}

// StandardLogger implements hclog.Logger.
func (lo *Logger) StandardLogger(*hclog.StandardLoggerOptions) *log.Logger {
	return slog.NewLogLogger(lo.log.Handler(), slog.LevelDebug)
}

// StandardWriter implements hclog.Logger.
func (lo *Logger) StandardWriter(opts *hclog.StandardLoggerOptions) io.Writer {
	return lo.StandardLogger(opts).Writer()
}
