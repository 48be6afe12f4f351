package coalesce

import (
	"bufio"
	"cmp"
	"io"
	"net/http"
	"sync"
)

const (
	// minBatchBytes is the threshold for buffering. A frame of this size or less is not buffered,
	// because it already fits in a single write.
	minBatchBytes = 4000
	// bufferSize is the maximum number of bytes combined into one write.
	bufferSize = 256 << 10
)

// bufferPool shares write buffers, so that an idle connection holds none.
var bufferPool = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, bufferSize) }}

// Transport is an http.RoundTripper for a single protocol upgrade request. It wraps the upgraded
// connection so that BatchWrites can buffer writes to it.
type Transport struct {
	base         http.RoundTripper
	upgradedConn bufferedConn
}

// NewTransport returns a Transport that sends its request through base. If base is nil, it uses
// http.DefaultTransport.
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
	if conn, ok := resp.Body.(io.ReadWriteCloser); ok && resp.StatusCode == http.StatusSwitchingProtocols {
		t.upgradedConn.ReadWriteCloser = conn
		resp.Body = &t.upgradedConn
	}
	return resp, nil
}

// BatchWrites runs the given function while buffering the connection's writes, and then flushes the
// buffer. Pass the approximate number of bytes to be written as size. If size is small or t is nil,
// the function runs without buffering.
//
// Calls to BatchWrites must not overlap, but other goroutines may write to the connection during a
// call.
func (t *Transport) BatchWrites(size int, write func() error) error {
	if t == nil || size <= minBatchBytes {
		return write()
	}

	t.upgradedConn.startBuffering()
	writeErr := write()
	flushErr := t.upgradedConn.flush()
	return cmp.Or(writeErr, flushErr)
}

// bufferedConn is an upgraded connection whose writes can be buffered. Close does not take mu, so
// it can interrupt a blocked write.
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
