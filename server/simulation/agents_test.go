package simulation

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/nettest"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// The agents. All but rawAgent use the Go SDK.
const (
	mainAgent = "a1"
	jsonAgent = "a2"   // uses the JSON format and has a twin
	edgeAgent = "edge" // has an outbox
	teamAgent = "t1"   // serves teamNamespace
	rawAgent  = "raw"  // sends the protocol messages that are listed in a job's payload
)

var (
	agentNames    = []string{mainAgent, jsonAgent, edgeAgent, teamAgent, rawAgent}
	allAgentNames = slices.Concat(agentNames, fleetAgents)
)

// simulatedAgent represents an agent's process, from its start until it stops or is killed.
type simulatedAgent struct {
	host        *nettest.Host
	client      *http.Client
	stopAndWait func()
	done        chan struct{}
	conn        atomic.Pointer[stallingConn] // the latest connection
	// stalledUntil is the Unix time in nanoseconds until which the agent receives nothing.
	stalledUntil atomic.Int64
}

func (e *episode) newAgentProcess(name string) *simulatedAgent {
	p := &simulatedAgent{host: e.cluster.Net.Host(e.cluster.NewIP()), done: make(chan struct{})}
	p.client = &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: p.dial}}
	e.agents[name] = p
	return p
}

func (p *simulatedAgent) start(run func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer close(p.done)
		defer p.host.Close()
		run(ctx)
	}()
	p.stopAndWait = func() { cancel(); <-p.done }
}

func (p *simulatedAgent) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	inner, err := p.host.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	conn := &stallingConn{inner, &p.stalledUntil}
	p.conn.Store(conn)
	return conn, nil
}

func (p *simulatedAgent) injectFault(action string) {
	switch action {
	case doKillAgent:
		p.host.Close()
		p.stopAndWait()
	case doStopAgent:
		p.stopAndWait()
	case doDisconnect:
		if conn := p.conn.Load(); conn != nil {
			conn.Close()
		}
	}
}

// stallingConn delays the data that it reads until the given Unix time in nanoseconds.
type stallingConn struct {
	net.Conn
	until *atomic.Int64
}

func (c stallingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	time.Sleep(time.Until(time.Unix(0, c.until.Load())))
	return n, err
}

// startGoAgent starts an agent without waiting for it to connect. register adds its handlers.
func (e *episode) startGoAgent(cfg agent.Config, register func(*agent.Agent)) {
	p := e.newAgentProcess(cfg.ID)
	cfg.Name, cfg.Addrs, cfg.HTTP, cfg.Log, cfg.DrainTimeout = cfg.ID, e.urls(), p.client, slog.New(slog.DiscardHandler), time.Second
	cfg.Token = e.adminToken
	a, err := agent.New(cfg)
	if err != nil {
		e.t.Fatal(err)
	}
	register(a)
	p.start(func(ctx context.Context) { _ = a.Run(ctx) }) // Run may fail, because an operation may stop the agent or delete its namespace
}

// startAgent starts one of allAgentNames unless it is running.
func (e *episode) startAgent(name string) {
	if p := e.agents[name]; p != nil {
		select {
		case <-p.done:
		default:
			return
		}
	}
	switch {
	case name == rawAgent:
		p := e.newAgentProcess(name)
		p.start(func(ctx context.Context) { runRawAgent(ctx, p.client, e.urls(), e.adminToken) })
	case slices.Contains(fleetAgents, name):
		e.startGoAgent(agent.Config{ID: name, Namespace: fleetNamespace, Slots: 8}, func(a *agent.Agent) { e.ledger.register(a, name) })
	default:
		e.startScriptAgent(name)
	}
}

// startScriptAgent starts a Go agent whose payloads are of type jobScript.
func (e *episode) startScriptAgent(name string) {
	cfg := agent.Config{ID: name, Slots: 8, Queues: []string{"default", "bulk"}, Labels: map[string]string{"zone": "a"}}
	cfg.Gauges = func() map[string]float64 { return map[string]float64{"load": float64(len(name) * time.Now().Second())} }
	types := []string{"work", "mail", "alarm"}
	switch name {
	case mainAgent:
		cfg.Versions, cfg.Pinned = map[string]string{"work": "1"}, []string{"work"}
	case jsonAgent:
		cfg.Versions, cfg.Pinned = map[string]string{"work": "2"}, []string{"work"}
		cfg.Format, cfg.Labels["zone"], cfg.Slots = wire.JSON, "b", 3
	case edgeAgent:
		cfg.Outbox, types = filepath.Join(e.dir, name), []string{"edge"}
	case teamAgent:
		cfg.Namespace = teamNamespace
	}
	e.startGoAgent(cfg, func(a *agent.Agent) {
		for _, typ := range types {
			handleWithOutages(a, typ)
		}
		if name != edgeAgent {
			handleTrees(a)
		}
		if e.addHandlers != nil {
			e.addHandlers(a)
		}
		if name == jsonAgent {
			agent.HandleTwin(a, func(_ context.Context, desired job.JSON) (job.JSON, error) { return desired, nil })
		}
	})
}

// jobScript is a job payload that specifies what the test's handler does. If a job has any other
// payload, the handler simply completes it.
type jobScript struct {
	Action string `json:"do"`
	// RunMillis is how long the handler keeps running after it has performed Action.
	RunMillis int `json:"ms"`
	// OutputBytes is the size of the checkpoint, log line or result.
	OutputBytes int `json:"size"`
	// Outcome is "fail", "flaky", "permanent", "snooze", "refused", "unanswered", "unknown" or "panic".
	// Any other value completes the job.
	Outcome string `json:"end"`

	// RawMessages and RawResult are protocol messages for rawAgent to send. It adds the "job" and
	// "fence" fields before sending them.
	RawMessages []map[string]map[string]any `json:"send"`
	RawResult   map[string]any              `json:"result"`
	// RawIntervalMillis is the time between two of RawMessages.
	RawIntervalMillis int `json:"every"`
	// RawOptions holds the options with which rawAgent hands a new job back.
	RawOptions map[string]any `json:"declare"`
}

func parseJobScript(payload []byte) (s jobScript) {
	_ = json.Unmarshal(payload, &s) // on error, use the fields that could be decoded
	s.RunMillis, s.OutputBytes = min(max(s.RunMillis, 0), 20_000), min(max(s.OutputBytes, 0), job.MaxPayloadBytes)
	return s
}

func runJobScript(ctx context.Context, j *agent.Job[job.JSON]) (result any, err error) {
	s := parseJobScript(j.Payload)
	text := strings.Repeat("x", s.OutputBytes)
	switch s.Action {
	case "checkpoint":
		err = j.Checkpoint(ctx, []byte(text))
	case "log":
		j.LogLine("info", text)
		j.Logf("attempt %d", j.Attempt)
	case "progress":
		j.Progress(50, text)
		j.SetWarning(text)
	case "step": // the step's result is null if OutputBytes is 0
		result, err = agent.Step(ctx, "first", func(context.Context) ([]string, error) { return slices.Collect(strings.Lines(text)), nil })
	case "ignore cancellation":
		if j.Attempt == 1 {
			time.Sleep(25 * time.Second)
		}
	case "sleep":
		err = agent.Sleep(ctx, "pause", 3*time.Second)
	case "converse":
		err = runConversation(ctx, j, text)
	case "stream": // storage stops at the raw bytes
		err = errors.Join(j.Send(text), j.Send([]byte(text)), j.Send(text))
	case "saga":
		err = runSaga(ctx, j)
	case "saga block":
		err = runSagaBlock(ctx)
	case "signal":
		result, err = agent.WaitFor(ctx, "approval", "go")
	case "block": // ignores cancellation for a while
		time.Sleep(time.Duration(s.RunMillis) * time.Millisecond)
		s.RunMillis, err = 0, context.Cause(ctx)
	case "unusable result":
		result = make(chan int)
	case "bytes":
		result = []byte(text)
	case "result":
		result = text
	}
	if err != nil {
		return nil, err
	}
	select {
	case <-time.After(time.Duration(s.RunMillis) * time.Millisecond):
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	switch {
	case s.Outcome == "fail", s.Outcome == "flaky" && j.Attempt == 1:
		return nil, &agent.Error{Message: "planned failure", HTTPStatus: 503}
	case s.Outcome == "permanent":
		return nil, agent.Permanent(errors.New("planned permanent failure"))
	case s.Outcome == "snooze" && j.Snoozed < 2:
		return nil, agent.Snooze(time.Second)
	case s.Outcome == "unknown" && j.Attempt <= 2:
		return nil, agent.MayStillRun(errors.New("planned gateway timeout"), time.Now().Add(4*time.Second))
	case s.Outcome == "panic":
		panic("planned panic")
	}
	return result, nil
}

// runRawAgent speaks the JSON protocol directly, so that it can send the empty and null values that
// the Go SDK omits. Each connection starts without state, like a new process.
func runRawAgent(ctx context.Context, client *http.Client, urls []string, token string) {
	for i := 0; ctx.Err() == nil; i++ {
		opts := &websocket.DialOptions{HTTPClient: client, Subprotocols: []string{wire.SubprotocolJSON}}
		if token != "" {
			opts.HTTPHeader = http.Header{"Authorization": {"Bearer " + token}}
		}
		if conn, _, err := websocket.Dial(ctx, urls[i%len(urls)]+"/v1/agents/connect", opts); err == nil {
			conn.SetReadLimit(-1)
			(&rawSession{conn: conn, unackedResults: map[wire.AssignedAttempt]map[string]any{}}).run(ctx)
		}
		select {
		case <-ctx.Done():
		case <-time.After(2 * time.Second):
		}
	}
}

type rawSession struct {
	conn *websocket.Conn
	// unackedResults maps each attempt to its unacknowledged result, or to nil while the attempt is
	// still running.
	unackedResults                      map[wire.AssignedAttempt]map[string]any
	heartbeatSeq, highestNodeMessageSeq uint64
	heartbeatTicker                     *time.Ticker
	loopFuncs                           chan func() // functions to call on the goroutine that owns the session
	pendingMessages                     []any
}

func (s *rawSession) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer s.conn.CloseNow()
	s.heartbeatTicker, s.loopFuncs = time.NewTicker(time.Hour), make(chan func(), 1024)
	defer s.heartbeatTicker.Stop()
	go func() {
		defer cancel()
		for {
			var messages []wire.Message
			if _, frame, err := s.conn.Read(ctx); err != nil || json.Unmarshal(frame, &messages) != nil {
				return
			}
			for _, m := range messages {
				s.runOnLoop(ctx, func() { s.receive(ctx, &m) })
			}
		}
	}()
	s.pendingMessages = append(s.pendingMessages, jsonObject{"hello": jsonObject{
		"protocol": 1, "id": rawAgent, "capabilities": []jsonObject{{"type": "raw", "version": "1", "pin": true}}, "slots": 16,
		"queues": []string{"default", "bulk"}, "labels": jsonObject{}, "assigned": []jsonObject{}, "group": nil, "system": "linux/arm64", "generated_id": true,
	}})
	for {
		if len(s.pendingMessages) > 0 {
			if s.conn.Write(ctx, websocket.MessageText, []byte(encodeJSON(s.pendingMessages))) != nil {
				return
			}
			s.pendingMessages = nil
		}
		select {
		case <-ctx.Done():
			return
		case f := <-s.loopFuncs:
			f()
		case <-s.heartbeatTicker.C:
			s.queueHeartbeat()
		}
	}
}

func (s *rawSession) runOnLoop(ctx context.Context, f func()) {
	select {
	case s.loopFuncs <- f:
	case <-ctx.Done():
	}
}

func (s *rawSession) receive(ctx context.Context, m *wire.Message) {
	var drop []wire.AssignedAttempt
	switch {
	case m.Welcome != nil:
		s.highestNodeMessageSeq, drop = max(s.highestNodeMessageSeq, m.Welcome.DispatchSeq), m.Welcome.RevokedAttempts
		s.heartbeatTicker.Reset(time.Duration(m.Welcome.HeartbeatIntervalMillis) * time.Millisecond)
		for at, result := range s.unackedResults {
			if result != nil {
				s.queueAttemptMessage(at, "result", result)
			}
		}
		s.queueHeartbeat()
	case m.HeartbeatAck != nil:
		s.highestNodeMessageSeq, drop = max(s.highestNodeMessageSeq, m.HeartbeatAck.DispatchSeq), m.HeartbeatAck.RevokedAttempts
	case m.Dispatch != nil:
		s.highestNodeMessageSeq = max(s.highestNodeMessageSeq, m.Dispatch.DispatchSeq)
		s.startAttempt(ctx, m.Dispatch)
	case m.Cancel != nil && m.Cancel.Revoked:
		drop = []wire.AssignedAttempt{{Job: m.Cancel.Job, Fence: m.Cancel.Fence}}
	case m.Cancel != nil:
		s.finishAttempt(wire.AssignedAttempt{Job: m.Cancel.Job, Fence: m.Cancel.Fence}, jsonObject{"outcome": "cancelled"})
	case m.ResultAck != nil:
		drop = []wire.AssignedAttempt{{Job: m.ResultAck.Job, Fence: m.ResultAck.Fence}}
	}
	for _, at := range drop {
		delete(s.unackedResults, at)
	}
}

func (s *rawSession) startAttempt(ctx context.Context, d *wire.Dispatch) {
	at := wire.AssignedAttempt{Job: d.Job, Fence: d.Fence}
	if options := parseJobScript(d.Payload).RawOptions; options != nil && d.Unset != 0 {
		s.queueAttemptMessage(at, "reject", jsonObject{"options": options})
		return
	}

	s.queueAttemptMessage(at, "ack", nil)
	if _, repeated := s.unackedResults[at]; repeated {
		return
	}
	s.unackedResults[at] = nil
	script := parseJobScript(d.Payload)
	if d.Attempt > 2 {
		script = jobScript{} // ignore the script after two attempts, so that every job finishes
	}
	for i, m := range script.RawMessages {
		send := func() {
			for kind, fields := range m {
				s.queueAttemptMessage(at, kind, fields)
			}
		}
		if delay := time.Duration(i*script.RawIntervalMillis) * time.Millisecond; delay > 0 {
			time.AfterFunc(delay, func() { s.runOnLoop(ctx, send) })
		} else {
			send()
		}
	}
	result := jsonObject{"outcome": "completed"}
	maps.Copy(result, script.RawResult)
	time.AfterFunc(time.Duration(script.RunMillis)*time.Millisecond, func() { s.runOnLoop(ctx, func() { s.finishAttempt(at, result) }) })
	// The scripted result may be invalid, in which case the server ignores it. Drop the result
	// after a minute, so that the server treats the attempt as lost instead of waiting forever.
	time.AfterFunc(time.Minute, func() { s.runOnLoop(ctx, func() { delete(s.unackedResults, at) }) })
}

func (s *rawSession) finishAttempt(at wire.AssignedAttempt, result jsonObject) {
	if sent, held := s.unackedResults[at]; held && sent == nil {
		s.unackedResults[at] = result
		s.queueAttemptMessage(at, "result", result)
	}
}

func (s *rawSession) queueHeartbeat() {
	assigned, outbox := []wire.AssignedAttempt{}, []wire.AssignedAttempt{}
	for at, result := range s.unackedResults {
		if result == nil {
			assigned = append(assigned, at)
		} else {
			outbox = append(outbox, at)
		}
	}
	s.heartbeatSeq++
	s.pendingMessages = append(s.pendingMessages, jsonObject{"heartbeat": jsonObject{"seq": s.heartbeatSeq, "last_dispatch_seq": s.highestNodeMessageSeq, "assigned": assigned, "outbox": outbox}})
}

func (s *rawSession) queueAttemptMessage(at wire.AssignedAttempt, kind string, fields jsonObject) {
	m := jsonObject{"job": at.Job, "fence": at.Fence}
	maps.Copy(m, fields)
	s.pendingMessages = append(s.pendingMessages, jsonObject{kind: m})
}
