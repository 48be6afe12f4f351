package coalesce

import (
	"bufio"
	"cmp"
	"io"
	"net/http"
	"sync"
)

const (
	// minBatchBytes is the size in bytes up to which a frame is one write anyway.
	minBatchBytes = 4000
	// bufferSize bounds what is gathered, in bytes.
	bufferSize = 256 << 10
)

// bufferPool shares write buffers, so that an idle connection holds none.
var bufferPool = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, bufferSize) }}

// Transport is an http.RoundTripper for one request to switch protocols. BatchWrites buffers writes to the connection that
// comes of it.
type Transport struct {
	base         http.RoundTripper
	upgradedConn bufferedConn
}

// NewTransport returns a Transport that connects with base; nil means http.DefaultTransport.
func NewTransport(base http.RoundTripper) *Transport {
	if base == nil {
		base = http.DefaultTransport
	}
	return &Transport{base: base}
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.base.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if rwc, ok := resp.Body.(io.ReadWriteCloser); ok && resp.StatusCode == http.StatusSwitchingProtocols {
		t.upgradedConn.ReadWriteCloser, resp.Body = rwc, &t.upgradedConn
	}
	return resp, nil
}

// BatchWrites calls write, which writes about size bytes to the connection, and returns when they are all sent.
// One goroutine calls it at a time; others may write meanwhile. A nil Transport only calls write.
func (t *Transport) BatchWrites(size int, write func() error) error {
	if t == nil || size <= minBatchBytes {
		return write()
	}
	t.upgradedConn.startBuffering()
	err := write()
	return cmp.Or(err, t.upgradedConn.flush())
}

// bufferedConn is the connection. Close does not wait for a write, and so ends it.
type bufferedConn struct {
	io.ReadWriteCloser

	mu  sync.Mutex
	buf *bufio.Writer // nil outside of BatchWrites
}

// Write implements io.Writer.
func (c *bufferedConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.buf != nil {
		return c.buf.Write(p)
	}
	return c.ReadWriteCloser.Write(p)
}

func (c *bufferedConn) startBuffering() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.buf = bufferPool.Get().(*bufio.Writer)
	c.buf.Reset(c.ReadWriteCloser)
}

func (c *bufferedConn) flush() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	err := c.buf.Flush()
	c.buf.Reset(nil)
	bufferPool.Put(c.buf)
	c.buf = nil
	return err
}
