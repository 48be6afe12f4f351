package bench

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// JobType is the type of every job of a measurement.
const JobType = "bench.noop"

// timestampDigits is the length of the time in a payload.
const timestampDigits = 16

// requestTemplate is a request that submits jobs, rendered once. Before it is sent again only
// the digits change: those of the request's id, and the time in each payload.
type requestTemplate struct {
	raw []byte
	// Offsets in raw of the body, the digits of the request ID, and the timestamp of each job.
	bodyOffset       int
	requestIDOffset  int
	timestampOffsets []int
}

// requestIDDigits is the length of the part of a request's id that changes.
const requestIDDigits = 16

// templateConfig is the input for rendering a requestTemplate.
type templateConfig struct {
	host, basePath, token string
	// requestIDPrefix begins the ids of requests.
	requestIDPrefix  string
	queue            string
	jobRetention     time.Duration
	jobCount         int
	payloadBytes     int
	useBatchEndpoint bool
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
	t.raw = append(head.Bytes(), body.Bytes()...)
	return t
}

const timestampPlaceholder = "0000000000000000"

// encodeJob is one job. Its payload is a string that begins with the time.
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
		panic(err) // strings and numbers can be encoded
	}
	return b
}

// fill writes the id of the request, and the time at which its jobs are due.
func (t *requestTemplate) fill(id uint64, due time.Duration) {
	putDigits(t.raw[t.requestIDOffset:t.requestIDOffset+requestIDDigits], id)
	if len(t.timestampOffsets) == 0 {
		return
	}
	first := t.raw[t.timestampOffsets[0] : t.timestampOffsets[0]+timestampDigits]
	putDigits(first, uint64(max(due, 0)))
	for _, at := range t.timestampOffsets[1:] {
		copy(t.raw[at:at+timestampDigits], first)
	}
}

// putDigits writes n in decimal, right-aligned.
func putDigits(b []byte, n uint64) {
	for i := len(b) - 1; i >= 0; i-- {
		b[i] = byte('0' + n%10)
		n /= 10
	}
}

// parsePayloadTimestamp reads the time from a payload; false when it isn't one of ours.
func parsePayloadTimestamp(payload []byte) (time.Duration, bool) {
	if len(payload) < 1+timestampDigits {
		return 0, false
	}
	n, err := strconv.ParseInt(string(payload[1:1+timestampDigits]), 10, 64)
	return time.Duration(n), err == nil
}
