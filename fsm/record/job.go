package record

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// LogLineOverhead is what a line counts beyond its text.
const LogLineOverhead = 16

// most of a sentence that goes into an event; the row has all of it.
const MaxDetailBytes = 256

// TruncateDetail shortens a text for an event, at a rune's boundary.
func TruncateDetail(s string) string {
	if len(s) <= MaxDetailBytes {
		return s
	}
	n := MaxDetailBytes
	for n > MaxDetailBytes-4 && s[n]&0xc0 == 0x80 {
		n--
	}
	return s[:n] + "…"
}

// JSONOrNull is a payload as it stands in a list.
func JSONOrNull(payload job.JSON) job.JSON {
	if len(payload) == 0 {
		return job.JSON("null")
	}
	return payload
}

// CollectedPayload is what a job has collected as one payload.
func CollectedPayload(c *job.Collected) job.JSON {
	b := make([]byte, 0, c.Bytes)
	for i, p := range c.Payloads {
		b = append(append(b, "[,"[min(i, 1)]), p...)
	}
	return append(b, ']')
}

// Prerequisites are the jobs whose end a new one may have to wait for: behind, unless it is zero, and
// those that it depends on but for done.
func Prerequisites(s *job.Spec, behind job.ID, done []job.ID) (on []job.ID) {
	if behind != 0 {
		on = append(on, behind)
	}
	if s.DependsOn == nil {
		return on
	}
	for _, id := range s.DependsOn.Jobs {
		if !slices.Contains(done, id) {
			on = append(on, id)
		}
	}
	return on
}
