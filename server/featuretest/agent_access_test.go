package featuretest_test

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/shared/token"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

// nodeOnlyKinds lists the kinds of messages that a node must not accept from any agent.
var nodeOnlyKinds = []wire.Kind{
	wire.KindWelcome, wire.KindDispatch, wire.KindResultAck, wire.KindLogAck, wire.KindCheckpointAck, wire.KindCall, wire.KindCancelCall, wire.KindRecall,
	wire.KindCancel, wire.KindHeartbeatAck, wire.KindNodes, wire.KindError, wire.KindStepAck, wire.KindStoreOutput, wire.KindStoreOutputAck,
}

// agentMessageRule is a message that may affect an agent's resources only if that agent sends it.
type agentMessageRule struct {
	message wire.Message
	// view names an API response, and effect is the text that it must contain after the owner has sent
	// the message. Both are empty if the API does not show the message's effect.
	view, effect string
}

// rules returns the messages that name o's resources, in an order in which o can send them. They
// carry the given marker wherever they have text.
func (o *owningAgent) rules(marker string) []agentMessageRule {
	id, fence, data := o.attempt.Job, o.attempt.Fence, job.JSON(`{"by":"`+marker+`"}`)
	assigned := []wire.AssignedAttempt{{Job: id, Fence: fence}, {Job: o.spare.Job, Fence: o.spare.Fence, NotStarted: true}}
	return []agentMessageRule{
		{wire.Message{Hello: &wire.Hello{ProtocolVersion: wire.ProtocolVersion, ID: o.id, Slots: 1, AgentVersion: marker, AssignedAttempts: assigned}}, "", ""},
		{wire.Message{Ack: &wire.Ack{Job: id, Fence: fence}}, "", ""},
		{wire.Message{Start: &wire.AttemptStarted{Job: id, Fence: fence}}, "job", `"state":"running"`},
		{wire.Message{Progress: &wire.Progress{Job: id, Fence: fence, Message: marker + "-progress"}}, "job", marker + "-progress"},
		{wire.Message{Log: &wire.Log{Job: id, Fence: fence, Lines: []wire.LogLine{{Seq: 1, Text: marker}}}}, "logs", marker},
		{wire.Message{Checkpoint: &wire.Checkpoint{Job: id, Fence: fence, Seq: 1, Data: data}}, "checkpoint", marker},
		{wire.Message{Step: &wire.Step{Job: id, Fence: fence, Seq: 1, Name: marker + "-step", Result: data}}, "job", marker + "-step"},
		{wire.Message{Step: &wire.Step{Job: id, Fence: fence, Name: marker + "-map", Children: &wire.StepChildren{Kind: job.StepMap}}}, "job", marker + "-map"},
		{wire.Message{Chunk: &wire.Chunk{Job: id, Fence: fence, Data: data}}, "output", string(data)},
		{wire.Message{Chunk: &wire.Chunk{CallID: o.callID, Data: data}}, "call", `"data":` + string(data)},
		{wire.Message{Credit: &wire.Credit{CallID: o.callID, Bytes: 1}}, "", ""},
		{wire.Message{Reply: &wire.Reply{CallID: o.callID, Outcome: "completed", Result: data}}, "call", `"result":` + string(data)},
		{wire.Message{AgentMessage: &wire.AgentMessage{Topic: marker}}, "messages", marker},
		{wire.Message{Twin: &wire.Twin{ReportSeq: 1, Reported: data}}, "twin", marker},
		{wire.Message{TwinAck: &wire.TwinAck{DesiredVersion: o.twinVersion}}, "", ""},
		{wire.Message{Heartbeat: &wire.Heartbeat{Seq: 1, AssignedAttempts: assigned, Gauges: map[string]float64{marker: 1}}}, "agent", marker},
		{wire.Message{Drain: &wire.Drain{Reason: marker}}, "agent", `"draining"`},
		{wire.Message{Reject: &wire.Reject{Job: o.spare.Job, Fence: o.spare.Fence, Reason: marker}}, "spare", `"state":"pending"`},
		{wire.Message{Result: &wire.Result{Job: id, Fence: fence, Outcome: "completed", HandlerResult: job.HandlerResult{Result: data}}}, "job", `"state":"completed"`},
		{wire.Message{Bye: &wire.Bye{Reason: marker}}, "agent", `"left"`},
	}
}

// TestAgentMessagePermissions gives an agent two jobs, a call and a twin. Each role,
// in the same namespace and in another one, then tries to send every kind of message about them through
// a leader and a follower. Finally the owner sends the same messages, to show that they are valid.
func TestAgentMessagePermissions(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		sim.Start(2, withToken)
		leader := sim.Leader()
		follower := leader.Others()[0]
		for i, ownerNode := range testenv.NormalOrLong([]*simtest.Node{follower}, sim.Nodes) {
			o := newOwningAgent(t, sim, leader, ownerNode, fmt.Sprint("owner", i))
			for _, role := range append(access.Roles(), "enrolled") {
				// In another namespace, an agent can have the same ID as the owner.
				for namespace, id := range map[string]string{"own": fmt.Sprint(role, i), "foreign-" + role: o.id} {
					secret := createAgentCredential(t, sim, leader, role, namespace, id)
					mayConnect := role == "admin" || role == "agent" || role == "enrolled"
					for _, n := range []*simtest.Node{leader, follower} {
						who := fmt.Sprintf("%s in %s (on the leader: %t)", role, namespace, n == leader)
						a := dialRawAgent(t, sim, who, n, secret, "own")
						if want := mayConnect && namespace == "own"; (a != nil) != want {
							t.Fatalf("%s: connected = %t, want %t", who, a != nil, want)
						}
						if a != nil {
							a.send(o.rules("intruder")[0].message)
							if e := a.await(wire.KindError).Error; e.Code != "agent_id_taken" && e.Code != access.CodeDenied {
								t.Errorf("%s: claiming the owner's ID returned %+v", who, e)
							}
						}
						if a = dialRawAgent(t, sim, who, n, secret, namespace); (a != nil) != mayConnect {
							t.Fatalf("%s: connected to its namespace = %t, want %t", who, a != nil, mayConnect)
						}
						if a != nil {
							a.intrude(o, id)
						}
					}
				}
			}
			for _, r := range o.rules("genuine") {
				if r.view != "" && strings.Contains(o.views[r.view](), r.effect) {
					t.Fatalf("another agent's %s message took effect: %s", r.message.Kind(), o.views[r.view]())
				}
			}
			o.wantNoTraceOf("intruder")
			for _, r := range o.rules("genuine") {
				if o.send(r.message); r.view != "" {
					sim.Eventually(fmt.Sprintf("the owner's %s message takes effect", r.message.Kind()), func() error {
						view := o.views[r.view]()
						return errUnless(strings.Contains(view, r.effect), view)
					})
				}
			}
			o.wantNoTraceOf("intruder")
		}
	})
}

// intrude connects with the given ID, sends every kind of message and checks the responses.
func (a *rawAgent) intrude(o *owningAgent, id string) {
	rules := o.rules("intruder")
	hello := *rules[0].message.Hello
	hello.ID, hello.TwinVersion = id, &wire.TwinVersion{}
	a.send(wire.Message{Hello: &hello})
	if revoked := a.await(wire.KindWelcome).Welcome.RevokedAttempts; len(revoked) != len(hello.AssignedAttempts) {
		a.t.Errorf("%s: the welcome revoked %v, want %v", a.name, revoked, hello.AssignedAttempts)
	}
	for i := range reflect.TypeFor[wire.Message]().NumField() {
		var m wire.Message
		field := reflect.ValueOf(&m).Elem().Field(i)
		field.Set(reflect.New(field.Type().Elem()))
		if slices.Contains(nodeOnlyKinds, m.Kind()) {
			a.send(m)
			if e := a.await(wire.KindError).Error; e.IgnoredMessageKind != m.Kind().String() {
				a.t.Errorf("%s: a %s message returned %+v", a.name, m.Kind(), e)
			}
		} else if !slices.ContainsFunc(rules, func(r agentMessageRule) bool { return r.message.Kind() == m.Kind() }) {
			a.t.Fatalf("%s is not listed in nodeOnlyKinds or owningAgent.rules", field.Type())
		}
	}
	for _, r := range rules {
		a.send(r.message)
		accepted := false
		switch r.message.Kind() {
		case wire.KindHeartbeat:
			accepted = len(a.await(wire.KindHeartbeatAck).HeartbeatAck.RevokedAttempts) != len(hello.AssignedAttempts)
		case wire.KindResult:
			accepted = a.await(wire.KindResultAck).ResultAck.Accepted
		default: // the caller checks the owner's resources
		}
		if accepted {
			a.t.Errorf("%s: the %s message was accepted", a.name, r.message.Kind())
		}
	}
	for range a.incoming { // the node closes the connection after the bye message
	}
	if strings.Contains(a.transcript.String(), "confidential") {
		a.t.Errorf("%s received the owner's data: %s", a.name, &a.transcript)
	}
}

// createAgentCredential creates a namespace, and returns a token with a role in it. For the role
// "enrolled", it returns the key of an enrolled agent.
func createAgentCredential(t *testing.T, sim *simtest.Cluster, n *simtest.Node, role, namespace, id string) string {
	if namespace != job.DefaultNamespace {
		_, err := n.Client.Namespaces.Put(t.Context(), namespace, "")
		mustSucceed(t, err)
	}
	if role == "backup" {
		return createToken(t, n.Client, namespace+"."+id, job.RoleBinding{Role: role, Namespace: "*"}).Secret
	}
	if role != "enrolled" {
		return createToken(t, n.Client, namespace+"."+id, job.RoleBinding{Role: role, Namespace: namespace}).Secret
	}
	c, key := sim.NewClient(client.Config{Addr: n.URL(), Token: tokenA, Namespace: namespace}), token.Generate(token.KindAgent)
	join, err := c.JoinTokens.Create(t.Context(), api.JoinTokenRequest{})
	mustSucceed(t, err)
	_, hash := token.Hash(key)
	_, err = c.Enrollments.Create(t.Context(), api.EnrollRequest{JoinToken: join.Secret, Agent: id, KeyHash: hex.EncodeToString(hash)})
	mustSucceed(t, err)
	return key
}

// owningAgent is an agent in the namespace "own". Its job type is named after its ID.
type owningAgent struct {
	*rawAgent
	id                  string
	attempt, spare      *wire.Dispatch
	callID, twinVersion uint64
	// views holds functions that return what the API shows about the agent's resources.
	views map[string]func() string
}

func newOwningAgent(t *testing.T, sim *simtest.Cluster, leader, n *simtest.Node, id string) *owningAgent {
	o := &owningAgent{id: id, views: map[string]func() string{}, rawAgent: dialRawAgent(t, sim, id, n, createAgentCredential(t, sim, leader, "enrolled", "own", id), "own")}
	ctx, c, payload := t.Context(), sim.NewClient(client.Config{Addr: leader.URL(), Token: tokenA, Namespace: "own"}), map[string]bool{"confidential": true}
	_, err := c.Twins.PutDesired(ctx, id, payload, client.Precondition{})
	mustSucceed(t, err)
	o.send(wire.Message{Hello: &wire.Hello{ProtocolVersion: wire.ProtocolVersion, ID: id, Slots: 3, Capabilities: []job.Capability{{Type: id}}, TwinVersion: &wire.TwinVersion{}}})
	o.twinVersion = o.await(wire.KindTwin).Twin.DesiredVersion
	dispatch := func() *wire.Dispatch {
		_, err := c.Submit(ctx, api.Submission{Type: id, Payload: payload})
		mustSucceed(t, err)
		return o.await(wire.KindDispatch).Dispatch
	}
	o.attempt, o.spare = dispatch(), dispatch()

	var call testenv.LogBuffer
	go func() {
		for part, err := range c.Call(ctx, id, payload, client.CallOptions{Agent: id, Timeout: 5 * time.Minute}) {
			text, _ := json.Marshal(part)
			fmt.Fprintln(&call, string(text), err)
		}
	}()
	o.callID, o.views["call"] = o.await(wire.KindCall).Call.CallID, call.String

	raw := newRawClient(t, sim, leader).as(tokenA).in("own")
	jobPath, agentPath := "/v1/jobs/"+o.attempt.Job.String(), "/v1/agents/"+id
	for name, path := range map[string]string{
		"job": jobPath, "logs": jobPath + "/logs", "checkpoint": jobPath + "/checkpoint", "spare": "/v1/jobs/" + o.spare.Job.String(),
		"agent": agentPath, "twin": agentPath + "/twin", "ticks": "/v1/schedules/" + id + "/ticks",
	} {
		o.views[name] = func() string {
			_, text := raw.do(http.MethodGet, path, "")
			return text
		}
	}
	for name, path := range map[string]string{"output": jobPath + "/stream", "messages": agentPath + "/messages"} {
		var received testenv.LogBuffer
		resp := raw.open(http.MethodGet, path, "")
		go func() {
			defer resp.Body.Close()
			_, _ = io.Copy(&received, resp.Body)
		}()
		o.views[name] = received.String
	}
	return o
}

func (o *owningAgent) wantNoTraceOf(marker string) {
	for name, view := range o.views {
		if text := view(); strings.Contains(text, marker) {
			o.t.Fatalf("another agent changed the %s of %s: %s", name, o.id, text)
		}
	}
}

// rawAgent is an agent's connection, on which a test can send any message.
type rawAgent struct {
	t           *testing.T
	name        string
	conn        *websocket.Conn
	incoming    chan wire.Message
	transcript  testenv.LogBuffer // all received frames
	dispatchSeq uint64            // from the welcome
}

// dialRawAgent returns nil if the node responds with status 403.
func dialRawAgent(t *testing.T, sim *simtest.Cluster, name string, n *simtest.Node, secret, namespace string) *rawAgent {
	conn, resp, err := websocket.Dial(t.Context(), n.URL()+wire.ConnectPath, &websocket.DialOptions{
		HTTPClient:   sim.Host.HTTPClient(),
		Subprotocols: []string{wire.SubprotocolJSON}, HTTPHeader: http.Header{"Authorization": {"Bearer " + secret}, job.NamespaceHeader: {namespace}},
	})
	if resp != nil && resp.StatusCode == http.StatusForbidden {
		return nil
	}
	mustSucceed(t, err)
	a := &rawAgent{t: t, name: name, conn: conn, incoming: make(chan wire.Message, 1000)}
	go a.receive(t.Context())
	return a
}

func (a *rawAgent) receive(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, simtest.Timeout)
	defer cancel()
	defer close(a.incoming)
	defer a.conn.CloseNow()
	for {
		_, frame, err := a.conn.Read(ctx)
		if fmt.Fprintln(&a.transcript, string(frame)); err != nil {
			return
		}
		messages, err := wire.DecodeFrame(wire.JSON, frame, wire.DecodeLimits{})
		if err != nil {
			return
		}
		for _, m := range messages {
			a.incoming <- m
		}
	}
}

func (a *rawAgent) send(m wire.Message) {
	a.t.Helper()
	if m.Heartbeat != nil {
		m.Heartbeat.HighestDispatchSeq = a.dispatchSeq
	}
	frame, err := wire.AppendFrame(nil, wire.JSON, []wire.Message{m})
	mustSucceed(a.t, err)
	if err := a.conn.Write(a.t.Context(), websocket.MessageText, frame); err != nil {
		a.t.Fatalf("%s: send %s: %v; received:\n%s", a.name, m.Kind(), err, &a.transcript)
	}
}

// await returns the next message of the given kind, and discards the messages before it.
func (a *rawAgent) await(kind wire.Kind) wire.Message {
	a.t.Helper()
	for m := range a.incoming {
		if m.Welcome != nil {
			a.dispatchSeq = m.Welcome.DispatchSeq
		}
		if m.Kind() == kind {
			return m
		}
	}
	a.t.Fatalf("%s: got no %s message; received:\n%s", a.name, kind, &a.transcript)
	return wire.Message{}
}
