package backupfile

import (
	"bytes"
	"crypto/rand"
	"io"
	"os"
	"testing"

	"filippo.io/age"
)

// Random content grows, so the output must not overtake the input that it overwrites.
func TestEncryptInPlace(t *testing.T) {
	key, _ := age.GenerateHybridIdentity()
	content := make([]byte, 2*chunkBytes+1)
	rand.Read(content)
	path := writeTempFile(t, content)
	if _, err := compressInPlace(t.Context(), path, nil, io.Discard, Recipients{key.Recipient()}); err != nil {
		t.Fatal(err)
	}
	decrypt := func(b []byte) ([]byte, error) {
		r, err := Decrypt(bytes.NewReader(b), Identities{key})
		if err != nil {
			return nil, err
		}
		return io.ReadAll(r)
	}
	encrypted, _ := os.ReadFile(path)
	if got, err := decrypt(encrypted); err != nil || !bytes.Equal(got, compressBytes(t, content)) {
		t.Errorf("decrypted the wrong content: %v", err)
	}
	for _, size := range []int{50, 500, len(encrypted) - 1} {
		if _, err := decrypt(encrypted[:size]); err == nil {
			t.Errorf("accepted a file that was truncated to %d bytes", size)
		}
	}
}
