package sliceutil

import (
	"cmp"
	"slices"
)

// Map returns the result of convert for each item. The result is never nil, so JSON encodes it as an array.
func Map[From, To any](items []From, convert func(From) To) []To {
	converted := make([]To, len(items))
	for i, item := range items {
		converted[i] = convert(item)
	}
	return converted
}

// Filter returns a new slice with the items for which keep returns true.
func Filter[T any](items []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(items), func(item T) bool { return !keep(item) })
}

// Remove deletes every occurrence of item in place, like [slices.DeleteFunc].
func Remove[T comparable](items []T, item T) []T {
	return slices.DeleteFunc(items, func(other T) bool { return other == item })
}

// AppendMissing appends item unless items already contains it.
func AppendMissing[T comparable](items []T, item T) []T {
	if slices.Contains(items, item) {
		return items
	}
	return append(items, item)
}

// SortedSet returns a new slice with the distinct items in ascending order, or nil if there are none.
func SortedSet[T cmp.Ordered](items []T) []T {
	return slices.Compact(slices.Sorted(slices.Values(items)))
}

// Allows reports whether a filter's list contains item. An empty list allows every item.
func Allows[T comparable](list []T, item T) bool {
	return len(list) == 0 || slices.Contains(list, item)
}

// First returns the first n items, or all of them if there are fewer. The result shares their memory.
func First[T any](items []T, n int) []T { return items[:min(len(items), n)] }

// Last returns the last n items, or all of them if there are fewer. The result shares their memory.
func Last[T any](items []T, n int) []T { return items[max(0, len(items)-n):] }
