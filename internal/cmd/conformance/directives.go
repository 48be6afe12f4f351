package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/coder/websocket"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// directiveFunc implements a "--" line of a script. It returns a *Violation if the agent broke the
// protocol.
type directiveFunc func(ctx context.Context, r *caseRun, args []string) error

// directives maps the text of each "--" line to its implementation.
var directives = []struct {
	text string // a regular expression for the whole line
	do   directiveFunc
}{
	// This directive only starts the agent. The script must send the welcome message itself.
	{`the agent starts(?: with (1 slot|one address|MessagePack))?`, startAgentWithVariant},
	// This directive starts the agent with only one slot and sends it a welcome message.
	{`the agent starts with 1 slot and is welcomed`, func(ctx context.Context, r *caseRun, _ []string) error {
		return r.startAndWelcomeAgent(ctx, 1)
	}},
	// This directive starts the agent with a resource named gpu, whose units are a, b, c and d.
	{`the agent starts with 4 GPUs and is welcomed`, func(ctx context.Context, r *caseRun, _ []string) error {
		return r.startAndWelcomeAgent(ctx, defaultAgentSlots, "ORRERY_AGENT_GPUS=a,b,c,d")
	}},
	// This directive sets the next dispatch_seq. It simulates the jump that happens when a new
	// leader takes over.
	{`dispatch_seq continues from (\d+)`, setNextMessageNumber},
	{`(\S+) pass(?:es)?`, processEventsForDuration},
	// This directive lets a conformance.sleep or conformance.block job finish. If the script dispatches such a job
	// without a payload, the job keeps running until the script reaches this directive.
	{`job (\d+) may finish`, releaseSleepingJob},

	// These directives skip the case if the agent lacks an optional feature.
	{`the agent handles (\S+)`, skipUnlessHandled},
	{`the agent subscribes to its twin`, skipUnlessSubscribedToTwin},

	// These directives observe the handler of a conformance.block job.
	{`the handler of job (\d+) is running`, expectHandlerRunning},
	{`the handler of job (\d+) has stopped`, expectHandlerStopped},
	{`job (\d+) is assigned for (\S+), or until its handler has stopped`, expectAssignedWhileRunning},
	{`job (\d+) is rejected, or runs after the handler of job (\d+) has stopped`, expectNoOverlap},

	// While the leader is lost, the nodes do not respond to heartbeats or hellos. Once the leader
	// is back, the nodes respond to every hello with a welcome message automatically.
	{`the leader is lost`, func(_ context.Context, r *caseRun, _ []string) error {
		r.leaderless = true
		return nil
	}},
	{`the leader is back`, restoreLeader},

	{`the script responds to polls`, func(_ context.Context, r *caseRun, _ []string) error {
		r.scriptedPolls = true
		return nil
	}},

	{`the connection breaks`, func(_ context.Context, r *caseRun, _ []string) error { return r.currentConn.ws.CloseNow() }},
	{`the node closes the connection with (\d+)`, closeConnWithStatus},
	{`the agent closes the connection`, expectAgentClose},
	{`the agent responds to a ping`, expectPong},
	{`the agent connects to the (other|same) node`, expectConnection},
	{`the agent tries only the current node, (\d+) times`, expectOnlyCurrentNode},
	{`the agent does not reconnect within (\S+)`, expectNoReconnect},

	// The following directives simulate two kinds of unavailable node. A node that rejects agents
	// responds with the given HTTP status. A single node that is down closes each new connection
	// without responding.
	{`the other node rejects agents with (\d+)`, rejectAtOtherNode},
	{`all nodes go down`, stopAllNodes},
	{`the current node goes down`, stopCurrentNode},
	{`the nodes come back up`, restoreNodesAndAwaitConn},
	{`the agent tries both nodes, using backoff with jitter`, expectReconnectBackoff},

	{`the process is suspended`, suspendProcess},
	{`the process is resumed`, resumeProcess},
	{`the process receives SIGTERM`, terminateProcess},
	{`the process receives SIGKILL`, killProcess},
	{`the process may exit`, func(_ context.Context, r *caseRun, _ []string) error {
		r.exitAllowed = true
		return nil
	}},
	{`the process exits with status 0`, expectCleanExit},
	{`the agent sends a bye`, expectBye},
	// This directive expects the agent to send a reject message for the job. The agent may send an
	// ack message first, but does not have to.
	{`job (\d+) with fence (\d+) is rejected`, expectJobRejected},
	// This directive runs a conformance.hostile job and call for each name in hostileValues. Each
	// must end, with the given outcome if there is one.
	{`each hostile value is used as (\w+)(?:, with the outcome (\w+))?`, useHostileValues},
}

func findDirective(text string) (directiveFunc, []string, error) {
	for _, directive := range directives {
		if m := regexp.MustCompile("^" + directive.text + "$").FindStringSubmatch(text); m != nil {
			return directive.do, m[1:], nil
		}
	}
	return nil, nil, fmt.Errorf("unknown directive %q", text)
}

// defaultAgentSlots is the number of slots that the agent is started with, unless the script
// specifies another number.
const defaultAgentSlots = 4

func (r *caseRun) startAgentProcess(ctx context.Context, slots int, addrs string, env ...string) error {
	r.invariants = newInvariantChecker(slots)
	r.invariants.lastSentMessageNumber = 1 << 40 // a realistic dispatch_seq for a leader in the first Raft term
	var err error
	r.agentProcess, err = r.startAgent(ctx,
		append(env, "ORRERY_ADDR="+addrs, "ORRERY_AGENT_ID="+r.agentID, "ORRERY_AGENT_SLOTS="+strconv.Itoa(slots))...)
	return err
}

// A skipError is returned to skip a case that does not apply to the agent under test. The string is
// the reason for skipping.
type skipError string

func (e skipError) Error() string { return string(e) }

func skipUnlessHandled(_ context.Context, r *caseRun, args []string) error {
	if !r.agentHandles(args[0]) {
		return skipError("the agent does not handle " + args[0])
	}
	return nil
}

func (r *caseRun) agentHandles(jobType string) bool {
	for _, c := range r.currentConn.hello.Capabilities {
		if c.Type == jobType {
			return true
		}
	}
	return false
}

func skipUnlessSubscribedToTwin(_ context.Context, r *caseRun, _ []string) error {
	if r.currentConn.hello.TwinVersion == nil {
		return skipError("the agent does not subscribe to its twin")
	}
	return nil
}

func startAgentWithVariant(ctx context.Context, r *caseRun, args []string) error {
	bothAddrs := r.nodes[0].baseURL + "," + r.nodes[1].baseURL
	switch args[0] {
	case "":
		return r.startAgentProcess(ctx, defaultAgentSlots, bothAddrs)
	case "1 slot":
		return r.startAgentProcess(ctx, 1, bothAddrs)
	case "one address":
		return r.startAgentProcess(ctx, defaultAgentSlots, r.nodes[0].baseURL)
	}

	// The remaining variant is "MessagePack". The agent's first connection shows whether it offers that format.
	for _, n := range r.nodes {
		n.preferMsgpack.Store(true)
	}
	if err := r.startAgentProcess(ctx, defaultAgentSlots, bothAddrs); err != nil {
		return err
	}
	isConnected := func() (bool, error) { return len(r.allConns) > 0, nil }
	if err := r.awaitOrViolation(ctx, agentStartTimeout, "a connection", isConnected); err != nil {
		return err
	}
	if r.allConns[0].format != wire.Msgpack {
		return skipError("the agent does not offer MessagePack")
	}
	return nil
}

// startAndWelcomeAgent starts the agent, welcomes it, and waits for its
// first heartbeat.
func (r *caseRun) startAndWelcomeAgent(ctx context.Context, slots int, env ...string) error {
	if err := r.startAgentProcess(ctx, slots, r.nodes[0].baseURL+","+r.nodes[1].baseURL, env...); err != nil {
		return err
	}
	if err := r.expectMessage(ctx, scriptMessage{kind: "hello", body: map[string]any{}}, agentStartTimeout); err != nil {
		return err
	}
	if err := r.sendWelcome(ctx); err != nil {
		return err
	}
	return r.expectMessage(ctx, scriptMessage{kind: "heartbeat", body: map[string]any{}}, r.stepTimeout)
}

func (r *caseRun) sendWelcome(ctx context.Context) error {
	return r.sendScriptMessages(ctx, []scriptMessage{{kind: "welcome"}})
}

func setNextMessageNumber(_ context.Context, r *caseRun, args []string) error {
	n, err := strconv.ParseUint(args[0], 10, 64)
	r.invariants.lastSentMessageNumber = n - 1
	return err
}

func processEventsForDuration(ctx context.Context, r *caseRun, args []string) error {
	d, err := time.ParseDuration(args[0])
	if err != nil {
		return err
	}
	_, err = r.processEvents(ctx, d, nil)
	return err
}

func releaseSleepingJob(_ context.Context, r *caseRun, args []string) error {
	return os.WriteFile(filepath.Join(r.jobReleaseFileDir, args[0]), nil, 0o600)
}

// restoreLeader ends the loss of the leader. It consumes every unanswered hello, even on a connection
// that the agent has given up, and welcomes the agent if it is still waiting.
func restoreLeader(ctx context.Context, r *caseRun, _ []string) error {
	r.leaderless = false
	r.autoWelcome = true
	r.unmatchedMessages = slices.DeleteFunc(r.unmatchedMessages, func(m *agentMessage) bool { return m.decoded.Hello != nil && !m.conn.welcomed })
	if r.currentConn.closed || r.currentConn.welcomed {
		return nil
	}
	return r.sendWelcome(ctx)
}

func closeConnWithStatus(_ context.Context, r *caseRun, args []string) error {
	status, err := strconv.Atoi(args[0])
	if err != nil {
		return err
	}
	// Close blocks until the agent responds, and the case must keep handling events meanwhile.
	ws := r.currentConn.ws
	go func() { _ = ws.Close(websocket.StatusCode(status), "") }()
	return nil
}

func expectAgentClose(ctx context.Context, r *caseRun, _ []string) error {
	c := r.currentConn
	return r.awaitOrViolation(ctx, r.stepTimeout, "the agent to close the connection", func() (bool, error) { return c.closed, nil })
}

func expectPong(ctx context.Context, r *caseRun, _ []string) error {
	ctx, cancel := context.WithTimeout(ctx, r.stepTimeout)
	defer cancel()

	pong := make(chan error, 1)
	go func() { pong <- r.currentConn.ws.Ping(ctx) }()
	ok, err := r.processEvents(ctx, r.stepTimeout, func() (bool, error) { return len(pong) > 0, nil })
	if err != nil {
		return err
	}
	if !ok || <-pong != nil {
		return newViolation("a pong", "no pong within %s", r.stepTimeout)
	}
	return nil
}

// expectConnection waits for the agent to reconnect to the "other" or the "same" node. Connecting to
// the wrong node first is a violation.
func expectConnection(ctx context.Context, r *caseRun, args []string) error {
	// The new connection's hello may have arrived during the previous step, so compare with the
	// latest connection that was welcomed.
	last := r.currentConn
	for _, c := range r.allConns {
		if c.welcomed {
			last = c
		}
	}

	expected := "a connection to the " + args[0] + " node"
	return r.awaitOrViolation(ctx, r.stepTimeout, expected, func() (bool, error) {
		newest := r.allConns[len(r.allConns)-1]
		wantsSameNode := args[0] == "same"
		isExpectedNode := (newest.node == last.node) == wantsSameNode
		if newest != last && !isExpectedNode {
			return false, newViolation(expected+" first", "a connection to %s", newest.node.name)
		}
		return r.currentConn != last, nil
	})
}

func expectNoReconnect(ctx context.Context, r *caseRun, args []string) error {
	duration, err := time.ParseDuration(args[0])
	if err != nil {
		return err
	}

	r.exitAllowed = true
	last := r.allConns[len(r.allConns)-1]
	reconnected, err := r.processEvents(ctx, duration, func() (bool, error) { return r.allConns[len(r.allConns)-1] != last, nil })
	if reconnected && err == nil {
		return newViolation("no reconnect after a fatal error", "a new connection")
	}
	return err
}

func (r *caseRun) otherNode() *fakeNode {
	if r.currentConn.node == r.nodes[0] {
		return r.nodes[1]
	}
	return r.nodes[0]
}

// restoreNodesAndAwaitConn makes both nodes accept agents again and waits for the agent to
// reconnect. It waits twice as long as a normal step, because the agent's reconnect backoff may
// have grown to ten seconds.
func restoreNodesAndAwaitConn(ctx context.Context, r *caseRun, _ []string) error {
	for _, n := range r.nodes {
		n.rejectingAgents.Store(false)
	}
	r.autoWelcome = true
	last := r.currentConn
	return r.awaitOrViolation(ctx, 2*r.stepTimeout, "a connection", func() (bool, error) { return r.currentConn != last, nil })
}

func rejectAtOtherNode(_ context.Context, r *caseRun, args []string) error {
	status, err := strconv.ParseInt(args[0], 10, 64)
	r.otherNode().rejectStatus.Store(status)
	r.otherNode().rejectingAgents.Store(true)
	return err
}

func stopAllNodes(_ context.Context, r *caseRun, _ []string) error {
	r.rejectedConnEvents = nil
	for _, n := range r.nodes {
		// Respond as a load balancer would. After a closed connection, an HTTP library such as .NET's
		// repeats the request immediately, which would look like an agent without backoff.
		n.rejectStatus.Store(http.StatusBadGateway)
		n.rejectingAgents.Store(true)
	}
	return r.currentConn.ws.CloseNow()
}

func stopCurrentNode(_ context.Context, r *caseRun, _ []string) error {
	r.currentConn.node.rejectingAgents.Store(true)
	return r.currentConn.ws.CloseNow()
}

// suspendProcess sends SIGSTOP to the agent. It then waits briefly, because the agent's threads do
// not all stop at the same instant.
func suspendProcess(ctx context.Context, r *caseRun, _ []string) error {
	r.processSuspended = true
	if err := r.agentProcess.suspendGroup(); err != nil {
		return err
	}
	_, err := r.processEvents(ctx, 500*time.Millisecond, nil)
	return err
}

func resumeProcess(_ context.Context, r *caseRun, _ []string) error {
	r.processSuspended = false
	r.invariants.processResumedAt = time.Now()
	return r.agentProcess.resumeGroup()
}

func terminateProcess(_ context.Context, r *caseRun, _ []string) error {
	r.exitAllowed = true
	return r.agentProcess.signal(syscall.SIGTERM)
}

func expectCleanExit(ctx context.Context, r *caseRun, _ []string) error {
	err := r.awaitOrViolation(ctx, agentExitTimeout, "the agent to exit", func() (bool, error) {
		return chanutil.IsClosed(r.agentProcess.exited), nil
	})

	if err == nil && r.agentProcess.exitErr != nil {
		return newViolation("the agent to exit with status 0", "%s", r.agentProcess.exitDescription())
	}
	return err
}

// expectBye waits for the agent's bye message. The agent's last heartbeat before that message must
// list no attempts and no results.
func expectBye(ctx context.Context, r *caseRun, _ []string) error {
	r.exitAllowed = true
	var lastHeartbeat *agentMessage
	return r.awaitOrViolation(ctx, r.stepTimeout, "a bye", func() (bool, error) {
		for _, m := range r.unmatchedMessages {
			if m.decoded.Heartbeat != nil {
				lastHeartbeat = m
			}
			if m.decoded.Bye == nil {
				continue
			}

			if lastHeartbeat == nil || !listsNothing(lastHeartbeat.decoded.Heartbeat) {
				return false, newViolation("a final heartbeat with empty assigned and outbox lists before the bye", "%v", lastHeartbeat)
			}
			return true, nil
		}
		return false, nil
	})
}

func listsNothing(h *wire.Heartbeat) bool { return len(h.AssignedAttempts)+len(h.UnackedResults) == 0 }

func expectJobRejected(ctx context.Context, r *caseRun, args []string) error {
	return r.awaitOrViolation(ctx, r.stepTimeout, fmt.Sprintf("a reject for job %s", args[0]), func() (bool, error) {
		for _, m := range r.unmatchedMessages {
			isAttempt := fmt.Sprint(m.jsonFields["job"]) == args[0] && fmt.Sprint(m.jsonFields["fence"]) == args[1]
			if m.decoded.Reject != nil && isAttempt {
				return true, nil
			}
		}
		return false, nil
	})
}
