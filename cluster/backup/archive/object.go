package archive

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/internal/sys/objectstore"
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
	// Size is the stored size in bytes. It is not part of the name.
	Size int64
}

// BaseOf describes a backup file as a base. Store the compressed, and optionally encrypted, file
// under the result's name.
func BaseOf(info backupfile.Info) Object {
	at := max(info.CreatedAt, info.LastEntryTime)
	return Object{Kind: Base, ClusterID: info.ClusterID, First: info.AppliedIndex, Last: info.AppliedIndex, Start: at, End: at, Size: info.SizeBytes}
}

// nameTimeLayout has no colons, which some file systems reject.
const nameTimeLayout = "20060102T150405.000Z"

// Name returns the object's name in the store. The names of one kind sort by First.
func (o Object) Name() string {
	return fmt.Sprintf("%s%016d_%016d_%s_%s_%s", o.Kind, o.First, o.Last,
		o.Start.Time().Format(nameTimeLayout), o.End.Time().Format(nameTimeLayout), o.ClusterID)
}

func parseName(kind Kind, name string) (o Object, ok bool) {
	parts := strings.SplitN(strings.TrimPrefix(name, string(kind)), "_", 5)
	if len(parts) != 5 {
		return o, false
	}
	// A part that does not parse fails the comparison below.
	first, _ := strconv.ParseUint(parts[0], 10, 64)
	last, _ := strconv.ParseUint(parts[1], 10, 64)
	start, _ := time.Parse(nameTimeLayout, parts[2])
	end, _ := time.Parse(nameTimeLayout, parts[3])
	o = Object{Kind: kind, ClusterID: parts[4], First: first, Last: last, Start: job.TimeOf(start), End: job.TimeOf(end)}
	return o, o.Name() == name
}

// List returns the objects of one kind, from all clusters, ordered by First. It skips names that
// are not part of the layout.
func List(ctx context.Context, store objectstore.Store, kind Kind) ([]Object, error) {
	stored, err := store.List(ctx, string(kind))
	var objects []Object
	for _, s := range stored {
		if o, ok := parseName(kind, s.Name); ok {
			o.Size = s.Size
			objects = append(objects, o)
		}
	}
	return objects, err
}
