package agentconn

import (
	"crypto/sha256"
	"maps"
	"sync"
	"time"
	"unique"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// The agents of one program send identical declarations, which can be larger than the rest of their hellos.
// The node therefore keeps one copy, and most announcements carry only its digest. The leader validates them.

// declarations holds the declarations of a hello. The zero value stands for none.
type declarations struct {
	text   unique.Handle[string]
	digest string
}

// takeDeclarations removes the declarations from a hello.
func takeDeclarations(hello *wire.Hello) declarations {
	text := hello.Declarations
	hello.Declarations = nil
	switch {
	case len(text) == 0, string(text) == "null":
		return declarations{}
	case len(text) > wire.MaxDeclarationsBytes:
		text = []byte("false") // the leader reports any document that is not an object, together with the limit
	}

	digest := sha256.Sum256(text)
	return declarations{text: unique.Make(string(text)), digest: string(digest[:])}
}

// sentDeclarations tracks which declarations the leader has recently received from this node.
type sentDeclarations struct {
	mu       sync.Mutex
	sentAt   map[string]time.Time // by digest
	prunedAt time.Time
}

// isDue reports whether an announcement must include the declarations with a digest, and if so, counts them as sent.
func (s *sentDeclarations) isDue(digest string, now time.Time) bool {
	if digest == "" {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	isStale := func(at time.Time) bool { return now.Sub(at) >= wire.DeclarationsResendInterval }
	if !isStale(s.sentAt[digest]) {
		return false
	}
	if s.sentAt == nil {
		s.sentAt = map[string]time.Time{}
	}
	if isStale(s.prunedAt) {
		maps.DeleteFunc(s.sentAt, func(_ string, at time.Time) bool { return isStale(at) })
		s.prunedAt = now
	}
	s.sentAt[digest] = now
	return true
}

// reset is called when the leader has changed, or messages to it may have been lost.
func (s *sentDeclarations) reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.sentAt)
}
