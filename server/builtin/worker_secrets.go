package builtin

import (
	"maps"
	"slices"
	"sync"

	"github.com/orrery-io/orrery/internal/auth/secret"
)

// secretHistory holds the secrets that a worker process has received. The process may print one during a
// later job, and nodes mask only a job's own secrets.
type secretHistory struct {
	mu     sync.Mutex
	values map[string]bool
	masker *secret.Masker
}

// advance records the secrets of the next job. It returns a masker for all secrets so far, or nil if the
// job has all of them itself.
func (h *secretHistory) advance(jobSecrets map[string]string) *secret.Masker {
	h.mu.Lock()
	defer h.mu.Unlock()

	if h.values == nil {
		h.values = map[string]bool{}
	}

	known := len(h.values)
	distinct := slices.Compact(slices.Sorted(maps.Values(jobSecrets)))
	for _, value := range distinct {
		h.values[value] = true
	}
	if len(h.values) > known {
		h.masker = h.masker.With(jobSecrets)
	}

	if len(h.values) == len(distinct) {
		return nil
	}
	return h.masker
}

// mask masks a piece of the process's output, which may begin or end inside a secret.
func (a *assignment) mask(piece []byte) []byte {
	if a.masker == nil {
		return piece
	}
	return []byte(a.masker.Text(string(piece), secret.Edges{Start: true, End: true}))
}
