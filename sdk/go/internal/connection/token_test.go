//go:build unix

package connection

import (
	"path/filepath"
	"syscall"
	"testing"
)

func TestTokenFileReplacedByPipeKeepsPreviousToken(t *testing.T) {
	const secret = "a-token-for-this-test"
	file := filepath.Join(t.TempDir(), "token")
	if err := syscall.Mkfifo(file, 0o600); err != nil {
		t.Fatal(err)
	}
	s := NewTokenSource(secret, file)
	if got, err := s.Reload(t.Context()); got != secret || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}
