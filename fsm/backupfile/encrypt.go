package backupfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"filippo.io/age"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/textfile"
)

// ageMagic starts an encrypted backup, which is a compressed backup in the age format.
const ageMagic = "age-encryption.org/"

// Recipients are the public keys that a backup is encrypted to. An empty list means no encryption.
type Recipients = []age.Recipient

// Identities are the private keys that may decrypt a backup.
type Identities = []age.Identity

// ParseRecipients parses age public keys. Its errors omit the key, which may be a private key that
// was passed by mistake.
func ParseRecipients(keys []string) (Recipients, error) {
	var recipients Recipients
	for i, key := range keys {
		parsed, err := age.ParseRecipients(strings.NewReader(key)) //nolint:staticcheck // operators may already have X25519 keys
		if err != nil {
			return nil, fmt.Errorf("key %d is not an age public key; use the age1... value that `orrery backup keygen` prints", i+1)
		}
		recipients = append(recipients, parsed...)
	}

	// age rejects a mix of post-quantum and classic keys only when it encrypts. Start an encryption
	// now, so that the operator does not first see that error during a backup.
	_, err := Encrypt(io.Discard, recipients)
	return recipients, err
}

// ReadIdentities reads a file of age private keys. It returns no keys if path is empty.
func ReadIdentities(path string) (Identities, error) {
	if path == "" {
		return nil, nil
	}
	if strings.HasPrefix(path, "AGE-SECRET-KEY-") {
		return nil, errors.New("specify the name of the key file, not the private key itself")
	}

	text, err := textfile.Read(path, textfile.MaxBytes)
	if err != nil {
		return nil, fmt.Errorf("cannot read an age private key: %w", err)
	}
	keys, err := age.ParseIdentities(bytes.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("%s is not an age private key; use the file that `orrery backup keygen` wrote", path)
	}
	return keys, nil
}

// Encrypt returns a writer that encrypts to w, or writes to w unchanged if there are no recipients.
// Close completes the output and leaves w open.
func Encrypt(w io.Writer, recipients Recipients) (io.WriteCloser, error) {
	if len(recipients) == 0 {
		return nopCloser{w}, nil
	}
	return age.Encrypt(w, recipients...)
}

type nopCloser struct{ io.Writer }

func (nopCloser) Close() error { return nil }

// Decrypt returns the decrypted content of r, or the unchanged content if r is not encrypted. The
// error has the code "backup_encrypted" if no key matches. Reading altered content fails.
func Decrypt(r io.Reader, keys Identities) (io.Reader, error) {
	buffered := bufio.NewReader(r)
	magic, err := buffered.Peek(len(ageMagic))
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return nil, err
	case string(magic) != ageMagic:
		return buffered, nil
	case len(keys) == 0:
		return nil, errEncrypted()
	}

	plain, err := age.Decrypt(buffered, keys...)
	if errors.As(err, new(*age.NoIdentityMatchError)) {
		return nil, job.Errorf(job.Invalid, "backup_encrypted",
			"the backup is encrypted to a different key; pass the matching key file to --decrypt-with")
	}
	if err != nil {
		return nil, fmt.Errorf("decrypt the backup: %w", err)
	}

	// The content may be encrypted twice: once by the node, and again by `orrery backup --encrypt-to`.
	// The recursion ends when the content is not encrypted.
	return Decrypt(plain, keys)
}

// IsEncrypted reports whether the file at path is readable and encrypted.
func IsEncrypted(path string) bool {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return false // reading would consume the start of a pipe
	}

	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	return StartsEncrypted(bufio.NewReader(f))
}

// StartsEncrypted reports whether the content of r is encrypted, without consuming it.
func StartsEncrypted(r *bufio.Reader) bool {
	magic, _ := r.Peek(len(ageMagic))
	return string(magic) == ageMagic
}

func errEncrypted() error {
	return job.Errorf(job.Invalid, "backup_encrypted",
		"the backup is encrypted; pass its private key to the orrery command with --decrypt-with KEYFILE")
}
