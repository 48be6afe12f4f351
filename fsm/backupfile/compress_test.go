package backupfile

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/orrery-io/orrery/api/job"
)

func writeTempFile(t testing.TB, content []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "backup")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func compressBytes(t testing.TB, content []byte) []byte {
	t.Helper()
	path := writeTempFile(t, content)
	size, err := compressInPlace(t.Context(), path, nil, io.Discard, nil)
	got, _ := os.ReadFile(path)
	if err != nil || size != int64(len(got)) {
		t.Fatalf("reported %d of %d bytes: %v", size, len(got), err)
	}
	return got
}

var errNoSpace = errors.New("no space")

// decompressBytes runs Decompress on a simulated disk with the given free space.
func decompressBytes(t *testing.T, content []byte, free int64) ([]byte, error) {
	t.Helper()
	path := writeTempFile(t, content)
	err := Decompress(t.Context(), path, func(n int64) error {
		if part, err := os.Stat(path + ".part"); err == nil {
			n += part.Size()
		}
		if n > free {
			return errNoSpace
		}
		return nil
	})
	got, _ := os.ReadFile(path)
	if files, _ := os.ReadDir(filepath.Dir(path)); len(files) != 1 || err != nil && !bytes.Equal(got, content) {
		t.Errorf("the input changed or files were left: %v, error %v", files, err)
	}
	return got, err
}

func TestCompressRoundTrip(t *testing.T) {
	random := make([]byte, 3*chunkBytes)
	rand.Read(random)
	copy(random, sqliteMagic)
	for name, content := range map[string][]byte{
		"output is larger than input": random,
		"larger than the window":      slices.Concat(random, make([]byte, maxWindowBytes+1)),
	} {
		compressed := compressBytes(t, content)
		if len(compressed) > len(random)+4096 {
			t.Errorf("%s: compressed to %d bytes", name, len(compressed))
		}
		for _, file := range [][]byte{compressed, content} {
			if got, err := decompressBytes(t, file, int64(len(content))); err != nil || !bytes.Equal(got, content) {
				t.Errorf("%s: content differs, error %v", name, err)
			}
		}
	}
}

func TestDecompressDetectsDamage(t *testing.T) {
	content := bytes.Repeat([]byte(sqliteMagic+"a row of the database "), 10_000)
	good := compressBytes(t, content)
	for i := zstd.HeaderMaxSize; i < len(good); i++ {
		if _, err := decompressBytes(t, good[:i], 1<<20); job.KindOf(err) != job.Invalid {
			t.Errorf("truncated to %d bytes: %v", i, err)
		}
		flipped := slices.Clone(good)
		flipped[i] ^= 4
		if got, err := decompressBytes(t, flipped, 1<<20); job.KindOf(err) != job.Invalid && !bytes.Equal(got, content) {
			t.Errorf("flipped a bit of byte %d: %v", i, err)
		}
	}
}

func TestDecompressStopsWhenDiskIsFull(t *testing.T) {
	frame := compressBytes(t, append([]byte(sqliteMagic), make([]byte, chunkBytes)...))
	// The first frame declares only its own size.
	if _, err := decompressBytes(t, bytes.Repeat(frame, 10), 3*chunkBytes); !errors.Is(err, errNoSpace) {
		t.Errorf("got %v, want %v", err, errNoSpace)
	}
}

func TestDecompressRejectsOtherContentEarly(t *testing.T) {
	frame := compressBytes(t, make([]byte, chunkBytes))
	if _, err := decompressBytes(t, bytes.Repeat(frame, 10), chunkBytes); job.KindOf(err) != job.Invalid {
		t.Errorf("got %v, want %v", err, errNotABackup())
	}
}

func FuzzDecompress(f *testing.F) {
	f.Add(compressBytes(f, []byte(sqliteMagic+"content")))
	f.Add([]byte("\x50\x2a\x4d\x18\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, file []byte) {
		readFormerIDsFrame(writeTempFile(t, file))
		if _, err := decompressBytes(t, file, 1<<20); errors.Is(err, io.EOF) {
			t.Errorf("unexplained error: %v", err)
		}
	})
}
