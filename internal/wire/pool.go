package wire

import (
	"math/bits"
	"sync"
)

// A Message has a word for every kind, and each job takes several. Lists of them that grew by
// append and were left to the collector made a third of all that a busy node allocated.

// listSizeClassCount is how many sizes of lists are used again: room for 1, 4, 16, … 4,096 messages. A list
// has at most four times the room that it needs, however busy other agents are.
const listSizeClassCount = 7

var listPools [listSizeClassCount]sync.Pool // of *[]Message, all of them zero

// listSizeClass returns the smallest size with room for n > 0 messages, and how much room that has.
func listSizeClass(n int) (size, capacity int) {
	size = (bits.Len(uint(n-1)) + 1) / 2 //nolint:gosec // positive
	return size, 1 << (2 * size)
}

// AppendPooled is append for a list that has one owner, who gives it to ReleasePooled in the end. When the
// list has no room it is released, so nothing may point into it.
func AppendPooled(list []Message, m *Message) []Message {
	if len(list) == cap(list) {
		list = growPooled(list)
	}
	return append(list, *m)
}

// growPooled moves a full list into one of the next size, if there is such a size.
func growPooled(list []Message) []Message {
	size, capacity := listSizeClass(len(list) + 1)
	if size >= listSizeClassCount {
		return list
	}
	defer ReleasePooled(list)
	if free, ok := listPools[size].Get().(*[]Message); ok {
		return append(*free, list...)
	}
	return append(make([]Message, 0, capacity), list...)
}

// ReleasePooled ends the use of a list that AppendPooled has returned. What its messages point to may be kept.
// It is safe for concurrent use, and a list that is never released is simply collected.
func ReleasePooled(list []Message) {
	if size, capacity := listSizeClass(max(1, cap(list))); size < listSizeClassCount && capacity == cap(list) {
		clear(list)
		listPools[size].Put(new(list[:0]))
	}
}
