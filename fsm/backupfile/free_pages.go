package backupfile

import (
	"context"
	"encoding/binary"
	"errors"
	"os"
)

// zeroFreePages erases the deleted data in the free pages of a database file. Unlike a vacuum, it
// moves no pages and needs no space for a journal. The file must have passed SQLite's integrity
// check, which validates the freelist, and must not be open elsewhere.
//
// See https://www.sqlite.org/fileformat.html#the_freelist.
func zeroFreePages(ctx context.Context, path string) (err error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()

	header := make([]byte, sqliteHeaderBytes)
	if _, err := f.ReadAt(header, 0); err != nil {
		return err
	}
	pageBytes := int64(header[pageSizeOffset])<<8 | int64(header[pageSizeOffset+1])<<16 // the value 1 means 65,536
	offsetOf := func(pageNumber []byte) int64 {
		return (int64(binary.BigEndian.Uint32(pageNumber)) - 1) * pageBytes
	}

	// A trunk page holds the next trunk's page number or 0, a count, and that many leaf page numbers.
	trunk, zeros := make([]byte, pageBytes), make([]byte, pageBytes)
	for offset := offsetOf(header[firstTrunkOffset:]); offset > 0 && ctx.Err() == nil; offset = offsetOf(trunk) {
		if _, err := f.ReadAt(trunk, offset); err != nil {
			return err
		}

		leafCount := int64(binary.BigEndian.Uint32(trunk[4:]))
		end := min(8+4*leafCount, pageBytes)
		for i := int64(8); i < end; i += 4 {
			if _, err := f.WriteAt(zeros, offsetOf(trunk[i:])); err != nil {
				return err
			}
		}

		if _, err := f.WriteAt(zeros[end:], offset+end); err != nil {
			return err
		}
		if err := f.Sync(); err != nil { // a trunk lists about 4 MiB of pages; see package bulkio
			return err
		}
	}
	return ctx.Err()
}
