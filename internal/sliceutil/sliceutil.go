package sliceutil

// Map returns the result of convert for each item. The result is never nil, so JSON encodes it as an array.
func Map[From, To any](items []From, convert func(From) To) []To {
	converted := make([]To, len(items))
	for i, item := range items {
		converted[i] = convert(item)
	}
	return converted
}
