package simulation

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
)

const (
	gpuAgents, gpusPerAgent = 3, 4
	// maxOvertakers bounds the later jobs that start before a wide one. A hold lasts as long as one job, unless its
	// agent's attempts must outlast a lease first. Without holds, it waits until a fault empties an agent.
	maxOvertakers = 60
)

func (e *episode) startGPUAgent(id string) {
	cfg := agent.Config{ID: id, Slots: 8, Resources: []agent.Resource{{Name: "gpu", Units: gpusPerAgent}}}
	e.startGoAgent(cfg, func(a *agent.Agent) {
		agent.Handle(a, "train", func(ctx context.Context, j *agent.Job[time.Duration]) (int, error) {
			ctxutil.Sleep(ctx, j.Args)
			return 0, ctx.Err()
		})
	})
}

// TestResourcesThroughFaults runs a backlog of narrow jobs with a few wide ones, while leaders and agents fail.
func TestResourcesThroughFaults(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testenv.NormalOrLong(1, 20)) {
		synctest.Test(t, func(t *testing.T) {
			e, r := newEpisode(t, seed), rand.New(rand.NewPCG(seed, 6))
			e.startCluster(3)
			defer e.stop()
			for i := range gpuAgents {
				e.startGPUAgent(fmt.Sprint("gpu", i))
			}
			ids := e.submitGPUBacklog(r)

			for range testenv.NormalOrLong(6, 12) {
				time.Sleep(time.Duration(r.IntN(20_000)) * time.Millisecond)
				id := fmt.Sprint("gpu", r.IntN(gpuAgents))
				switch fault := pickOne(r, doCrash, doTransfer, doKillAgent, doDisconnect); fault {
				case doCrash, doTransfer:
					e.execute(operation{MethodOrAction: fault})
					time.Sleep(time.Duration(r.IntN(5000)) * time.Millisecond)
					e.heal()
				case doKillAgent:
					e.agents[id].injectFault(fault)
					time.Sleep(pickOne(r, time.Second, 40*time.Second)) // shorter or longer than the lease
					e.startGPUAgent(id)
				default:
					e.agents[id].injectFault(fault)
				}
			}

			jobs := make([]job.Job, len(ids))
			for i, id := range ids {
				for try := 0; try < 10 && !jobs[i].State.Terminal(); try++ {
					e.get("", "/v1/jobs/"+id.String()+"?wait=1m", &jobs[i])
				}
				if jobs[i].State != job.Completed {
					t.Fatalf("seed %d: job %d is %s", seed, id, jobs[i].State)
				}
			}
			checkCapacity(t, seed, jobs)
			if e.schedulerMaxGroupBytes == 0 { // the order of jobs is promised only among the groups in memory
				checkWideJobsStart(t, seed, jobs)
			}
			e.checkConvergence()
		})
	}
}

func (e *episode) submitGPUBacklog(r *rand.Rand) (ids []job.ID) {
	var backlog []jsonObject
	for i := range testenv.NormalOrLong(200, 500) {
		width := 1
		if i%40 == 20 {
			width = pickOne(r, 3, gpusPerAgent)
		}
		runTime := time.Duration(2000+r.IntN(8000)) * time.Millisecond
		backlog = append(backlog, jsonObject{"type": "train", "payload": runTime, "max_attempts": 20, "resources": jsonObject{"gpu": width}})
	}

	var result api.BatchResult
	w := e.send(operation{MethodOrAction: http.MethodPost, Path: "/v1/jobs/batch", Body: encodeJSON(backlog), MustSucceed: true})
	if err := json.Unmarshal(w.Body.Bytes(), &result); err != nil || result.Accepted != len(backlog) {
		e.t.Fatalf("submitting the backlog returned %.500s", w.Body)
	}
	for _, item := range result.Items {
		ids = append(ids, item.ID)
	}
	return ids
}

// checkCapacity adds up the units of the attempts that an agent has at each dispatch. It uses the cluster's records,
// because an agent would hide the leader's mistake by rejecting the job.
func checkCapacity(t *testing.T, seed uint64, jobs []job.Job) {
	t.Helper()
	type claim struct {
		job.Attempt

		units int
	}
	byAgent := map[string][]claim{}
	for i := range jobs {
		var runTime time.Duration
		testenv.NoError(t, json.Unmarshal(jobs[i].Payload, &runTime))
		for _, attempt := range jobs[i].Attempts {
			// The leader frees units when it proposes an outcome, so the next dispatch can be committed first.
			attempt.FinishedAt = attempt.FinishedAt.Add(-100 * job.Millisecond)
			if attempt.Outcome == job.OutcomeCompleted {
				attempt.FinishedAt = attempt.DispatchedAt.Add(job.DurationOf(runTime))
			}
			byAgent[attempt.Agent] = append(byAgent[attempt.Agent], claim{attempt, jobs[i].Resources.Units("gpu")})
		}
	}

	for id, claims := range byAgent {
		for _, c := range claims {
			used := 0
			for _, other := range claims {
				if other.DispatchedAt <= c.DispatchedAt && c.DispatchedAt < other.FinishedAt {
					used += other.units
				}
			}
			if used > gpusPerAgent {
				t.Fatalf("seed %d: agent %s had attempts for %d GPUs at %s", seed, id, used, c.DispatchedAt)
			}
		}
	}
}

// checkWideJobsStart counts, for each wide job, the later jobs that were dispatched before it.
func checkWideJobsStart(t *testing.T, seed uint64, jobs []job.Job) {
	t.Helper()
	for i := range jobs {
		if jobs[i].Resources.Units("gpu") == 1 {
			continue
		}
		overtakers := 0
		for k := i + 1; k < len(jobs); k++ {
			if jobs[k].Attempts[0].DispatchedAt < jobs[i].Attempts[0].DispatchedAt {
				overtakers++
			}
		}
		if overtakers > maxOvertakers {
			t.Errorf("seed %d: %d later jobs started before the wide job %d", seed, overtakers, jobs[i].ID)
		}
	}
}

// takeResourcesFromEverySource stores resources in a job, a job type, a schedule, a callback, an agent and a declaration.
func takeResourcesFromEverySource(s *scenarioRun) {
	gpus := func(n int) jsonObject { return jsonObject{"resources": jsonObject{"gpu": n}} }
	early := s.submit(jsonObject{"type": "declared"})
	own := s.submit(newTask("own"), gpus(1))
	s.put("/v1/types/task.typed", jsonObject{"defaults": gpus(3)})
	typed := s.submit(jsonObject{"type": "task.typed"})
	s.submit(jsonObject{"type": "task.typed", "payload": "none"}, gpus(0))
	s.wantStarts("none")

	s.put("/v1/schedules/wide", jsonObject{"expressions": "@yearly", "template": withFields(newTask("tick"), gpus(4))})
	s.post("/v1/schedules/wide/run", nil)
	s.post("/v1/batches", jsonObject{"jobs": []jsonObject{{"type": "work"}}, "on_success": withFields(newTask("callback"), gpus(4))})
	s.putWorkflow("wide", withFields(jsonObject{"job": "task", "with": "step"}, gpus(4)))
	s.startRun("wide")
	s.wantStarts("")

	s.startGoAgent(agent.Config{ID: "gpu", Slots: 1, Resources: []agent.Resource{{Name: "gpu", Units: 4}}}, func(a *agent.Agent) {
		s.handleTasks(a)
		declared := task.Definition[any, int]{Type: "declared", Resources: map[string]int{"gpu": 2}}
		agent.Handle(a, declared, func(context.Context, *agent.Job[any]) (int, error) { return 0, nil })
	})
	time.Sleep(2 * time.Second)
	s.wantStarts("own task.typed tick callback step")
	s.want("/v1/agents/gpu", gpus(4))
	s.want(own.path, gpus(1))
	s.want(typed.path, gpus(3))
	s.want(early.path, withFields(gpus(2), jsonObject{"state": "completed"}))
	s.want(s.submit(jsonObject{"type": "declared"}).path, gpus(2))
}
