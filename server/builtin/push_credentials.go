package builtin

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/auth/webhook"
	"github.com/orrery-io/orrery/internal/payloads"
	"github.com/orrery-io/orrery/internal/shared/blocking"
	"github.com/orrery-io/orrery/internal/shared/textfile"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// pushCredentials holds the contents of the key file and the header file.
type pushCredentials struct {
	keys    *reloadedFile[[][]byte]
	headers *reloadedFile[http.Header]
}

func newPushCredentials(cfg *PushConfig) (pushCredentials, error) {
	keys, keysErr := newReloadedFile(cfg.KeyFile, parsePushKeys, cfg.Log)
	headers, headersErr := newReloadedFile(cfg.HeaderFile, parsePushHeaders, cfg.Log)
	return pushCredentials{keys, headers}, cmp.Or(keysErr, headersErr)
}

// signature returns the headers that https://www.standardwebhooks.com specifies.
func (c pushCredentials) signature(ctx context.Context, id string, body []byte) http.Header {
	timestamp := strconv.FormatInt(time.Now().Unix(), 10)
	header := http.Header{"Webhook-Id": {id}, "Webhook-Timestamp": {timestamp}}
	if keys := c.keys.current(ctx); keys != nil {
		header.Set("Webhook-Signature", webhook.Sign(id, timestamp, body, keys...))
	}
	return header
}

// pushMessageID returns an ID that all attempts of a job share, and that no job of any other cluster has.
func pushMessageID(a *agent.Agent, j *agent.RawJob) string {
	if j.IsCall() {
		return "call_" + rand.Text()
	}
	name := fmt.Appendln(nil, a.ClusterID(), j.ID, j.CreatedAt.UnixMilli())
	name = append(name, payloadSuffix(j)...)
	return fmt.Sprintf("job_%.16x", sha256.Sum256(name))
}

func parsePushKeys(text string) (keys [][]byte, err error) {
	for line := range strings.FieldsSeq(text) {
		key, ok := webhook.ParseKey(line)
		if !ok {
			return nil, fmt.Errorf("key %d must be whsec_ followed by at least %d bytes in base64", len(keys)+1, webhook.MinKeyBytes)
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, errors.New("the file contains no key")
	}
	return keys, nil
}

var (
	headerLine = regexp.MustCompile(`^([\w.-]+):\s*(.+)$`)
	// reservedHeader includes the idempotency keys, which would allow net/http to send a request twice.
	reservedHeader = regexp.MustCompile(`(?i)^(webhook-(id|timestamp|signature)|content-(type|length)|(accept|content|transfer)-encoding|(x-)?idempotency-key)$`)
)

// parsePushHeaders parses a header file. Its errors quote no value.
func parsePushHeaders(text string) (http.Header, error) {
	header := http.Header{}
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		match := headerLine.FindStringSubmatch(line)
		switch {
		case line == "", line[0] == '#':
		case match == nil, !payloads.IsHeaderValue(line):
			return nil, fmt.Errorf(`line %d must have the form "Name: value"`, i+1)
		case reservedHeader.MatchString(match[1]):
			return nil, fmt.Errorf("the header %s is reserved; remove line %d", match[1], i+1)
		default:
			header.Add(match[1], match[2])
		}
	}

	if len(header) == 0 {
		return nil, errors.New("the file contains no header")
	}
	return header, nil
}

// reloadedFile caches the parsed contents of a file. With an empty path, they are the zero value.
type reloadedFile[T any] struct {
	path  string
	parse func(string) (T, error)
	guard *blocking.Guard
	log   *slog.Logger

	mu      sync.Mutex
	value   T
	readAt  time.Time
	readErr error
}

func newReloadedFile[T any](path string, parse func(string) (T, error), log *slog.Logger) (f *reloadedFile[T], err error) {
	f = &reloadedFile[T]{path: path, parse: parse, guard: blocking.NewGuard(time.Second), log: log}
	if path != "" {
		f.value, err = f.read()
	}
	return f, err
}

// current returns the last valid contents of the file, which it reads at most once a second.
func (f *reloadedFile[T]) current(ctx context.Context) T {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.path == "" || time.Since(f.readAt) < time.Second {
		return f.value
	}

	value, err := blocking.CallRejectingPipes(ctx, f.guard, f.read, f.path)
	if err == nil {
		f.value = value
	} else if f.readErr == nil {
		f.log.WarnContext(ctx, "cannot reload push credentials; using the previous contents", "error", err)
	}

	f.readAt = time.Now()
	f.readErr = err
	return f.value
}

func (f *reloadedFile[T]) read() (value T, err error) {
	text, err := textfile.Read(f.path, textfile.MaxBytes)
	if err != nil {
		return value, err
	}
	value, err = f.parse(string(text))
	if err != nil {
		return value, fmt.Errorf("%s: %w", f.path, err)
	}
	return value, nil
}
