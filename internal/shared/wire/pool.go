package wire

import (
	"math/bits"
	"sync"
)

// Message slices are pooled to reduce allocations. A Message is large, because it has a pointer for
// every kind, and each job needs several messages. Without pooling, growing these slices accounted
// for a third of a busy node's allocations.

// listSizeClassCount is the number of pooled slice capacities: 1, 4, 16, and so on up to 4,096
// messages. Each capacity has its own pool, so a large slice is never reused for a short list. A
// slice has at most four times the capacity that it needs.
const listSizeClassCount = 7

var messageSlicePools [listSizeClassCount]sync.Pool // each pool holds *[]Message values whose elements are all zero

// listSizeClass returns the index and capacity of the smallest size class that has room for n
// messages. n must be positive.
func listSizeClass(n int) (class, capacity int) {
	class = (bits.Len(uint(n-1)) + 1) / 2
	return class, 1 << (2 * class)
}

// AppendPooled is like append, but takes its memory from a pool. The list must have a single owner,
// and the owner calls ReleasePooled when done. Do not keep pointers into the list. When the list
// outgrows its capacity, the old backing array is returned to the pool and reused.
func AppendPooled(list []Message, m *Message) []Message {
	if len(list) == cap(list) {
		list = growPooled(list)
	}
	return append(list, *m)
}

// growPooled moves a full list to a slice of the next size class. If there is no larger class, it
// returns the list unchanged.
func growPooled(list []Message) []Message {
	class, capacity := listSizeClass(len(list) + 1)
	if class >= listSizeClassCount {
		return list
	}

	defer ReleasePooled(list)
	if free, ok := messageSlicePools[class].Get().(*[]Message); ok {
		return append(*free, list...)
	}
	return append(make([]Message, 0, capacity), list...)
}

// ReleasePooled returns a list from AppendPooled to the pool. The values that the list's messages
// point to remain valid. ReleasePooled is safe for concurrent use. A list that is never released is
// garbage collected.
func ReleasePooled(list []Message) {
	class, capacity := listSizeClass(max(1, cap(list)))
	if class < listSizeClassCount && capacity == cap(list) {
		clear(list)
		messageSlicePools[class].Put(new(list[:0]))
	}
}
