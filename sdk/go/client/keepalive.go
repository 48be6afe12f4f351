package client

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/http"
)

// keptAlive returns r with the preference that makes a node send keep-alives until its response is
// ready. Use it for a request that can outlast the idle timeout of a proxy.
func (r request) keptAlive() request {
	header := http.Header{}
	maps.Copy(header, r.header.Clone())
	header.Add("Prefer", "keep-alive")
	r.header = header
	return r
}

// withEnvelopes returns a copy of c that can send requests from [request.keptAlive].
func withEnvelopes(c *http.Client) *http.Client {
	wrapped := *c
	wrapped.Transport = envelopeTransport{cmp.Or(c.Transport, http.DefaultTransport)}
	return &wrapped
}

// envelopeTransport replaces each envelope with the response inside it. An envelope is the response
// that carries the keep-alives: its body is any number of newlines, and then the actual response.
type envelopeTransport struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t envelopeTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	envelope, err := t.next.RoundTrip(req)
	if err != nil || envelope.Header.Get("Content-Type") != "message/http" {
		return envelope, err
	}

	body := bufio.NewReader(envelope.Body)
	for {
		if next, err := body.Peek(1); err != nil || next[0] != '\n' {
			break
		}
		_, _ = body.Discard(1)
	}

	resp, err := http.ReadResponse(body, req)
	if err != nil {
		_ = envelope.Body.Close()
		return nil, fmt.Errorf("wait for the response: %w", err)
	}

	resp.Body = struct {
		io.Reader
		io.Closer
	}{resp.Body, envelope.Body}
	return resp, nil
}

// CloseIdleConnections is called by [http.Client.CloseIdleConnections].
func (t envelopeTransport) CloseIdleConnections() {
	(&http.Client{Transport: t.next}).CloseIdleConnections()
}
