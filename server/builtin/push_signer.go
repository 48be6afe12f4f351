package builtin

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/auth/webhook"
	"github.com/orrery-io/orrery/internal/shared/blocking"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// pushSigner adds the headers that https://www.standardwebhooks.com specifies.
type pushSigner struct {
	agent *agent.Agent
	file  string // "" if requests are unsigned
	guard *blocking.Guard
	log   *slog.Logger

	mu      sync.Mutex
	keys    [][]byte
	readAt  time.Time
	readErr error
}

func newPushSigner(a *agent.Agent, file string, log *slog.Logger) (s *pushSigner, err error) {
	s = &pushSigner{agent: a, file: file, guard: blocking.NewGuard(time.Second), log: log}
	if file != "" {
		s.keys, err = s.readKeys()
	}
	return s, err
}

func (s *pushSigner) sign(ctx context.Context, h http.Header, j *agent.RawJob, body []byte) {
	id, timestamp := s.messageID(j), strconv.FormatInt(time.Now().Unix(), 10)
	h.Set("Webhook-Id", id)
	h.Set("Webhook-Timestamp", timestamp)
	if s.file != "" {
		h.Set("Webhook-Signature", webhook.Sign(id, timestamp, body, s.currentKeys(ctx)...))
	}
}

// messageID returns an ID that all attempts of a job share, and that no job of any other cluster has.
func (s *pushSigner) messageID(j *agent.RawJob) string {
	if j.IsCall() {
		return "call_" + rand.Text()
	}
	name := fmt.Appendln(nil, s.agent.ClusterID(), j.ID, j.CreatedAt.UnixMilli())
	if j.IsLocal() {
		name = fmt.Appendln(nil, s.agent.Namespace(), s.agent.ID(), j.Schedule, j.Tick.UnixMilli())
	}
	return fmt.Sprintf("job_%.16x", sha256.Sum256(name))
}

// currentKeys returns the last valid contents of the file, which it reads at most once a second.
func (s *pushSigner) currentKeys(ctx context.Context) [][]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.readAt) < time.Second {
		return s.keys
	}
	keys, err := blocking.CallRejectingPipes(ctx, s.guard, s.readKeys, s.file)
	if err == nil {
		s.keys = keys
	} else if s.readErr == nil {
		s.log.WarnContext(ctx, "cannot read the push key file; using the previous keys", "error", err)
	}
	s.readAt = time.Now()
	s.readErr = err
	return s.keys
}

func (s *pushSigner) readKeys() (keys [][]byte, err error) {
	text, err := os.ReadFile(s.file)
	if err != nil {
		return nil, err
	}
	for line := range strings.FieldsSeq(string(text)) {
		key, ok := webhook.ParseKey(line)
		if !ok {
			return nil, fmt.Errorf("key %d in %s must be whsec_ followed by at least %d bytes in base64", len(keys)+1, s.file, webhook.MinKeyBytes)
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("%s contains no key", s.file)
	}
	return keys, nil
}
