package callapi

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/internal/wire"
)

// parseCallDuration reads a length of time, at most a day.
func parseCallDuration(q *rest.Query, name string, fallback time.Duration) time.Duration {
	text, ok := q.String(name)
	if !ok {
		return fallback
	}
	d, err := job.ParseDuration(text)
	if err != nil || d <= 0 || d > 24*job.Hour {
		q.AddErrorf("invalid_value", name, "is %q; it must be a duration such as 30s, at most 24h", textutil.Excerpt(text))
		return fallback
	}
	return d.Duration()
}

// parseTargetCount returns how many of n agents are meant.
func parseTargetCount(q *rest.Query, text string, n int) int {
	percent, isPercent := strings.CutSuffix(text, "%")
	k, err := strconv.Atoi(percent)
	switch {
	case text == "", text == "one":
		return min(1, n)
	case text == "all":
		return n
	case err != nil || k < 1 || isPercent && k > 100:
		q.AddErrorf("invalid_value", "target", "is %q; it must be a number, a percentage such as 20%%, or all", textutil.Excerpt(text))
		return 0
	case isPercent:
		return (n*k + 99) / 100
	}
	return min(k, n)
}

// parseFireAndForget reads the mode of a call.
func parseFireAndForget(q *rest.Query) bool {
	mode, present := q.String("mode")
	if present && mode != "wait" && mode != "forget" {
		q.AddErrorf("invalid_value", "mode", "is %q; it must be wait or forget", textutil.Excerpt(mode))
	}
	return mode == "forget"
}

// maxSentinelBytes bounds a sentinel, in bytes.
const maxSentinelBytes = 1 << 10

// stopSentinelValue is a JSON value that ends a call when an agent says it. Nil is none.
type stopSentinelValue struct{ decodedJSON any }

func parseSentinel(q *rest.Query) *stopSentinelValue {
	text, present := q.String("sentinel")
	if !present {
		return nil
	}
	if len(text) > maxSentinelBytes || !json.Valid([]byte(text)) {
		q.AddErrorf("invalid_value", "sentinel", `is %q; it must be JSON of at most 1 KiB, such as true or "done" with its quotes`, textutil.Excerpt(text))
		return nil
	}
	return &stopSentinelValue{decodeJSONKeepingNumbers([]byte(text))}
}

// matches reports whether a chunk or a reply is the sentinel, however its fields are ordered or spaced.
func (s *stopSentinelValue) matches(m *wire.Message) bool {
	var data job.JSON
	switch {
	case s == nil:
	case m.Reply != nil:
		data = m.Reply.Result
	default:
		data = m.Chunk.Data
	}
	// An escape is up to six times as long as its character.
	return len(data) > 0 && len(data) <= 6*maxSentinelBytes && reflect.DeepEqual(decodeJSONKeepingNumbers(data), s.decodedJSON)
}

// decodeJSONKeepingNumbers decodes valid JSON, with numbers as they are written.
func decodeJSONKeepingNumbers(text []byte) (v any) {
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	_ = dec.Decode(&v)
	return v
}
