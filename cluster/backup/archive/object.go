package archive

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/backupfile"
)

// Kind is the type of an object, and the prefix of its name.
type Kind string

// The kinds of objects.
const (
	Base    Kind = "base/"
	Segment Kind = "log/"
)

// Object describes a base or a segment.
type Object struct {
	Kind      Kind
	ClusterID string
	// First and Last are the log indexes that a segment covers, inclusive. For a base, both are its
	// applied index.
	First, Last uint64
	// Start and End are the times of a segment's first and last command. For a base, both are the
	// time of its state.
	Start, End job.Time
	// Digest is the [Digest] of a segment's entries, so that two histories do not share a name. It is
	// zero for a base.
	Digest uint32
	// Size is the stored size in bytes. It is part of the name, so a listing reveals a truncated object.
	Size int64
}

// BaseOf describes a backup file as a base. Set Size to that of the compressed, and optionally
// encrypted, file.
func BaseOf(info backupfile.Info) Object {
	at := max(info.CreatedAt, info.LastEntryTime)
	return Object{
		Kind:      Base,
		ClusterID: info.ClusterID,
		First:     info.AppliedIndex,
		Last:      info.AppliedIndex,
		Start:     at,
		End:       at,
	}
}

// nameTimeLayout has no colons, which some file systems reject.
const nameTimeLayout = "20060102T150405.000Z"

// Name returns the object's name within its timeline. The names of one kind sort by First.
func (o Object) Name() string { return fmt.Sprintf("%s_%d", o.label(), o.Size) }

// label is the part of the name that the unencrypted content determines.
func (o Object) label() string {
	return fmt.Sprintf("%s%016d_%016d_%s_%s_%s_%08x", o.Kind, o.First, o.Last,
		o.Start.Time().Format(nameTimeLayout), o.End.Time().Format(nameTimeLayout), o.ClusterID, o.Digest)
}

func parseName(kind Kind, name string) (o Object, ok bool) {
	parts := strings.SplitN(strings.TrimPrefix(name, string(kind)), "_", 7)
	if len(parts) != 7 {
		return o, false
	}

	// A part that does not parse fails the comparison below.
	first, _ := strconv.ParseUint(parts[0], 10, 64)
	last, _ := strconv.ParseUint(parts[1], 10, 64)
	start, _ := time.Parse(nameTimeLayout, parts[2])
	end, _ := time.Parse(nameTimeLayout, parts[3])
	digest, _ := strconv.ParseUint(parts[5], 16, 32)
	size, _ := strconv.ParseInt(parts[6], 10, 64)

	o = Object{
		Kind:      kind,
		ClusterID: parts[4],
		First:     first,
		Last:      last,
		Start:     job.TimeOf(start),
		End:       job.TimeOf(end),
		Digest:    uint32(digest),
		Size:      size,
	}
	return o, o.Name() == name
}
