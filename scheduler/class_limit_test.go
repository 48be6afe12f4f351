package scheduler

import (
	"fmt"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wire"
)

func TestDistinctSetsOfQueuesAndTypesAreLimited(t *testing.T) {
	t.Parallel()
	const types = 2 * maxFreeGroupLinksPerClass
	runWithHarness(t, Config{MaxGroupBytes: 2 * types * groupLinkBytes}, func(h *harness) {
		broad := func(id, queue string) *fakeAgent {
			a := &fakeAgent{harness: h, id: id, hello: wire.Hello{ProtocolVersion: wire.ProtocolVersion, ID: id, Slots: 1, Queues: []string{queue}}}
			for i := range types {
				a.hello.Capabilities = append(a.hello.Capabilities, job.Capability{Type: fmt.Sprint("t", i)})
			}
			h.agents = append(h.agents, a)
			return a
		}
		broad("a", "q1").connect()
		second := broad("b", "q2")
		second.connect()
		third := broad("c", "q3")
		third.connectExpectingRejection("memory_full")
		broad("like-a", "q1").connect()
		h.connectAgent("narrow", 1)

		second.hello.Queues = []string{"q4"} // the agent's new class replaces its previous class, so it fits within the limit
		second.connect()
		second.disconnect()
		third.connect()
	})
}

func TestClassMemoryIsSharedAmongNamespaces(t *testing.T) {
	t.Parallel()
	reg := newAgentRegistry()
	first := reg.add(model.KeyOf("a", "first"))
	first.connected, first.classMemoryCost = true, classMemoryCost{1, 400}
	for namespace, want := range map[string]bool{"a": false, "b": true} {
		if err := reg.checkClassMemoryLimit(model.KeyOf(namespace, "second"), classMemoryCost{2, 400}, 1000*groupLinkBytes, true); (err == nil) != want {
			t.Errorf("namespace %s: got %v, want accepted=%v", namespace, err, want)
		}
	}
}
