package segment

import (
	"cmp"
	"database/sql/driver"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/minio/minlz"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
)

const (
	// idRangeBits says how many ids a block has. Lists unpack a block at a time, at most 4 MiB.
	idRangeBits = 10
	// MinJobsPerSegment is how many jobs of a block must have completed since the last flush
	// for a segment; fewer are written as rows, which are packed later.
	MinJobsPerSegment = 32
	// maxSegmentBytes limits the uncompressed documents of a segment. MaxPackedJobBytes limits the
	// document of one job; a larger job always stays a row.
	maxSegmentBytes   = 128 << 10
	MaxPackedJobBytes = 4 << 10
	// targetBlockBytes is how much of the documents is compressed together, as a fold: who reads a job
	// unfolds no others.
	targetBlockBytes = 16 << 10
	// maxNamesPerSegment is how many names of queues or types a segment lists.
	maxNamesPerSegment = 16
)

// RangeStart returns the first ID of the range that id belongs to.
func RangeStart(id job.ID) job.ID { return id &^ (1<<idRangeBits - 1) }

// IsPackable reports whether a job may be stored in a segment. It must have completed. It must not
// belong to a schedule or batch, which an index finds it by, and must have no log and no dependents
// to notify.
func IsPackable(j *job.Job) bool {
	return j.State == job.Completed && j.Schedule == "" && j.Batch == 0 && !j.NotifyingDependents() &&
		!slices.ContainsFunc(j.Attempts, func(a job.Attempt) bool { return a.HasLog })
}

// builder collects the jobs of one segment. The zero value is empty.
type builder struct {
	summary
	jobCount   int
	index      []byte // for each job how far its id is from the one before, and how long its document is
	docs       []byte
	blockEnds  []int // of the full blocks in uncompressedDocs
	terms      searchTerms
	headerBuf  []byte // buffers of encode
	encodedBuf []byte
}

// summary is what the columns of a segment say of its jobs.
type summary struct {
	firstID, lastID          job.ID
	createdFrom, createdTo   job.Time
	finishedFrom, finishedTo job.Time
	earliestExpiry           job.Time // 0 for none
	queues, types            nameSet
}

// nameSet are a small set of names.
type nameSet struct {
	list       []string
	overflowed bool
}

func (n *nameSet) add(name string) {
	if n.overflowed || len(n.list) > 0 && n.list[len(n.list)-1] == name || slices.Contains(n.list, name) {
		return
	}
	n.list = append(n.list, name)
	n.overflowed = len(n.list) > maxNamesPerSegment
}

// column is the set as it is stored, nil for many names.
func (n *nameSet) column() any {
	if n.overflowed {
		return nil
	}
	return "|" + strings.Join(n.list, "|") + "|"
}

// add takes a job whose id is higher than those before; false means that its document is
// too large.
func (b *builder) add(j *job.Job) (bool, error) {
	was := len(b.docs)
	docs, err := j.MarshalMsg(b.docs)
	if err != nil {
		return false, fmt.Errorf("encode job %d: %w", j.ID, err)
	}
	if len(docs)-was > MaxPackedJobBytes {
		return false, nil
	}
	b.docs = docs
	b.indexJob(j, len(docs)-was)
	return true, nil
}

// addDoc takes a job that was encoded before.
func (b *builder) addDoc(j *job.Job, doc []byte) {
	b.docs = append(b.docs, doc...)
	b.indexJob(j, len(doc))
}

// indexJob appends a job to the index, and to what the columns say.
func (b *builder) indexJob(j *job.Job, size int) {
	if b.jobCount == 0 {
		b.summary = summary{
			firstID: j.ID, lastID: j.ID, createdFrom: j.CreatedAt, createdTo: j.CreatedAt,
			finishedFrom: j.FinishedAt, finishedTo: j.FinishedAt,
			queues: nameSet{list: b.queues.list[:0]}, types: nameSet{list: b.types.list[:0]},
		}
	}
	b.index = binary.AppendUvarint(b.index, uint64(j.ID-b.lastID)) //nolint:gosec // ids grow
	b.index = binary.AppendUvarint(b.index, uint64(size))          //nolint:gosec // a length
	b.jobCount++
	if from := b.lastBlockEnd(); len(b.docs)-from >= targetBlockBytes {
		b.blockEnds = append(b.blockEnds, len(b.docs))
	}
	b.lastID = j.ID
	b.createdFrom, b.createdTo = min(b.createdFrom, j.CreatedAt), max(b.createdTo, j.CreatedAt)
	b.finishedFrom, b.finishedTo = min(b.finishedFrom, j.FinishedAt), max(b.finishedTo, j.FinishedAt)
	if j.Retention != 0 {
		if due := j.FinishedAt.Add(j.Retention); b.earliestExpiry == 0 || due < b.earliestExpiry {
			b.earliestExpiry = due
		}
	}
	b.queues.add(string(j.QueueKey()))
	b.types.add(j.Type)
	b.terms.add(j)
}

// lastBlockEnd is where the last full fold ends.
func (b *builder) lastBlockEnd() int {
	if len(b.blockEnds) == 0 {
		return 0
	}
	return b.blockEnds[len(b.blockEnds)-1]
}

// encode returns the document of the row, valid until the next call: how many jobs there
// are and the index, and then the folds of their documents.
func (b *builder) encode() ([]byte, error) {
	b.headerBuf = binary.AppendUvarint(b.headerBuf[:0], uint64(b.jobCount)) //nolint:gosec // a count
	b.headerBuf = append(b.headerBuf, b.index...)
	b.encodedBuf = b.encodedBuf[:0]
	err := b.compress(b.headerBuf)
	from := 0
	for _, end := range b.blockEnds {
		err = cmp.Or(err, b.compress(b.docs[from:end]))
		from = end
	}
	if from < len(b.docs) {
		err = cmp.Or(err, b.compress(b.docs[from:]))
	}
	if err != nil {
		return nil, fmt.Errorf("compress %d jobs: %w", b.jobCount, err)
	}
	b.encodedBuf = record.AppendChecksum(b.encodedBuf)
	return b.encodedBuf, nil
}

// compress appends a fold to the document, with its length in front.
func (b *builder) compress(plain []byte) (err error) {
	at := len(b.encodedBuf)
	b.encodedBuf, err = minlz.AppendEncoded(append(b.encodedBuf, make([]byte, blockHeaderBytes)...), plain, minlz.LevelFastest)
	if err == nil {
		binary.BigEndian.PutUint32(b.encodedBuf[at:], uint32(len(b.encodedBuf)-at-blockHeaderBytes)) //nolint:gosec // some KiB
	}
	return err
}

// segmentColumnCount is how many columns a segment has; the document is the last.
const segmentColumnCount = 10

// columns are those of the row, without the document.
func (b *builder) columns() [segmentColumnCount]driver.Value {
	return [segmentColumnCount]driver.Value{
		int64(b.firstID), int64(b.lastID), int64(b.createdFrom), int64(b.createdTo), int64(b.finishedFrom), int64(b.finishedTo),
		record.NullIfZero(int64(b.earliestExpiry)), b.queues.column(), b.types.column(), nil,
	}
}

// reset empties the segment, and keeps its room.
func (b *builder) reset() {
	b.jobCount, b.index, b.docs, b.blockEnds, b.terms = 0, b.index[:0], b.docs[:0], b.blockEnds[:0], b.terms[:0]
}
