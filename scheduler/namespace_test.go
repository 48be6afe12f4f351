package scheduler

import (
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// TestNamespaces checks that agents and queues with the same name in different namespaces are
// independent.
func TestNamespaces(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		h.mustApply(&command.SetNamespace{Name: "team-a"})
		within := func(namespace string, c command.Command) job.ID {
			t.Helper()
			results, err := h.propose(t.Context(), command.Item{Namespace: namespace, Command: c})
			if err != nil || results[0].Err != nil {
				t.Fatalf("propose: error %v, results %v", err, results)
			}
			synctest.Wait()
			return results[0].Job
		}
		defaultAgent, teamAgent := h.connectAgent("x", 2), h.connectAgent(string(model.KeyOf("team-a", "x")), 2)
		for range 2 {
			for _, tt := range []struct {
				namespace   string
				gets, other *fakeAgent
			}{{"", defaultAgent, teamAgent}, {"team-a", teamAgent, defaultAgent}} {
				id := within(tt.namespace, &command.Submit{Spec: specWithTestDefaults(model.Spec{})})
				if n := len(tt.other.takeDispatches()); n != 0 {
					t.Errorf("a job of namespace %q was dispatched to another namespace", tt.namespace)
				}
				d := tt.gets.acceptOnlyDispatch()
				if d.Job != id || d.Queue != job.DefaultQueue {
					t.Errorf("got dispatch %+v, want job %d", d, id)
				}
				tt.gets.completeAttempt(d)
				h.wantJobState(id, job.Completed)
				if j := h.getJob(id); j.Agent != "x" || j.Namespace != tt.namespace {
					t.Errorf("job has unexpected agent %q or namespace %q", j.Agent, j.Namespace)
				}
			}
			h.restartTerm()
			defaultAgent.announceSession()
			teamAgent.announceSession()
		}
		within("team-a", &command.PauseQueue{Queue: job.DefaultQueue, Paused: true})
		waits := within("team-a", &command.Submit{Spec: specWithTestDefaults(model.Spec{})})
		within("", &command.Submit{Spec: specWithTestDefaults(model.Spec{})})
		defaultAgent.completeAttempt(defaultAgent.acceptOnlyDispatch())
		h.wantJobState(waits, job.Pending)
	})
}

func TestRecreatedNamespaceInheritsNoPauses(t *testing.T) {
	t.Parallel()
	for name, pause := range map[string]command.Command{
		"queue": &command.PauseQueue{Queue: job.DefaultQueue, Paused: true},
		"limit": &command.PauseLimit{Key: "k", Paused: true},
	} {
		t.Run(name, func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				within := func(c command.Command) job.ID {
					results, err := h.propose(h.t.Context(), command.Item{Namespace: "team", Command: c})
					if err != nil || results[0].Err != nil {
						h.t.Fatalf("propose %T: error %v, results %v", c, err, results)
					}
					synctest.Wait()
					return results[0].Job
				}
				h.mustApply(&command.SetNamespace{Name: "team"})
				within(pause)
				h.mustApply(&command.DeleteNamespace{Name: "team"})
				h.mustApply(&command.SetNamespace{Name: "team"})
				h.connectAgent(string(model.KeyOf("team", "a")), 1)
				h.wantJobState(within(&command.Submit{Spec: specWithTestDefaults(concurrencyLimitedSpec("k", 1))}), job.Dispatched)
			})
		})
	}
}
