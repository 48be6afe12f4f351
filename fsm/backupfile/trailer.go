package backupfile

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"hash"
	"hash/crc32"
	"io"
	"os"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

// A backup ends with a trailer that follows the last SQLite page. The trailer consists of
// trailerMagic, the number of bytes before the trailer, and the CRC-32C of those bytes. SQLite
// ignores it, so other programs can still open the file.
//
// If the node had a divergence alarm, the trailer starts with divergedMagic instead, which has the
// same length.
const (
	trailerMagic  = "orrery backup 1\n"
	divergedMagic = "orrery diverged\n"
	TrailerSize   = int64(len(trailerMagic)) + 8 + crc32.Size
)

func newChecksum() hash.Hash { return crc32.New(crc32.MakeTable(crc32.Castagnoli)) }

// AddTrailer appends a trailer with the file's size and CRC-32C to the file at path.
func AddTrailer(ctx context.Context, path string) error { return addTrailer(ctx, path, false) }

func addTrailer(ctx context.Context, path string, diverged bool) (err error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()

	checksum := newChecksum()
	size, err := io.Copy(checksum, ctxutil.NewReader(ctx, f))
	if err != nil {
		return err
	}
	_, err = f.Write(encodeTrailer(size, checksum.Sum(nil), diverged))
	return err
}

func encodeTrailer(size int64, sum []byte, diverged bool) []byte {
	magic := trailerMagic
	if diverged {
		magic = divergedMagic
	}
	b := binary.BigEndian.AppendUint64([]byte(magic), uint64(size))
	return append(b, sum...)
}

// checkTrailer verifies a backup against its trailer. It returns the size of the backup without the
// trailer, and whether the trailer marks the backup as diverged.
func checkTrailer(ctx context.Context, path string) (size int64, diverged bool, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, false, errUnreadable(path, err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return 0, false, errUnreadable(path, err)
	}

	size = info.Size() - TrailerSize
	trailer := make([]byte, TrailerSize)
	if size >= 0 {
		if _, err := f.ReadAt(trailer, size); err != nil {
			return 0, false, errDamagedBackup(ctx, err)
		}
	}
	diverged = bytes.HasPrefix(trailer, []byte(divergedMagic))
	if !diverged && !bytes.HasPrefix(trailer, []byte(trailerMagic)) {
		return 0, false, job.Errorf(job.Invalid, "backup_incomplete",
			"the file has no backup trailer, so it is truncated or is not a backup; use a file created by `orrery backup`")
	}

	checksum := newChecksum()
	if _, err := io.Copy(checksum, ctxutil.NewReader(ctx, io.LimitReader(f, size))); err != nil {
		return 0, false, errDamagedBackup(ctx, err)
	}
	if !bytes.Equal(trailer, encodeTrailer(size, checksum.Sum(nil), diverged)) {
		return 0, false, errDamagedBackup(ctx, errors.New("its contents do not match its checksum"))
	}
	return size, diverged, nil
}

// verifyAndRemoveTrailer verifies a backup's trailer and truncates the file to remove it.
func verifyAndRemoveTrailer(ctx context.Context, path string) error {
	size, _, err := checkTrailer(ctx, path)
	if err != nil {
		return err
	}
	return os.Truncate(path, size)
}
