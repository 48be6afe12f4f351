package fsm

import (
	"cmp"
	"database/sql/driver"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"

	"github.com/minio/minlz"
)

// A completed job does not change (but for lines of its log that come late), is seldom read, and there are more of them than of
// all others together. So they are not written one by one, but as segments: many in one row,
// compressed, without an entry in any index. Ids are divided into blocks, and a segment has
// jobs of one block, which makes a job easy to find although segments of the same block may
// lie across each other.
//
// Which jobs are in which segment depends on when a node has flushed, so it differs between
// nodes; the jobs do not. Whoever reads all jobs reads both (segment_read.go).

// schemaSegments is the first version that has segments.
const schemaSegments = 5

// schemaBrief is the first version that has an index of what their columns say.
const schemaBrief = 10

const (
	// blockBits says how many ids a block has. Lists unpack a block at a time, at most 4 MiB.
	blockBits = 10
	// segmentLeast is how many jobs of a block must have completed since the last flush
	// for a segment; fewer are written as rows, which are packed later.
	segmentLeast = 32
	// segmentBytes bounds the documents of a segment: a job of it is read with all others.
	// packedBytes bounds the document of one job; a larger one is a row for ever.
	segmentBytes = 128 << 10
	packedBytes  = 4 << 10
	// foldBytes is how much of the documents is compressed together, as a fold: who reads a job
	// unfolds no others.
	foldBytes = 16 << 10
	// namesMost is how many names of queues or types a segment lists.
	namesMost = 16
)

// blockOf returns the first id of a job's block.
func blockOf(id job.ID) job.ID { return id &^ (1<<blockBits - 1) }

// packs reports whether a job may be in a segment. One of a schedule or a batch is found by an
// index, one with a log is what the rows of the log refer to, and one of which others are still
// to be told changes once more.
func packs(j *job.Job) bool {
	return j.State == job.Completed && j.Schedule == "" && j.Batch == 0 && !j.NotifyingDependents() &&
		!slices.ContainsFunc(j.Attempts, func(a job.Attempt) bool { return a.HasLog })
}

// segment collects jobs for a row. The zero segment is an empty one.
type segment struct {
	segmentInfo
	n     int
	index []byte // for each job how far its id is from the one before, and how long its document is
	docs  []byte
	ends  []int // of the folds of docs that are full
	words searchWords
	plain []byte // buffers of encode
	doc   []byte
}

// segmentInfo is what the columns of a segment say of its jobs.
type segmentInfo struct {
	id, last                 job.ID
	createdFrom, createdTo   job.Time
	finishedFrom, finishedTo job.Time
	due                      job.Time // 0 for none
	queues, types            names
}

// names are a small set of names.
type names struct {
	list []string
	many bool
}

func (n *names) add(name string) {
	if n.many || len(n.list) > 0 && n.list[len(n.list)-1] == name || slices.Contains(n.list, name) {
		return
	}
	n.list = append(n.list, name)
	n.many = len(n.list) > namesMost
}

// column is the set as it is stored, nil for many names.
func (n *names) column() any {
	if n.many {
		return nil
	}
	return "|" + strings.Join(n.list, "|") + "|"
}

// add takes a job whose id is higher than those before; false means that its document is
// too large.
func (s *segment) add(j *job.Job) (bool, error) {
	was := len(s.docs)
	docs, err := j.MarshalMsg(s.docs)
	if err != nil {
		return false, fmt.Errorf("encode job %d: %w", j.ID, err)
	}
	if len(docs)-was > packedBytes {
		return false, nil
	}
	s.docs = docs
	s.note(j, len(docs)-was)
	return true, nil
}

// addDoc takes a job that was encoded before.
func (s *segment) addDoc(j *job.Job, doc []byte) {
	s.docs = append(s.docs, doc...)
	s.note(j, len(doc))
}

// note appends a job to the index, and to what the columns say.
func (s *segment) note(j *job.Job, size int) {
	if s.n == 0 {
		s.segmentInfo = segmentInfo{
			id: j.ID, last: j.ID, createdFrom: j.CreatedAt, createdTo: j.CreatedAt,
			finishedFrom: j.FinishedAt, finishedTo: j.FinishedAt,
			queues: names{list: s.queues.list[:0]}, types: names{list: s.types.list[:0]},
		}
	}
	s.index = binary.AppendUvarint(s.index, uint64(j.ID-s.last)) //nolint:gosec // ids grow
	s.index = binary.AppendUvarint(s.index, uint64(size))        //nolint:gosec // a length
	s.n++
	if from := s.full(); len(s.docs)-from >= foldBytes {
		s.ends = append(s.ends, len(s.docs))
	}
	s.last = j.ID
	s.createdFrom, s.createdTo = min(s.createdFrom, j.CreatedAt), max(s.createdTo, j.CreatedAt)
	s.finishedFrom, s.finishedTo = min(s.finishedFrom, j.FinishedAt), max(s.finishedTo, j.FinishedAt)
	if j.Retention != 0 {
		if due := j.FinishedAt.Add(j.Retention); s.due == 0 || due < s.due {
			s.due = due
		}
	}
	s.queues.add(string(j.QueueKey()))
	s.types.add(j.Type)
	s.words.add(j)
}

// full is where the last full fold ends.
func (s *segment) full() int {
	if len(s.ends) == 0 {
		return 0
	}
	return s.ends[len(s.ends)-1]
}

// encode returns the document of the row, valid until the next call: how many jobs there
// are and the index, and then the folds of their documents.
func (s *segment) encode() ([]byte, error) {
	s.plain = binary.AppendUvarint(s.plain[:0], uint64(s.n)) //nolint:gosec // a count
	s.plain = append(s.plain, s.index...)
	s.doc = s.doc[:0]
	err := s.compress(s.plain)
	from := 0
	for _, end := range s.ends {
		err = cmp.Or(err, s.compress(s.docs[from:end]))
		from = end
	}
	if from < len(s.docs) {
		err = cmp.Or(err, s.compress(s.docs[from:]))
	}
	if err != nil {
		return nil, fmt.Errorf("compress %d jobs: %w", s.n, err)
	}
	s.doc = seal(s.doc)
	return s.doc, nil
}

// compress appends a fold to the document, with its length in front.
func (s *segment) compress(plain []byte) (err error) {
	at := len(s.doc)
	s.doc, err = minlz.AppendEncoded(append(s.doc, make([]byte, foldLength)...), plain, minlz.LevelFastest)
	if err == nil {
		binary.BigEndian.PutUint32(s.doc[at:], uint32(len(s.doc)-at-foldLength)) //nolint:gosec // some KiB
	}
	return err
}

// segmentColumns is how many columns a segment has; the document is the last.
const segmentColumns = 10

// columns are those of the row, without the document.
func (s *segment) columns() [segmentColumns]driver.Value {
	return [segmentColumns]driver.Value{
		int64(s.id), int64(s.last), int64(s.createdFrom), int64(s.createdTo), int64(s.finishedFrom), int64(s.finishedTo),
		orNull(int64(s.due)), s.queues.column(), s.types.column(), nil,
	}
}

// reset empties the segment, and keeps its room.
func (s *segment) reset() {
	s.n, s.index, s.docs, s.ends, s.words = 0, s.index[:0], s.docs[:0], s.ends[:0], s.words[:0]
}
