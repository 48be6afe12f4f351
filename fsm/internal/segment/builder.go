package segment

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/expiry"
	"github.com/orrery-io/orrery/fsm/internal/tally"
	"github.com/orrery-io/orrery/fsm/internal/textsearch"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	// idRangeBits sets the size of an ID range to 1,024 IDs. Job IDs are divided into such ranges,
	// and a segment holds jobs from only one of them. List queries decompress one range at a time,
	// which needs at most 16 MiB of memory.
	idRangeBits = 10
	// A flush writes a segment if the newly completed jobs of an ID range reach MinJobsPerSegment or
	// MinBytesPerSegment. Otherwise it writes them as rows, which compaction packs later.
	MinJobsPerSegment  = 32
	MinBytesPerSegment = 32 << 10
	// maxSegmentBytes is the maximum uncompressed size of all documents in a segment.
	// MaxPackedJobBytes is the maximum size of one job's document. A larger job is always stored as
	// a row.
	maxSegmentBytes   = 2 * targetBlockBytes
	MaxPackedJobBytes = 16 << 10
	// targetBlockBytes is the uncompressed size of a block, the unit of compression. Reading a job
	// decompresses only the block that contains it. The last job of a block may exceed the target, so
	// the target is slightly below Zstandard's block size of 128 KiB.
	targetBlockBytes = 124 << 10
	// maxNamesPerSegment is the maximum number of queue or type names that a segment lists in its
	// summary.
	maxNamesPerSegment = 16
	// The text filter adds at most one byte for this many bytes of a segment.
	bytesPerFilterByte = 16
)

// RangeStart returns the first ID of the range that id belongs to.
func RangeStart(id job.ID) job.ID { return id &^ (1<<idRangeBits - 1) }

// IsPackable reports whether a job may be stored in a segment.
func IsPackable(j *model.Job) bool {
	return j.State == job.Completed && !j.NotifyingDependents() && !j.CancellingChildren() && !j.AwaitsFailureHandler() && !j.KeepsKeys()
}

// segmentBuilder collects the jobs of one segment. The zero value is empty.
type segmentBuilder struct {
	segmentSummary
	jobCount         int
	encodedJobIndex  []byte // per job: ID delta and document length, as varints
	uncompressedDocs []byte
	docEndOffsets    []int // offsets in uncompressedDocs
	index            indexEntries
	searchTermHashes searchTermHashes
	tally            tally.Tally
	text             textsearch.FilterBuilder
	headerBuf        []byte // scratch buffers for encode
	encodedBuf       []byte
}

// segmentSummary holds the summary columns of a segment, which let queries skip the segment without
// decoding it.
type segmentSummary struct {
	firstID, lastID          job.ID
	createdFrom, createdTo   job.Time
	finishedFrom, finishedTo job.Time
	queues, types            nameSet
	expiry                   expiry.Summary
}

// nameSet is a set of queue or type names. It is marked as overflowed if it would hold more than
// maxNamesPerSegment names.
type nameSet struct {
	names      []string
	overflowed bool
}

func (n *nameSet) add(name string) {
	if n.overflowed || slices.Contains(n.names, name) {
		return
	}
	n.names = append(n.names, name)
	n.overflowed = len(n.names) > maxNamesPerSegment
}

// columnValue returns the set in the form "|a|b|", or nil if it has overflowed.
func (n *nameSet) columnValue() any {
	if n.overflowed {
		return nil
	}
	return "|" + strings.Join(n.names, "|") + "|"
}

// add adds a job to the segment. Jobs must be added in ascending ID order. If the job's document is
// too large, add returns false without adding the job.
func (b *segmentBuilder) add(j *model.Job) (bool, error) {
	start := len(b.uncompressedDocs)
	docs, err := j.MarshalMsg(b.uncompressedDocs)
	if err != nil {
		return false, fmt.Errorf("encode job %d: %w", j.ID, err)
	}
	if len(docs)-start > MaxPackedJobBytes {
		return false, nil
	}

	b.uncompressedDocs = docs
	b.indexJob(j, len(docs)-start)
	return true, nil
}

// addDoc adds a job whose document is already encoded. Jobs must be added in ascending ID order.
func (b *segmentBuilder) addDoc(j *model.Job, doc []byte) {
	b.uncompressedDocs = append(b.uncompressedDocs, doc...)
	b.indexJob(j, len(doc))
}

// indexJob adds a job to the segment's index and summary.
func (b *segmentBuilder) indexJob(j *model.Job, size int) {
	if b.jobCount == 0 {
		b.segmentSummary = segmentSummary{
			firstID:      j.ID,
			lastID:       j.ID,
			createdFrom:  j.CreatedAt,
			createdTo:    j.CreatedAt,
			finishedFrom: j.FinishedAt,
			finishedTo:   j.FinishedAt,
			queues:       nameSet{names: b.queues.names[:0]},
			types:        nameSet{names: b.types.names[:0]},
		}
	}

	b.encodedJobIndex = binary.AppendUvarint(b.encodedJobIndex, uint64(j.ID-b.lastID)) // IDs are ascending
	b.encodedJobIndex = binary.AppendUvarint(b.encodedJobIndex, uint64(size))
	b.jobCount++
	b.docEndOffsets = append(b.docEndOffsets, len(b.uncompressedDocs))
	b.index.add(j)

	b.lastID = j.ID
	b.createdFrom = min(b.createdFrom, j.CreatedAt)
	b.createdTo = max(b.createdTo, j.CreatedAt)
	b.finishedFrom = min(b.finishedFrom, j.FinishedAt)
	b.finishedTo = max(b.finishedTo, j.FinishedAt)
	b.queues.add(string(j.QueueKey()))
	b.types.add(j.Type)
	b.expiry.Add(j)

	b.searchTermHashes.addJobTerms(j)
	b.text.Add(j)
	b.tally.Add(j)
}

// encode returns the segment's document, which is valid until the next call. The first block holds
// the job count and the index, and the next blocks hold the job documents. The trailer follows.
func (b *segmentBuilder) encode() []byte {
	b.headerBuf = binary.AppendUvarint(b.headerBuf[:0], uint64(b.jobCount))
	b.headerBuf = append(b.headerBuf, b.encodedJobIndex...)

	b.encodedBuf = b.encodedBuf[:0]
	b.appendCompressedBlock(b.headerBuf)

	blockStart := 0
	for _, end := range b.docEndOffsets {
		if end-blockStart >= targetBlockBytes || end == len(b.uncompressedDocs) {
			b.appendCompressedBlock(b.uncompressedDocs[blockStart:end])
			blockStart = end
		}
	}

	b.appendCompressedBlock(b.tallyBlock())
	b.appendTextFilter()
	b.encodedBuf = record.AppendChecksum(b.encodedBuf)
	return b.encodedBuf
}

// appendTextFilter appends the text filter as an uncompressed block, unless it would be useless.
func (b *segmentBuilder) appendTextFilter() {
	if filter := b.text.Build(len(b.encodedBuf) / bytesPerFilterByte); filter != nil {
		b.encodedBuf = binary.BigEndian.AppendUint32(b.encodedBuf, uint32(len(filter)))
		b.encodedBuf = append(b.encodedBuf, filter...)
	}
}

// appendCompressedBlock compresses the given data and appends it to the segment's document,
// prefixed with its length.
func (b *segmentBuilder) appendCompressedBlock(plain []byte) {
	headerOffset := len(b.encodedBuf)
	b.encodedBuf = append(b.encodedBuf, make([]byte, blockHeaderBytes)...)
	b.encodedBuf = record.AppendFrame(b.encodedBuf, plain)
	compressedBytes := len(b.encodedBuf) - headerOffset - blockHeaderBytes
	binary.BigEndian.PutUint32(b.encodedBuf[headerOffset:], uint32(compressedBytes))
}

// columnValues returns the values of the segment's row, except for the document.
func (b *segmentBuilder) columnValues() []any {
	return []any{
		int64(b.firstID), int64(b.lastID),
		int64(b.createdFrom), int64(b.createdTo),
		int64(b.finishedFrom), int64(b.finishedTo),
		b.queues.columnValue(), b.types.columnValue(), b.searchTermHashes.columnValue(),
	}
}

// reset empties the builder but keeps its buffers.
func (b *segmentBuilder) reset() {
	b.index.reset()
	b.text.Reset()
	b.tally = tally.Tally{}
	b.jobCount = 0
	b.encodedJobIndex = b.encodedJobIndex[:0]
	b.uncompressedDocs = b.uncompressedDocs[:0]
	b.docEndOffsets = b.docEndOffsets[:0]
	b.searchTermHashes = b.searchTermHashes[:0]
}
