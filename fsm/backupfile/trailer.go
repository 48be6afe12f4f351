package backupfile

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"os"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/ctxutil"
)

// A backup ends with a trailer behind what SQLite knows of: trailerMagic, how many
// bytes come before the trailer, and their SHA-256. SQLite passes over it, so other
// programs can open the file.
const (
	trailerMagic = "orrery backup 1\n"
	TrailerSize  = int64(len(trailerMagic)) + 8 + sha256.Size
)

// AddTrailer appends the size and SHA-256 of a file to it.
func AddTrailer(ctx context.Context, path string) (err error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	h := sha256.New()
	n, err := io.Copy(h, ctxutil.NewReader(ctx, f))
	if err != nil {
		return err
	}
	_, err = f.Write(encodeTrailer(n, h.Sum(nil)))
	return err
}

func encodeTrailer(n int64, sum []byte) []byte {
	b := binary.BigEndian.AppendUint64([]byte(trailerMagic), uint64(n)) //nolint:gosec // a size
	return append(b, sum...)
}

// checkTrailer returns how many bytes of a backup come before its trailer, when they
// are as they were written.
func checkTrailer(ctx context.Context, path string) (size int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, job.Errorf(job.Invalid, "backup_unreadable", "the file %s cannot be read (%s)", path, database.PathErrorReason(err))
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return 0, job.Errorf(job.Invalid, "backup_unreadable", "the file %s cannot be read (%s)", path, database.PathErrorReason(err))
	}
	size = info.Size() - TrailerSize
	have := make([]byte, TrailerSize)
	if size >= 0 {
		if _, err := f.ReadAt(have, size); err != nil {
			return 0, errDamagedBackup(ctx, err)
		}
	}
	if !bytes.HasPrefix(have, []byte(trailerMagic)) {
		return 0, job.Errorf(job.Invalid, "backup_incomplete",
			"the file does not end like a backup: it was cut off, or is none; give one that `orrery backup` has made")
	}
	h := sha256.New()
	if _, err := io.Copy(h, ctxutil.NewReader(ctx, io.LimitReader(f, size))); err != nil {
		return 0, errDamagedBackup(ctx, err)
	}
	if !bytes.Equal(have, encodeTrailer(size, h.Sum(nil))) {
		return 0, errDamagedBackup(ctx, errors.New("its content is not what its digest says"))
	}
	return size, nil
}

// removeTrailer verifies the trailer of a backup and cuts it off.
func removeTrailer(ctx context.Context, path string) error {
	size, err := checkTrailer(ctx, path)
	if err != nil {
		return err
	}
	return os.Truncate(path, size)
}
