package simulation

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// The access simulation sends random requests as identities whose roles change at random. Whenever a
// handler starts, it checks that the responsible identity could have submitted the job or call
// directly. The check has its own model of roles, and does not use package access.

// accessAdmin is an identity that always has the admin role.
const accessAdmin = "root"

var (
	accessIdentities = []string{"ann", "bob", "cyd", "dan"}
	accessQueues     = []string{"default", "bulk"}
	// The type "exec" is privileged, and the type "report" has the default queue "bulk".
	accessTypes = []string{"build", "report", "exec"}
)

// simulatedRole is a role binding. All requests use the default namespace.
type simulatedRole struct {
	Role      string   `json:"role"`
	Namespace string   `json:"namespace"`
	Queues    []string `json:"queues,omitempty"`
	Types     []string `json:"types,omitempty"`
	Secrets   []string `json:"secrets,omitempty"`
}

func (r simulatedRole) covers(jobType, queue string) bool {
	return r.Namespace != "foreign" && (r.Queues == nil || slices.Contains(r.Queues, queue)) && (r.Types == nil || slices.Contains(r.Types, jobType))
}

// allowsSecret reports whether the role lets a job use the simulation's only secret.
func (r simulatedRole) allowsSecret(jobType, queue string) bool {
	return r.covers(jobType, queue) && (r.Secrets != nil || r.Role == "admin" || r.Role == "operator" && r.Queues == nil && r.Types == nil)
}

// allows reports whether the role allows a job. For a call, queue is "".
func (r simulatedRole) allows(jobType, queue string) bool {
	switch {
	case !r.covers(jobType, queue):
		return false
	case r.Role != "submitter":
		return r.Role == "operator" || r.Role == "admin"
	case queue == "" || jobType == "exec":
		return r.Types != nil
	}
	return jobType != "report" || queue == "bulk"
}

// rolePeriod is a role that an identity had. The field until is zero for a current role.
type rolePeriod struct {
	simulatedRole
	until time.Time
}

type accessSimulation struct {
	*episode
	b      *opBuilder
	tokens map[string]string

	jobsChecked, callsChecked, secretsChecked, stepsChecked atomic.Int64

	rolesMu sync.Mutex
	roles   map[string][]rolePeriod
}

func (s *accessSimulation) request(identity, method, path string, body any) int {
	o := operation{MethodOrAction: method, Path: s.expandPlaceholders("", path), Token: s.tokens[identity]}
	if body != nil {
		text, _ := json.Marshal(body)
		o.Body = s.expandPlaceholders("", string(text))
	}
	s.operationIndex.Add(1)
	w := s.send(o)
	s.collectIDs(o, w)
	return w.Code
}

func (s *accessSimulation) mustPut(path string, body any) {
	if status := s.request(accessAdmin, http.MethodPut, path, body); status/100 != 2 {
		s.failf("PUT %s returned %d", path, status)
	}
}

// setRoles replaces an identity's roles. The change takes effect at some point during the request, so
// both the old and the new roles are valid until it returns.
func (s *accessSimulation) setRoles(name string, roles ...simulatedRole) {
	s.rolesMu.Lock()
	oldCount := len(s.roles[name])
	for _, r := range roles {
		s.roles[name] = append(s.roles[name], rolePeriod{simulatedRole: r})
	}
	s.rolesMu.Unlock()

	s.mustPut("/v1/identities/"+name, jsonObject{"roles": roles})

	s.rolesMu.Lock()
	defer s.rolesMu.Unlock()
	for i := range oldCount {
		if p := &s.roles[name][i]; p.until.IsZero() {
			p.until = time.Now()
		}
	}
}

func (s *accessSimulation) randomRoles() (roles []simulatedRole) {
	for range 1 + s.b.IntN(2) {
		r := simulatedRole{Role: pick(s.b, "viewer", "submitter", "submitter", "operator"), Namespace: job.DefaultNamespace}
		if s.b.chance(40) {
			r.Queues = []string{pick(s.b, accessQueues...)}
		}
		if s.b.chance(40) {
			r.Types = []string{pick(s.b, accessTypes...)}
		}
		if r.Role != "viewer" && s.b.chance(30) {
			r.Secrets = []string{"KEY"}
		}
		roles = append(roles, r)
	}
	if s.b.chance(30) { // these roles must allow nothing
		roles = append(roles, pick(s.b, simulatedRole{Role: "admin", Namespace: "foreign"}, simulatedRole{Role: "backup", Namespace: "*"},
			simulatedRole{Role: pick(s.b, "approver", "agent", "metrics"), Namespace: job.DefaultNamespace}))
	}
	return roles
}

// hadRole reports whether an identity had a matching role at any time since the given one.
func (s *accessSimulation) hadRole(name string, since time.Time, matches func(simulatedRole) bool) bool {
	s.rolesMu.Lock()
	defer s.rolesMu.Unlock()
	return slices.ContainsFunc(s.roles[name], func(p rolePeriod) bool {
		return (p.until.IsZero() || !p.until.Before(since)) && matches(p.simulatedRole)
	})
}

// checkExecution is the handler of every job and call. Each payload names the identity that wrote it.
func (s *accessSimulation) checkExecution(ctx context.Context, j *agent.Job[job.JSON]) (any, error) {
	var payload struct {
		Author string `json:"author"`
		Fail   bool   `json:"fail"`
	}
	if err := json.Unmarshal(j.Payload, &payload); err != nil {
		s.failf("decode the payload %s: %v", j.Payload, err)
	}
	responsible, queue, since := payload.Author, "", time.Now().Add(-time.Second)
	if j.ID == 0 {
		s.callsChecked.Add(1)
	} else {
		node := s.nodes[0].process.Load()
		if node == nil {
			return nil, job.ErrClosed
		}
		row, err := node.machine.Job(ctx, j.ID)
		if err != nil {
			return nil, err
		}
		responsible, queue, since = row.CreatedBy, j.Queue, row.CreatedAt.Time()
		if row.RunStep != nil && responsible == accessAdmin {
			responsible = payload.Author // the workflow runs as the administrator, but the author chose the job's type
		} else if row.RunStep != nil {
			s.stepsChecked.Add(1)
		}
		s.jobsChecked.Add(1)
	}
	if !s.hadRole(responsible, since, func(r simulatedRole) bool { return r.allows(j.Type, queue) }) {
		s.failf("job %d of type %s ran in queue %q, which %q could not have submitted", j.ID, j.Type, queue, responsible)
	}
	if j.Secret("KEY") != "" {
		s.secretsChecked.Add(1)
		if !s.hadRole(responsible, since, func(r simulatedRole) bool { return r.allowsSecret(j.Type, queue) }) {
			s.failf("job %d received a secret that %q could not have requested", j.ID, responsible)
		}
	}
	// Only an administrator's run_as, or an operator's edit or retry, puts one identity's payload under another's name.
	isOperator := func(r simulatedRole) bool { return r.Role == "operator" }
	if payload.Author != responsible && payload.Author != accessAdmin && !s.hadRole(responsible, since, isOperator) {
		s.failf("job %d ran the payload of %q as %q", j.ID, payload.Author, responsible)
	}
	if payload.Fail {
		return nil, context.DeadlineExceeded
	}
	return "ok", nil
}

// sendRandomRequest sends one request as a random identity.
func (s *accessSimulation) sendRandomRequest() {
	b := s.b
	who := pick(b, accessIdentities...)
	payload := func() jsonObject { return jsonObject{"author": who, "fail": b.chance(30)} }
	template := func() jsonObject {
		t := jsonObject{"type": pick(b, accessTypes...), "payload": payload(), "max_attempts": 1, "delay": pick(b, "1ms", "3s")}
		if b.chance(70) {
			t["queue"] = pick(b, accessQueues...)
		}
		if b.chance(20) {
			t["secrets"] = []string{"KEY"}
		}
		return t
	}
	post := func(path string, body any) { s.request(who, http.MethodPost, path, body) }
	change := func() jsonObject {
		return pick(b, jsonObject{"queue": pick(b, accessQueues...)}, jsonObject{"payload": payload()})
	}
	jobPath, schedulePath := fmt.Sprint("/v1/jobs/@job:", b.IntN(6)), "/v1/schedules/"+pick(b, "a", "b", "c")
	switch b.IntN(22) {
	case 0, 1:
		post("/v1/jobs", template())
	case 2:
		t := template()
		t["unique"] = jsonObject{"by": []string{"type"}, "on_conflict": "replace"}
		post("/v1/jobs", t)
	case 3:
		t := template()
		delete(t, "delay")
		t["debounce"] = jsonObject{"key": "k", "wait": "2s", "max_wait": "4s"}
		post("/v1/jobs", t)
	case 4, 5:
		s.request(who, http.MethodPatch, jobPath, change())
	case 6:
		post(jobPath+"/retry", nil)
	case 7:
		body := change()
		body["filter"] = jsonObject{"type": pick(b, accessTypes...)}
		post("/v1/dead-letters/retry", body)
	case 8:
		post("/v1/operations", jsonObject{"action": "set", "filter": jsonObject{"type": pick(b, accessTypes...)}, "set": change()})
	case 9:
		post("/v1/batches", jsonObject{"jobs": []any{template()}, "on_complete": template()})
	case 10, 11:
		d := jsonObject{"expressions": "@every 5s", "overlap": pick(b, "allow", "queue_one", "cancel_running")}
		if b.chance(30) {
			who, d["run_as"] = pick(b, who, accessAdmin), pick(b, accessIdentities...)
		}
		if d["template"] = template(); b.chance(30) {
			delete(d, "template")
			d["workflow"], d["input"] = "relay", jsonObject{"type": pick(b, accessTypes...), "payload": payload()}
		}
		s.request(who, http.MethodPut, schedulePath, d)
	case 12:
		post(schedulePath+"/run", nil)
	case 13:
		post("/v1/workflows/"+pick(b, "relay", "outer")+"/runs", jsonObject{"input": jsonObject{"type": pick(b, accessTypes...), "payload": payload()}})
	case 14:
		post("/v1/call/"+pick(b, accessTypes...)+"?timeout=1s", payload())
	case 15:
		post("/v1/jobs/batch", []any{template(), template()})
	case 16, 17:
		step := jsonObject{"call": pick(b, accessTypes...), "with": payload()}
		if b.chance(70) {
			step = template()
			step["job"], step["with"] = step["type"], step["payload"]
			delete(step, "type")
			delete(step, "payload")
		}
		status := s.request(who, http.MethodPut, "/v1/workflows/shared", jsonObject{"workflow": "shared", "steps": []any{step}, "triggers": []jsonObject{
			{"event": jsonObject{"type": "order.paid"}}, {"webhook": jsonObject{"name": "shared"}},
		}})
		if status/100 != 2 && status != http.StatusForbidden && status != http.StatusServiceUnavailable {
			s.failf("saving a workflow with the step %v returned %d", step, status)
		}
	case 18:
		post(pick(b, "/v1/workflows/shared/runs", "/v1/hooks/shared", "/v1/runs/@run:0/retry"), jsonObject{})
	case 19:
		post("/v1/events", jsonObject{"type": "order.paid"})
	case 20: // checkExecution fails if a viewer's request saves the schedule
		d := jsonObject{"kind": "schedule", "name": "a", "expressions": "@every 5s", "template": template(), "run_as": pick(b, who, accessAdmin)}
		post("/v1/apply", jsonObject{"dry_run": b.chance(50), "files": []jsonObject{{"path": "a.json", "content": encodeJSON(d)}}})
	default:
		s.setRoles(who, s.randomRoles()...)
	}
}

func (s *accessSimulation) setUp() {
	s.setRoles(accessAdmin, simulatedRole{Role: "admin", Namespace: "*"})
	s.mustPut("/v1/namespaces/foreign", jsonObject{})
	s.mustPut("/v1/secrets/KEY", jsonObject{"value": "secret value"})
	for _, name := range accessIdentities {
		s.setRoles(name, s.randomRoles()...)
	}
	for name := range s.roles {
		var created struct {
			Secret string `json:"token"`
		}
		w := s.send(operation{MethodOrAction: http.MethodPost, Path: "/v1/tokens", Body: `{"identity":"` + name + `"}`, MustSucceed: true})
		if err := json.Unmarshal(w.Body.Bytes(), &created); err != nil || !strings.HasPrefix(created.Secret, "orr_") {
			s.t.Fatalf("create a token: %s", w.Body)
		}
		s.tokens[name] = created.Secret
	}
	s.mustPut("/v1/types/exec", jsonObject{"schema": jsonObject{}}) // the simulation has its own handler with this name
	s.mustPut("/v1/types/report", jsonObject{"defaults": jsonObject{"queue": "bulk"}})
	s.mustPut("/v1/workflows/relay", jsonObject{"workflow": "relay", "steps": []any{jsonObject{"job": "${{ input.type }}", "with": "${{ input.payload }}", "max_attempts": 1}}})
	s.mustPut("/v1/workflows/outer", jsonObject{"workflow": "outer", "steps": []any{jsonObject{"workflow": "relay", "with": "${{ input }}"}}})
	s.addHandlers = func(a *agent.Agent) {
		for _, jobType := range accessTypes {
			agent.Handle(a, jobType, s.checkExecution)
		}
	}
	s.startAgent(jsonAgent)
}

// TestAccessSimulation checks that no job or call executes that its responsible identity could not
// have submitted directly.
func TestAccessSimulation(t *testing.T) {
	t.Parallel()
	seed := *flagFirstSeed
	synctest.Test(t, func(t *testing.T) {
		s := &accessSimulation{
			episode: newEpisode(t, seed), b: &opBuilder{Rand: rand.New(rand.NewPCG(seed, 0))},
			tokens: map[string]string{}, roles: map[string][]rolePeriod{},
		}
		defer func() {
			if !t.Failed() {
				checkReplicas(t, seed, s.log.records)
			}
		}()
		s.startCluster(1)
		defer s.stop()
		s.setUp()
		for i := 0; i < testenv.NormalOrLong(250, 10_000) && s.failureCount.Load() == 0; i++ {
			s.sendRandomRequest()
			time.Sleep(pick(s.b, time.Millisecond, 300*time.Millisecond))
			if s.b.chance(1) {
				s.execute(operation{MethodOrAction: pick(s.b, doSuspend, doSuspend, doRestart), Duration: time.Second})
			}
		}
		jobs, calls := s.jobsChecked.Load(), s.callsChecked.Load()
		if t.Logf("seed %d: checked %d jobs and %d calls", seed, jobs, calls); jobs == 0 || calls == 0 {
			t.Error("the simulation must execute both jobs and calls")
		}
		t.Logf("%d jobs had a secret, and %d came from the workflows of random identities", s.secretsChecked.Load(), s.stepsChecked.Load())
		s.checkConvergence()
	})
}
