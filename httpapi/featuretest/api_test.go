package featuretest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/nettest"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler"
	"github.com/orrery-io/orrery/scheduler/runs"
	"github.com/prometheus/client_golang/prometheus"
)

const testVersion = "1.2.3"

// fakeNode applies proposed commands directly to a real state machine, without a Raft log.
type fakeNode struct {
	machine *fsm.Machine

	mu                sync.Mutex
	lastLogIndex      uint64
	proposedItemCount int
	// itemCountByActor maps each actor to the number of commands that it has proposed.
	itemCountByActor map[string]int
	proposeErr       error
	// successesBeforeFailure is how many calls of Propose succeed before proposeErr is returned.
	successesBeforeFailure int
	status                 cluster.Status
	readIndexCalls         int
	// onReadIndex, if not nil, is called by ReadIndex.
	onReadIndex func(ctx context.Context) error
}

func (n *fakeNode) Propose(_ context.Context, items ...command.Item) ([]command.Result, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.successesBeforeFailure--; n.proposeErr != nil && n.successesBeforeFailure < 0 {
		return nil, n.proposeErr
	}
	e := command.Entry{LeaderTime: job.TimeOf(time.Now()), WriterVersion: "test", Items: items}
	data, err := e.Append(nil)
	if err != nil {
		return nil, err
	}
	n.lastLogIndex++
	n.proposedItemCount += len(items)
	for i := range items {
		if n.itemCountByActor == nil {
			n.itemCountByActor = map[string]int{}
		}
		n.itemCountByActor[items[i].Actor]++
	}
	results, err := n.machine.Apply([]fsm.Entry{{Index: n.lastLogIndex, Term: 1, Data: data}})
	if err != nil {
		return nil, err
	}
	return results[0], nil
}

func (*fakeNode) LeaderlessFor() time.Duration { return 0 }

func (n *fakeNode) ReadIndex(ctx context.Context) (uint64, error) {
	if n.onReadIndex != nil {
		if err := n.onReadIndex(ctx); err != nil {
			return 0, err
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.readIndexCalls++
	if n.successesBeforeFailure > 0 {
		return n.lastLogIndex, nil
	}
	return n.lastLogIndex, n.proposeErr
}

func (n *fakeNode) Status() cluster.Status {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.status
}

func (n *fakeNode) failProposals(err error) { n.failProposalsAfter(0, err) }

// failProposalsAfter makes Propose return err after the given number of successful calls.
func (n *fakeNode) failProposalsAfter(calls int, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.successesBeforeFailure, n.proposeErr = calls, err
}

func (n *fakeNode) proposedCount() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.proposedItemCount
}

type fakeAgentLoads map[string]api.AgentLoad

func (l fakeAgentLoads) AgentLoad(id model.Key) (api.AgentLoad, bool) {
	load, ok := l[string(id)]
	return load, ok
}

// fakeExplainer maps job IDs to the reasons why they are waiting. For any other job, it returns
// ErrNotLeader.
type fakeExplainer map[job.ID][]scheduler.WaitReason

func (e fakeExplainer) Explain(_ context.Context, id job.ID) ([]scheduler.WaitReason, error) {
	reasons, ok := e[id]
	if !ok {
		return nil, job.ErrNotLeader
	}
	return reasons, nil
}

// DryRun returns a result that depends on e[0]:
//   - A nonempty list gives the reasons why the job would wait.
//   - An empty list means that agent a1 is free.
//   - A missing entry causes ErrNotLeader.
func (e fakeExplainer) DryRun(context.Context, string, *model.Spec) (scheduler.DryRunResult, error) {
	reasons, ok := e[0]
	switch {
	case !ok:
		return scheduler.DryRunResult{}, job.ErrNotLeader
	case len(reasons) == 0:
		return scheduler.DryRunResult{Agent: "a1"}, nil
	}
	return scheduler.DryRunResult{Reasons: reasons}, nil
}

// fakeKeyAndTenantUsage returns the same key usage for every namespace, and the same tenants for
// every queue.
type fakeKeyAndTenantUsage struct {
	keyUsages []api.KeyUsage
	tenants   []api.TenantStatus
}

func (k *fakeKeyAndTenantUsage) Tenants(_ context.Context, _ model.Key, limit int) (tenants []api.TenantStatus, all int, err error) {
	return k.tenants[:min(len(k.tenants), limit)], len(k.tenants), nil
}

func (k *fakeKeyAndTenantUsage) KeyUsage(_ context.Context, _, prefix string, limit int) (uses []api.KeyUsage, all int, err error) {
	for _, u := range k.keyUsages {
		if strings.HasPrefix(u.Key, prefix) {
			uses = append(uses, u)
		}
	}
	return uses[:min(len(uses), limit)], len(uses), nil
}

// testAPI is an API backed by a real state machine and a fake node.
type testAPI struct {
	*httpapi.API
	machine         *fsm.Machine
	cfg             httpapi.Config
	t               testing.TB
	node            *fakeNode
	hub             *agentconn.Hub
	agentLoads      fakeAgentLoads
	explainer       fakeExplainer
	keyUsage        *fakeKeyAndTenantUsage
	metricsRegistry *prometheus.Registry
	// host has the sockets of the server and its clients.
	host *nettest.Host
}

// inVirtualTime runs f in a synctest bubble, in parallel with other tests. The clock starts on
// 2026-06-01. A bubble cannot have subtests, so a table-driven test logs the name of each case.
func inVirtualTime(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2026, 6, 1, 12, 34, 56, 0, time.UTC)))
		t.Cleanup(func() { time.Sleep(time.Second) }) // net/http may pause before it closes a connection
		f(t)
	})
}

// withAPI calls f in virtual time with an API that has the default configuration.
func withAPI(t *testing.T, f func(t *testing.T, a *testAPI)) {
	t.Helper()
	inVirtualTime(t, func(t *testing.T) { f(t, newTestAPI(t)) })
}

func newTestAPI(t testing.TB, change ...func(*httpapi.Config)) *testAPI {
	t.Helper()
	return newTestAPIWithMachine(t, fsm.Config{}, change...)
}

// newTestAPIWithMachine is newTestAPI with a custom state machine configuration.
func newTestAPIWithMachine(t testing.TB, conf fsm.Config, change ...func(*httpapi.Config)) *testAPI {
	t.Helper()
	conf.Dir = t.TempDir()
	fsmtest.CreateMigratedDatabase(t, conf.Dir)
	m, err := fsm.Open(t.Context(), conf)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	done := make(chan error, 1)
	go func() { done <- m.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	a := &testAPI{t: t, machine: m, node: &fakeNode{machine: m}, agentLoads: fakeAgentLoads{}, explainer: fakeExplainer{}, keyUsage: new(fakeKeyAndTenantUsage), metricsRegistry: prometheus.NewRegistry()}
	network := nettest.New(0)
	network.SetBufferSize(256 << 10)
	a.host = network.Host("127.0.0.1")
	a.node.status = cluster.Status{ID: "n1", ClusterID: "c1", Leader: "n1", State: "leader", Servers: []api.Server{{ID: "n1", Voter: true}}}
	a.hub = agentconn.New(agentconn.Config{NodeID: "n1", SendToLeader: func(envs []wire.Envelope) {}})
	sched := struct {
		fakeAgentLoads
		fakeExplainer
		*fakeKeyAndTenantUsage
	}{a.agentLoads, a.explainer, a.keyUsage}
	cfg := httpapi.Config{Machine: m, Node: a.node, Cluster: new(fakeCluster), Scheduler: sched, Hub: localHub{a.hub}, Version: testVersion, MetricsGatherer: a.metricsRegistry, MetricsRegisterer: a.metricsRegistry}
	cfg.OpenAPIDocument = sharedOpenAPIDocument
	cfg.WorkflowDefinitions = runs.NewDefinitionCache(m, workflow.ParseOptions{ParseSubmission: httpapi.DecodeStepTemplate}, 0)
	cfg.SecretKeys = newTestKeyring(t)
	cfg.SendNotification = func(context.Context, *workflow.NotifyRequest) (job.JSON, *job.RunError) { return nil, nil }
	for _, c := range change {
		c(&cfg)
	}
	if cfg.Version != testVersion {
		cfg.OpenAPIDocument = nil // the shared document has another version
	}
	a.API, a.cfg = httpapi.New(cfg), cfg
	t.Cleanup(func() { a.Close() })
	a.propose(&command.Migrate{ToVersion: schema.NewestSupportedVersion}, &command.InitCluster{ClusterID: "c1"})
	a.node.proposedItemCount = 0
	return a
}

// reconfigure replaces the API with one that has a changed Config and the same state machine.
func (p *testAPI) reconfigure(change func(*httpapi.Config)) {
	p.Close()
	p.cfg.MetricsRegisterer = nil // the metrics are already registered
	change(&p.cfg)
	p.API = httpapi.New(p.cfg)
}

// startServer serves the API on the in-memory network and returns its URL.
func (p *testAPI) startServer() string {
	p.t.Helper()
	srv := p.host.StartServer(p.t, p)
	p.t.Cleanup(func() { p.Close() }) // ends the streams that the server would wait for
	return srv.URL
}

// dial starts a server and connects to it.
func (p *testAPI) dial() net.Conn {
	p.t.Helper()
	conn, err := p.host.DialContext(p.t.Context(), "tcp", strings.TrimPrefix(p.startServer(), "http://"))
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { conn.Close() })
	return conn
}

// setNode makes the API propose commands through node.
func (p *testAPI) setNode(node httpapi.Node) {
	p.reconfigure(func(c *httpapi.Config) { c.Node = node })
}

// propose applies commands, and fails the test if any is rejected.
func (p *testAPI) propose(commands ...command.Command) []command.Result {
	p.t.Helper()
	items := make([]command.Item, len(commands))
	for i, c := range commands {
		items[i].Command = c
		// Fill in timestamps that the test left unset. Real proposers always set them, and the API
		// documents them as required.
		switch c := c.(type) {
		case *command.SetAgent:
			c.Agent.ConnectedAt = cmp.Or(c.Agent.ConnectedAt, job.TimeOf(time.Now()))
		case *command.SetSchedule:
			c.IntervalAnchor = cmp.Or(c.IntervalAnchor, job.TimeOf(time.Now()))
		}
	}
	results, err := p.node.Propose(p.t.Context(), items...)
	if err != nil {
		p.t.Fatal(err)
	}
	for i, r := range results {
		if r.Err != nil {
			p.t.Fatalf("%T: %v", commands[i], r.Err)
		}
	}
	return results
}

// submitJob submits an echo job directly to the state machine.
func (p *testAPI) submitJob(change ...func(*model.Spec)) job.ID {
	p.t.Helper()
	s := model.Spec{Type: "echo", Priority: job.DefaultPriority}
	model.NormalizeSpec(&s)
	for _, c := range change {
		c(&s)
	}
	return p.propose(&command.Submit{Spec: s})[0].Job
}

// dispatchJob dispatches a job to agent a1 and returns the fencing token.
func (p *testAPI) dispatchJob(id job.ID) job.Fence {
	p.t.Helper()
	p.propose(&command.SetAgent{Agent: model.Agent{
		ID: "a1", Name: "a1", Slots: 4, Queues: []string{"default"}, Capabilities: []job.Capability{{Type: "echo"}},
		Status: job.AgentReady, Session: "s1", Node: "n1",
	}})
	return job.Fence(p.propose(&command.Dispatch{Job: id, Assign: command.Assignment{Agent: "a1", Session: "s1", Node: "n1"}})[0].Index)
}

// finishJob moves a dispatched job to the given terminal state.
func (p *testAPI) finishJob(id job.ID, fence job.Fence, state job.State) {
	p.t.Helper()
	c := &command.FinishAttempt{Job: id, Fence: fence, NextState: state}
	switch state {
	case job.Completed:
		c.Outcome, c.Result = job.OutcomeCompleted, job.JSON(`{"ok":true}`)
	case job.TimedOut:
		c.Outcome, c.Error = job.OutcomeTimedOut, &job.Failure{Kind: "timeout", Message: "took too long"}
	default:
		c.Outcome, c.Error = job.OutcomeFailed, &job.Failure{Kind: "error", Message: "it broke"}
	}
	p.propose(c)
}

// createDeadLetter creates a job and fails it, which puts it in the dead-letter queue.
func (p *testAPI) createDeadLetter(change ...func(*model.Spec)) job.ID {
	p.t.Helper()
	id := p.submitJob(change...)
	p.finishJob(id, p.dispatchJob(id), job.Failed)
	return id
}

type testResponse struct {
	t      testing.TB
	status int
	header http.Header
	body   []byte
}

// sendRequest serves one request. headers alternates between names and values, and an empty value
// removes the header.
func (p *testAPI) sendRequest(method, target, body string, headers ...string) *testResponse {
	p.t.Helper()
	r := httptest.NewRequestWithContext(p.t.Context(), method, target, strings.NewReader(body))
	r.Host = "127.0.0.1:7700"
	if body != "" {
		r.Header.Set("Content-Type", "application/json")
	}
	for i := 0; i < len(headers); i += 2 {
		switch {
		case headers[i] == "Host":
			r.Host = headers[i+1]
		case headers[i+1] == "":
			r.Header.Del(headers[i])
		default:
			r.Header.Add(headers[i], headers[i+1])
			if headers[i] == "Content-Type" {
				r.Header.Set(headers[i], headers[i+1])
			}
		}
	}
	w := httptest.NewRecorder()
	p.ServeHTTP(w, r)
	return &testResponse{p.t, w.Code, w.Header(), w.Body.Bytes()}
}

func (p *testAPI) get(target string, headers ...string) *testResponse {
	p.t.Helper()
	return p.sendRequest(http.MethodGet, target, "", headers...)
}

func (p *testAPI) post(target, body string, headers ...string) *testResponse {
	p.t.Helper()
	return p.sendRequest(http.MethodPost, target, body, headers...)
}

func (r *testResponse) wantStatus(status int) *testResponse {
	r.t.Helper()
	if r.status != status {
		r.t.Fatalf("status %d, want %d: %s", r.status, status, r.body)
	}
	return r
}

// decode decodes the JSON response body into v.
func (r *testResponse) decode(v any) {
	r.t.Helper()
	if got := r.header.Get("Content-Type"); got != "application/json" {
		r.t.Fatalf("got Content-Type %q, want application/json: %s", got, r.body)
	}
	if err := json.Unmarshal(r.body, v); err != nil {
		r.t.Fatalf("%v: %s", err, r.body)
	}
}

func (r *testResponse) job() *job.Job {
	r.t.Helper()
	j := new(job.Job)
	r.decode(j)
	return j
}

// wantProblem checks that the response is a problem document with the given status and code, and
// returns it.
func (r *testResponse) wantProblem(status int, code string) *api.Problem {
	r.t.Helper()
	if r.status != status {
		r.t.Fatalf("status %d, want %d: %s", r.status, status, r.body)
	}
	if got := r.header.Get("Content-Type"); got != "application/problem+json" {
		r.t.Errorf("Content-Type %q, want a problem: %s", got, r.body)
	}
	p := new(api.Problem)
	d := json.NewDecoder(bytes.NewReader(r.body))
	d.DisallowUnknownFields()
	if err := d.Decode(p); err != nil {
		r.t.Fatalf("%v: %s", err, r.body)
	}
	if p.Code != code {
		r.t.Errorf("code %q, want %q: %s", p.Code, code, r.body)
	}
	if p.Status != status || p.Title != http.StatusText(status) || p.Type != "urn:orrery:problem:"+code || p.Detail == "" {
		r.t.Errorf("incomplete problem: %s", r.body)
	}
	return p
}
