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
)

// After an unclean shutdown, part of a database's content is in its write-ahead log (WAL). SQLite
// uses any WAL that it finds next to the database file. If someone has replaced the database file,
// SQLite mixes the old WAL into the new file. An integrity check may not detect the resulting
// damage.
//
// To detect a mismatched WAL, each database has a stamp, which consists of a random file ID and a
// transaction count. The stamp is stored in the meta table, and every transaction updates it.
// Suppose that a WAL contains transactions n through m. The WAL matches a database file only if the
// file has the same file ID and a count between n-1 and m.

// A stamp is a file ID followed by an 8-byte transaction count.
const (
	fileIDSize = 16
	stampSize  = fileIDSize + 8
)

type fileStamp [stampSize]byte

// newStamp returns a stamp with a random file ID and a count of zero. Use it only for a file that
// has no write-ahead log.
func newStamp() (s fileStamp) {
	_, _ = rand.Read(s[:fileIDSize]) // never fails
	return s
}

func (s fileStamp) transactionCount() uint64 { return binary.BigEndian.Uint64(s[fileIDSize:]) }

func (s fileStamp) sameFile(other fileStamp) bool {
	return bytes.Equal(s[:fileIDSize], other[:fileIDSize])
}

// next returns the stamp for the next transaction.
func (s fileStamp) next() fileStamp {
	binary.BigEndian.PutUint64(s[fileIDSize:], s.transactionCount()+1)
	return s
}

const (
	sqlWriteStamp = "UPDATE meta SET stamp = ?"
	sqlReadStamp  = "SELECT stamp FROM meta"
	// The meta table's only row is on page 2 or page 3. The table is created first, so it normally
	// gets page 2. If auto_vacuum is on, SQLite reserves page 2 for a pointer map, and the table
	// gets page 3.
	firstMetaPage, lastMetaPage = 2, 3
)

// readStamp reads the stamp through SQLite, so it includes changes in the write-ahead log.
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

// errBackupAsDatabase returns the error to report when someone has replaced a node's database file
// with a backup file.
func errBackupAsDatabase(path string) error {
	return errReplaced("database_damaged",
		"%s is a backup, not a node's database; move it out of the data directory, "+
			"then put the original file back if you have it", path)
}

// AssignNewStamp gives a closed database file a new random file ID, so that no existing write-ahead
// log matches the file.
func AssignNewStamp(ctx context.Context, path string) error {
	s := newStamp()
	return ExecOnFile(ctx, path, sqlWriteStamp, s[:])
}

// CheckWALMatches returns an error if the write-ahead log next to a closed database belongs to
// another file.
func CheckWALMatches(path string) error {
	first, last, _, err := readWALStamps(path + "-wal")
	switch {
	case err != nil:
		return errUnreadableWAL(path, err)
	case first.transactionCount() == 0:
		return nil // nothing to compare: the WAL has no stamp, or starts with the transaction that created the database
	}

	stamp, err := readStampIgnoringWAL(path)
	if err != nil {
		return errUnreadableWAL(path, err)
	}

	count := stamp.transactionCount()
	sameFile := stamp.sameFile(first) && stamp.sameFile(last)
	countInRange := count+1 >= first.transactionCount() && count <= last.transactionCount()
	if !sameFile || !countInRange {
		return errReplaced("database_damaged",
			"the write-ahead log %s-wal does not belong to the database %s, so one of the two files was replaced; "+
				"put the original back if you have it", path, path)
	}
	return nil
}

func errUnreadableWAL(path string, err error) error {
	return job.Errorf(job.Unavailable, "database_unreadable",
		"cannot read the database %s and its write-ahead log (%s); check the disk, "+
			"and make the data directory readable for the user that runs this node", path, PathErrorReason(err))
}

// readStampIgnoringWAL reads the stamp directly from the database file. It returns a zero stamp if
// the file has no stamp.
func readStampIgnoringWAL(path string) (fileStamp, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return fileStamp{}, nil
	}
	if err != nil {
		return fileStamp{}, err
	}
	defer f.Close()

	const pageSizeOffset = 16
	header := make([]byte, pageSizeOffset+2)
	if _, err := f.ReadAt(header, 0); err != nil {
		return fileStamp{}, ignoreEOF(err)
	}
	// The page size has only two bytes, so 1 stands for 65,536.
	pageSize := int64(binary.BigEndian.Uint16(header[pageSizeOffset:]))
	if pageSize == 1 {
		pageSize = 1 << 16
	}

	page := make([]byte, pageSize)
	for pageNumber := int64(firstMetaPage); pageNumber <= lastMetaPage; pageNumber++ {
		if _, err := f.ReadAt(page, (pageNumber-1)*pageSize); err != nil {
			return fileStamp{}, ignoreEOF(err)
		}
		if s := stampFromMetaPage(page); s != (fileStamp{}) {
			return s, nil
		}
	}
	return fileStamp{}, nil
}

// ignoreEOF returns nil if err means that the file was too short, and err otherwise.
func ignoreEOF(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil
	}
	return err
}

// readWALStamps reads two versions of the database's stamp from a write-ahead log (WAL). They are
// the first and the last that were committed. Both are zero if the WAL contains only transactions of
// other programs, which write no stamp.
//
// If the WAL has no committed transaction, ok is false. SQLite ignores such a WAL.
//
// See https://www.sqlite.org/fileformat2.html#walformat for the format.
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
	header := make([]byte, walHeaderSize)
	if _, err := io.ReadFull(r, header); err != nil {
		return first, last, false, ignoreEOF(err)
	}
	pageSize, sum, valid := parseWALHeader(header)
	if !valid {
		return first, last, false, nil
	}

	// A frame is a header followed by a database page. The header holds:
	//   - bytes 0 to 3: the page number
	//   - bytes 4 to 7: a nonzero size if the frame commits a transaction
	//   - bytes 8 to 15: the salt, which must equal bytes 16 to 23 of the WAL's header
	//   - bytes 16 to 23: the running checksum, which covers the first 8 bytes and the page
	frame := make([]byte, walFrameHeaderSize+pageSize)
	page := frame[walFrameHeaderSize:]
	var current fileStamp // the newest stamp so far, which may be uncommitted
	for {
		if _, err := io.ReadFull(r, frame); err != nil {
			return first, last, ok, ignoreEOF(err)
		}
		sum.add(frame[:8])
		sum.add(page)
		sameSalt := bytes.Equal(frame[8:16], header[16:24])
		if !sameSalt || !sum.matches(frame[16:]) {
			// The WAL ends here. The rest is a torn write, or remains from the file's previous use.
			return first, last, ok, nil
		}

		if pageNumber := binary.BigEndian.Uint32(frame); pageNumber >= firstMetaPage && pageNumber <= lastMetaPage {
			current = cmp.Or(stampFromMetaPage(page), current)
		}
		if isCommit := binary.BigEndian.Uint32(frame[4:]) != 0; isCommit {
			first = cmp.Or(first, current)
			last = current
			ok = true
		}
	}
}

const (
	walHeaderSize      = 32
	walFrameHeaderSize = 24
)

// parseWALHeader returns the page size, and the running checksum that the first frame continues.
func parseWALHeader(header []byte) (pageSize uint32, sum walChecksum, valid bool) {
	const magic = 0x377f0682 // the low bit selects the checksum's byte order
	firstWord := binary.BigEndian.Uint32(header)
	sum.byteOrder = binary.LittleEndian
	if firstWord&1 == 1 {
		sum.byteOrder = binary.BigEndian
	}
	sum.add(header[:24])

	pageSize = binary.BigEndian.Uint32(header[8:])
	validSize := pageSize >= 512 && pageSize <= 1<<16
	return pageSize, sum, firstWord&^1 == magic && validSize && sum.matches(header[24:])
}

// walChecksum computes the running checksum of a SQLite write-ahead log.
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

// stampFromMetaPage extracts the stamp from the SQLite page that holds the meta table. It expects a
// leaf page with exactly one row, whose first value is the stamp. If the page has any other layout,
// it returns a zero stamp.
func stampFromMetaPage(page []byte) (s fileStamp) {
	const (
		tableLeafPage = 0x0d
		stampType     = 12 + 2*stampSize // SQLite's type code for a blob of stampSize bytes
	)
	cellCount := binary.BigEndian.Uint16(page[3:])
	if page[0] != tableLeafPage || cellCount != 1 {
		return s
	}

	cellOffset := int(binary.BigEndian.Uint16(page[8:]))
	cell := page[min(cellOffset, len(page)):]
	for range 2 { // skip two varints: the record size and the row ID
		lastByte := slices.IndexFunc(cell, func(b byte) bool { return b < 0x80 })
		cell = cell[lastByte+1:]
	}

	// An SQLite record starts with a header: the header's size, followed by the type of each
	// column. The column values come after the header. The first column, id, is an alias of the row
	// ID, so its type is NULL and it has no stored value. The first value after the header is
	// therefore the second column, which is the stamp.
	startsWithStamp := len(cell) >= 3 && cell[1] == 0 && cell[2] == stampType
	if !startsWithStamp {
		return s
	}

	headerSize := int(cell[0]) // a varint, which is only one byte long if it is below 0x80
	if headerSize >= 0x80 || len(cell) < headerSize+stampSize {
		return s
	}
	return fileStamp(cell[headerSize:][:stampSize])
}
