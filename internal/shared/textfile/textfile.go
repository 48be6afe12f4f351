package textfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// MaxBytes is the size limit for files that have no limit of their own, such as keys and certificates.
const MaxBytes = 4 << 20

var errEncoding = errors.New("the text is not valid UTF-8; save it with the UTF-8 encoding")

// Read returns the text of a file, or an error if it is longer than maxBytes.
func Read(path string, maxBytes int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return ReadAll(f, path, maxBytes)
}

// ReadAll is like [Read] for a stream. Errors refer to it by name, and never quote it.
func ReadAll(r io.Reader, name string, maxBytes int) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(NewReader(r), int64(maxBytes)+1))
	switch {
	case errors.Is(err, errEncoding):
		return nil, fmt.Errorf("%s: %w", name, err)
	case err != nil:
		return nil, err
	case len(text) > maxBytes:
		return nil, fmt.Errorf("%s is too large: more than %d bytes; check that it is the right file", name, maxBytes)
	}
	return text, nil
}

// NewReader returns a reader of the text in r, for input that is processed piece by piece.
func NewReader(r io.Reader) io.Reader {
	return reader{transform.NewReader(transform.NewReader(r, unicode.BOMOverride(transform.Nop)), encoding.UTF8Validator)}
}

// Decode returns data that starts with a byte order mark as UTF-8 without the mark. It returns any other data
// unchanged. Unlike the other functions, it leaves invalid UTF-8 for the caller to reject.
func Decode(data []byte) []byte {
	if len(data) == 0 || data[0] < utf8.RuneSelf { // no mark starts with ASCII, so save the copy
		return data
	}
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), data) // the decoder replaces what it cannot decode
	return text
}

// reader rewords the validator's error.
type reader struct{ validated io.Reader }

func (r reader) Read(p []byte) (int, error) {
	n, err := r.validated.Read(p)
	if errors.Is(err, encoding.ErrInvalidUTF8) {
		err = errEncoding
	}
	return n, err
}
