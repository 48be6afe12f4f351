package agentconn

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// Under the race detector, this test also checks that a broadcast may overlap with a hello.
func TestBroadcastNodeURLs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var urls atomic.Value
		urls.Store([]string{"a"})
		f := newHubFixture(t, func(c *Config) { c.NodeURLs = func() []string { return urls.Load().([]string) } })
		a := f.dial(t, wire.JSON)
		synctest.Wait()
		time.AfterFunc(time.Millisecond, f.hub.BroadcastNodeURLsIfChanged)
		time.Sleep(time.Second)
		a.send(t, wire.Message{Hello: newHello("a")})
		session := f.leader.waitSessionUp(t).Session
		deliver := func(m wire.Message) { f.hub.Deliver([]wire.Envelope{{Session: session, Messages: []wire.Message{m}}}) }
		broadcast := func(list ...string) wire.Message {
			urls.Store(list)
			f.hub.BroadcastNodeURLsIfChanged()
			synctest.Wait()
			return wire.Message{Nodes: &wire.NodeURLs{URLs: list}}
		}
		deliver(wire.Message{Welcome: &wire.Welcome{}})
		a.mustReadFrame(t)

		added := broadcast("a", "b")
		assertJSONEqual(t, "frame after a node was added", a.mustReadFrame(t), []wire.Message{added})

		removed, ack := broadcast("b"), wire.Message{HeartbeatAck: &wire.HeartbeatAck{HeartbeatSeq: 1}}
		deliver(ack)
		assertJSONEqual(t, "frame after a node was removed", a.mustReadFrame(t), []wire.Message{removed, ack})
	})
}
