package agentconn

import (
	"bufio"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/wire"
)

// ServeHTTP upgrades a request to a WebSocket and returns; the session goes on
// until it ends by itself or with Run. Whoever asks has been authenticated before, for the
// namespace in job.NamespaceHeader; none is the default one.
// Requests of web pages from elsewhere are refused.
func (h *Hub) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if code, reason := h.room(); code != "" {
		w.Header().Set("Retry-After", "2")
		h.refuse(w, http.StatusServiceUnavailable, code, reason)
		return
	}
	if !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
		w.Header().Set("Connection", "Upgrade")
		w.Header().Set("Upgrade", "websocket")
		h.refuse(w, http.StatusUpgradeRequired, "websocket_required",
			"this address speaks WebSocket with the subprotocol "+strings.Join(wire.Subprotocols(), " or "))
		return
	}
	if !offers(r) {
		h.refuse(w, http.StatusBadRequest, "subprotocol_required",
			"offer the subprotocol "+strings.Join(wire.Subprotocols(), " or ")+" in Sec-WebSocket-Protocol")
		return
	}
	h.holdAtDoor(r.RemoteAddr)
	s := &session{
		hub:     h,
		origin:  origin{remote: r.RemoteAddr, namespace: r.Header.Get(job.NamespaceHeader)},
		written: make(chan struct{}),
		unread:  make(chan struct{}),
		beats:   beats{silence: welcomeTimeout},
	}
	grab := &hijacked{ResponseWriter: w}
	conn, err := websocket.Accept(grab, r, &websocket.AcceptOptions{
		Subprotocols:    wire.Subprotocols(),
		CompressionMode: websocket.CompressionDisabled,
		OnPingReceived: func(context.Context, []byte) bool {
			s.armWrite()
			return true
		},
	})
	if err != nil {
		h.metrics.refused.WithLabelValues("handshake").Inc()
		h.log.DebugContext(r.Context(), "agent refused", obs.Addr(r.RemoteAddr), obs.Err(err))
		return
	}
	conn.SetReadLimit(-1) // readFrame has the limit, and says so to the agent
	s.conn, s.net = conn, grab.conn
	s.format, _ = wire.FormatOf(conn.Subprotocol())
	keepAlive(s.net.Conn)
	_ = s.net.SetReadDeadline(time.Now().Add(h.cfg.HelloTimeout))
	h.metrics.connected.Inc()
	// The session outlives the request, and its reads are ended by deadlines: a
	// context that can end would cost the library a timer for each read.
	if !h.start(context.Background(), s) {
		_ = conn.Close(websocket.StatusGoingAway, "the node takes no agents at the moment")
	}
}

// refuse answers a request that is not upgraded with a problem (RFC 9457).
func (h *Hub) refuse(w http.ResponseWriter, status int, code, detail string) {
	h.metrics.refused.WithLabelValues(code).Inc()
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(struct {
		Type   string `json:"type"`
		Title  string `json:"title"`
		Status int    `json:"status"`
		Code   string `json:"code"`
		Detail string `json:"detail"`
	}{"urn:orrery:problem:" + code, http.StatusText(status), status, code, detail})
}

// offers reports whether the request offers a subprotocol that we speak.
func offers(r *http.Request) bool {
	for _, v := range r.Header.Values("Sec-WebSocket-Protocol") {
		for p := range strings.SplitSeq(v, ",") {
			if _, ok := wire.FormatOf(strings.TrimSpace(p)); ok {
				return true
			}
		}
	}
	return false
}

// hijacked keeps the connection that the WebSocket library takes over, for its
// deadlines.
type hijacked struct {
	http.ResponseWriter
	conn *socket
}

// socket is the connection under a WebSocket.
type socket struct {
	net.Conn

	// refused means that the agent has broken a rule. While the library waits for its close it discards
	// what comes, byte by byte; discarded counts that.
	refused   atomic.Bool
	discarded atomic.Int64
}

// maxDiscarded is after how many such bytes the agent is cut off.
const maxDiscarded = 2 * wire.MaxFrame

// Read implements io.Reader.
func (c *socket) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if !c.refused.Load() {
		return n, err
	}
	all := c.discarded.Add(int64(n))
	if all > maxDiscarded {
		return 0, net.ErrClosed
	}
	if all%(surplusRate/1000) < int64(n) { // a millisecond's worth is full
		time.Sleep(time.Millisecond)
	}
	return n, err
}

// socketBuffer is the size in bytes of the two buffers that each connection has for as long as it lasts. A heartbeat,
// or a small job, fits; the most of a larger frame goes past them.
const socketBuffer = 1 << 10

// Hijack implements http.Hijacker.
func (w *hijacked) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, rw, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	w.conn = &socket{Conn: conn}
	if rw.Reader.Buffered()+rw.Writer.Buffered() == 0 {
		rw = bufio.NewReadWriter(bufio.NewReaderSize(w.conn, socketBuffer), bufio.NewWriterSize(conn, socketBuffer))
	}
	return w.conn, rw, nil
}

// keepAlive lets the system notice a peer that vanished without a word even before
// the heartbeats do.
func keepAlive(c net.Conn) {
	for { // TLS, and what counts connections
		t, ok := c.(interface{ NetConn() net.Conn })
		if !ok {
			break
		}
		c = t.NetConn()
	}
	if t, ok := c.(*net.TCPConn); ok {
		_ = t.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: 15 * time.Second, Interval: 5 * time.Second, Count: 3})
	}
}
