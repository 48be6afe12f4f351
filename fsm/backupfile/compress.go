package backupfile

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"os"
	"strings"
	"sync"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/sys/bulkio"
)

// A compressed backup is a Zstandard stream (RFC 8878) of the database and its trailer.
//
// If the cluster has former IDs, the stream starts with a skippable frame that lists them, so that
// FormerClusterIDs needs no disk space. Zstandard decoders ignore that frame.
const (
	// chunkBytes is the amount of uncompressed data that is processed at a time.
	chunkBytes = 1 << 20
	// maxWindowBytes limits the decoder's memory. It is enough for the output of `zstd -19`.
	maxWindowBytes = 8 << 20
)

// Compress compresses the backup at path and returns its new size. It also encrypts the backup if
// there are recipients. It overwrites the file as it reads, so it needs no space for a second copy.
// After an error or a crash, the file is unusable.
func Compress(ctx context.Context, path string, recipients ...age.Recipient) (size int64, err error) {
	return CompressAndHash(ctx, path, io.Discard, recipients)
}

// CompressAndHash is like Compress, but also writes the new content to hash, which must not fail.
func CompressAndHash(ctx context.Context, path string, hash io.Writer, recipients Recipients) (size int64, err error) {
	frame, err := encodeFormerIDsFrame(ctx, path)
	if err != nil {
		return 0, err
	}
	return compressInPlace(ctx, path, frame, hash, recipients)
}

// compressInPlace replaces a file's content with prefix, followed by the compressed content.
func compressInPlace(ctx context.Context, path string, prefix []byte, hash io.Writer, recipients Recipients) (size int64, err error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	stat, err := file.Stat()
	if err != nil {
		return 0, err
	}

	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(chunkBytes), zstd.WithAllLitEntropyCompression(true))
	if err != nil {
		return 0, err
	}

	// Output stays in pending while writing it would overwrite unread input. Incompressible data
	// grows by less than 0.03%, so pending stays small.
	var pending bytes.Buffer
	encrypter, err := Encrypt(&pending, recipients)
	if err != nil {
		return 0, err
	}
	_, _ = encrypter.Write(prefix) // writing to memory cannot fail
	encoder.ResetContentSize(encrypter, stat.Size())

	src := ctxutil.NewReader(ctx, io.NewSectionReader(file, 0, stat.Size())) // leaves the file offset to dst
	hasher := &backgroundHasher{hash: hash}
	defer hasher.running.Wait()
	paced := bulkio.NewWriter(file)
	defer func() { err = cmp.Or(err, paced.Wait()) }()
	dst := io.MultiWriter(hasher, paced)

	var bytesRead int64
	for bytesRead < stat.Size() {
		// MultiWriter hides the encoder's ReadFrom method, which would end a block for each call.
		n, err := io.CopyN(io.MultiWriter(encoder), src, min(chunkBytes, stat.Size()-bytesRead))
		if err != nil {
			return 0, err
		}
		bytesRead += n

		// Write only as much output as fits into the part of the file that has already been read.
		overwritable := min(bytesRead-size, int64(pending.Len()))
		written, err := dst.Write(pending.Next(int(overwritable)))
		if err != nil {
			return 0, err
		}
		size += int64(written)
	}

	if err := errors.Join(encoder.Close(), encrypter.Close()); err != nil {
		return 0, err
	}
	if _, err := dst.Write(pending.Bytes()); err != nil {
		return 0, err
	}
	size += int64(pending.Len())
	return size, bulkio.Truncate(file, size)
}

// backgroundHasher hashes each chunk while the caller stores it and compresses the next. Without
// hardware support, SHA-256 takes as long as both.
type backgroundHasher struct {
	hash    io.Writer
	chunk   []byte
	running sync.WaitGroup
}

func (h *backgroundHasher) Write(b []byte) (int, error) {
	h.running.Wait()
	h.chunk = append(h.chunk[:0], b...)
	h.running.Go(func() { _, _ = h.hash.Write(h.chunk) })
	return len(b), nil
}

// Decompress replaces a compressed backup with its content. It leaves the file unchanged if the
// file is not compressed, or if an error occurs. It rejects content that does not start like a
// SQLite database before decompressing the rest.
//
// checkSpace must return an error if the given number of additional bytes does not fit on the disk.
// It is called with the size that the file declares, and again before each write, because that size
// may be missing or false.
func Decompress(ctx context.Context, path string, checkSpace func(bytes int64) error) error {
	if IsEncrypted(path) {
		return errEncrypted()
	}

	src, err := os.Open(path)
	if err != nil {
		return err
	}
	defer src.Close()

	header, compressed := readFrameHeader(src, 0)
	if !compressed {
		return nil
	}
	// The size is in the header of the data frame, which follows the frame of former cluster IDs.
	if header.Skippable {
		header, _ = readFrameHeader(src, int64(header.HeaderSize)+int64(header.SkippableSize))
	}
	// The file may declare any size. Cap it, so that checkSpace can add to it without overflowing.
	declaredSize := int64(min(header.FrameContentSize, math.MaxInt64/4))
	if err := checkSpace(declaredSize); err != nil {
		return err
	}

	dst, err := os.OpenFile(path+".part", os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(dst.Name())
	if err := decompressTo(ctx, dst, src, checkSpace); err != nil {
		_ = dst.Close()
		return err
	}
	if err := dst.Close(); err != nil {
		return err
	}
	return os.Rename(dst.Name(), path)
}

// decompressTo writes the decompressed content of src to file. It fails as soon as the content turns
// out not to start like a SQLite database, or checkSpace rejects the next chunk.
func decompressTo(ctx context.Context, file *os.File, src io.Reader, checkSpace func(int64) error) (err error) {
	dst := bulkio.NewWriter(file)
	defer func() { err = cmp.Or(err, dst.Wait()) }()

	decoder, err := zstd.NewReader(ctxutil.NewReader(ctx, src), zstd.WithDecoderConcurrency(1),
		zstd.WithDecoderMaxWindow(maxWindowBytes), zstd.WithDecoderMaxMemory(maxWindowBytes))
	if err != nil {
		return err
	}
	defer decoder.Close()

	chunk := make([]byte, chunkBytes)
	unreadMagic := sqliteMagic
	for {
		n, readErr := decoder.Read(chunk)
		if readErr != nil && !errors.Is(readErr, io.EOF) {
			return explainDecodeError(ctx, readErr)
		}

		// The first reads may each return only part of the magic string. Once all of it has been
		// seen, unreadMagic is empty and every chunk matches.
		magicPart := string(chunk[:min(n, len(unreadMagic))])
		var matches bool
		unreadMagic, matches = strings.CutPrefix(unreadMagic, magicPart)
		if !matches {
			return errNotABackup()
		}

		if err := checkSpace(int64(n)); err != nil {
			return err
		}
		if _, err := dst.Write(chunk[:n]); err != nil {
			return err
		}
		if readErr != nil { // io.EOF
			return nil
		}
	}
}

func explainDecodeError(ctx context.Context, err error) error {
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return job.Errorf(job.Invalid, "backup_incomplete", "the compressed file is truncated; copy it again, or use another backup")
	case errors.Is(err, zstd.ErrWindowSizeExceeded), errors.Is(err, zstd.ErrDecoderSizeExceeded):
		return job.Errorf(job.Invalid, "backup_damaged",
			"the file is damaged, or was compressed with a window above %d MiB; decompress it with `zstd -d` first, or use another backup",
			maxWindowBytes>>20)
	}
	return errDamagedBackup(ctx, err)
}

// readFrameHeader returns the header of the Zstandard frame at offset, if there is one.
func readFrameHeader(f io.ReaderAt, offset int64) (header zstd.Header, ok bool) {
	b := make([]byte, zstd.HeaderMaxSize)
	n, _ := f.ReadAt(b, offset) // a later read of the content reports any error
	ok = header.Decode(b[:n]) == nil
	return header, ok
}

// encodeFormerIDsFrame returns the skippable frame for an uncompressed backup, or nil if the backup
// needs none.
func encodeFormerIDsFrame(ctx context.Context, path string) ([]byte, error) {
	ids, err := FormerClusterIDs(ctx, path)
	if err != nil || len(ids) == 0 {
		return nil, err
	}

	body := record.AppendChecksum([]byte(strings.Join(ids, "\n")))
	header := zstd.Header{Skippable: true, SkippableSize: uint32(len(body))}
	frame, err := header.AppendTo(nil)
	return append(frame, body...), err
}

// readFormerIDsFrame reports whether a backup is compressed, and if so returns its former cluster
// IDs.
func readFormerIDsFrame(path string) (ids []string, compressed bool, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, false, err
	}
	defer f.Close()

	header, compressed := readFrameHeader(f, 0)
	if !compressed || !header.Skippable {
		return nil, compressed, nil
	}

	body := make([]byte, min(header.SkippableSize, chunkBytes))
	if _, err := f.ReadAt(body, int64(header.HeaderSize)); err != nil {
		return nil, true, err
	}
	body, err = record.VerifyChecksum(body)
	if err != nil {
		return nil, true, err
	}
	return strings.Split(string(body), "\n"), true, nil
}
