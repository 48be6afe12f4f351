package agentconn

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// Log lines beyond the rate limit are read no faster than droppedLogBytesPerSecond, and the
// messages after them are still handled.
func TestExcessiveLoggingIsThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const line, surplus = 32 << 10, droppedLogBytesPerSecond / 2
		f := newHubFixture(t)
		a := f.connectWelcomed(t, "a1")
		text, start := strings.Repeat("x", line), time.Now()
		for seq := range int64((logBurstBytes + throttledLogTailBytes + surplus) / line) {
			a.send(t, wire.Message{Log: &wire.Log{Job: 1, Fence: 7, Lines: []wire.LogLine{{Seq: seq + 1, Level: "info", Text: text}}}})
		}
		a.send(t, wire.Message{HeartbeatAck: &wire.HeartbeatAck{}})
		if e := a.mustReadFrame(t)[0].Error; e == nil || e.Code != "unexpected_message" {
			t.Fatalf("got %+v, want an unexpected_message error for the message after the log lines", e)
		}
		if elapsed := time.Since(start); elapsed < time.Second/2 {
			t.Errorf("read %d excess bytes in %s, want at least 500ms", surplus, elapsed)
		}
	})
}
