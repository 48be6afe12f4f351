package featuretest_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

func TestHealthOmitsManyOlderDeadLettersWithTheSameError(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		p := startProbedNode(t, sim)
		ctx := t.Context()
		sim.StartAgent(agent.Config{Slots: 500}, func(a *agent.Agent) {
			agent.Handle(a, "mail", func(_ context.Context, j *agent.Job[bool]) (string, error) {
				if j.Args {
					return "sent", nil
				}
				return "", errors.New("bounced")
			})
		})
		const id = "dead_letters/default/default/mail"
		failing := api.Submission{Type: "mail", Payload: false, MaxAttempts: 1}
		submit := func(s api.Submission, count int) {
			p.must(p.SubmitBatch(ctx, slices.Repeat([]api.Submission{s}, count), client.BatchOptions{}))
		}
		window := testenv.NormalOrLong(6*time.Minute, time.Hour)
		p.set("health_window", window.String())
		for range 11 {
			submit(failing, 910)
		}
		p.reported(id, "critical: 10")
		for range 12 {
			time.Sleep(window / 6)
			submit(api.Submission{Type: "mail", Payload: true}, 100)
		}
		p.cleared(id)

		first := p.submit(failing)
		submit(failing, 299)
		p.reported(id, "warning: 300 jobs")
		p.must(p.DeadLetters.Retry(ctx, client.DeadLetterSelection{IDs: []job.ID{first}, Payload: true}))
		p.reported(id, "warning: 299 jobs")
	})
}
