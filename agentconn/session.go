package agentconn

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/token"
	"github.com/orrery-io/orrery/internal/wire"
)

// welcomeTimeout is how long an agent may be silent before its welcome, which says how often
// to send heartbeats. It may take a while, when there is no leader.
const welcomeTimeout = time.Minute

// session is one connection of one agent.
type session struct {
	hub    *Hub
	conn   *websocket.Conn
	net    *socket // under conn; only for its deadlines, and to close it hard
	format wire.Format
	origin

	greeted

	written chan struct{} // closed when nothing more is written
	unread  chan struct{} // closed when nothing more is read

	frame largeFrame // of the reader
	heard            // of the reader

	// up is held while anything is sent to the leader, which keeps the order.
	up    sync.Mutex
	hello *wire.Hello // as last announced, never changed in place; nil before
	down  bool        // Down was sent; nothing may follow
	gather
	rejects rejects

	mu       sync.Mutex
	attempts attempts
	queue    sendQueue
	// queuedPayloads and writingPayloads are the session's references in Hub.payloads.
	queuedPayloads, writingPayloads []payloadKey
	refusals                        refusals
	beats                           beats
	exchanges                       exchanges
	ignored                         uint64 // a bit for each kind of message that was answered as unexpected
	welcomed                        bool
	ending                          *ending // set once; why the session ends
}

// heard is what the reader makes of what the agent says.
type heard struct {
	// useless counts messages of no use since the last pause; restrained means that there was one.
	useless    int
	restrained bool
	beat       time.Time // the last heartbeat
	surplus    int       // bytes of log lines that were left out since the last pause
}

// greeted is what a session is called and whose it is. The reader sets it when it has the hello,
// and it is fixed from then on.
type greeted struct {
	id    string
	agent string
	slots int
}

// origin is where a session comes from.
type origin struct {
	remote string // address
	// namespace is that of the agent; "" is the default one.
	namespace string
}

// beats is what is known of the agent's heartbeats.
type beats struct {
	last     uint64        // that the agent has sent
	answered uint64        // the last one that the leader has answered
	silence  time.Duration // after which the agent is taken for dead
	number   uint64        // the highest number that was queued for the agent
	numbered bool          // the welcome had a number, so heartbeats must say what they have seen
}

// ending is why a session ends, and how.
type ending struct {
	// code and reason are for the log, the metrics and the leader's Down.
	code, reason string
	// status is that of the WebSocket's close.
	status websocket.StatusCode
	// last is sent to the agent before the close, unless it is empty.
	last wire.Message
	// linger gives the agent half of CloseTimeout, or of StopTimeout when that is less, to
	// send what it has and to close the connection itself.
	linger bool
	// abrupt means that nothing more can be sent.
	abrupt bool
}

// fault returns the ending for a violation of the protocol.
func fault(code, reason string, status websocket.StatusCode, fatal bool) *ending {
	return &ending{code: code, reason: reason, status: status, last: wire.Message{
		Error: &wire.Error{Code: code, Message: reason, Fatal: fatal},
	}}
}

// end makes the session end. The first call counts.
func (s *session) end(e ending) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endLocked(e)
}

func (s *session) endLocked(e ending) {
	if s.ending != nil {
		return
	}
	s.ending = &e
	if e.abrupt {
		s.queue.msgs = nil
		_ = s.net.SetDeadline(time.Unix(1, 0)) // never blocks, as Close may
	} else {
		_ = s.net.SetWriteDeadline(time.Now().Add(s.hub.cfg.CloseTimeout))
		if e.last.Kind() != 0 {
			s.queue.msgs = append(s.queue.msgs, e.last)
		}
	}
	s.startWriter()
}

// startWriter starts the writer unless it runs, or has ended the session; s.mu is held. An idle agent has
// none, which saves its stack. The reader waits for the last one.
func (s *session) startWriter() {
	if !s.queue.writing {
		s.queue.writing = true
		go s.write(context.Background())
	}
}

// touch extends the read deadline: the agent is alive.
func (s *session) touch() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ending == nil {
		_ = s.net.SetReadDeadline(time.Now().Add(s.beats.silence))
	}
}

// read takes the hello and then frame after frame until the session ends.
func (s *session) read(ctx context.Context) {
	defer s.finish(ctx)
	for {
		msgs, e := s.readFrame(ctx)
		if e == nil && s.hello == nil && len(msgs) > 0 {
			e = s.openSession(ctx, msgs[0])
			msgs = msgs[1:]
		}
		if e == nil {
			e = s.relay(msgs)
		}
		s.finishFrame(ctx)
		if e != nil {
			s.end(*e)
			return
		}
		if s.hello != nil {
			if s.useless > 0 {
				s.restrain(ctx)
			}
			s.paceLogs(s.written)
			s.touch()
		}
	}
}

// openSession opens the session with the agent's first message.
func (s *session) openSession(ctx context.Context, m wire.Message) *ending {
	if m.Hello == nil {
		return fault("hello_expected", "the first message must be hello, and was "+m.Kind().String(), websocket.StatusPolicyViolation, true)
	}
	if e := checkHello(m.Hello); e != nil {
		return e
	}
	s.id, s.agent, s.slots = rand.Text(), string(job.KeyOf(s.namespace, m.Hello.ID)), m.Hello.Slots
	s.restrain(ctx) // it may have been here before
	s.track([]wire.Message{m})
	s.hub.register(s)
	s.up.Lock()
	s.hello = m.Hello
	s.up.Unlock()
	s.announce()
	s.hub.log.LogAttrs(ctx, slog.LevelInfo, "agent connected", s.logged()...)
	return nil
}

// announce opens the session at the leader.
func (s *session) announce() {
	s.up.Lock()
	defer s.up.Unlock()
	if s.hello == nil || s.down {
		return
	}
	s.collectRefusals()
	hello, has := *s.hello, s.holdings()
	hello.Held, hello.Outbox = has.held, has.outbox
	hello.Seen = max(hello.Seen, has.number) // a new leader must continue above it
	s.toLeader(wire.Envelope{Up: &hello, Again: has.welcomed, Sent: has.sent, Messages: s.rejects.all()})
}

// toLeader sends an envelope; s.up is held.
func (s *session) toLeader(env wire.Envelope) {
	env.Session, env.Node, env.Agent = s.id, s.hub.cfg.Node, s.agent
	s.hub.cfg.ToLeader([]wire.Envelope{env})
}

// readFrame reads and decodes the next frame.
func (s *session) readFrame(ctx context.Context) ([]wire.Message, *ending) {
	typ, r, err := s.conn.Reader(ctx)
	if err != nil {
		return nil, s.readEnding(err)
	}
	if binary := typ == websocket.MessageBinary; binary != s.format.Binary() {
		want := "text"
		if s.format.Binary() {
			want = "binary"
		}
		return nil, fault("wrong_frame_type", "with "+s.format.Subprotocol()+" frames are "+want+" messages", websocket.StatusUnsupportedData, true)
	}
	buf := s.hub.buffer()
	defer s.hub.release(buf)
	if *buf, err = s.readAll(ctx, r, *buf); err != nil {
		return nil, s.readEnding(err)
	}
	s.frame.size = len(*buf)
	s.hub.metrics.framesIn.Inc()
	s.hub.metrics.bytesIn.Add(float64(len(*buf)))
	msgs, err := wire.DecodeFrame(s.format, *buf, wire.Limits{Bytes: s.hub.cfg.MaxFrame})
	switch {
	case errors.Is(err, wire.ErrTooLarge):
		return nil, fault("frame_too_large", err.Error(), websocket.StatusMessageTooBig, true)
	case err != nil:
		return nil, fault("malformed_frame", err.Error(), websocket.StatusInvalidFramePayloadData, true)
	}
	s.hub.metrics.messagesIn.Add(float64(len(msgs)))
	return msgs, nil
}

// readAll reads r into b, which it may replace. It reads at most MaxFrame+1 bytes, so that the decoder
// detects an oversized frame. Every large frame, including the hello, waits for Config.In. After the
// hello, each part of a large frame extends the read deadline.
func (s *session) readAll(ctx context.Context, r io.Reader, b []byte) ([]byte, error) {
	const part = 64 << 10
	limit := s.hub.cfg.MaxFrame
	b = b[:0]
	if cap(b) == 0 {
		b = make([]byte, 0, 4<<10)
	}
	for {
		if len(b) == cap(b) {
			b = append(b, 0)[:len(b)]
		}
		n, err := r.Read(b[len(b):min(cap(b), len(b)+part, limit+1)])
		b = b[:len(b)+n]
		if errors.Is(err, io.EOF) || len(b) > limit {
			return b, nil
		}
		if err != nil {
			return b, err
		}
		if len(b) >= part {
			if s.hello != nil && (s.frame.taken == 0 || time.Now().Before(s.frame.by)) {
				s.touch()
			}
			if err := s.takeLarge(ctx); err != nil {
				return b, err
			}
		}
	}
}

// readEnding returns how the session ends after an error of a read.
func (s *session) readEnding(err error) *ending {
	switch status := websocket.CloseStatus(err); {
	case status == websocket.StatusNormalClosure || status == websocket.StatusGoingAway:
		return &ending{code: "closed", reason: "the agent closed the connection", abrupt: true}
	case status != -1:
		return &ending{code: "closed", reason: "the agent closed the connection with status " + status.String(), abrupt: true}
	case errors.Is(err, os.ErrDeadlineExceeded) && s.hello == nil:
		return fault("hello_timeout", "no hello came within "+s.hub.cfg.HelloTimeout.String(), websocket.StatusPolicyViolation, false)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fault("silent", "no heartbeat came for too long", websocket.StatusPolicyViolation, false)
	case errors.Is(err, token.ErrRevoked):
		return &ending{code: "token_withdrawn", reason: "the token that the agent came with was withdrawn", abrupt: true}
	default:
		return &ending{code: "lost", reason: "the connection broke", abrupt: true}
	}
}

// finish runs when nothing more is read: it waits for the writer and ends the
// session at the leader.
func (s *session) finish(ctx context.Context) {
	close(s.unread)
	<-s.written
	_ = s.net.Close()
	_ = s.conn.CloseNow()
	s.mu.Lock()
	e := s.ending
	s.mu.Unlock()

	s.up.Lock()
	if s.hello != nil {
		s.flush()
		s.collectRefusals()
		last := wire.Envelope{
			Session: s.id, Node: s.hub.cfg.Node, Agent: s.agent,
			Messages: s.rejects.all(), Down: &wire.Error{Code: e.code, Message: e.reason}, Sent: s.reached(),
		}
		s.hub.ended.add(last, time.Now())
		s.toLeader(last)
	}
	s.down = true
	s.stopGathering()
	s.up.Unlock()
	s.hangUp()
	s.hub.outputs.left(s)

	s.hub.forget(s)
	s.hub.metrics.closed.WithLabelValues(e.code).Inc()
	if e.last.Error != nil {
		s.hub.noise.blame(s.agent, s.remote, e.last.Error)
	}
	level := slog.LevelInfo
	if e.last.Error != nil {
		level = slog.LevelWarn
	}
	s.hub.log.LogAttrs(ctx, level, "agent disconnected", s.logged(slog.String("code", e.code), obs.Reason(e.reason))...)
}

// logged are the attributes that name a session in the log.
func (s *session) logged(more ...slog.Attr) []slog.Attr {
	return slices.Concat([]slog.Attr{obs.Agent(s.agent), obs.Session(s.id), obs.Addr(s.remote)}, more)
}
