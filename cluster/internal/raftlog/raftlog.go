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

// Logger writes to slog. Loggers that are made from one share what was logged lately.
type Logger struct {
	log    *slog.Logger
	name   string
	args   []any
	recent *repeatFilter
}

var _ hclog.Logger = (*Logger)(nil)

// New returns a logger with a name.
func New(log *slog.Logger, name string) *Logger {
	return &Logger{log: log, name: name, recent: &repeatFilter{last: map[string]*repeatState{}}}
}

// repeatFilter holds the messages that were logged not long ago.
type repeatFilter struct {
	mu   sync.Mutex
	last map[string]*repeatState // by message and the node it is about
}

type repeatState struct {
	at         time.Time
	suppressed int // left out since
}

const (
	repeatInterval     = 30 * time.Second
	maxTrackedMessages = 256 // messages that are remembered
)

// allow reports whether to log a message now, and how often it was left out.
func (t *repeatFilter) allow(msg string) (suppressed int, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.last[msg]
	if last != nil && time.Since(last.at) < repeatInterval {
		last.suppressed++
		return 0, false
	}
	if last != nil {
		suppressed = last.suppressed
	}
	if len(t.last) >= maxTrackedMessages {
		clear(t.last)
	}
	t.last[msg] = &repeatState{at: time.Now()}
	return suppressed, true
}

// peerFailureMessages are messages that another node doesn't answer. That is no error of this
// one.
var peerFailureMessages = []string{
	"failed to appendEntries to", "failed to heartbeat to", "failed to pipeline appendEntries",
	"failed to start pipeline replication to", "failed to make requestVote RPC", "failed to contact",
	"failed to send snapshot to", "failed to install snapshot", "failed to open snapshot", "failed to get log",
}

// peerArgKeys are the keys of arguments that name another node.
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
func (r *Logger) Log(l hclog.Level, msg string, args ...any) {
	ctx, at := context.Background(), slogLevel(l)
	if at == slog.LevelError && slices.Contains(peerFailureMessages, msg) {
		at = slog.LevelWarn
	}
	if at >= slog.LevelWarn {
		suppressed, ok := r.recent.allow(msg + peerFromArgs(args))
		switch {
		case !ok:
			at = slog.LevelDebug
		case suppressed > 0:
			args = append(slices.Clip(args), "more_since", suppressed)
		}
	}
	if !r.log.Enabled(ctx, at) {
		return
	}
	for i, a := range args {
		if f, ok := a.(hclog.Format); ok && len(f) > 0 {
			if format, ok := f[0].(string); ok {
				args[i] = fmt.Sprintf(format, f[1:]...)
			}
		}
	}
	r.log.Log(ctx, at, "raft: "+msg, args...) //nolint:sloglint // the library's own words
}

// peerFromArgs returns the node that a message is about, "" for none.
func peerFromArgs(args []any) string {
	for i := 0; i+1 < len(args); i += 2 {
		if slices.Contains(peerArgKeys, args[i]) {
			return fmt.Sprintf(" %v", args[i+1])
		}
	}
	return ""
}

// Trace implements hclog.Logger.
func (r *Logger) Trace(msg string, args ...any) { r.Log(hclog.Trace, msg, args...) }

// Debug implements hclog.Logger.
func (r *Logger) Debug(msg string, args ...any) { r.Log(hclog.Debug, msg, args...) }

// Info implements hclog.Logger.
func (r *Logger) Info(msg string, args ...any) { r.Log(hclog.Info, msg, args...) }

// Warn implements hclog.Logger.
func (r *Logger) Warn(msg string, args ...any) { r.Log(hclog.Warn, msg, args...) }

// Error implements hclog.Logger.
func (r *Logger) Error(msg string, args ...any) { r.Log(hclog.Error, msg, args...) }

func (r *Logger) enabled(l slog.Level) bool { return r.log.Enabled(context.Background(), l) }

// IsTrace implements hclog.Logger.
func (r *Logger) IsTrace() bool { return false }

// IsDebug implements hclog.Logger.
func (r *Logger) IsDebug() bool { return r.enabled(slog.LevelDebug) }

// IsInfo implements hclog.Logger.
func (r *Logger) IsInfo() bool { return r.enabled(slog.LevelDebug) }

// IsWarn implements hclog.Logger.
func (r *Logger) IsWarn() bool { return r.enabled(slog.LevelWarn) }

// IsError implements hclog.Logger.
func (r *Logger) IsError() bool { return r.enabled(slog.LevelError) }

// ImpliedArgs implements hclog.Logger.
func (r *Logger) ImpliedArgs() []any { return r.args }

// With implements hclog.Logger.
func (r *Logger) With(args ...any) hclog.Logger {
	return &Logger{log: r.log.With(args...), name: r.name, args: append(slices.Clip(r.args), args...), recent: r.recent}
}

// Name implements hclog.Logger.
func (r *Logger) Name() string { return r.name }

// Named implements hclog.Logger.
func (r *Logger) Named(name string) hclog.Logger {
	return &Logger{log: r.log, name: name, args: r.args, recent: r.recent}
}

// ResetNamed implements hclog.Logger.
func (r *Logger) ResetNamed(name string) hclog.Logger { return r.Named(name) }

// SetLevel implements hclog.Logger. The handler of slog decides instead.
func (r *Logger) SetLevel(hclog.Level) {}

// GetLevel implements hclog.Logger.
func (r *Logger) GetLevel() hclog.Level {
	if r.IsDebug() {
		return hclog.Debug
	}
	return hclog.Warn
}

// StandardLogger implements hclog.Logger.
func (r *Logger) StandardLogger(*hclog.StandardLoggerOptions) *log.Logger {
	return slog.NewLogLogger(r.log.Handler(), slog.LevelDebug)
}

// StandardWriter implements hclog.Logger.
func (r *Logger) StandardWriter(opts *hclog.StandardLoggerOptions) io.Writer {
	return r.StandardLogger(opts).Writer()
}
