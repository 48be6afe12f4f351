package callapi

import (
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// parseCallDuration parses a query parameter as a positive duration of at most 24 hours.
func parseCallDuration(q *rest.Query, name string, fallback time.Duration) time.Duration {
	return q.Duration(name, fallback, time.Millisecond, 24*time.Hour)
}

// parseTargetCount parses the target parameter and returns how many of the candidate agents to
// call. Percentages are rounded up.
func parseTargetCount(q *rest.Query, text string, candidates int) int {
	digits, isPercent := strings.CutSuffix(text, "%")
	number, err := strconv.Atoi(digits)
	switch {
	case text == "", text == "one":
		return min(1, candidates)
	case text == "all":
		return candidates
	case err != nil, number < 1, isPercent && number > 100:
		q.AddErrorf("invalid_value", "target", "must be a positive number, a percentage such as 20%%, or all, not %q",
			textutil.Excerpt(text))
		return 0
	case isPercent:
		return (candidates*number + 99) / 100
	}
	return min(number, candidates)
}

// maxSentinelBytes is the maximum size of the sentinel parameter.
const maxSentinelBytes = 1 << 10

// stopSentinelValue is the JSON value of a call's "sentinel" parameter. The call ends as soon as an
// agent sends that value. A nil pointer means that the call has no sentinel.
type stopSentinelValue struct{ decodedJSON any }

func parseSentinel(q *rest.Query) *stopSentinelValue {
	text, present := q.String("sentinel")
	if !present {
		return nil
	}
	if len(text) > maxSentinelBytes || !json.Valid([]byte(text)) {
		q.AddErrorf("invalid_value", "sentinel", `must be a JSON value of at most 1 KiB, such as true or "done" (including the quotes), not %q`,
			textutil.Excerpt(text))
		return nil
	}
	return &stopSentinelValue{decodeJSONKeepingNumbers([]byte(text))}
}

// matches reports whether a chunk or a reply equals the sentinel, ignoring field order and
// whitespace.
func (s *stopSentinelValue) matches(m *wire.Message) bool {
	if s == nil {
		return false
	}

	var data job.JSON
	if m.Reply != nil {
		data = m.Reply.Result
	} else {
		data = m.Chunk.Data
	}

	// Longer data cannot match, even if JSON writes each byte as a six-byte escape such as \u0041.
	mayMatch := len(data) > 0 && len(data) <= 6*maxSentinelBytes
	return mayMatch && reflect.DeepEqual(decodeJSONKeepingNumbers(data), s.decodedJSON)
}

// decodeJSONKeepingNumbers decodes valid JSON, using json.Number for numbers.
func decodeJSONKeepingNumbers(text []byte) (v any) {
	_ = jsonvalue.NewNumberDecoder(text).Decode(&v)
	return v
}
