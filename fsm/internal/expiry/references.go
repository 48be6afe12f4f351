package expiry

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/model"
)

// MaxIndexedDigests limits the index entries of one document. A document with more digests is
// indexed once, under AnyDigest.
const MaxIndexedDigests = 32

// AnyDigest is the index key of documents that may refer to any artifact in their namespace.
const AnyDigest = "*"

// ReferenceView selects the parts of a job in which a digest keeps its artifact. It is reusable, so
// that a flush does not allocate a copy of every job. The zero value is ready to use.
type ReferenceView struct {
	job  model.Job
	spec model.Spec
}

// Of returns a shallow copy of j, which is valid until the next call. The copy has no logs. It has
// no payload if j has completed, because such a job never runs again, even if its parent is retried.
// The job of a workflow step is the exception: its run may be rolled back, and an expression may have
// built the digest, so that the run itself does not contain it.
func (v *ReferenceView) Of(j *model.Job) *model.Job {
	v.job = *j
	v.job.InlineLogs = nil

	if j.State == job.Completed && j.RunStep == nil {
		v.spec = *j.Spec
		v.spec.Payload = nil
		v.spec.PayloadBytes = nil
		v.job.Spec = &v.spec
	}
	return &v.job
}

// MayHaveDigests returns false if a document contains no digest.
func MayHaveDigests(doc []byte) bool { return bytes.Contains(doc, []byte(api.DigestPrefix)) }

// Digests iterates over the well-formed artifact digests in a document.
func Digests(doc []byte) iter.Seq[string] {
	return func(yield func(string) bool) {
		for rest := doc; ; {
			i := bytes.Index(rest, []byte(api.DigestPrefix))
			if i < 0 || len(rest)-i < api.DigestLength {
				return
			}
			digest := string(rest[i : i+api.DigestLength])
			if api.IsDigest(digest) && !yield(digest) {
				return
			}
			rest = rest[i+len(api.DigestPrefix):]
		}
	}
}

// ReferenceHash returns the key of a digest in the table artifact_refs. An entry is only a hint,
// because hashes can collide and entries may stay until their row is deleted. Check the row itself.
func ReferenceHash(namespace, digest string) int64 {
	sum := sha256.Sum256([]byte(namespace + " " + digest))
	return int64(binary.BigEndian.Uint64(sum[:])) // only the bit pattern matters
}

// IndexedDigests returns the digests under which a document is indexed.
func IndexedDigests(doc []byte) []string {
	if digests := AppendDigests(nil, doc); len(digests) <= MaxIndexedDigests {
		return digests
	}
	return []string{AnyDigest}
}

// AppendDigests appends the new digests in a document, until the list has more than MaxIndexedDigests.
func AppendDigests(digests []string, doc []byte) []string {
	for digest := range Digests(doc) {
		if len(digests) > MaxIndexedDigests {
			break
		}
		if !slices.Contains(digests, digest) {
			digests = append(digests, digest)
		}
	}
	return digests
}

// AddReferences indexes the digests in a document that belongs to the given job, run or batch.
func AddReferences(tx *database.Tx, kind Kind, id job.ID, namespace string, doc []byte) error {
	for _, digest := range IndexedDigests(doc) {
		err := tx.Exec("INSERT OR IGNORE INTO artifact_refs (kind, id, hash) VALUES (?, ?, ?)",
			int64(kind), int64(id), ReferenceHash(namespace, digest))
		if err != nil {
			return err
		}
	}
	return nil
}

// DeleteReferences removes the entries of the rows with IDs from first to last, inclusive.
func DeleteReferences(tx *database.Tx, kind Kind, first, last job.ID) error {
	return tx.Exec("DELETE FROM artifact_refs WHERE kind = ? AND id BETWEEN ? AND ?", int64(kind), int64(first), int64(last))
}
