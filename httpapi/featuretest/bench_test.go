package featuretest

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
)

// BenchmarkSubmit measures the handler for POST /v1/jobs. Its fake node answers each proposal with
// the same existing job, so the benchmark measures the HTTP layer without the cost of consensus.
func BenchmarkSubmit(b *testing.B) {
	for _, bb := range []struct{ name, body string }{
		{"small", `{"type":"email.send","queue":"mail","payload":{"to":"ada@example.org","subject":"hello"}}`},
		{"200B", `{"type":"email.send","queue":"mail","payload":{"to":"ada@example.org","subject":"hello","text":"` + strings.Repeat("x", 120) + `"},"priority":7,"max_attempts":3,"tags":["a","b"],"metadata":{"env":"prod"}}`},
		{"key", `{"type":"email.send","idempotency_key":"k","payload":{"to":"ada@example.org","subject":"hello"}}`},
	} {
		b.Run(bb.name, func(b *testing.B) {
			t := newTestAPI(b)
			id := t.submitJob()
			t.setNode(fixedResultNode{id, t.node.lastLogIndex})
			w := &discardWriter{header: http.Header{}}
			b.ReportAllocs()
			for b.Loop() {
				r := newSubmitBenchRequest(bb.body)
				clear(w.header)
				t.ServeHTTP(w, r)
				if w.status != 201 {
					b.Fatal(w.status)
				}
			}
		})
	}
}

func BenchmarkBatch(b *testing.B) {
	t := newTestAPI(b)
	raw := []byte("[" + strings.Repeat(`{"type":"email.send","queue":"mail","payload":{"to":"ada@example.org","subject":"hello"}},`, 999) + `{"type":"x"}]`)
	id := t.submitJob()
	t.setNode(fixedResultNode{id, t.node.lastLogIndex})
	w := &discardWriter{header: http.Header{}}
	b.ReportAllocs()
	for b.Loop() {
		r := newSubmitBenchRequest(string(raw))
		r.URL.Path, r.RequestURI = "/v1/jobs/batch", "/v1/jobs/batch"
		t.ServeHTTP(w, r)
		if w.status != 200 {
			b.Fatal(w.status)
		}
	}
	b.ReportMetric(float64(b.N)*1000/b.Elapsed().Seconds(), "jobs/s")
}

func BenchmarkEncodeJob(b *testing.B) {
	t := newTestAPI(b)
	j, err := t.machine.Job(b.Context(), t.submitJob(func(s *model.Spec) { s.Payload = job.JSON(`{"to":"ada@example.org","subject":"hello"}`) }))
	if err != nil {
		b.Fatal(err)
	}
	var buf bytes.Buffer
	b.ReportAllocs()
	for b.Loop() {
		buf.Reset()
		if err := rest.AppendJSONLine(&buf, j); err != nil {
			b.Fatal(err)
		}
	}
	if !json.Valid(buf.Bytes()) {
		b.Fatal("the output is not valid JSON")
	}
}

// BenchmarkSubmitHTTP measures POST /v1/jobs over 64 loopback connections, including the client's
// work.
func BenchmarkSubmitHTTP(b *testing.B) {
	t := newTestAPI(b)
	id := t.submitJob()
	t.setNode(fixedResultNode{id, t.node.lastLogIndex})
	srv := httptest.NewServer(t)
	defer srv.Close()
	const text = `{"type":"email.send","queue":"mail","payload":{"to":"ada@example.org","subject":"hello"}}`
	request := fmt.Sprintf("POST /v1/jobs HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(text), text)
	b.SetParallelism(64 / runtime.GOMAXPROCS(0))
	b.ReportAllocs()
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		c, err := net.Dial("tcp", srv.Listener.Addr().String())
		if err != nil {
			b.Error(err)
			return
		}
		defer c.Close()
		r := bufio.NewReader(c)
		for pb.Next() {
			if _, err := io.WriteString(c, request); err != nil {
				b.Error(err)
				return
			}
			resp, err := http.ReadResponse(r, nil)
			if err != nil || resp.StatusCode != 201 {
				b.Error(resp, err)
				return
			}
			_, _ = io.Copy(io.Discard, resp.Body)
			resp.Body.Close()
		}
	})
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "requests/s")
}
