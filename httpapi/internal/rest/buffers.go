package rest

import (
	"bytes"
	"sync"
)

// maxPooledBufferBytes is the capacity in bytes above which a buffer is dropped instead of reused.
const maxPooledBufferBytes = 256 << 10

// bufferPool holds buffers for request and response bodies.
var bufferPool sync.Pool

// GetBuffer returns an empty buffer from the pool.
func GetBuffer() *bytes.Buffer {
	if b, ok := bufferPool.Get().(*bytes.Buffer); ok {
		return b
	}
	return bytes.NewBuffer(make([]byte, 0, 2048))
}

// PutBuffer returns b to the pool. The caller must not use b or its contents afterward.
func PutBuffer(b *bytes.Buffer) {
	if b.Cap() <= maxPooledBufferBytes {
		b.Reset()
		bufferPool.Put(b)
	}
}
