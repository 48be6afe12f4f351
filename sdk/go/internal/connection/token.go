package connection

import (
	"context"
	"sync/atomic"

	"github.com/orrery-io/orrery/internal/shared/blocking"
	"github.com/orrery-io/orrery/internal/shared/token"
)

// TokenSource provides a fixed token, or the first token in a file. If the file becomes unreadable or
// invalid, the previous token stays in use. A TokenSource is safe for concurrent use.
type TokenSource struct {
	file *watchedFile
	last atomic.Pointer[string]
}

// NewTokenSource returns a source that starts with the initial token. Both arguments may be empty.
func NewTokenSource(initial, path string) *TokenSource {
	s := new(TokenSource)
	s.last.Store(&initial)
	s.file = newWatchedFile(path, func() error {
		secret, err := token.ReadFirstSecret(path)
		if err == nil {
			s.last.Store(&secret)
		}
		return err
	})
	return s
}

// Current returns the token as of at most a second ago.
func (s *TokenSource) Current(ctx context.Context) string {
	s.file.rereadIfDue(ctx)
	return *s.last.Load()
}

// Reload reads the file immediately. If that fails, it returns the error and the previous token, if any.
func (s *TokenSource) Reload(ctx context.Context) (secret string, err error) {
	if s.file.path != "" && *s.last.Load() == "" { // the first read may be from a pipe
		_, err = blocking.CallWithTimeout(ctx, s.file.guard, func() (struct{}, error) { return struct{}{}, s.file.load() })
	} else {
		err = s.file.reread(ctx)
	}
	return *s.last.Load(), err
}
