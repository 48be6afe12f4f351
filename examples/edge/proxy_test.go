package main

import (
	"io"
	"net"
	"strings"
	"sync"
	"testing"
)

// tcpProxy is the network between a device and its node.
type tcpProxy struct {
	listener net.Listener
	nodeAddr string

	mu           sync.Mutex
	disconnected bool
	openConns    []net.Conn
}

func newTCPProxy(t *testing.T, node string) *tcpProxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c := &tcpProxy{listener: l, nodeAddr: strings.TrimPrefix(node, "http://")}
	var carrying sync.WaitGroup
	carrying.Go(func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			carrying.Go(func() { c.forward(near) })
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		c.disconnect()
		carrying.Wait()
	})
	return c
}

func (c *tcpProxy) url() string { return "http://" + c.listener.Addr().String() }

// forward passes on what both sides say until one of them has ended.
func (c *tcpProxy) forward(near net.Conn) {
	defer near.Close()
	far, err := net.Dial("tcp", c.nodeAddr)
	if err != nil {
		return
	}
	defer far.Close()
	c.mu.Lock()
	if c.disconnected {
		c.mu.Unlock()
		return
	}
	c.openConns = append(c.openConns, near, far)
	c.mu.Unlock()
	go func() {
		_, _ = io.Copy(far, near)
		_ = far.Close()
	}()
	_, _ = io.Copy(near, far)
}

func (c *tcpProxy) disconnect() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.disconnected = true
	for _, conn := range c.openConns {
		_ = conn.Close()
	}
	c.openConns = nil
}

func (c *tcpProxy) reconnect() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.disconnected = false
}
