package agent

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestResentOutputUsesTheNewConnectionsCredit(t *testing.T) {
	const partBytes = wire.InitialOutputCredit / 3 // with their overhead, only two parts fit
	synctest.Test(t, func(t *testing.T) {
		parts := make(chan []byte, 10)
		defer close(parts)
		n := startAgent(t, Config{}, func(a *Agent) {
			Handle(a, "stream", func(_ context.Context, j *Job[job.JSON]) (any, error) {
				for part := range parts {
					_ = j.Send(part)
				}
				return nil, nil
			})
		})
		c := n.acceptAndWelcome()
		send := func(count int) {
			for range count {
				parts <- make([]byte, partBytes)
			}
			synctest.Wait()
		}
		takePartNumbers := func() (numbers []int64) {
			for _, m := range c.takeMessages() {
				if m.Chunk != nil {
					numbers = append(numbers, m.Chunk.OutputOffset/partBytes)
				}
			}
			return numbers
		}

		c.send(dispatchMessage(1, 10, "stream"))
		synctest.Wait()
		c.closeNow()
		c, _ = n.nextConn()
		send(5)

		c.send(wire.Message{Welcome: newWelcome()})
		expectSliceEqual(t, "resent parts", takePartNumbers(), 3, 4)

		send(2)
		expectSliceEqual(t, "parts within the remaining credit", takePartNumbers(), 5)
		c.send(wire.Message{Credit: &wire.Credit{Job: 1, Fence: 10, Bytes: partBytes}})
		expectSliceEqual(t, "parts after a grant", takePartNumbers(), 6)
	})
}
