package scheduler

import (
	"fmt"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

func TestDistinctSetsOfQueuesAndTypesAreLimited(t *testing.T) {
	t.Parallel()
	const types = 2 * maxFreeGroupLinksPerClass
	runWithHarness(t, Config{MaxGroupBytes: 2 * types * groupLinkBytes}, func(b *harness) {
		broad := func(id, queue string) *fakeAgent {
			p := &fakeAgent{harness: b, id: id, hello: wire.Hello{ProtocolVersion: wire.ProtocolVersion, ID: id, Slots: 1, Queues: []string{queue}}}
			for i := range types {
				p.hello.Capabilities = append(p.hello.Capabilities, job.Capability{Type: fmt.Sprint("t", i)})
			}
			b.agents = append(b.agents, p)
			return p
		}
		broad("a", "q1").connect()
		second := broad("b", "q2")
		second.connect()
		third := broad("c", "q3")
		third.connectExpectingRejection("memory_full")
		broad("like-a", "q1").connect()
		b.connectAgent("narrow", 1)

		second.hello.Queues = []string{"q4"} // its old set no longer counts
		second.connect()
		second.disconnect()
		third.connect()
	})
}
