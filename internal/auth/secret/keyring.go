package secret

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/atomicfs"
	"github.com/orrery-io/orrery/internal/shared/textfile"
)

// ErrorKind is the error kind of an attempt or step that failed because it could not get a secret.
const ErrorKind = "secret_unavailable"

const keyBytes = 32

// GenerateKey returns a new key, as a line of a key file without the newline.
func GenerateKey() string {
	raw := make([]byte, keyBytes)
	_, _ = rand.Read(raw) // never fails
	return base64.StdEncoding.EncodeToString(raw)
}

// key holds the values that are derived from one line of a key file.
type key struct {
	id        string
	aead      cipher.AEAD
	digestKey []byte
}

func hmacSHA256(key []byte, message string) []byte {
	mac := hmac.New(sha256.New, key)
	_, _ = mac.Write([]byte(message))
	return mac.Sum(nil)
}

// newKey derives a separate value for each purpose from the raw key, so that the public ID reveals nothing
// about the others.
func newKey(raw []byte) (key, error) {
	block, err := aes.NewCipher(hmacSHA256(raw, "orrery secrets: encryption"))
	if err != nil {
		return key{}, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return key{}, err
	}

	return key{
		id:        hex.EncodeToString(hmacSHA256(raw, "orrery secrets: key ID")[:8]),
		aead:      aead,
		digestKey: hmacSHA256(raw, "orrery secrets: request digest"),
	}, nil
}

// parseKeys parses a key file, which has one key per line. It skips blank lines and comments.
func parseKeys(text string) (keys []key, _ error) {
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}

		raw, err := base64.StdEncoding.DecodeString(line)
		if err != nil || len(raw) != keyBytes {
			return nil, fmt.Errorf("line %d is not a key of %d bytes in base64; generate one with `orrery secret keygen`", i+1, keyBytes)
		}
		k, err := newKey(raw)
		if err != nil {
			return nil, err
		}
		keys = append(keys, k)
	}

	if len(keys) == 0 {
		return nil, errors.New("it contains no key; generate one with `orrery secret keygen`")
	}
	return keys, nil
}

// Keyring holds the keys from a key file. The first key encrypts, and all keys decrypt. It is safe for
// concurrent use. A nil Keyring has no keys.
type Keyring struct {
	path            string
	createIfMissing bool
	createMu        sync.Mutex
	keys            atomic.Pointer[[]key]
}

// Load reads a key file. With createIfMissing, a missing file is created when the first secret is
// encrypted.
func Load(path string, createIfMissing bool) (*Keyring, error) {
	k := &Keyring{path: path, createIfMissing: createIfMissing}
	if _, err := k.Reload(); err != nil {
		return nil, err
	}
	return k, nil
}

// Reload reads the key file again. After an error, the previous keys remain in use.
func (k *Keyring) Reload() (changed bool, _ error) {
	text, err := textfile.Read(k.path, textfile.MaxBytes)
	switch {
	case k.createIfMissing && errors.Is(err, fs.ErrNotExist):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("cannot read the secrets key file: %w", err)
	}

	keys, err := parseKeys(string(text))
	if err != nil {
		return false, fmt.Errorf("the secrets key file %s is invalid: %w", k.path, err)
	}

	changed = !slices.EqualFunc(k.current(), keys, func(a, b key) bool { return a.id == b.id })
	k.keys.Store(&keys)
	return changed, nil
}

func (k *Keyring) current() []key {
	if k != nil {
		if keys := k.keys.Load(); keys != nil {
			return *keys
		}
	}
	return nil
}

// IDs returns the IDs of the keys, in the order of the file. An ID is not secret.
func (k *Keyring) IDs() (ids []string) {
	for _, key := range k.current() {
		ids = append(ids, key.id)
	}
	return ids
}

// Encrypter encrypts with one key, even if the key file changes.
type Encrypter struct{ key key }

// Encrypter returns an Encrypter for the first key, or an error if there is no key.
func (k *Keyring) Encrypter() (*Encrypter, error) {
	if k != nil && k.createIfMissing {
		if err := k.createFile(); err != nil {
			return nil, fmt.Errorf("create the secrets key file: %w", err)
		}
	}

	keys := k.current()
	if len(keys) == 0 {
		return nil, job.Errorf(job.Conflict, "no_secrets_key", "this node has no key to encrypt secrets with").
			WithHint("write the output of `orrery secret keygen` to a file, and start every node with --secrets-key-file FILE")
	}
	return &Encrypter{keys[0]}, nil
}

// createFile creates the key file, unless it exists or was loaded earlier.
func (k *Keyring) createFile() error {
	k.createMu.Lock()
	defer k.createMu.Unlock()

	if _, err := k.Reload(); err != nil || len(k.current()) > 0 {
		return err
	}
	if err := atomicfs.MkdirUnversioned(filepath.Dir(k.path)); err != nil {
		return err
	}
	if err := atomicfs.WriteFile(k.path, []byte(GenerateKey()+"\n")); err != nil {
		return err
	}
	_, err := k.Reload()
	return err
}

// KeyID returns the ID of the key.
func (e *Encrypter) KeyID() string { return e.key.id }

// Encrypt encrypts a value with AES-256-GCM. The ciphertext is valid only for the secret with the given
// namespace and name.
func (e *Encrypter) Encrypt(name model.Key, value string) []byte {
	return e.key.aead.Seal(nil, nil, []byte(value), []byte(name))
}

// Digest returns a keyed hash of a value. Without the key, an attacker cannot use the hash to guess the
// value.
func (e *Encrypter) Digest(value string) [sha256.Size]byte {
	return [sha256.Size]byte(hmacSHA256(e.key.digestKey, value))
}

// Decrypt returns a secret's value. Its errors are written for the operator.
func (k *Keyring) Decrypt(s *model.Secret) (string, error) {
	for _, key := range k.current() {
		if key.id != s.KeyID {
			continue
		}
		value, err := key.aead.Open(nil, nil, s.Ciphertext, []byte(s.Key()))
		if err != nil {
			return "", fmt.Errorf("secret %s is damaged; set it again with %s",
				s.Name, job.Mention("secret set "+s.Name).MentionsIn(s.Namespace))
		}
		return string(value), nil
	}
	return "", fmt.Errorf("secret %s is encrypted with the key %s, which the node does not have; add the key to every node's --secrets-key-file, or set the secret again",
		s.Name, s.KeyID)
}

// Store looks up encrypted secrets. *fsm.Machine implements it.
type Store interface {
	// Secret returns nil if there is no such secret.
	Secret(key model.Key) *model.Secret
}

// Values returns the values of a namespace's secrets, by name. It fails unless it can return all of
// them. The caller must have checked that they may be used.
func (k *Keyring) Values(store Store, namespace string, names ...string) (map[string]string, error) {
	values := make(map[string]string, len(names))
	size := 0
	for _, name := range names {
		row := store.Secret(model.KeyOf(namespace, name))
		if row == nil {
			return nil, fmt.Errorf("secret %s does not exist; create it with `orrery secret set %s --namespace %s`",
				name, name, model.NamespaceName(namespace))
		}
		value, err := k.Decrypt(row)
		if err != nil {
			return nil, err
		}
		values[name] = value
		size += len(value)
	}

	if size > job.MaxSecretBytesPerJob {
		return nil, fmt.Errorf("the requested secrets total more than %d KiB; request fewer secrets", job.MaxSecretBytesPerJob>>10)
	}
	return values, nil
}
