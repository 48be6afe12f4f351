package agent

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// welcomeTimeout is how long the agent waits for a response to its hello message. The timeout is
// needed because a cluster without a leader does not respond at all.
const welcomeTimeout = 10 * time.Second

// sdkName identifies this library in the hello message.
const sdkName = "orrery-go"

// session is the protocol state of one connection to a node.
type session struct {
	agent    *Agent
	conn     frameConn
	nodeAddr string
	// heartbeatAckOverdue is set when the node fails to acknowledge a heartbeat in time. It is
	// cleared when the node responds again.
	heartbeatAckOverdue atomic.Bool

	failOnce sync.Once
	// The ended channel is closed when the session ends. endCause is set before the channel is
	// closed.
	ended    chan struct{}
	endCause error
}

// fail closes the session. Only the first cause is kept.
func (s *session) fail(cause error) {
	s.failOnce.Do(func() {
		s.endCause = cause
		close(s.ended)
		s.conn.closeNow()
	})
}

// runSession exchanges messages with a node until the connection is lost or ctx is done. The
// returned error explains why the session ended. The "welcomed" result reports whether the node
// accepted the agent.
func (a *Agent) runSession(ctx context.Context, addr string, conn frameConn) (welcomed bool, err error) {
	s := &session{agent: a, conn: conn, nodeAddr: addr, ended: make(chan struct{})}
	stop := context.AfterFunc(ctx, func() { s.fail(context.Cause(ctx)) })
	defer stop()

	helloSentAt := a.executor.now()
	welcome, messages, err := s.handshake()
	if err != nil {
		s.fail(err)
		return false, s.endCause
	}

	a.learnNodeAddrs(welcome.NodeURLs, addr)
	a.currentSession.Store(s)
	a.twin.handleWelcome(welcome)
	a.executor.handleWelcome(welcome, helloSentAt)
	chanutil.Notify(a.twin.reconnected)
	a.log.Info("connected", "addr", addr, "node", welcome.NodeID, "session", welcome.SessionID)
	if a.hasOwnName && welcome.Name != "" {
		a.log.Warn("the cluster replaced the agent's name, because its token may not choose one; selectors must use the new name",
			"requested", a.cfg.Name, "name", welcome.Name)
	}
	if hook := a.cfg.Hooks.Connected; hook != nil {
		a.executor.hookQueue.push(0, func() { hook(addr) })
	}

	var writing sync.WaitGroup
	writing.Go(s.writeLoop)

	for {
		for i := range messages {
			s.handleMessage(&messages[i])
		}
		messages, err = s.readFrame(messages)
		if err != nil {
			break
		}
	}

	s.fail(err)
	writing.Wait()
	a.currentSession.Store(nil)
	a.executor.handleDisconnect()
	chanutil.Notify(a.executor.spool.writeRequested) // spool in the background, so that disk I/O cannot delay the reconnect
	a.callRegistry.handleDisconnect()
	if hook := a.cfg.Hooks.Disconnected; hook != nil {
		cause := s.endCause // the queued call must not retain the session
		a.executor.hookQueue.push(0, func() { hook(addr, cause) })
	}
	return true, s.endCause
}

// handshake sends the hello message and waits for the welcome message. It returns the welcome,
// along with any messages that followed the welcome in the same frame.
func (s *session) handshake() (*wire.Welcome, []wire.Message, error) {
	hello := s.agent.buildHello()
	frame, err := wire.AppendFrame(nil, s.conn.format(), []wire.Message{{Hello: hello}})
	if err != nil {
		return nil, nil, fmt.Errorf("encode the hello: %w", err)
	}

	timer := time.AfterFunc(welcomeTimeout, func() {
		s.fail(errors.New("the node did not respond to the hello message; the cluster may have no leader"))
	})
	defer timer.Stop()
	if err := s.conn.write(frame); err != nil {
		return nil, nil, fmt.Errorf("send the hello: %w", err)
	}

	for {
		msgs, err := s.readFrame(nil)
		if err != nil {
			return nil, nil, err
		}
		for i := range msgs {
			m := &msgs[i]
			switch {
			case m.Welcome != nil:
				return m.Welcome, msgs[i+1:], nil
			case m.Error != nil && m.Error.IgnoredMessageKind == "":
				switch m.Error.Code {
				case wire.CodeOtherCluster:
					s.leaveCluster()
				case wire.CodeAgentIDInUse:
					s.agent.executor.handleIDInUse(hello.AssignedAttempts)
				}
				return nil, nil, s.errorFromNode(m.Error)
			case m.Bye != nil:
				return nil, nil, errorFromBye(m.Bye)
			}
		}
	}
}

// readFrame reads one frame and decodes its messages. To reuse memory, pass in the slice that the
// previous call returned.
func (s *session) readFrame(previous []wire.Message) ([]wire.Message, error) {
	clear(previous) // let the previous frame's payloads be garbage collected while the read blocks
	frame, err := s.conn.read()
	if err != nil {
		return nil, fmt.Errorf("read: %w", err)
	}
	return wire.DecodeFrameInto(previous, s.conn.format(), frame, wire.DecodeLimits{})
}

// handleMessage routes a message from the node to the component that handles it.
func (s *session) handleMessage(m *wire.Message) {
	e := s.agent.executor
	switch {
	case m.Dispatch != nil:
		e.handleDispatch(m.Dispatch)
	case m.ResultAck != nil:
		e.handleResultAck(m.ResultAck)
	case m.LogAck != nil:
		e.handleLogAck(m.LogAck)
	case m.CheckpointAck != nil:
		e.withAttempt(m.CheckpointAck.Job, m.CheckpointAck.Fence, func(at *attempt) { at.checkpoints.handleAck(m.CheckpointAck) })
	case m.StepAck != nil:
		e.withAttempt(m.StepAck.Job, m.StepAck.Fence, func(at *attempt) { at.steps.handleAck(m.StepAck) })
	case m.Twin != nil:
		s.agent.twin.handleDesired(m.Twin)
	case m.TwinAck != nil:
		s.agent.twin.handleAck(m.TwinAck)
	case m.Call != nil:
		s.agent.callRegistry.startCall(m.Call)
	case m.AgentMessage != nil:
		s.agent.handleUserMessage(m.AgentMessage)
	case m.Chunk != nil:
		s.agent.callRegistry.handleChunk(m.Chunk)
	case m.Credit != nil && m.Credit.Job != 0:
		e.withAttempt(m.Credit.Job, m.Credit.Fence, func(at *attempt) { at.outputStream.addCredit(m.Credit.Bytes) })
	case m.Credit != nil:
		s.agent.callRegistry.handleCredit(m.Credit)
	case m.CancelCall != nil:
		s.agent.callRegistry.handleCancelCall(m.CancelCall)
	case m.HeartbeatAck != nil:
		e.handleHeartbeatAck(m.HeartbeatAck)
	case m.Cancel != nil:
		e.handleCancel(m.Cancel)
	case m.Recall != nil:
		e.handleRecall(m.Recall)
	case m.Welcome != nil: // the leader or the lease setting has changed
		s.agent.learnNodeAddrs(m.Welcome.NodeURLs, s.nodeAddr)
		s.agent.twin.handleWelcome(m.Welcome)
		e.handleNewLeader(m.Welcome)
		chanutil.Notify(s.agent.twin.reconnected)
	case m.Nodes != nil:
		s.agent.learnNodeAddrs(m.Nodes.URLs, s.nodeAddr)
	case m.Drain != nil:
		s.agent.handleDrain(m.Drain)
	case m.Bye != nil:
		s.conn.closeGracefully()
		s.fail(errorFromBye(m.Bye))
	case m.Error != nil && m.Error.IgnoredMessageKind != "":
		s.agent.log.Warn("the node ignored a message", "kind", m.Error.IgnoredMessageKind, "reason", m.Error.Message)
	case m.Error != nil:
		s.fail(s.errorFromNode(m.Error))
	}
	// Ignore other messages. They belong to a newer protocol version or are not meant for agents.
}

// errorFromNode returns a Go error for the error message that a node sends before it disconnects
// the agent.
func (s *session) errorFromNode(e *wire.Error) error {
	if e.Fatal {
		return &RejectedError{Addr: s.nodeAddr, Code: e.Code, Message: e.Message}
	}
	return fmt.Errorf("the node closed the connection: %s (%s)", e.Message, e.Code)
}

func errorFromBye(b *wire.Bye) error {
	err := errors.New("the node ended the session")
	if b.Reason != "" {
		err = fmt.Errorf("the node ended the session: %s", b.Reason)
	}
	if b.Reconnect {
		return tryOtherNodeError{err}
	}
	return err
}

// quickJobDuration is the run time below which the writer yields to handlers before it writes. The
// acknowledgements, log lines and results of several jobs then share a system call. Yielding to
// slower handlers could delay messages for as long as they use the CPU.
const quickJobDuration = 2 * time.Millisecond

// writeLoop sends frames until the session ends. It sends queued messages immediately, without
// waiting for enough messages to fill a frame. Messages that are queued during a write are batched
// into the next frame.
func (s *session) writeLoop() {
	queue := s.agent.executor.sendQueue
	var frame frameBuilder
	var buf []byte
	for {
		select {
		case <-s.ended:
			return
		case <-queue.writerWake:
		}

		queue.yieldToQuickHandlers()

		for queue.fillNextFrame(&frame) {
			if cap(buf) > 4*wire.TargetFrameSize {
				buf = nil // release the memory used by a large frame
			}
			var err error
			buf, err = wire.AppendFrame(buf[:0], s.conn.format(), frame.msgs)
			if err == nil {
				err = s.conn.write(buf)
			}
			if err != nil {
				s.fail(fmt.Errorf("write: %w", err))
				return
			}
		}
	}
}

// yieldToQuickHandlers lets handlers run before the next write if the latest job was quick; see
// quickJobDuration. If the yield itself turns out to be slow, the writer stops yielding until another quick
// job finishes.
func (q *sendQueue) yieldToQuickHandlers() {
	if !q.lastJobWasQuick.Load() {
		return
	}

	start := time.Now()
	runtime.Gosched()
	if time.Since(start) >= quickJobDuration {
		q.lastJobWasQuick.Store(false)
	}
}

// buildHello returns a hello message with the agent's configuration and current attempts.
func (a *Agent) buildHello() *wire.Hello {
	hello := &wire.Hello{
		ProtocolVersion: wire.ProtocolVersion,
		ID:              a.cfg.ID,
		Name:            a.cfg.Name,
		Group:           a.cfg.Group,
		Labels:          a.cfg.Labels,
		Capabilities:    a.capabilities,
		Declarations:    a.declarations,
		Queues:          a.cfg.Queues,
		Slots:           a.cfg.Slots,
		Resources:       unitCounts(a.cfg.Resources),
		AgentVersion:    a.cfg.Version,
		SDKVersion:      sdkName,
		AcceptsMessages: a.onMessage != nil,
		TwinVersion:     a.twin.twinVersionForHello(),
		TrustedCAs:      a.trustedCAs,
		Process:         a.cfg.Process,
		GeneratedID:     a.generatedID,
		System:          runtime.GOOS + "/" + runtime.GOARCH,
	}

	a.executor.mu.Lock()
	defer a.executor.mu.Unlock()
	hello.AssignedAttempts, hello.UnackedResults = a.executor.listAssignedAndUnacked()
	hello.ClusterID = a.executor.clusterID
	hello.Handlers = a.executor.handlerStatuses()
	hello.Draining = a.executor.draining
	hello.HighestDispatchSeq = a.executor.highestDispatchSeq
	return hello
}
