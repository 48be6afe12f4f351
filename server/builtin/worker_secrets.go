package builtin

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"sync"
)

// secretHistory holds the latest value of each secret that a worker process has received. The process
// may print one during a later job, and nodes mask only a job's own secrets.
type secretHistory struct {
	mu     sync.Mutex
	values map[string]string
}

// advance records the secrets of the next job, and returns the earlier ones. It omits any that occur
// in the job's own secrets, which must reach the node intact to be recognized.
func (h *secretHistory) advance(own map[string]string) secretList {
	h.mu.Lock()
	defer h.mu.Unlock()
	ownText := strings.Join(slices.Collect(maps.Values(own)), "\x00")
	var earlier secretList
	for _, value := range h.values {
		if !strings.Contains(ownText, value) {
			earlier = append(earlier, []byte(value))
		}
	}
	slices.SortFunc(earlier, func(a, b []byte) int { return len(b) - len(a) })
	if h.values == nil {
		h.values = map[string]string{}
	}
	maps.Copy(h.values, own)
	return earlier
}

// secretList holds the values of secrets, longest first.
type secretList [][]byte

// mask replaces the values in text. It misses a value that is encoded or spans two calls.
func (l secretList) mask(text []byte) []byte {
	for _, value := range l {
		text = bytes.ReplaceAll(text, value, []byte("***"))
	}
	return text
}
