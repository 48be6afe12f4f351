package bench

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// JobType is the type of all benchmark jobs.
const JobType = "bench.noop"

// timestampDigits is the number of digits in the timestamp at the start of each payload.
const timestampDigits = 16

// requestTemplate is a prerendered HTTP request. Only the request ID and the payloads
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
	randomPayloads        bool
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
	t := &requestTemplate{requestIDOffset: head.Len()}
	head.WriteString(timestampPlaceholder + "\r\n\r\n")
	t.bodyOffset = head.Len()
	for _, at := range timestampOffsets {
		t.timestampOffsets = append(t.timestampOffsets, t.bodyOffset+at)
	}
	if c.randomPayloads {
		t.randomBytes = c.payloadBytes - 2 - timestampDigits
	}
	t.raw = append(head.Bytes(), body.Bytes()...)
	return t
}

const timestampPlaceholder = "0000000000000000"

// encodeJob returns the JSON of one job submission. The job's payload is a string that starts with
// timestampPlaceholder.
func (c templateConfig) encodeJob() []byte {
	payload := make([]byte, c.payloadBytes-2-timestampDigits)
	for i := range payload {
		payload[i] = 'x'
	}
	s := struct {
		Type      string       `json:"type"`
		Queue     string       `json:"queue"`
		Payload   string       `json:"payload"`
		Retention job.Duration `json:"retention,omitempty"`
	}{JobType, c.queue, timestampPlaceholder + string(payload), job.DurationOf(c.jobRetention)}
	b, err := json.Marshal(s)
	if err != nil {
		panic(err) // encoding this struct cannot fail
	}
	return b
}

// fill writes the request ID and the jobs' due time into the template.
func (t *requestTemplate) fill(id uint64, due time.Duration) {
	putZeroPadded(t.raw[t.requestIDOffset:t.requestIDOffset+requestIDDigits], id)
	if len(t.timestampOffsets) == 0 {
		return
	}
	first := t.raw[t.timestampOffsets[0] : t.timestampOffsets[0]+timestampDigits]
	putZeroPadded(first, uint64(max(due, 0)))
	for _, at := range t.timestampOffsets[1:] {
		copy(t.raw[at:at+timestampDigits], first)
	}
	for _, at := range t.timestampOffsets {
		putRandomText(t.raw[at+timestampDigits:][:t.randomBytes])
	}
}

// putRandomText fills b with random base64 characters.
func putRandomText(b []byte) {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	var bits uint64
	for i := range b {
		if i%8 == 0 {
			bits = rand.Uint64()
		}
		b[i], bits = alphabet[bits%64], bits/64
	}
}

// putZeroPadded fills b with the decimal digits of n, padded with leading zeros.
func putZeroPadded(b []byte, n uint64) {
	for i := len(b) - 1; i >= 0; i-- {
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
