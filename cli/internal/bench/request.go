package bench

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/workload"
)

// JobType is the type of all benchmark jobs.
const JobType = "bench.noop"

// timestampDigits is the number of digits in the timestamp at the start of each payload.
const timestampDigits = 16

// requestTemplate is a prerendered HTTP request. Only the request ID, the payloads and the keys
// are overwritten before each use.
type requestTemplate struct {
	raw []byte
	// These fields are byte offsets into the rendered request:
	//   - bodyOffset is the start of the body.
	//   - requestIDOffset is the start of the request ID's digits.
	//   - timestampOffsets has the start of each job's timestamp.
	bodyOffset       int
	requestIDOffset  int
	timestampOffsets []int
	// randomBytes is the number of bytes after each timestamp that are replaced with random text.
	randomBytes int
	// keyDistance is the offset in bytes of each job's idempotency key from its timestamp, or 0 without
	// keys.
	keyDistance int
	seed        uint64
}

// requestIDDigits is the number of digits in the counter at the end of a request ID.
const requestIDDigits = 16

// templateConfig is the input for rendering a requestTemplate.
type templateConfig struct {
	host, basePath, token string
	requestIDPrefix       string
	queue                 string
	jobRetention          time.Duration
	jobCount              int
	payloadBytes          int
	keys                  bool
	seed                  uint64
	useBatchEndpoint      bool
}

func newRequestTemplate(c templateConfig) *requestTemplate {
	item := c.encodeJob()
	var body bytes.Buffer
	var timestampOffsets []int
	if c.useBatchEndpoint {
		body.WriteByte('[')
	}
	for i := range c.jobCount {
		if i > 0 {
			body.WriteByte(',')
		}
		timestampOffsets = append(timestampOffsets, body.Len()+bytes.Index(item, []byte(timestampPlaceholder)))
		body.Write(item)
	}
	path := c.basePath + "/v1/jobs"
	if c.useBatchEndpoint {
		body.WriteByte(']')
		path += "/batch"
	}
	var head bytes.Buffer
	fmt.Fprintf(&head, "POST %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: orrery-bench\r\nAccept: application/json\r\n"+
		"Content-Type: application/json\r\nContent-Length: %d\r\n", path, c.host, body.Len())
	if c.token != "" {
		fmt.Fprintf(&head, "Authorization: Bearer %s\r\n", c.token)
	}
	fmt.Fprintf(&head, "Orrery-Request-Id: %s-", c.requestIDPrefix)
	t := &requestTemplate{requestIDOffset: head.Len(), randomBytes: c.payloadBytes - minPayloadBytes, seed: c.seed}
	head.WriteString(timestampPlaceholder + "\r\n\r\n")
	t.bodyOffset = head.Len()
	for _, at := range timestampOffsets {
		t.timestampOffsets = append(t.timestampOffsets, t.bodyOffset+at)
	}
	if c.keys {
		t.keyDistance = bytes.Index(item, []byte(keyPlaceholder)) - bytes.Index(item, []byte(timestampPlaceholder))
	}
	t.raw = append(head.Bytes(), body.Bytes()...)
	return t
}

const (
	timestampPlaceholder = "0000000000000000"
	keyPlaceholder       = "kkkkkkkk-kkkk-kkkk-kkkk-kkkkkkkkkkkk"
)

func (c templateConfig) payloadPlaceholder() string {
	return timestampPlaceholder + strings.Repeat("x", c.payloadBytes-minPayloadBytes)
}

// encodeJob returns the JSON of one job submission. The job's payload is a string that starts with
// timestampPlaceholder.
func (c templateConfig) encodeJob() []byte {
	s := struct {
		Type      string       `json:"type"`
		Queue     string       `json:"queue"`
		Payload   string       `json:"payload"`
		Retention job.Duration `json:"retention,omitempty"`
		Key       string       `json:"idempotency_key,omitempty"`
	}{JobType, c.queue, c.payloadPlaceholder(), job.DurationOf(c.jobRetention), ""}
	if c.keys {
		s.Key = keyPlaceholder
	}
	b, err := json.Marshal(s)
	if err != nil {
		panic(err) // encoding this struct cannot fail
	}
	return b
}

// fill writes the request ID and the jobs' content into the template.
func (t *requestTemplate) fill(id uint64, due time.Duration) {
	putZeroPadded(t.raw[t.requestIDOffset:t.requestIDOffset+requestIDDigits], id)
	t.fillBody(id, due)
}

// fillBody writes the due time, the payloads and the keys. They depend only on the seed and the
// arguments, so a retry has the same body as the original request.
func (t *requestTemplate) fillBody(id uint64, due time.Duration) {
	first := t.raw[t.timestampOffsets[0] : t.timestampOffsets[0]+timestampDigits]
	putZeroPadded(first, uint64(max(due, 0)))
	for _, at := range t.timestampOffsets[1:] {
		copy(t.raw[at:at+timestampDigits], first)
	}
	content := workload.New(t.seed + id)
	for _, at := range t.timestampOffsets {
		content.FillText(t.raw[at+timestampDigits:][:t.randomBytes])
		if t.keyDistance != 0 {
			content.FillKey(t.raw[at+t.keyDistance:])
		}
	}
}

// putZeroPadded fills b with the decimal digits of n, padded with leading zeros.
func putZeroPadded(b []byte, n uint64) {
	for i := range slices.Backward(b) {
		b[i] = byte('0' + n%10)
		n /= 10
	}
}

// parsePayloadTimestamp returns the timestamp in a payload, or false if the payload was not created
// by a benchmark.
func parsePayloadTimestamp(payload []byte) (time.Duration, bool) {
	if len(payload) < 1+timestampDigits {
		return 0, false
	}
	n, err := strconv.ParseInt(string(payload[1:1+timestampDigits]), 10, 64)
	return time.Duration(n), err == nil
}
