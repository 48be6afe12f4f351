package featuretest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

// hangScenario is a node with the default alert, and an agent with one slot whose handler can hang.
type hangScenario struct {
	healthProbe
	alerts  *alertReceiver
	node    *simtest.Node
	worker  *simtest.Agent
	hanging atomic.Bool
}

const workTemplate = `"template":{"type":"work"}`

func runHangScenario(t *testing.T, name string, scenario func(*testing.T, *hangScenario)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
			node := sim.StartStandalone(withLocalWebhooks)
			s := &hangScenario{healthProbe: healthProbe{t, sim, node.Client}, node: node, alerts: newAlertReceiver(t, sim, node.Client)}
			s.must(s.Alerts.Put(t.Context(), "a", job.AlertSpec{Channel: "ops"}))
			s.must(s.Workflows.Put(t.Context(), "w", []byte(`{"workflow":"w","steps":[{"id":"dump","job":"work"}]}`), client.Precondition{}))
			s.startWorker()
			scenario(t, s)
		})
	})
}

func (s *hangScenario) startWorker() {
	s.worker = s.sim.StartAgent(agent.Config{ID: "web1", Slots: 1, Outbox: s.t.TempDir()}, func(a *agent.Agent) {
		agent.Handle(a, "work", func(ctx context.Context, _ *agent.Job[any]) (any, error) {
			if s.hanging.Load() {
				<-ctx.Done()
			}
			return "done", ctx.Err()
		})
	})
}

func (s *hangScenario) schedule(name, every, fields string) {
	s.must(s.Schedules.PutBody(s.t.Context(), name, json.RawMessage(`{"expressions":"@every `+every+`",`+fields+`}`), client.Precondition{}))
}

func (s *hangScenario) wantAlertWithin(d time.Duration, text string) {
	s.t.Helper()
	time.Sleep(d)
	if !slices.ContainsFunc(s.alerts.list(), func(m alertWebhook) bool { return strings.Contains(m.Text, text) }) {
		s.t.Fatalf("no message contains %q; the conditions are %+v", text, s.next().Conditions)
	}
}

func (s *hangScenario) wantMessagesAfter(d time.Duration, want int) {
	s.t.Helper()
	time.Sleep(d)
	if got := len(s.alerts.list()); got != want {
		s.t.Fatalf("got %d messages, want %d", got, want)
	}
}

func (s *hangScenario) wantExplanation(id job.ID, text string) {
	s.t.Helper()
	e := succeeds(s.Jobs.Explain(s.t.Context(), id))(s.t)
	if got := fmt.Sprint(e.Reasons, e.Suggestions); !strings.Contains(got, text) || strings.Contains(got, "add slots") {
		s.t.Errorf("got %s, want %q and no advice to add agents", got, text)
	}
}

func (s *hangScenario) wantFailing(want ...string) {
	s.t.Helper()
	var got []string
	for schedule, err := range s.node.Client.Schedules.List(s.t.Context(), client.ScheduleOptions{States: []string{"failing"}}) {
		mustSucceed(s.t, err)
		got = append(got, schedule.Name)
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("got the failing schedules %q, want %q", got, want)
	}
}

func TestHangsAreReported(t *testing.T) {
	t.Parallel()
	for want, target := range map[string]string{"on agent web1": workTemplate, "in step dump": `"workflow":"w"`} {
		runHangScenario(t, want, func(t *testing.T, s *hangScenario) {
			s.schedule("backup", "720h", target)
			for range 5 {
				s.must(s.Schedules.Run(t.Context(), "backup", ""))
				time.Sleep(time.Second)
			}
			s.hanging.Store(true)
			s.must(s.Schedules.Run(t.Context(), "backup", ""))
			s.wantMessagesAfter(10*time.Minute, 0)
			s.wantFailing()
			s.node.Crash()
			s.node.Start()
			s.wantAlertWithin(4*time.Minute, "Schedule backup may be hung")
			s.reported(api.ConditionScheduleHung, want)

			s.schedule("report", "720h", workTemplate)
			s.must(s.Schedules.Run(t.Context(), "report", ""))
			s.wantAlertWithin(5*time.Minute, "Schedule report is late")
			s.wantExplanation(s.reported(api.ConditionScheduleBlocked, "hung jobs hold the slots").Job, "of schedule backup")
			s.wantFailing("backup", "report")
		})
	}
	runHangScenario(t, "an application's job", func(t *testing.T, s *hangScenario) {
		s.must(s.SubmitBatch(t.Context(), slices.Repeat([]api.Submission{{Type: "work"}}, 100), client.BatchOptions{}))
		time.Sleep(time.Minute)
		s.hanging.Store(true)
		id := s.submit(api.Submission{Type: "work"})
		s.submit(api.Submission{Type: "work", MaxAttempts: 1})
		s.wantAlertWithin(15*time.Minute, "hung")
		s.reported(api.ConditionJobsHung, "1 job of type work")
		s.reported(api.ConditionBacklogOld, "Hung jobs hold the slots")
		s.wantExplanation(id, "usually takes under a second")
		s.hanging.Store(false)
		s.must(s.Jobs.Cancel(t.Context(), id, ""))
		s.cleared(api.ConditionJobsHung)
	})
}

func TestMissedStartsAreReported(t *testing.T) {
	t.Parallel()
	for name, block := range map[string]func(*hangScenario){
		"the host is down":    func(s *hangScenario) { s.worker.Crash() },
		"the agent shut down": func(s *hangScenario) { mustSucceed(s.t, s.worker.Stop()) },
		"the queue is paused": func(s *hangScenario) { mustSucceed(s.t, s.Queues.Pause(s.t.Context(), "default", "")) },
		"the slots are full": func(s *hangScenario) {
			s.hanging.Store(true)
			s.submit(api.Submission{Type: "work"})
		},
	} {
		runHangScenario(t, name, func(t *testing.T, s *hangScenario) {
			block(s)
			for name, target := range map[string]string{"backup": workTemplate, "invoices": `"workflow":"w"`} {
				s.schedule(name, "24h", target)
				s.must(s.Schedules.Run(t.Context(), name, ""))
			}
			s.wantAlertWithin(5*time.Minute, "backup")
			s.wantAlertWithin(0, "invoices")
		})
	}
	runHangScenario(t, "but not a reboot or a timed pause", func(t *testing.T, s *hangScenario) {
		for _, overlap := range []string{"skip", "allow"} {
			s.schedule(overlap, "1m", `"overlap":"`+overlap+`",`+workTemplate)
		}
		time.Sleep(90 * time.Second)
		s.worker.Crash()
		time.Sleep(2 * time.Minute)
		s.startWorker()
		s.wantMessagesAfter(2*time.Minute, 0)
		mustSucceed(t, s.Queues.PauseUntil(t.Context(), "default", "", time.Now().Add(7*time.Minute)))
		s.wantMessagesAfter(10*time.Minute, 0)
	})
}
