package keyindex

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// Digest identifies a key by 126 bits of its SHA-256 hash. Keys with equal digests are the same key
// on every node, whether or not they have been flushed.
type Digest struct {
	prefix uint64 // selects the bucket; at most maxPrefix
	suffix uint64 // selects the filter bits; the lowest bit marks a deduplication key
}

// Halves returns the digest as two numbers.
func (d Digest) Halves() (prefix, suffix uint64) { return d.prefix, d.suffix }

// maxPrefix is the largest integer that SQLite can store.
const maxPrefix = 1<<63 - 1

// dedupBit is set in the suffix of a deduplication key.
const dedupBit = 1

// DigestOf returns the digest of a key, which includes its namespace.
func DigestOf(key model.Key) Digest {
	sum := sha256.Sum256(append(make([]byte, 0, 128), key...))
	d := Digest{
		prefix: binary.BigEndian.Uint64(sum[:]) & maxPrefix,
		suffix: binary.BigEndian.Uint64(sum[8:]) &^ dedupBit,
	}
	if _, name := key.Split(); name != "" && name[0] == record.DedupKeyPrefix {
		d.suffix |= dedupBit
	}
	return d
}

// IsDedupKey reports whether d is the digest of a deduplication key.
func (d Digest) IsDedupKey() bool { return d.suffix&dedupBit != 0 }

func (d Digest) compare(other Digest) int {
	switch {
	case d.prefix < other.prefix, d.prefix == other.prefix && d.suffix < other.suffix:
		return -1
	case d == other:
		return 0
	}
	return 1
}

// Owner is the value stored for a key. The zero Owner means that the key does not exist.
type Owner struct {
	ID               job.ID // a job or run
	BodyHashOrExpiry [8]byte
}

// NewOwner returns an Owner whose value is truncated, or padded with zeros.
func NewOwner(id job.ID, bodyHashOrExpiry []byte) Owner {
	o := Owner{ID: id}
	copy(o.BodyHashOrExpiry[:], bodyHashOrExpiry)
	return o
}

// MatchesBody reports whether an idempotency key was first used with the given body hash.
func (o Owner) MatchesBody(hash []byte) bool { return o == NewOwner(o.ID, hash) }

// ExpiresAt returns when a deduplication key expires. It returns 0 if the key has no fixed expiry,
// in which case the key is released by a change in its job's state.
func (o Owner) ExpiresAt() job.Time {
	return job.Time(binary.BigEndian.Uint64(o.BodyHashOrExpiry[:]))
}

// Entry is a key and its owner.
type Entry struct {
	Key   Digest
	Owner Owner
}

// entrySize is the size of an entry in bytes, both in memory and on disk.
const entrySize = 32

// Append appends the encoded entry to b.
func (e *Entry) Append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, e.Key.prefix)
	b = binary.BigEndian.AppendUint64(b, e.Key.suffix)
	b = binary.BigEndian.AppendUint64(b, uint64(e.Owner.ID))
	return append(b, e.Owner.BodyHashOrExpiry[:]...)
}

func decodeEntry(b []byte) Entry {
	return Entry{
		Key:   Digest{prefix: binary.BigEndian.Uint64(b), suffix: binary.BigEndian.Uint64(b[8:])},
		Owner: Owner{ID: job.ID(binary.BigEndian.Uint64(b[16:])), BodyHashOrExpiry: [8]byte(b[24:])},
	}
}

// search returns the position of key in sorted entries, and whether it is present.
func search(entries []Entry, key Digest) (int, bool) {
	i := sort.Search(len(entries), func(i int) bool { return entries[i].Key.compare(key) >= 0 })
	return i, i < len(entries) && entries[i].Key == key
}

// upsert adds changes to entries in place, replacing entries with the same key. Both are sorted.
//
// It merges from the largest key down, so that it never overwrites an entry that it has yet to move. Each
// replaced entry leaves one unused element between the unmerged and the merged part, which is cut out last.
func upsert(entries, changes []Entry) []Entry {
	unmerged := len(entries)
	entries = append(entries, changes...)
	merged := len(entries) // the result grows backward from the end

	for _, change := range slices.Backward(changes) {
		position, found := search(entries[:unmerged], change.Key)
		larger := entries[position:unmerged]
		if found {
			larger = larger[1:]
		}

		merged -= len(larger) + 1
		copy(entries[merged+1:], larger)
		entries[merged] = change
		unmerged = position
	}
	return slices.Delete(entries, unmerged, merged)
}

// filter is a Bloom filter that keeps all the bits of a key in one word. For a full bucket, about
// 0.5% of absent keys are false positives.
type filter [filterBytes / 8]uint64

const filterBytes = 512

func newFilter(entries []Entry) *filter {
	f := new(filter)
	for i := range entries {
		word, mask := filterBits(entries[i].Key)
		f[word] |= mask
	}
	return f
}

func (f *filter) mayContain(key Digest) bool {
	word, mask := filterBits(key)
	return f[word]&mask == mask
}

// filterBits splits the suffix into 6-bit numbers. One selects a word, and five select bits in that word.
func filterBits(key Digest) (word, mask uint64) {
	s := key.suffix
	return s >> 58, 1<<(s>>1&63) | 1<<(s>>7&63) | 1<<(s>>13&63) | 1<<(s>>19&63) | 1<<(s>>25&63)
}
