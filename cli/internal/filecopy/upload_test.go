//go:build unix

package filecopy

import (
	"bytes"
	"encoding/json"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/payloads"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/builtin"
)

// skippingAgent is an HTTP transport that stores one file. Like an agent whose wait for earlier chunks
// has timed out, it skips a chunk that arrives early.
type skippingAgent struct {
	delay func(chunk int64) time.Duration

	mu                    sync.Mutex
	stored                []byte
	inflight, maxInflight int
}

func (a *skippingAgent) RoundTrip(r *http.Request) (*http.Response, error) {
	var result any = helloFile("x")
	if strings.HasSuffix(r.URL.Path, "file.put") {
		var put payloads.FilePut
		body, _ := io.ReadAll(r.Body)
		if err := payloads.Decode(body, &put); err != nil {
			return nil, err
		}
		result = a.put(&put)
	}

	w := httptest.NewRecorder()
	text, _ := json.Marshal(result)
	_ = json.NewEncoder(w).Encode(api.CallResult{Replies: []api.CallReply{{Outcome: "completed", Result: text}}})
	return w.Result(), nil
}

func (a *skippingAgent) put(put *payloads.FilePut) builtin.FilePutResult {
	a.mu.Lock()
	a.inflight++
	a.maxInflight = max(a.maxInflight, a.inflight)
	a.mu.Unlock()
	time.Sleep(a.delay(put.Offset / chunkBytes))

	a.mu.Lock()
	defer a.mu.Unlock()
	a.inflight--
	if put.Offset == int64(len(a.stored)) {
		a.stored = append(a.stored, put.Data...)
	}
	received := int64(len(a.stored))
	return builtin.FilePutResult{Received: received, Done: received == *put.Size, SHA256: put.SHA256}
}

func TestUploadAdaptsToLinkAndAgent(t *testing.T) {
	data := make([]byte, 8*chunkBytes+1)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	source := filepath.Join(t.TempDir(), "x")
	check(t, os.WriteFile(source, data, 0o600))

	for name, tt := range map[string]struct {
		delay      func(chunk int64) time.Duration
		concurrent bool
	}{
		"fast link":    {func(i int64) time.Duration { return time.Duration(30+i) * time.Millisecond }, true},
		"early chunks": {func(i int64) time.Duration { return time.Duration(30-i) * time.Millisecond }, true},
		"slow link":    {func(int64) time.Duration { return 10 * time.Second }, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			a := &skippingAgent{delay: tt.delay}
			c, err := client.New(client.Config{Addr: client.DefaultAddr, HTTP: &http.Client{Transport: a}})
			check(t, err)
			check(t, Copy(t.Context(), c, &output.Printer{Stdout: io.Discard, Stderr: io.Discard}, Options{}, []string{source}, "a:x"))
			if !bytes.Equal(a.stored, data) || a.maxInflight > 1 != tt.concurrent {
				t.Errorf("%s: stored %d of %d bytes with up to %d concurrent calls", name, len(a.stored), len(data), a.maxInflight)
			}
		})
	}
}
