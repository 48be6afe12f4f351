package connectiontest

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/coder/websocket"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

const (
	// serverName is the Server header of a proxy's own responses.
	serverName = "gatekeeper/1.0"
	// hiddenHost is a name that only a forwardProxy resolves.
	hiddenHost = "cluster.orrery.test"
)

// An exchange is a request that has reached a proxy.
type exchange struct {
	path, requestID, token, body string
	// conn numbers the proxy's connections, starting at 1.
	conn int
	at   time.Time
}

// A fault handles a request in the proxy's place. It may call forward to pass the request to the node.
type fault func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc)

// A proxy is one address of the cluster. It is safe for concurrent use.
type proxy struct {
	*scenario
	addr string

	mu          sync.Mutex
	listener    net.Listener
	conns       []net.Conn
	exchanges   []exchange
	fault       fault
	certificate *tls.Certificate
	// advertised replaces the node addresses that agents receive.
	advertised []string
	welcomes   int
}

type connNumberKey struct{}

func (s *scenario) newProxy() *proxy {
	p := &proxy{scenario: s, addr: s.freeAddr()}
	p.start()
	s.t.Cleanup(p.stop)
	return p
}

func (p *proxy) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
}

func (p *proxy) setFault(f fault) { p.update(func() { p.fault = f }) }

func (p *proxy) url() string { return p.urlWithHost("127.0.0.1") }

func (p *proxy) urlWithHost(host string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, port, _ := net.SplitHostPort(p.addr)
	if p.certificate != nil {
		return "https://" + host + ":" + port
	}
	return "http://" + host + ":" + port
}

func (p *proxy) start() {
	// A driver that another case is starting holds copies of this process's sockets between fork and
	// exec, so a port can stay in use after its listener was closed.
	var listener net.Listener
	p.eventually("the release of "+p.addr, func() bool {
		var err error
		if listener, err = p.listen(p.t.Context(), "tcp", p.addr); !errors.Is(err, syscall.EADDRINUSE) {
			p.check(err)
		}
		return err == nil
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.certificate != nil {
		listener = tls.NewListener(listener, &tls.Config{Certificates: []tls.Certificate{*p.certificate}})
	}
	p.listener = listener
	server := &http.Server{Handler: p, ErrorLog: log.New(io.Discard, "", 0)}
	server.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.conns = append(p.conns, c)
		return context.WithValue(ctx, connNumberKey{}, len(p.conns))
	}
	go server.Serve(listener)
}

// stop closes all connections and refuses new ones.
func (p *proxy) stop() {
	p.update(func() { p.listener.Close() })
	p.dropConnections()
}

func (p *proxy) dropConnections() {
	for _, c := range p.connections() {
		c.Close()
	}
}

func (p *proxy) connections() (conns []net.Conn) {
	p.update(func() { conns = slices.Clone(p.conns) })
	return conns
}

// matching returns the requests whose path or body contains text.
func (p *proxy) matching(text string) (found []exchange) {
	p.update(func() { found = slices.Clone(p.exchanges) })
	return slices.DeleteFunc(found, func(e exchange) bool { return !strings.Contains(e.path+e.body, text) })
}

// awaitWelcomes waits until the node has accepted n agent connections through the proxy.
func (p *proxy) awaitWelcomes(n int) {
	p.t.Helper()
	p.eventually(fmt.Sprint("agent connection ", n), func() (done bool) {
		p.update(func() { done = p.welcomes >= n })
		return done
	})
}

func (p *proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	p.mu.Lock()
	p.exchanges = append(p.exchanges, exchange{r.URL.Path, r.Header.Get("Orrery-Request-Id"), bearerToken(r), string(body), connNumber(r), time.Now()})
	fault := p.fault
	p.mu.Unlock()
	if fault == nil {
		p.forward(w, r)
	} else {
		fault(w, r, p.forward)
	}
}

func connNumber(r *http.Request) int { return r.Context().Value(connNumberKey{}).(int) }

func bearerToken(r *http.Request) string {
	return strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
}

// forward passes a request to the node, in the scenario's namespace.
func (p *proxy) forward(w http.ResponseWriter, r *http.Request) {
	r.Header.Del("Authorization")
	r.Header.Set(job.NamespaceHeader, p.namespace)
	if r.Header.Get("Upgrade") != "" {
		p.forwardAgent(w, r)
	} else {
		relayRequest(w, r, p.httpClient, p.nodeURL)
	}
}

func relayRequest(w http.ResponseWriter, r *http.Request, c *http.Client, baseURL string) {
	req, err := http.NewRequestWithContext(r.Context(), r.Method, baseURL+r.URL.RequestURI(), r.Body)
	if err != nil {
		panic(err)
	}
	req.Header, req.ContentLength = r.Header, r.ContentLength
	resp, err := c.Do(req)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer resp.Body.Close()
	maps.Copy(w.Header(), resp.Header)
	w.WriteHeader(resp.StatusCode)
	io.Copy(w, resp.Body)
}

func (p *proxy) forwardAgent(w http.ResponseWriter, r *http.Request) {
	format, protocols := wire.JSON, []string{wire.SubprotocolJSON}
	if strings.Contains(r.Header.Get("Sec-WebSocket-Protocol"), wire.SubprotocolMsgpack) {
		format, protocols = wire.Msgpack, []string{wire.SubprotocolMsgpack}
	}
	node, _, err := websocket.Dial(r.Context(), p.nodeURL+wire.ConnectPath, &websocket.DialOptions{
		HTTPClient: p.httpClient, Subprotocols: protocols, HTTPHeader: http.Header{job.NamespaceHeader: {p.namespace}},
	})
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	defer node.CloseNow()
	agent, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: protocols})
	if err != nil {
		return
	}
	var wg sync.WaitGroup
	wg.Go(func() { p.relayFrames(r.Context(), format, agent, node) })
	p.relayFrames(r.Context(), format, node, agent)
	wg.Wait()
}

// relayFrames forwards frames until either connection closes.
func (p *proxy) relayFrames(ctx context.Context, format wire.Format, from, to *websocket.Conn) {
	defer to.CloseNow()
	for {
		frameType, frame, err := from.Read(ctx)
		if err != nil {
			return
		}
		messages, err := wire.DecodeFrame(format, frame, wire.DecodeLimits{})
		if err != nil {
			return
		}
		welcomes := 0
		for _, m := range messages {
			if m.Welcome != nil {
				welcomes++
				p.update(func() { m.Welcome.NodeURLs = p.advertised })
			} else if m.Nodes != nil {
				p.update(func() { m.Nodes.URLs = p.advertised })
			}
		}
		frame, err = wire.AppendFrame(nil, format, messages)
		if err != nil || to.Write(ctx, frameType, frame) != nil {
			return
		}
		p.update(func() { p.welcomes += welcomes })
	}
}

// restartWithNewCA writes a new CA to the file that it returns, and then serves HTTPS with a certificate
// from that CA.
func (p *proxy) restartWithNewCA() string {
	issue := func(template *x509.Certificate, issuer *tls.Certificate) *tls.Certificate {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		p.check(err)
		template.Subject = pkix.Name{CommonName: rand.Text()}
		template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(24*time.Hour)
		if issuer == nil {
			issuer = &tls.Certificate{Leaf: template, PrivateKey: key}
		}
		der, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, key.Public(), issuer.PrivateKey)
		p.check(err)
		leaf, err := x509.ParseCertificate(der)
		p.check(err)
		return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
	}
	ca := issue(&x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}, nil)
	leaf := issue(&x509.Certificate{
		DNSNames: []string{hiddenHost}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}, ca)
	file := p.writeFile("ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Leaf.Raw})))
	p.update(func() { p.certificate = leaf })
	p.stop()
	p.start()
	return file
}

// silence accepts a request and never responds.
func silence(_ http.ResponseWriter, r *http.Request, _ http.HandlerFunc) {
	<-r.Context().Done()
	panic(http.ErrAbortHandler)
}

func delay(d time.Duration) fault {
	return func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
		if !ctxutil.Sleep(r.Context(), d) {
			panic(http.ErrAbortHandler)
		}
		forward(w, r)
	}
}

// reject responds as a proxy does.
func reject(status int) fault {
	return func(w http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) {
		w.Header().Set("Server", serverName)
		w.Header().Set("Content-Type", "text/html")
		w.WriteHeader(status)
		fmt.Fprint(w, "<html>no</html>")
	}
}

// problem responds as a node does.
func problem(status int, code string) fault {
	return func(w http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) {
		w.Header().Set("Content-Type", "application/problem+json")
		if status == http.StatusTooManyRequests {
			w.Header().Set("Retry-After", "1")
		}
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"status":%d,"code":%q,"title":%q,"detail":"injected"}`, status, code, http.StatusText(status))
	}
}

func requireToken(tokens ...string) fault {
	return func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
		if r.URL.Path == "/readyz" || slices.Contains(tokens, bearerToken(r)) {
			forward(w, r)
		} else {
			problem(http.StatusUnauthorized, "unauthorized")(w, r, nil)
		}
	}
}

// inTurn applies one fault to each request, and forwards the requests that follow.
func inTurn(faults ...fault) fault {
	remaining := make(chan fault, len(faults))
	for _, f := range faults {
		remaining <- f
	}
	return func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
		select {
		case f := <-remaining:
			f(w, r, forward)
		default:
			forward(w, r)
		}
	}
}

// newForwardProxy returns a proxy for HTTP_PROXY and HTTPS_PROXY that sends everything to target. Like
// most forward proxies, it passes a WebSocket only through CONNECT.
func (s *scenario) newForwardProxy(target *proxy) *proxy {
	p := s.newProxy()
	p.setFault(func(w http.ResponseWriter, r *http.Request, _ http.HandlerFunc) {
		if r.Method != http.MethodConnect {
			r.Header.Del("Upgrade")
			relayRequest(w, r, s.httpClient, target.url())
			return
		}
		upstream, err := net.Dial("tcp", target.addr)
		if err != nil {
			panic(http.ErrAbortHandler)
		}
		defer upstream.Close()
		conn, buffered, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 200 OK\r\n\r\n")
		go func() {
			io.Copy(upstream, buffered)
			upstream.Close()
		}()
		io.Copy(conn, upstream)
	})
	return p
}
