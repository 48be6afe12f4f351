package database

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/remedy"
)

// A database that was not closed has a part of its content in the write-ahead log
// beside it, and SQLite takes whatever log lies there: beside a file that somebody
// has put back, the old log gives a mixture of both, which no check of the pages has
// to notice. So each database file has an id, and counts its transactions. Both are
// in the row of meta, the stamp, which every transaction writes. A log that begins
// with transaction n and ends with m belongs to a file of the same id that has one of
// n-1 to m.

// stampSize is the length of a stamp: an id of 16 bytes, and the count.
const stampSize = 24

type fileStamp [stampSize]byte

// newStamp is for a file that has no log beside it.
func newStamp() (s fileStamp) {
	_, _ = rand.Read(s[:16]) // never fails
	return s
}

func (s fileStamp) transactionCount() uint64 { return binary.BigEndian.Uint64(s[16:]) }

func (s fileStamp) sameFile(t fileStamp) bool { return bytes.Equal(s[:16], t[:16]) }

// next is the stamp for the next transaction.
func (s fileStamp) next() fileStamp {
	binary.BigEndian.PutUint64(s[16:], s.transactionCount()+1)
	return s
}

const (
	sqlWriteStamp = "UPDATE meta SET stamp = ?"
	sqlReadStamp  = "SELECT stamp FROM meta"
	// The row of meta, the first table of the schema, is on page 2. With auto_vacuum, page 2 is a
	// pointer map and the row is on page 3.
	firstMetaPage, lastMetaPage = 2, 3
)

// readStamp reads the stamp as SQLite sees it, with the log.
func (d *DB) readStamp(ctx context.Context) error {
	var b []byte
	if err := d.writerConn.QueryRowContext(ctx, sqlReadStamp).Scan(&b); err != nil {
		return err
	}
	if len(b) != stampSize {
		return errBackupAsDatabase(d.Path)
	}
	d.lastCommitStamp = fileStamp(b)
	return nil
}

// errBackupAsDatabase is for a backup that lies where the database of a node should.
func errBackupAsDatabase(path string) error {
	return job.Errorf(job.Unavailable, "database_damaged",
		"%s is a backup, not the database of a node; move it out of the data directory, then put the original file back if you have it; otherwise, %s", path, remedy.LostDatabaseAdvice)
}

// AssignNewStamp gives a closed database file a new identity, so that no existing write-ahead log
// matches it.
func AssignNewStamp(ctx context.Context, path string) error {
	s := newStamp()
	return ExecOnFile(ctx, path, sqlWriteStamp, s[:])
}

// CheckWALMatches returns an error if the write-ahead log next to a closed database belongs to
// another file.
func CheckWALMatches(path string) error {
	first, last, ok, err := readWALStamps(path + "-wal")
	switch {
	case err != nil:
		return errUnreadableWAL(path, err)
	case !ok, first.transactionCount() == 0 && first != fileStamp{}:
		return nil // there is nothing in it; or all of the database is
	}
	have, err := readStampIgnoringWAL(path)
	if err != nil {
		return errUnreadableWAL(path, err)
	}
	if first == (fileStamp{}) || !have.sameFile(first) || !have.sameFile(last) || have.transactionCount()+1 < first.transactionCount() || have.transactionCount() > last.transactionCount() {
		return job.Errorf(job.Unavailable, "database_damaged",
			"the write-ahead log %s-wal belongs to another database than %s; one of the two was replaced: put the original back if you have it; otherwise, %s", path, path, remedy.LostDatabaseAdvice)
	}
	return nil
}

func errUnreadableWAL(path string, err error) error {
	return job.Errorf(job.Unavailable, "database_unreadable",
		"the database %s and its write-ahead log cannot be read (%s); check the disk, and make the data folder readable for the user that runs this node", path, PathErrorReason(err))
}

// readStampIgnoringWAL is the stamp in the file itself, without its log; zero when it has none.
func readStampIgnoringWAL(path string) (fileStamp, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return fileStamp{}, nil
	}
	if err != nil {
		return fileStamp{}, err
	}
	defer f.Close()
	header := make([]byte, 18)
	if _, err := f.ReadAt(header, 0); err != nil {
		return fileStamp{}, ignoreEOF(err)
	}
	size := int64(binary.BigEndian.Uint16(header[16:]))
	if size == 1 {
		size = 1 << 16
	}
	page := make([]byte, size)
	for n := int64(firstMetaPage); n <= lastMetaPage; n++ {
		if _, err := f.ReadAt(page, (n-1)*size); err != nil {
			return fileStamp{}, ignoreEOF(err)
		}
		if s := stampFromMetaPage(page); s != (fileStamp{}) {
			return s, nil
		}
	}
	return fileStamp{}, nil
}

// ignoreEOF makes no error of a file that is too short.
func ignoreEOF(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil
	}
	return err
}

// readWALStamps are what the first and the last transaction in a write-ahead log have
// stamped, zero when that is nothing. It returns false when there is no whole
// transaction, so that SQLite passes over the log. The format is in
// https://www.sqlite.org/fileformat2.html#walformat.
func readWALStamps(path string) (first, last fileStamp, ok bool, err error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return first, last, false, nil
	}
	if err != nil {
		return first, last, false, err
	}
	defer f.Close()
	r := bufio.NewReaderSize(f, 1<<20)
	header := make([]byte, 32)
	if _, err := io.ReadFull(r, header); err != nil {
		return first, last, false, ignoreEOF(err)
	}
	const magic = 0x377f0682 // or one more
	word, size := binary.BigEndian.Uint32(header), binary.BigEndian.Uint32(header[8:])
	sum := walChecksum{byteOrder: binary.LittleEndian}
	if word&1 == 1 {
		sum.byteOrder = binary.BigEndian
	}
	if sum.add(header[:24]); word&^1 != magic || size < 512 || size > 1<<16 || !sum.matches(header[24:]) {
		return first, last, false, nil
	}
	frame := make([]byte, 24+size)
	var current fileStamp
	for {
		if _, err := io.ReadFull(r, frame); err != nil {
			return first, last, ok, ignoreEOF(err)
		}
		sum.add(frame[:8])
		sum.add(frame[24:])
		if !bytes.Equal(frame[8:16], header[16:24]) || !sum.matches(frame[16:]) {
			return first, last, ok, nil
		}
		if n := binary.BigEndian.Uint32(frame); n >= firstMetaPage && n <= lastMetaPage {
			current = cmp.Or(stampFromMetaPage(frame[24:]), current)
		}
		if binary.BigEndian.Uint32(frame[4:]) == 0 {
			continue
		}
		if !ok { // the end of the first transaction
			first, ok = current, true
		}
		last = current
	}
}

// walChecksum is that of write-ahead logs.
type walChecksum struct {
	byteOrder binary.ByteOrder
	s0, s1    uint32
}

func (c *walChecksum) add(b []byte) {
	for p := range slices.Chunk(b, 8) {
		c.s0 += c.byteOrder.Uint32(p) + c.s1
		c.s1 += c.byteOrder.Uint32(p[4:]) + c.s0
	}
}

func (c *walChecksum) matches(b []byte) bool {
	return c.s0 == binary.BigEndian.Uint32(b) && c.s1 == binary.BigEndian.Uint32(b[4:])
}

// stampFromMetaPage reads the stamp from the page of meta: a leaf with one row, whose first
// value in the record is the stamp. It is zero when the page is another one.
func stampFromMetaPage(page []byte) (s fileStamp) {
	const leaf, blob = 0x0d, 12 + 2*stampSize
	if page[0] != leaf || binary.BigEndian.Uint16(page[3:]) != 1 {
		return s
	}
	cell := page[min(int(binary.BigEndian.Uint16(page[8:])), len(page)):]
	for range 2 { // the size of the record, and the id
		n := slices.IndexFunc(cell, func(b byte) bool { return b < 0x80 })
		cell = cell[n+1:]
	}
	// The record: the size of its head, a type for each column, the values. The type
	// of the id is NULL.
	if len(cell) < 3 || cell[0] >= 0x80 || cell[1] != 0 || cell[2] != blob || len(cell) < int(cell[0])+stampSize {
		return s
	}
	return fileStamp(cell[cell[0]:][:stampSize])
}
