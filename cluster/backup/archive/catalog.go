package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/sys/objectstore"
)

// catalog is what the names and the head reveal about an archive.
type catalog struct {
	bases, segments []Object
	// lastIndex and lastTime are the highest that the head or any object records.
	lastIndex uint64
	lastTime  job.Time
	// doubt is set if the head is unusable or an object is foreign, so lastIndex may be wrong.
	doubt error
}

func readCatalog(ctx context.Context, store objectstore.Store) (*catalog, error) {
	head, doubt := GetHead(ctx, store) // first, so that the lists include everything that the head records
	if doubt != nil && !errors.Is(doubt, fs.ErrNotExist) && !errors.Is(doubt, ErrDamaged) {
		return nil, doubt
	}
	bases, basesErr := List(ctx, store, Base)
	segments, err := List(ctx, store, Segment)
	if err := cmp.Or(basesErr, err); err != nil {
		return nil, err
	}
	if len(bases) == 0 {
		return nil, errors.New("the location has no base backup, so no time is usable; specify a backup file, or the location that the nodes have in --backup-to")
	}
	if doubt == nil && !slices.ContainsFunc(bases, head.Owns) {
		doubt = errForeign(headName, head.ClusterID)
		head = Head{}
	}
	c := &catalog{lastIndex: head.Index, lastTime: head.Time, doubt: doubt}
	c.bases = c.admit(head, bases)
	c.segments = c.admit(head, segments)
	return c, nil
}

// admit returns the objects that belong to the archive, and records how far they reach.
func (c *catalog) admit(head Head, objects []Object) (own []Object) {
	for _, o := range objects {
		if head.ClusterID != "" && !head.Owns(o) {
			c.doubt = errForeign(o.Name(), o.ClusterID)
			continue
		}
		c.lastIndex = max(c.lastIndex, o.Last)
		c.lastTime = max(c.lastTime, o.Start, o.End)
		own = append(own, o)
	}
	return own
}

func errForeign(name, clusterID string) error {
	return objectError(name, fmt.Errorf("it is from the unrelated cluster %s", clusterID))
}

// Chain returns the segments that continue a base up to the first gap, and the last log index that
// they reach. The segments must be in the order that List returns.
func Chain(base Object, segments []Object) (chain []Object, last uint64) {
	last = base.Last
	for _, s := range segments {
		if s.ClusterID == base.ClusterID && s.First <= last+1 && last < s.Last {
			chain = append(chain, s)
			last = s.Last
		}
	}
	return chain, last
}

// indexAt uses the objects' names to find the highest index that was reached by a time, or 0 if there
// is none. If the clock passed that time twice, the second pass counts. It ignores names dated over a
// minute before the closest match, because a high index with such a date comes from a wrong clock.
func (c *catalog) indexAt(at job.Time) (index uint64) {
	indexes := map[job.Time]uint64{}
	var closest job.Time
	add := func(t job.Time, i uint64) {
		if t <= at {
			indexes[t] = max(indexes[t], i)
			closest = max(closest, t)
		}
	}
	for _, o := range slices.Concat(c.bases, c.segments) {
		add(o.Start, o.First)
		add(o.End, o.Last)
	}
	for t, i := range indexes {
		if closest.Sub(t) <= job.Minute {
			index = max(index, i)
		}
	}
	return index
}

// clockWasAhead reports whether the cluster's clock had already passed a time before an index.
func (c *catalog) clockWasAhead(at job.Time, index uint64) bool {
	return slices.ContainsFunc(c.segments, func(s Object) bool { return s.Last < index && s.End.Sub(at) > fsm.MaxClockLag })
}

// errGap describes the gap that follows an index.
func (c *catalog) errGap(index uint64) error {
	for _, b := range c.bases {
		if b.Last > index {
			return fmt.Errorf("the backup has a gap from log index %d until %s, because of a restore, a rebuild, an outage or a missing object", index+1, b.End)
		}
	}
	return fmt.Errorf("the backup should reach log index %d, but the segment or base that follows index %d is missing or still being uploaded", c.lastIndex, index)
}

// Range is a period in which every time can be restored. Both ends are inclusive.
type Range struct {
	ClusterID  string   `json:"cluster_id"`
	From       job.Time `json:"from"`
	To         job.Time `json:"to"`
	FirstIndex uint64   `json:"first_index"`
	LastIndex  uint64   `json:"last_index"`
}

// Ranges lists the restorable periods in log order. It needs no key and does not check the objects'
// content. If the latest state is not restorable, it returns the periods along with an error.
func Ranges(ctx context.Context, store objectstore.Store) ([]Range, error) {
	c, err := readCatalog(ctx, store)
	if err != nil {
		return nil, err
	}
	var ranges []Range
	last := &Range{}
	for _, b := range c.bases {
		if b.ClusterID != last.ClusterID || b.Last > last.LastIndex {
			ranges = append(ranges, Range{ClusterID: b.ClusterID, From: b.End, FirstIndex: b.Last})
			last = &ranges[len(ranges)-1]
		}
		last.To = b.End
		last.LastIndex = b.Last
		chain, _ := Chain(b, c.segments)
		for _, s := range chain {
			last.To = fsm.EntryTime(s.End, last.To)
			last.LastIndex = s.Last
		}
	}
	if last.LastIndex < c.lastIndex {
		return ranges, c.errGap(last.LastIndex)
	}
	return ranges, c.doubt
}
