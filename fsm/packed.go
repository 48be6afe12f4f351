package fsm

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/orrery-io/orrery/api/job"

	"github.com/minio/minlz"
)

// packed is a job in a segment.
type packed struct {
	id       job.ID
	in       *fold
	from, to int32 // where its document is in that
}

// fold are documents that were compressed together. They are unfolded when the first of them is
// asked for, by one goroutine; then any may read them.
type fold struct {
	folded []byte
	plain  []byte
	size   int32 // of plain
}

// foldLength is how many bytes the length of a fold takes, which stands before it.
const foldLength = 4

// packedDoc is a job that is in no segment yet.
func packedDoc(id job.ID, doc []byte) packed {
	size := int32(len(doc)) //nolint:gosec // a document
	return packed{id, &fold{plain: doc, size: size}, 0, size}
}

// doc returns the document of the job.
func (p *packed) doc() ([]byte, error) {
	if err := p.in.unfold(); err != nil {
		return nil, err
	}
	return p.in.plain[p.from:p.to:p.to], nil
}

func (p *packed) job() (*job.Job, error) {
	doc, err := p.doc()
	if err != nil {
		return nil, err
	}
	return decodeDoc[job.Job](doc)
}

func (f *fold) unfold() (err error) {
	if f.plain == nil {
		f.plain, err = unfold(f.folded, int(f.size))
		f.folded = nil
	}
	if err == nil && len(f.plain) != int(f.size) {
		err = errSegment
	}
	return err
}

// errSegment says that a segment is not what was written.
var errSegment = errors.New("a segment of completed jobs is damaged")

// segmentMost bounds what a fold may unfold to, in bytes.
const segmentMost = 4 << 20

func unfold(folded []byte, most int) ([]byte, error) {
	if n, err := minlz.DecodedLen(folded); err != nil || n > most {
		return nil, errSegment
	}
	plain, err := minlz.Decode(nil, folded)
	if err != nil {
		return nil, errSegment
	}
	return plain, nil
}

// folds are those of a segment, to be read.
type folds []byte

// next returns the next one, still compressed.
func (f *folds) next() ([]byte, error) {
	if len(*f) < foldLength {
		return nil, errSegment
	}
	n, rest := binary.BigEndian.Uint32(*f), (*f)[foldLength:]
	if uint64(n) > uint64(len(rest)) {
		return nil, errSegment
	}
	*f = rest[n:]
	return rest[:n:n], nil
}

// unpack returns the jobs of a segment, in the order of their ids: one at least. Their
// documents are in sealed until they are asked for.
func unpack(id job.ID, sealed []byte) ([]packed, error) {
	doc, err := unseal(sealed)
	if err != nil {
		return nil, err
	}
	rest := folds(doc)
	index, err := rest.next()
	if err == nil {
		index, err = unfold(index, segmentMost)
	}
	if err != nil {
		return nil, err
	}
	number := func() int32 {
		x, n := binary.Uvarint(index)
		if n <= 0 || x > segmentMost {
			err = errSegment
			return 0
		}
		index = index[n:]
		return int32(x) //nolint:gosec // bounded
	}
	count := int(number())
	if err != nil || count == 0 || count > len(index)/2 {
		return nil, errSegment
	}
	list := make([]packed, count)
	var in *fold
	for i := range list {
		if in == nil || in.size >= foldBytes {
			in = new(fold)
			if in.folded, err = rest.next(); err != nil {
				return nil, err
			}
		}
		id += job.ID(number())
		from := in.size
		in.size += number()
		if err != nil {
			return nil, err
		}
		list[i] = packed{id, in, from, in.size}
	}
	if len(index) > 0 || len(rest) > 0 {
		return nil, errSegment
	}
	return list, nil
}

// byID sorts the jobs of several segments.
func byID(list []packed) {
	slices.SortFunc(list, func(a, b packed) int { return cmp.Compare(a.id, b.id) })
}

func findPacked(jobs []packed, id job.ID) *packed {
	i, ok := slices.BinarySearchFunc(jobs, id, func(p packed, id job.ID) int { return cmp.Compare(p.id, id) })
	if !ok {
		return nil
	}
	return &jobs[i]
}
