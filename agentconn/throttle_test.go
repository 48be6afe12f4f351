package agentconn

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
	dto "github.com/prometheus/client_model/go"
)

func TestAbuseThrottle(t *testing.T) {
	t.Parallel()
	var throttle abuseThrottle
	now := time.Unix(1000, 0)
	for _, tt := range []struct {
		name  string
		after time.Duration
		agent string
		n     int
		want  time.Duration
	}{
		{"a burst, as after a reconnect", 0, "a", allowedPenaltyBurst, 0},
		{"slightly over the burst", 0, "a", allowedPenaltyPerSecond / 10, 100 * time.Millisecond},
		{"another agent", 0, "b", 1, 0},
		{"far over the burst", 0, "a", 100 * allowedPenaltyPerSecond, maxThrottlePause},
		{"an immediate reconnect", 0, "a", 0, maxThrottlePause},
		{"after the penalty has expired", maxPenaltyDebt, "a", 1, 0},
	} {
		now = now.Add(tt.after)
		if got := throttle.addPenalty(now, tt.agent, tt.n); got != tt.want {
			t.Errorf("%s: got a pause of %s, want %s", tt.name, got, tt.want)
		}
	}
	if throttle.addPenalty(now, "quiet", 0); len(throttle.penaltyPaidOffAt) != 2 {
		t.Errorf("an agent without a penalty was added to the map: %v", throttle.penaltyPaidOffAt)
	}
	for i := range 2 * debtPruneThreshold {
		now = now.Add(time.Second)
		throttle.addPenalty(now, string(rune('c'+i)), 1)
	}
	if len(throttle.penaltyPaidOffAt) > debtPruneThreshold+1 {
		t.Errorf("got %d entries, want expired entries to be pruned", len(throttle.penaltyPaidOffAt))
	}
}

// An agent that keeps sending after a protocol error is disconnected before CloseTimeout expires.
func TestFloodAfterProtocolErrorIsCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHubFixture(t, func(c *Config) { c.CloseTimeout = time.Hour })
		a, _ := f.connect(t, wire.Msgpack, "a1")
		garbage := make([]byte, 64<<10)
		for sent := 0; a.conn.Write(t.Context(), websocket.MessageBinary, garbage) == nil; sent += len(garbage) {
			if sent > 128<<20 { // far more than the socket buffers hold
				t.Fatalf("the node is still reading after %d bytes of invalid frames", sent)
			}
		}
	})
}

// An agent that sends many useless messages receives a warning and is throttled.
func TestFloodingAgentIsThrottled(t *testing.T) {
	for name, m := range map[string]func(i int) wire.Message{
		"results for unassigned attempts": func(i int) wire.Message {
			return wire.Message{Result: &wire.Result{Job: job.ID(100 + i), Fence: 7, Outcome: "completed"}}
		},
		"replies to unknown calls": func(i int) wire.Message {
			return wire.Message{Reply: &wire.Reply{CallID: uint64(i), Outcome: "completed"}}
		},
	} {
		runSynctestCase(t, name, func(t *testing.T) {
			f := newHubFixture(t)
			bad := f.connectWelcomed(t, "bad")
			f.hub.abuseThrottle.addPenalty(time.Now(), "bad", allowedPenaltyBurst) // use up the burst allowance
			many := make([]wire.Message, allowedPenaltyPerSecond)
			for i := range many {
				many[i] = m(i)
			}
			bad.send(t, many...)
			for {
				got := bad.mustReadFrame(t)
				if e := got[0].Error; e != nil && e.Code == "throttled" && !e.Fatal {
					break
				}
			}
			var counted dto.Metric
			if err := f.hub.metrics.throttlePauses.Write(&counted); err != nil || counted.Counter.GetValue() != 1 {
				t.Errorf("got %v pauses, want 1", counted.Counter.GetValue())
			}
		})
	}
}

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

// If a host's agents keep violating the protocol, using a new agent ID each time, connections from
// that host are delayed but still accepted.
func TestHostWithRepeatedViolationsIsDelayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHubFixture(t)
		var pauses dto.Metric
		for i := 0; pauses.GetCounter().GetValue() == 0; i++ {
			if i == 50*allowedPenaltyBurst/protocolErrorPenalty {
				t.Fatalf("no delay after %d protocol violations", i)
			}
			a := f.connectWelcomed(t, fmt.Sprint("bad-", i))
			if err := a.conn.Write(t.Context(), websocket.MessageBinary, []byte("not a frame")); err != nil {
				t.Fatal(err)
			}
			a.mustReadFrame(t) // the error message
			a.conn.CloseNow()
			f.leader.waitSessionDown(t)
			if err := f.hub.metrics.throttlePauses.Write(&pauses); err != nil {
				t.Fatal(err)
			}
		}
	})
}
